//! The leader's driver of snapshots, restores and moves. Each round takes one step of every operation, so that faults fall between
//! any two.

use super::{
    happening::Happening,
    leader::Waiter,
    network::{MemberNo, Point},
    world::World,
};
use manager_core::{
    backups::{self, BackupError, Due},
    state::{
        State, Transaction,
        records::backups::{BackupSet, Location, Operation, OperationKind, Phase, Snapshot},
    },
};
use proto::model::{NodeId, Timestamp};
use std::time::Duration;

const PERIOD: Duration = Duration::from_millis(300);
/// The share of steps that fail, in percent.
const FAILURES: u64 = 2;

/// One round of a leader.
struct Round {
    member: MemberNo,
    state: State,
    now: Timestamp,
}

impl World {
    /// Runs a round on the leader. A deposed one is left out, since nodes reject its steps.
    pub(super) fn drive_backups(&mut self) {
        self.after(PERIOD, Happening::DriveBackups);
        let Some(member) = self.ready_leader() else { return };
        let round =
            Round { member, state: self.group.members[member].state.clone(), now: self.wall_of(member) };
        let Round { state, now, .. } = &round;
        let mut proposals = Vec::new();
        if let Due::Now(due) = backups::next_due(state, *now, &mut self.rng) {
            proposals.push(due);
        }
        for operation in state.backups().operations.values() {
            if !operation.is_finished() {
                let fails = !self.quiet && self.rng.chance(FAILURES);
                let stepped = if fails {
                    Err(BackupError::Invalid("a step failed"))
                } else {
                    self.step_operation(&round, operation)
                };
                let failed = |error: BackupError| {
                    backups::finish(state, operation.id, Some(error.to_string()), Vec::new(), *now)
                };
                proposals.extend(stepped.or_else(failed));
            }
            let discarded =
                backups::nodes_with_leftovers(operation).into_iter().find(|&it| self.runs_steps(member, it));
            proposals.extend(discarded.map(|node| backups::record_discarded(state, operation.id, node)));
        }
        for old in backups::due_retirements(state, *now) {
            if old.renamed_at.is_none() && self.may_rename(member, &old.name, old.node) {
                let is_kept = self.promises.copies.retire(&old.name, old.node);
                proposals.push(backups::record_renamed(state, old, is_kept, *now));
            }
        }
        for transaction in proposals.into_iter().filter(|it| !it.changes.is_empty()) {
            self.propose(member, vec![transaction], Waiter::Follower);
        }
    }

    /// Traces the operations that have changed their phase.
    pub(super) fn note_operations(&mut self, before: &State) {
        for it in self.state().backups().clone().operations.values() {
            if before.backups().operation(it.id).is_none_or(|known| known.phase != it.phase) {
                let (kind, names) = (it.kind.name(), Vec::from_iter(it.names()));
                self.note(format_args!("the {kind} of {names:?} is {:?}: {:?}", it.phase, it.error));
            }
        }
    }

    pub(super) fn ready_leader(&mut self) -> Option<MemberNo> {
        self.newest_leader().filter(|&member| self.leading(member).is_some_and(|it| it.ready))
    }

    /// Returns the transaction that follows an operation's next step, which is empty if it waits.
    fn step_operation(&mut self, round: &Round, operation: &Operation) -> Result<Transaction, BackupError> {
        let Round { member, state, now } = round;
        let advance = |phase| backups::advance(state, operation.id, phase, *now);
        let has_nodes = operation.parts().iter().all(|part| self.runs_steps(*member, part.target));
        let kind = &operation.kind;
        match operation.phase {
            Phase::Queued if backups::may_begin(state, operation) => advance(Phase::Running),
            Phase::Running if !kind.touches_volumes() => self.maintain(round, operation),
            Phase::Running if has_nodes => {
                advance(if kind.stops_tasks() { Phase::Stopping } else { Phase::Storing })
            }
            Phase::Stopping if has_nodes && backups::has_stopped(state, operation) => {
                advance(if kind.switches() { Phase::Switching } else { Phase::Storing })
            }
            Phase::Switching => self.commit_next(round, operation),
            Phase::Storing => self.store_next(round, operation),
            _ => Ok(Transaction::default()),
        }
    }

    fn commit_next(&mut self, round: &Round, operation: &Operation) -> Result<Transaction, BackupError> {
        let (mut kept, mut is_complete) = (Vec::new(), true);
        for volume in &operation.volumes {
            let (name, target) = (&volume.name, operation.part_of(volume).target);
            if self.promises.copies.has(name, target, operation.id) {
                kept.extend(
                    (operation.part_of(volume).source == target)
                        .then(|| (target, backups::replaced_name(operation, volume))),
                );
            } else if self.may_rename(round.member, name, target) {
                self.note(format_args!("volume {name} is committed on {}", target.short(6)));
                self.promises.volume_committed(name, target, operation.id);
                return Ok(Transaction::default());
            } else {
                is_complete &= round.state.node(target).is_none();
            }
        }
        if is_complete {
            manager_core::releases::switch_data(&round.state, operation.id, &kept, round.now)
        } else {
            Ok(Transaction::default())
        }
    }

    fn store_next(&mut self, round: &Round, operation: &Operation) -> Result<Transaction, BackupError> {
        let mut error = None;
        for volume in &operation.volumes {
            let Some(set) = volume.set.and_then(|id| round.state.backups().set(id)) else { continue };
            let part = operation.part_of(volume);
            let snapshot = set.snapshot(&volume.snapshot).cloned().unwrap_or_else(|| Snapshot {
                id: volume.snapshot.clone(),
                created_at: operation.phase_since,
                mode: part.mode.unwrap_or_default(),
                ..Snapshot::default()
            });
            for location in backups::destinations(&round.state, set)
                .into_iter()
                .filter(|it| !snapshot.locations.contains(it))
            {
                if self.runs_steps(round.member, part.source) && self.has_repository(round.member, location) {
                    return Ok(self.store(round, set, &snapshot, location));
                }
                error = Some("a repository is unreachable".to_owned());
            }
        }
        backups::finish(&round.state, operation.id, error, Vec::new(), round.now)
    }

    fn store(
        &mut self,
        round: &Round,
        set: &BackupSet,
        snapshot: &Snapshot,
        location: Location,
    ) -> Transaction {
        self.promises.repositories.store(set.id, location, &snapshot.id);
        backups::update_set(&round.state, set.id, |set| set.add_snapshot(snapshot.clone(), location))
    }

    /// Makes a missing copy, or else applies retention to one repository.
    fn maintain(&mut self, round: &Round, operation: &Operation) -> Result<Transaction, BackupError> {
        let Round { member, state, now } = round;
        let set = operation.volumes[0].set.and_then(|id| state.backups().set(id));
        let set =
            set.filter(|_| operation.kind == OperationKind::Maintenance).ok_or(BackupError::WrongPhase)?;
        let missing = backups::missing_copies(state, set, *now);
        if let Some(copy) =
            missing.iter().find(|it| [it.from, it.to].iter().all(|&it| self.has_repository(*member, it)))
        {
            return Ok(self.store(round, set, copy.snapshot, copy.to));
        }
        for location in backups::maintainable(state, set) {
            let expired = backups::expired(state, set, location, *now);
            if !expired.is_empty() && self.has_repository(*member, location) {
                let (remaining, kept) =
                    self.promises.repositories.forget(&self.group.state, set.id, location, &expired);
                self.must(kept);
                self.tally.done("expire snapshots");
                return Ok(backups::update_set(state, set.id, |set| set.reconcile(location, &remaining)));
            }
        }
        backups::finish(state, operation.id, None, Vec::new(), *now)
    }

    fn runs_steps(&self, leader: MemberNo, node: NodeId) -> bool {
        let host = self.hosts.iter().position(|host| host.id == node && host.daemon.is_some());
        host.is_some_and(|host| self.network.reaches(Point::Member(leader), Point::Host(host)))
            && self.state().node(node).is_some()
    }

    fn has_repository(&self, leader: MemberNo, location: Location) -> bool {
        matches!(location, Location::Node(node) if self.runs_steps(leader, node))
    }

    /// A node renames only a volume that no container has mounted.
    fn may_rename(&self, leader: MemberNo, name: &str, node: NodeId) -> bool {
        self.runs_steps(leader, node) && !self.promises.is_mounted(name, node)
    }
}

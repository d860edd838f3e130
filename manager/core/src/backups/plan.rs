//! Validates and plans the operations that users request.

use super::{
    BackupError, automatic, cancel, command_task,
    holds::RENAME_TIMEOUT,
    maintainable,
    mounts::{mounters, service_names},
    policy::{needs_request, placement_warning},
    policy_of, relocation,
    repositories::describe_location,
    select::{by_prefix, check_access, check_admin, check_node, find_copy, find_set, is_ready, owns},
    switch::overwritten_directory,
    transaction,
};
use crate::{
    queries::{
        backups::{Busy, copy_of, set_of},
        find,
        host_directories::root_of,
    },
    state::{
        State, Transaction,
        derived::claims::named_sources,
        records::{
            backups::{
                BackupChange, BackupSet, Operation, OperationId, OperationKind, OperationVolume, Phase,
                Snapshot,
            },
            volumes::VolumeRecord,
        },
    },
};
use proto::{
    model::{
        BackupMode, Id, IdSource, NodeId, Timestamp, User, host_path::normalize, mount::is_volume_name,
        volume_backup::BackupPolicyError,
    },
    wire::{
        self,
        start_volume_operation_request::{Kind, Remove},
    },
};
use std::collections::BTreeSet;

/// Leaves room in a file name for the suffix of a repository or a retired copy.
pub(super) const NAME_BYTES_MAX: usize = 220;
const PATH_BYTES_MAX: usize = 4096;
/// Bounds the snapshots that users take. Retention bounds the scheduled ones.
const SNAPSHOTS_MAX: usize = 1000;
const SNAPSHOT_ID_CHARS: usize = 12;

/// Returns the ID of the snapshot that an operation takes.
pub fn snapshot_id(operation: OperationId) -> String {
    operation.short(SNAPSHOT_ID_CHARS)
}

/// An operation that is ready to be committed.
#[derive(Debug, Clone)]
pub struct Planned {
    /// The operation.
    pub operation: Operation,
    /// The transaction that records it.
    pub transaction: Transaction,
    /// Warnings for the user.
    pub warnings: Vec<String>,
}

pub(crate) fn check_name(name: &str) -> Result<(), BackupError> {
    if is_volume_name(name) && name.len() <= NAME_BYTES_MAX
        || name.len() <= PATH_BYTES_MAX && normalize(name) == name
    {
        Ok(())
    } else {
        Err(BackupError::InvalidName(name.chars().take(80).collect()))
    }
}

/// Plans a user's operation. It cancels or queues behind a scheduled one, and is rejected while another user's runs.
pub fn start(
    state: &State,
    user: Option<&User>,
    request: &wire::StartVolumeOperationRequest,
    now: Timestamp,
    ids: &mut dyn IdSource,
) -> Result<Planned, BackupError> {
    let (name, node) = (request.volume.as_str(), request.node.as_str());
    check_name(name)?;
    let mut planner = Planner::new(state, user, now, ids);
    let operation = match request.kind.as_ref().ok_or(BackupError::Invalid("the request has no operation"))? {
        Kind::Snapshot(options) => planner.manual_snapshot(name, node, options.mode)?,
        Kind::Restore(options) if options.undo => planner.undo(name, node, options)?,
        Kind::Restore(options) => planner.restore(name, node, options)?,
        Kind::Relocate(options) => planner.relocate(name, node, &options.to_node)?,
        Kind::Undelete(_) => planner.undelete(name, node)?,
        Kind::Verify(_) => planner.verify(name, node)?,
        Kind::Remove(options) => planner.remove(name, node, options)?,
    };
    planner.admit(operation)
}

/// Returns whether a user's operation cancels a scheduled one instead of waiting for it. Maintenance resumes later, and a restore
/// keeps the data that a snapshot would have stored.
fn preempts(operation: &Operation, other: &Operation) -> bool {
    other.is_scheduled
        && !other.precedes_release()
        && other.conflicts_with(operation)
        && (other.kind == OperationKind::Maintenance
            || operation.kind == OperationKind::Restore { new_name: None } && other.kind.touches_volumes())
}

/// Returns whether a stack's restore may replace all that an earlier one is switching, which cannot complete.
fn may_supersede(state: &State, operation: &Operation, other: &Operation, now: Timestamp) -> bool {
    let stack = |it: &Operation| it.stack.as_ref().map(|scope| scope.name.clone());
    operation.kind.switches()
        && other.rolls_forward()
        && stack(operation) == stack(other)
        && other
            .names()
            .all(|name| operation.volumes.iter().any(|it| it.name == name && it.from_volume.is_none()))
        && (now.since(other.phase_since) >= RENAME_TIMEOUT
            || other.parts().iter().any(|part| !is_ready(state, part.target)))
}

/// Builds one operation, and the changes to its sets.
pub(super) struct Planner<'a> {
    pub state: &'a State,
    pub user: Option<&'a User>,
    pub now: Timestamp,
    ids: &'a mut dyn IdSource,
    changes: Vec<BackupChange>,
    pub warnings: Vec<String>,
    /// The data of a stack that its operation does not cover.
    pub omissions: Vec<String>,
}

impl<'a> Planner<'a> {
    pub fn new(state: &'a State, user: Option<&'a User>, now: Timestamp, ids: &'a mut dyn IdSource) -> Self {
        Self { state, user, now, ids, changes: Vec::new(), warnings: Vec::new(), omissions: Vec::new() }
    }

    /// Checks that the user may run an operation now, and ends those that it displaces.
    pub(super) fn admit(mut self, mut operation: Operation) -> Result<Planned, BackupError> {
        let (state, user, now) = (self.state, self.user, self.now);
        for volume in &operation.volumes {
            check_name(&volume.name)?;
            if !owns(user, &volume.owner) {
                return Err(BackupError::Denied(volume.name.clone()));
            }
            if operation.kind.touches_volumes() {
                check_access(state, user, operation.target_name(volume))?;
            }
        }
        overwritten_directory(state, &operation).map_or(Ok(()), |directory| check_admin(user, directory))?;
        let mut displaced = Vec::new();
        for other in state.backups().active() {
            if may_supersede(state, &operation, other, now) {
                // The plan is stale if the other one has finished meanwhile.
                self.changes.push(BackupChange::PutOperation(Box::new(other.clone())));
                operation.stack.get_or_insert_default().supersedes = Some(other.id);
            } else if preempts(&operation, other) {
                displaced.extend(cancel(state, other.id, now)?.changes);
            } else if !other.is_scheduled && other.conflicts_with(&operation) {
                return Err(Busy::of(other).into());
            }
        }
        let mut seen = BTreeSet::new();
        self.warnings.retain(|warning| seen.insert(warning.clone()));
        let mut planned = self.finish(operation);
        planned.transaction.changes.extend(displaced);
        Ok(planned)
    }

    pub fn finish(mut self, operation: Operation) -> Planned {
        self.changes.push(BackupChange::PutOperation(Box::new(operation.clone())));
        Planned { operation, transaction: transaction(self.changes), warnings: self.warnings }
    }

    pub(super) fn operation(
        &mut self,
        kind: OperationKind,
        volumes: Vec<OperationVolume>,
        node: NodeId,
    ) -> Operation {
        let stops = matches!(kind, OperationKind::Move | OperationKind::Restore { new_name: None });
        let stopped = Vec::from_iter(
            volumes.iter().filter(|_| stops).flat_map(|it| mounters(self.state, &it.name, node)),
        );
        Operation {
            id: Id::from_bits(self.ids.next_bits()),
            version: 0,
            sequence: self.state.version(),
            kind,
            volumes,
            source: node,
            target: node,
            services: service_names(&stopped),
            is_scheduled: false,
            started_at: self.now,
            phase: Phase::Queued,
            phase_since: self.now,
            error: None,
            notes: Vec::new(),
            has_leftovers: false,
            stack: None,
        }
    }

    /// Finds a copy that the user may reach, on a node that can run steps.
    pub(super) fn reachable_copy(&self, name: &str, node: &str) -> Result<&'a VolumeRecord, BackupError> {
        check_access(self.state, self.user, name)?;
        let copy = find_copy(self.state, name, node)?;
        check_node(self.state, copy.node)?;
        Ok(copy)
    }

    fn manual_snapshot(
        &mut self,
        name: &str,
        node: &str,
        mode: Option<i32>,
    ) -> Result<Operation, BackupError> {
        let copy = self.reachable_copy(name, node)?;
        let mode = self.checked_mode(copy, mode)?;
        let operation = self.snapshot(copy, mode);
        for change in &mut self.changes {
            if let BackupChange::PutSet(set) = change
                && set.name == name
            {
                set.is_unrequested = false;
            }
        }
        Ok(operation)
    }

    /// Checks that a copy can get a snapshot now, and returns its mode: the requested one, or else that of its policy.
    pub(super) fn checked_mode(
        &mut self,
        copy: &VolumeRecord,
        mode: Option<i32>,
    ) -> Result<BackupMode, BackupError> {
        let name = copy.name.as_str();
        let mut policy = policy_of(self.state, name, copy.node).cloned().unwrap_or_default();
        if let Some(mode) = mode {
            policy.mode = BackupMode::try_from(mode)?;
        }
        if policy.mode != BackupMode::Dump {
            policy.command.clear();
        } else if policy.command.is_empty() {
            return Err(BackupPolicyError::MissingCommand.into());
        }
        command_task(self.state, name, copy.node, &policy)?;
        if set_of(self.state, copy).is_some_and(|set| set.snapshots.len() >= SNAPSHOTS_MAX) {
            return Err(BackupError::TooManySnapshots(name.to_owned()));
        }
        self.warnings.extend(placement_warning(self.state, &policy));
        Ok(policy.mode)
    }

    /// Plans a snapshot of a copy and of those that are captured with it.
    pub fn snapshot(&mut self, copy: &'a VolumeRecord, mode: BackupMode) -> Operation {
        let reachable = captured_with(self.state, copy, mode)
            .into_iter()
            .filter(|it| *it == copy || !self.is_restricted(it));
        let copies = Vec::from_iter(reachable.map(|it| (it, mode)));
        self.snapshot_of(&copies, mode)
    }

    /// Returns whether a copy is a host directory that only an admin may reach, and the user is none.
    pub(super) fn is_restricted(&self, copy: &VolumeRecord) -> bool {
        needs_request(self.state, copy) && check_admin(self.user, &copy.name).is_err()
    }

    /// Plans one snapshot of some copies, each in its own mode.
    pub(super) fn snapshot_of(
        &mut self,
        copies: &[(&'a VolumeRecord, BackupMode)],
        mode: BackupMode,
    ) -> Operation {
        let mut operation = self.operation(OperationKind::Snapshot { mode }, Vec::new(), copies[0].0.node);
        let mut stopped = Vec::new();
        for &(copy, mode) in copies {
            let known = set_of(self.state, copy).cloned();
            let mut set =
                known.unwrap_or_else(|| BackupSet::new(Id::from_bits(self.ids.next_bits()), copy, self.now));
            (set.node, set.hostname, set.attempted_at) = (copy.node, copy.hostname.clone(), Some(self.now));
            (set.is_expired, set.is_due_alone, set.orphaned_at) = (false, false, None);
            set.is_unrequested = needs_request(self.state, copy) && self.state.protects_data();
            operation.volumes.push(volume_of(&set, &snapshot_id(operation.id)));
            self.changes.push(BackupChange::PutSet(Box::new(set)));
            if mode == BackupMode::Stop {
                stopped.extend(mounters(self.state, &copy.name, copy.node));
            }
        }
        Operation { services: service_names(&stopped), ..operation }
    }

    fn relocate(&mut self, name: &str, node: &str, to_node: &str) -> Result<Operation, BackupError> {
        let (state, copy) = (self.state, self.reachable_copy(name, node)?);
        let target = self.requested_node(to_node)?;
        if target == Some(copy.node) {
            return Err(BackupError::AlreadyThere { volume: name.to_owned(), node: copy.hostname.clone() });
        }
        let mut volumes = Vec::new();
        for name in relocation::group(state, name, copy.node) {
            let copy = state.volume(&name, copy.node).ok_or_else(|| BackupError::NoVolume(name.clone()))?;
            volumes.push(OperationVolume::new(&name, &copy.owner, set_of(state, copy).map(|set| set.id)));
        }
        let operation = self.operation(OperationKind::Move, volumes, copy.node);
        relocation::place(state, operation, target, self.now)
    }

    pub(super) fn requested_node(&self, name: &str) -> Result<Option<NodeId>, BackupError> {
        Ok(if name.is_empty() { None } else { Some(find::node(self.state, name)?.id) })
    }

    fn verify(&mut self, name: &str, node: &str) -> Result<Operation, BackupError> {
        let set = find_set(self.state, self.user, name, node, "")?;
        if set.snapshots.is_empty() {
            return Err(BackupError::NoSnapshots(name.to_owned()));
        }
        if let Err(error) = check_available(self.state, set, &Vec::from_iter(&set.snapshots)) {
            if maintainable(self.state, set).is_empty() {
                return Err(error);
            }
            self.warnings.push(error.to_string());
        }
        Ok(self.operation(OperationKind::Verify, vec![volume_of(set, "")], set.node))
    }

    fn remove(&mut self, name: &str, node: &str, options: &Remove) -> Result<Operation, BackupError> {
        if options.all != options.snapshots.is_empty() {
            return Err(BackupError::Invalid("name either the snapshots to remove, or --all"));
        }
        let set = find_set(
            self.state,
            self.user,
            name,
            node,
            options.snapshots.first().map_or("", String::as_str),
        )?;
        let named =
            options.snapshots.iter().map(|prefix| by_prefix(set, prefix)).collect::<Result<Vec<_>, _>>()?;
        let removed = Vec::from_iter(set.snapshots.iter().filter(|it| options.all || named.contains(it)));
        check_available(self.state, set, &removed)?;
        let snapshots = removed.iter().map(|it| it.id.clone()).collect();
        Ok(self.operation(
            OperationKind::Remove { snapshots, all: options.all },
            vec![volume_of(set, "")],
            set.node,
        ))
    }

    /// Plans the maintenance of a set, or its removal if it has expired.
    pub fn maintenance(&mut self, set: &BackupSet) -> Operation {
        let (maintained_at, orphaned_at) =
            (Some(self.now), automatic::orphaned_at(self.state, set, self.now));
        self.changes.push(BackupChange::PutSet(Box::new(BackupSet {
            maintained_at,
            orphaned_at,
            ..set.clone()
        })));
        let kind = if is_removable(self.state, set, self.now) {
            OperationKind::Remove { snapshots: Vec::new(), all: true }
        } else {
            OperationKind::Maintenance
        };
        self.operation(kind, vec![volume_of(set, "")], set.node)
    }
}

/// Returns whether a set has expired, no volume has taken its name since, and all of its repositories can be deleted now.
pub(super) fn is_removable(state: &State, set: &BackupSet, now: Timestamp) -> bool {
    (set.is_expired
        || automatic::orphaned_at(state, set, now).is_some_and(|at| now.since(at) >= automatic::KEEP))
        && copy_of(state, set).is_none()
        && maintainable(state, set).len() == set.repositories.len()
}

pub(super) fn volume_of(set: &BackupSet, snapshot: &str) -> OperationVolume {
    OperationVolume {
        snapshot: snapshot.to_owned(),
        ..OperationVolume::new(&set.name, &set.owner, Some(set.id))
    }
}

/// Checks that every repository with one of some snapshots can be maintained.
fn check_available(state: &State, set: &BackupSet, snapshots: &[&Snapshot]) -> Result<(), BackupError> {
    let available = maintainable(state, set);
    let missing = snapshots.iter().flat_map(|it| &it.locations).find(|it| !available.contains(it));
    missing.map_or(Ok(()), |&it| {
        Err(BackupError::Unavailable { volume: set.name.clone(), location: describe_location(state, it) })
    })
}

/// Returns a copy, followed by the other volumes of its tasks that are scheduled in the same mode, if that captures an instant.
pub(super) fn captured_with<'a>(
    state: &'a State,
    copy: &'a VolumeRecord,
    mode: BackupMode,
) -> Vec<&'a VolumeRecord> {
    let mut copies = vec![copy];
    if matches!(mode, BackupMode::Live | BackupMode::Dump) || automatic::is_unfit(state, copy) {
        return copies;
    }
    for mounter in mounters(state, &copy.name, copy.node) {
        for (source, _) in named_sources(mounter.spec) {
            if let Some(other) = root_of(state, &mounter.expand(source), copy.node)
                && other.owner == copy.owner
                && !copies.contains(&other)
                && !automatic::is_unfit(state, other)
                && policy_of(state, &other.name, copy.node)
                    .is_some_and(|it| it.cron.is_some() && it.mode == mode)
            {
                copies.push(other);
            }
        }
    }
    copies
}

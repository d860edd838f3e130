//! Chooses the repositories to write and read, and records what they contain.

use super::{
    policy_of,
    select::{check_node, is_ready},
    transaction,
};
use crate::{
    queries::placement,
    state::{
        State, Transaction,
        derived::nodes::hostname,
        records::backups::{BackupChange, BackupSet, Location, SetId, Snapshot},
    },
};
use proto::{
    model::{Availability, BackupMode, NodeId, Timestamp, volume_backup::DEFAULT_COPIES},
    wire,
};
use std::cmp::Reverse;

/// Bounds on what a listing adds to the state, since the volume's node can write any snapshots and tags.
const LISTED_MAX: usize = 2000;
const ID_BYTES_MAX: usize = 64;

/// Returns the repositories that get a set's next snapshot: holders, then the bucket. The bucket is first only on a manager.
///
/// A healthy holder stays one, because a new one needs a full copy.
pub fn destinations(state: &State, set: &BackupSet) -> Vec<Location> {
    let copies =
        policy_of(state, &set.name, set.node).and_then(|policy| policy.copies).unwrap_or(DEFAULT_COPIES);
    let mut nodes = Vec::from_iter(
        state.nodes().filter(|node| node.id != set.node && check_node(state, node.id).is_ok()),
    );
    nodes.sort_by_cached_key(|node| {
        let location = Location::Node(node.id);
        let is_unfit = node.spec.availability == Availability::Drain || placement::pressure(node).is_some();
        let missed = set.snapshots.iter().take_while(|it| !it.locations.contains(&location)).count();
        // IDs are random, so the last key spreads sets over nodes.
        (set.is_damaged(location), is_unfit, missed, node.id.bits() ^ set.id.bits())
    });
    // A drained worker is about to be removed, whereas managers are often drained for good.
    let has_holder = nodes
        .iter()
        .take(copies as usize)
        .any(|it| it.spec.availability != Availability::Drain || it.manager.is_some());
    let mut chosen = Vec::from_iter(nodes.iter().take(copies as usize).map(|node| Location::Node(node.id)));
    let bucket = state.backups().writable_bucket();
    let is_manager = state.node(set.node).is_some_and(|node| node.manager.is_some());
    if !has_holder && (bucket.is_none() || !is_manager) {
        chosen.push(Location::Node(set.node));
    }
    chosen.extend(bucket);
    chosen
}

/// Returns the reachable repositories with a snapshot, best first. A damaged one is last, since a restore verifies what it reads.
pub fn sources(state: &State, set: &BackupSet, snapshot: &Snapshot, reader: NodeId) -> Vec<Location> {
    let mut found = Vec::from_iter(snapshot.locations.iter().copied().filter(|&it| is_reachable(state, it)));
    found.sort_by_key(|&it| (set.is_damaged(it), it != Location::Node(reader)));
    found
}

/// Returns the repositories of a set that can be locked and changed now.
pub fn maintainable(state: &State, set: &BackupSet) -> Vec<Location> {
    let reachable = set.repositories.iter().copied().filter(|&it| is_reachable(state, it));
    reachable.filter(|&it| it != Location::Bucket || !state.backups().is_standby).collect()
}

pub(super) fn is_reachable(state: &State, location: Location) -> bool {
    match location {
        Location::Node(node) => is_ready(state, node),
        Location::Bucket => state.backups().target.is_some(),
    }
}

pub(super) fn describe_location(state: &State, location: Location) -> String {
    match location {
        Location::Node(node) => format!("the repository on node {}", hostname(state, node)),
        Location::Bucket => "the bucket".to_owned(),
    }
}

/// Returns the transaction that edits a set, which is empty if the set is gone or unchanged.
pub fn update_set(state: &State, id: SetId, edit: impl FnOnce(&mut BackupSet)) -> Transaction {
    let Some(known) = state.backups().set(id) else { return Transaction::default() };
    let mut set = known.clone();
    edit(&mut set);
    transaction(Vec::from_iter((set != *known).then(|| BackupChange::PutSet(Box::new(set)))))
}

impl BackupSet {
    /// Records that a repository has a snapshot. One that is known keeps its other fields.
    pub fn add_snapshot(&mut self, mut snapshot: Snapshot, location: Location) {
        self.repositories.insert(location);
        if let Some(known) = self.snapshots.iter_mut().find(|known| known.id == snapshot.id) {
            known.locations.insert(location);
        } else {
            snapshot.locations = [location].into();
            self.snapshots.insert(0, snapshot);
            self.snapshots.sort_by_key(|it| Reverse(it.created_at));
        }
    }

    /// Makes the set match the complete listing of a repository. Snapshots with malformed tags are left out.
    pub fn reconcile(&mut self, location: Location, listed: &[wire::ResticSnapshot]) {
        self.snapshots.retain_mut(|known| {
            if listed.iter().all(|it| it.id != known.id) {
                known.locations.remove(&location);
            }
            !known.locations.is_empty()
        });
        self.add_listed(location, listed);
    }

    /// Adds the snapshots of a listing, and removes none.
    pub fn add_listed(&mut self, location: Location, listed: &[wire::ResticSnapshot]) {
        let mut listed = Vec::from_iter(listed);
        listed.sort_by_key(|it| Reverse(it.created_at));
        for it in listed.into_iter().take(LISTED_MAX) {
            let is_id = (1..=ID_BYTES_MAX).contains(&it.id.len())
                && it.id.bytes().all(|byte| byte.is_ascii_alphanumeric());
            if is_id && let Ok(mode) = BackupMode::try_from(it.mode) {
                self.add_snapshot(
                    Snapshot {
                        id: it.id.clone(),
                        created_at: Timestamp(it.created_at),
                        mode,
                        ..Snapshot::default()
                    },
                    location,
                );
            }
        }
    }

    /// Records the damage that a check found, or that a read of all data found none.
    pub fn record_check(&mut self, location: Location, damage: Option<String>) {
        self.damaged.retain(|(damaged, _)| *damaged != location);
        // Only a known repository is replaced.
        self.repositories.extend(damage.as_ref().map(|_| location));
        self.damaged.extend(damage.map(|damage| (location, super::phases::shortened(damage))));
    }
}

//! Which snapshots leave a node whose disk is filling up. Maintenance then prunes them.

use super::{select::is_ready, transaction};
use crate::{
    queries::backups::copy_of,
    state::{
        State, Transaction,
        records::backups::{BackupChange, BackupSet, Location, Snapshot},
    },
};
use proto::{model::NodeId, wire::Shortage};
use std::collections::BTreeMap;

/// One round evicts one in this many. Snapshots share their data, so only the disk shows how much that frees.
const SHARE: usize = 4;

/// Returns the transaction that evicts the oldest of the least valuable snapshots. It is empty until the last ones are pruned.
pub fn evict(state: &State, node: NodeId, shortage: Shortage) -> Transaction {
    let (location, mut candidates) = (Location::Node(node), Vec::new());
    for set in state.backups().sets.values().filter(|set| !set.is_damaged(location)) {
        let held = set.snapshots.iter().filter(|it| it.locations.contains(&location));
        for (position, snapshot) in held.enumerate() {
            if snapshot.is_evicted_from(location) || !state.protects_data() {
                return Transaction::default();
            }
            let needed = shortage_for(state, set, snapshot, position == 0).filter(|&it| it <= shortage);
            candidates.extend(needed.map(|needed| (needed, snapshot.created_at, set.id, &snapshot.id)));
        }
    }
    candidates.sort();
    let first = candidates.first().map(|it| it.0);
    candidates.retain(|it| Some(it.0) == first);
    let mut sets = BTreeMap::new();
    for (.., id, evicted) in &candidates[..candidates.len().div_ceil(SHARE)] {
        let set = sets.entry(id).or_insert_with(|| BackupSet::clone(&state.backups().sets[id]));
        for snapshot in set.snapshots.iter_mut().filter(|it| it.id == **evicted) {
            snapshot.evicted_from.insert(node);
        }
    }
    transaction(sets.into_values().map(|set| BackupChange::PutSet(Box::new(set))).collect())
}

/// Returns the shortage at which a snapshot gives way. One that a user took never does, nor one that may be all that is left.
fn shortage_for(state: &State, set: &BackupSet, snapshot: &Snapshot, is_newest: bool) -> Option<Shortage> {
    let mut in_use = state.backups().active().flat_map(|it| &it.volumes);
    if snapshot.is_pinned && !snapshot.is_automatic
        || set.before_loss().is_some_and(|it| it.id == snapshot.id)
        || in_use.any(|it| it.snapshot == snapshot.id)
    {
        None
    } else if is_newest {
        copy_of(state, set).is_some_and(|copy| is_ready(state, copy.node)).then_some(Shortage::Critical)
    } else {
        Some(if snapshot.is_automatic { Shortage::Budget } else { Shortage::Reserve })
    }
}

impl Snapshot {
    /// Returns whether a location has no space for it.
    pub(super) fn is_evicted_from(&self, location: Location) -> bool {
        matches!(location, Location::Node(node) if self.evicted_from.contains(&node))
    }

    /// Returns whether a location that has no space for it still has it.
    pub(super) fn awaits_eviction(&self, location: Location) -> bool {
        self.is_evicted_from(location) && self.locations.contains(&location)
    }
}

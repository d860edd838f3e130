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
    for set in state.backups().sets.values().filter(|set| !set.is_damaged(location) && state.protects_data())
    {
        // A set that cannot be pruned must not keep the others from giving way.
        if !evicted(state, set, location).is_empty() && set.maintenance_error.is_none() {
            return Transaction::default();
        }
        for (snapshot, needed) in evictable(state, set, location)
            .filter(|(it, needed)| *needed <= shortage && !it.is_evicted_from(location))
        {
            candidates.push(((needed, snapshot.is_pinned), snapshot.created_at, set.id, &snapshot.id));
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

/// Returns the IDs of the evicted snapshots that a location still has, except those that have become indispensable since.
pub(super) fn evicted<'a>(state: &State, set: &'a BackupSet, location: Location) -> Vec<&'a String> {
    if set.is_damaged(location) || set.snapshots.iter().all(|it| it.evicted_from.is_empty()) {
        return Vec::new();
    }
    evictable(state, set, location)
        .filter(|(it, _)| it.is_evicted_from(location))
        .map(|(it, _)| &it.id)
        .collect()
}

fn evictable<'a>(
    state: &State,
    set: &'a BackupSet,
    location: Location,
) -> impl Iterator<Item = (&'a Snapshot, Shortage)> {
    let held = set.snapshots.iter().filter(move |it| it.locations.contains(&location));
    held.enumerate()
        .filter_map(move |(position, it)| Some((it, shortage_for(state, set, it, position == 0)?)))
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
}

//! Which snapshots lack a copy.
//!
//! The destinations are desired state: each retained snapshot belongs in the bucket, and on as many holders as a new one would get.

use super::{
    destinations, policy_of,
    repositories::{describe_location, is_reachable},
    retention::retained,
    select::is_ready,
};
use crate::{
    queries::backups::copy_of,
    state::{
        State,
        records::backups::{BackupSet, Location, Snapshot},
    },
};
use proto::{
    model::{Availability, NodeId, Timestamp},
    wire,
};
use std::time::Duration;

/// How long the copies on a node that is down still count, so that a reboot does not copy them all.
pub(super) const HOLDER_GRACE: Duration = Duration::from_secs(600);

/// A snapshot to copy between two repositories.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MissingCopy<'a> {
    /// The snapshot.
    pub snapshot: &'a Snapshot,
    /// A reachable, undamaged repository that has it.
    pub from: Location,
    /// A destination that lacks it.
    pub to: Location,
}

/// Returns the copies that can be made now, newest first.
pub fn missing_copies<'a>(state: &State, set: &'a BackupSet, now: Timestamp) -> Vec<MissingCopy<'a>> {
    if set.is_expired {
        return Vec::new();
    }
    let (wanted, has_policy) = (wanted(state, set), policy_of(state, &set.name, set.node).is_some());
    let stays = |id: NodeId| {
        state.node(id).is_some_and(|node| {
            node.spec.availability != Availability::Drain
                && (is_ready(state, id) || now.since(node.status.since) < HOLDER_GRACE)
        })
    };
    let mut missing = Vec::new();
    for snapshot in &set.snapshots {
        // Holders come first, and reading them costs no transfer fees.
        let mut sources = snapshot.locations.iter().copied();
        let Some(from) = sources.find(|&it| !set.is_damaged(it) && is_reachable(state, it)) else { continue };
        // A policy that ended with its stack may have asked for no holders.
        if !has_policy && snapshot.locations.contains(&Location::Bucket) && !set.is_damaged(Location::Bucket)
        {
            continue;
        }
        let targets = lacking(set, snapshot, &wanted, &stays).into_iter().filter(|&to| !set.is_damaged(to));
        missing.extend(targets.map(|to| MissingCopy { snapshot, from, to }));
    }
    if !missing.is_empty() {
        let retained = retained(state, set, now);
        missing.retain(|copy| retained.iter().any(|it| it.id == copy.snapshot.id));
    }
    missing
}

/// Returns why the newest finished snapshot cannot be restored from every destination. A holder that is down is a problem of its
/// own.
pub(super) fn missing_copy(state: &State, set: &BackupSet) -> Option<String> {
    let running = state.backups().active().filter(|it| !it.kind.switches()).flat_map(|it| &it.volumes);
    let running = Vec::from_iter(running.filter(|it| it.set == Some(set.id)).map(|it| &it.snapshot));
    let Some(newest) = set.snapshots.iter().find(|it| !running.contains(&&it.id)) else {
        return running.is_empty().then(|| "it has no snapshot".to_owned());
    };
    let location = *lacking(set, newest, &wanted(state, set), &|_| true).first()?;
    Some(format!("snapshot {} is not in {} yet", newest.id, describe_location(state, location)))
}

/// Returns the volumes with retained snapshots whose only good copy is on a node, or is yet to be made because the other holders
/// are leaving too.
pub fn only_copies(state: &State, node: NodeId, now: Timestamp) -> Vec<wire::NodeSnapshots> {
    let location = Location::Node(node);
    let is_leaving =
        |it: Location| matches!(it, Location::Node(id) if is_drained(state, id) || !is_ready(state, id));
    let mut found = Vec::new();
    for set in state.backups().sets.values().filter(|set| set.repositories.contains(&location)) {
        let depends = |it: &Snapshot, is_void: &dyn Fn(Location) -> bool| {
            it.locations.contains(&location)
                && it
                    .locations
                    .iter()
                    .all(|&other| other == location || set.is_damaged(other) || is_void(other))
        };
        // A volume on another node gets new automatic snapshots.
        let is_replaceable =
            copy_of(state, set).is_some_and(|it| it.node != node && is_ready(state, it.node));
        let needed = retained(state, set, now).into_iter().filter(|it| !(it.is_automatic && is_replaceable));
        let count = needed.filter(|it| depends(it, &|_| false)).count();
        // One failure is expected when a holder is removed during a copy, and its retry follows within a minute.
        let is_copying = !state.backups().is_standby
            && (set.maintenance_error.is_none() || set.maintenance_failures == 1)
            && missing_copies(state, set, now).iter().any(|copy| depends(copy.snapshot, &is_leaving));
        if count > 0 || is_copying {
            found.push(wire::NodeSnapshots { volume: set.name.clone(), count: count as u32, is_copying });
        }
    }
    found.sort_by(|one, other| one.volume.cmp(&other.volume));
    found
}

fn is_drained(state: &State, node: NodeId) -> bool {
    state.node(node).is_some_and(|node| node.spec.availability == Availability::Drain)
}

/// Returns the reachable destinations that stay. With a bucket, the volume's own node only relays snapshots to it.
fn wanted(state: &State, set: &BackupSet) -> Vec<Location> {
    let mut wanted = destinations(state, set);
    wanted.retain(|&it| match it {
        Location::Node(node) if node == set.node && state.backups().target.is_some() => false,
        // Managers are often drained for good, whereas a worker is about to be removed.
        Location::Node(node)
            if is_drained(state, node) && state.node(node).is_some_and(|it| it.manager.is_none()) =>
        {
            false
        }
        _ => is_reachable(state, it),
    });
    wanted
}

/// Returns the destinations that need a snapshot. A copy on a former holder that stays replaces one on a current holder.
fn lacking(
    set: &BackupSet,
    snapshot: &Snapshot,
    wanted: &[Location],
    stays: &dyn Fn(NodeId) -> bool,
) -> Vec<Location> {
    let has_it = |it: Location| snapshot.locations.contains(&it) && !set.is_damaged(it);
    let former = snapshot.locations.iter().filter(|&&it| {
        matches!(it, Location::Node(node) if node != set.node && stays(node))
            && has_it(it)
            && !wanted.contains(&it)
    });
    let (bucket, mut holders): (Vec<Location>, Vec<Location>) = wanted
        .iter()
        .copied()
        .filter(|&it| !has_it(it) && !snapshot.is_evicted_from(it))
        .partition(|&it| it == Location::Bucket);
    holders.truncate(holders.len().saturating_sub(former.count()));
    holders.extend(bucket);
    holders
}

//! The changes that make another node's copy the one that tasks use.

use super::forget;
use crate::{
    queries::{backups::set_of, host_directories::with_nested},
    state::{
        Change, Expect, ObjectId, State, Transaction,
        derived::{nodes::hostname, tasks::holds_node, volume_usage::owner_of_new_copy},
        invariants::replication::generation,
        records::{
            backups::{BackupChange, BackupSet},
            replication::ReplicationChange,
            volumes::{Contents, Owner, Status, Storage, VolumeChange, VolumeRecord},
        },
    },
};
use proto::model::{NodeId, NodeState, host_path::is_host_path};
use replication_core::{
    group::{Disposal, Group},
    pair::Pair,
};

/// How far the epoch of a restored group rises, to pass any that an unreachable member knows.
const EPOCHS_SKIPPED: u64 = 1 << 20;

/// Returns the record of a copy with data, which overrides a concurrent observation.
pub(crate) fn record(
    state: &State,
    name: &str,
    node: NodeId,
    owner: &Owner,
    status: Status,
) -> Option<VolumeRecord> {
    let new = VolumeRecord::new(name, state.node(node)?);
    let known = state.volume(name, node).cloned().unwrap_or(new);
    Some(VolumeRecord {
        owner: owner.clone(),
        status,
        contents: Contents::Data,
        is_observed: true,
        version: u64::MAX,
        ..known
    })
}

/// Returns the record of a copy that tasks use. It is required to exist, so no task starts on an empty one.
pub(crate) fn used_record(state: &State, name: &str, node: NodeId, owner: &Owner) -> Option<VolumeRecord> {
    let is_declared_external = state.volumes_named(name).any(|copy| copy.is_declared_external);
    record(state, name, node, owner, Status::Used).map(|new| VolumeRecord { is_declared_external, ..new })
}

/// Returns the changes that rebind a volume, and the host paths below it that are not volumes of their own.
pub(crate) fn relocate(
    state: &State,
    mut new: VolumeRecord,
    from: NodeId,
    is_whole: &dyn Fn(&str) -> bool,
) -> Vec<VolumeChange> {
    let (name, to) = (new.name.clone(), new.node);
    if is_host_path(&name) || state.volumes_named(&name).any(|copy| copy.storage != Storage::Named) {
        (new.storage, new.is_provided) = (Storage::Moved, false);
    }
    let mut changes = vec![VolumeChange::Put(new), VolumeChange::Replace { name: name.clone(), from, to }];
    for part in with_nested(state, &name, from) {
        if !is_whole(&part.name) && part.storage == Storage::Named && part.status != Status::Abandoned {
            let new = record(state, &part.name, to, &part.owner, part.status);
            changes.extend(new.map(|new| VolumeChange::Put(VolumeRecord { is_provided: false, ..new })));
            changes.push(VolumeChange::Replace { name: part.name.clone(), from, to });
        }
    }
    changes
}

/// Returns the transaction that hands the volumes of a machine's former IDs to the node as which it has joined again.
///
/// A former node that may still run tasks keeps its volumes, because this one could be a clone of its disk.
pub fn rejoin(state: &State, node: NodeId, former: &[NodeId]) -> Transaction {
    let has_left = |old: NodeId| {
        state.node(old).is_none_or(|it| it.status.state == NodeState::Down)
            && !state.tasks_on(old).any(|task| holds_node(task))
    };
    let is_awaited = |old: &&VolumeRecord| {
        former.contains(&old.node)
            && old.node != node
            && old.status != Status::Abandoned
            && has_left(old.node)
            && state.bound_to(&old.name, old.node).next().is_some()
            && state.backups().replication.group_of(&old.name, old.node).is_none()
    };
    let mut changes = Vec::new();
    for old in state.volumes().filter(is_awaited) {
        let Some(found) = state.volume(&old.name, node).filter(|it| it.is_observed) else { continue };
        changes.extend(move_set(state, old, node));
        let (hostname, contents, imported_at) = (found.hostname.clone(), found.contents, found.imported_at);
        let new = VolumeRecord { node, hostname, contents, imported_at, version: u64::MAX, ..old.clone() };
        let replace = VolumeChange::Replace { name: old.name.clone(), from: old.node, to: node };
        let remove = VolumeChange::Remove { name: old.name.clone(), node: old.node, as_of: u64::MAX };
        changes.push(Change::ChangeVolumes(vec![VolumeChange::Put(new), replace, remove]));
    }
    let object = ObjectId::Node(node);
    Transaction { expect: vec![Expect { object, version: state.version_of(object) }], changes }
}

/// Returns the change that moves a copy's backup set. It must precede abandoning the copy, which would record a loss of data.
fn move_set(state: &State, old: &VolumeRecord, node: NodeId) -> Option<Change> {
    let set = BackupSet { node, hostname: hostname(state, node), ..set_of(state, old)?.clone() };
    Some(Change::ChangeBackups(vec![BackupChange::PutSet(Box::new(set))]))
}

/// Returns the change that records a copy as stored on a replicated device.
pub(crate) fn record_on_device(state: &State, name: &str, node: NodeId) -> Option<Change> {
    let known = state.volume(name, node);
    let owner = known.map_or_else(|| owner_of_new_copy(state, name, None), |it| it.owner.clone());
    let status = known.map(|it| it.status).filter(|it| *it == Status::Abandoned).unwrap_or(Status::Used);
    let mut copy = record(state, name, node, &owner, status)?;
    if copy.is_host_directory() {
        (copy.storage, copy.is_provided) = (Storage::Moved, false);
    }
    Some(Change::ChangeVolumes(vec![VolumeChange::Put(copy)]))
}

/// Returns the changes that move the bindings and the backup set of a copy to a group's new primary.
pub(crate) fn follow_primary(state: &State, group: &Group, old: &VolumeRecord) -> Vec<Change> {
    let node = group.pair.primary.node;
    let Some(new) = used_record(state, &old.name, node, &old.owner) else { return Vec::new() };
    let mut changes = Vec::from_iter(move_set(state, old, node));
    let unlinked =
        VolumeRecord { storage: Storage::Named, is_observed: false, version: u64::MAX, ..old.clone() };
    let mut records = vec![VolumeChange::Put(unlinked)];
    records.extend(relocate(state, new, old.node, &|name| group.volumes.contains_key(name)));
    changes.push(Change::ChangeVolumes(records));
    changes
}

/// Returns whether a record is that of a former primary, whose successor has all of its data.
pub fn has_failed_over(state: &State, copy: &VolumeRecord) -> bool {
    state.backups().replication.groups.values().any(|group| has_failed_over_in(group, copy))
}

fn has_failed_over_in(group: &Group, copy: &VolumeRecord) -> bool {
    copy.status == Status::Abandoned
        && !copy.is_observed
        && group.volumes.contains_key(&copy.name)
        && (group.pair.standby.is_some_and(|it| it.node == copy.node)
            || group.former.get(&copy.node) == Some(&Disposal::Delete))
}

/// Returns the transaction that stores the next revision of a group, in the cluster's generation.
pub(crate) fn revise_group(state: &State, known: &Group, next: Group) -> Transaction {
    let generation = generation(state);
    let skipped = if known.generation < generation { EPOCHS_SKIPPED } else { 0 };
    let pair = Pair { epoch: next.pair.epoch + skipped, ..next.pair };
    // Outside the group, a former primary's record would look like a copy with data of its own.
    let stays = |copy: &VolumeRecord| {
        next.volumes.contains_key(&copy.name)
            && (pair.member(copy.node).is_some() || next.former.contains_key(&copy.node))
    };
    let copies = known.volumes.keys().flat_map(|name| state.volumes_named(name));
    let obsolete = copies.filter(|copy| has_failed_over_in(known, copy) && !stays(copy));
    let removals = Vec::from_iter(obsolete.flat_map(|copy| forget(state, &copy.name, copy.node).changes));
    let mut revised =
        put_group(state, Some(known), Group { generation, version: known.version + 1, pair, ..next });
    revised.changes.extend(removals);
    revised
}

/// Returns the transaction that stores a record unchanged.
pub(crate) fn put_group(state: &State, known: Option<&Group>, group: Group) -> Transaction {
    let object = ObjectId::Node(group.pair.primary.node);
    // Bindings to a node that was just removed would lose the data.
    let has_new_primary = known.is_none_or(|it| it.pair.primary != group.pair.primary);
    let expect = has_new_primary.then(|| Expect { object, version: state.version_of(object) });
    let put = ReplicationChange::PutGroup { group: Box::new(group), expected: known.map(Group::revision) };
    Transaction {
        expect: Vec::from_iter(expect),
        changes: vec![Change::ChangeBackups(vec![BackupChange::Replication(put)])],
    }
}

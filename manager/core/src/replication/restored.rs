//! Takes over the nodes' records after a restore of the cluster, whose state may be older than they are.

use super::{
    removal,
    view::{Reports, View},
};
use crate::{
    backups::plan::check_name,
    state::{
        State, Transaction,
        invariants::replication::{is_given_up, is_restored},
        records::volumes::Status,
    },
    volumes::rebinding::{follow_primary, put_group, record_on_device, revise_group},
};
use proto::model::NodeId;
use replication_core::{
    group::{Group, GroupId, Stage},
    pair::Phase,
    size::BYTES_MAX,
};
use std::collections::BTreeMap;

/// Returns the newest reported record of each group, if it is newer than the state's.
pub(super) fn newer_records<'a>(state: &State, reports: &'a Reports) -> BTreeMap<GroupId, &'a Group> {
    let mut newer = BTreeMap::<GroupId, &Group>::new();
    for &node in reports.keys() {
        for record in records_of(state, reports, node) {
            let stored = state.backups().replication.groups.get(&record.id).map(Group::revision);
            if newer.get(&record.id).map(|it| it.revision()).or(stored) < Some(record.revision()) {
                newer.insert(record.id, record);
            }
        }
    }
    newer
}

/// Returns a node's valid records of earlier generations that name it as a member.
fn records_of<'a>(state: &State, reports: &'a Reports, node: NodeId) -> Vec<&'a Group> {
    let groups = reports.get(&node).into_iter().flat_map(|it| it.groups.values());
    let records = groups.filter(|it| !it.is_disposed).map(|it| &it.group).filter(|it| is_restored(state, it));
    records
        .filter(|it| it.pair.member(node).is_some() && state.node(node).is_some() && is_valid(it))
        .collect()
}

fn is_valid(group: &Group) -> bool {
    group.version.max(group.pair.epoch) < u64::MAX / 2
        && group.image_bytes.max(group.device_bytes) <= BYTES_MAX
        && group.pair.standby.is_none_or(|it| it.node != group.pair.primary.node)
        && group.volumes.keys().all(|name| check_name(name).is_ok())
        && group.pair.members().all(|it| group.former.contains_key(&it.node) == group.volumes.is_empty())
}

/// Returns whether a node has a volume in a group that has not continued yet.
pub(super) fn is_reported(state: &State, reports: &Reports, name: &str, node: NodeId) -> bool {
    records_of(state, reports, node).iter().any(|it| it.volumes.contains_key(name))
}

/// Stores a reported record, and binds the slots to its primary. They stay held until the group continues.
pub(super) fn take_over(state: &State, reports: &Reports, record: &Group) -> Option<Transaction> {
    let replication = &state.backups().replication;
    if replication.overlaps(record) {
        return None;
    }
    let (known, primary) = (replication.groups.get(&record.id), record.pair.primary.node);
    let other = record.pair.standby.map(|it| it.node).filter(|&node| !lacks(reports, node, record.id));
    // Any node could invent a group, to claim or block another node's volumes.
    let confirms = |node| {
        state.node(node).is_none() || reports.get(&node).is_some_and(|it| it.groups.contains_key(&record.id))
    };
    if known.is_none() && !other.into_iter().chain([primary]).all(confirms) {
        return None;
    }
    let mut taken = put_group(state, known, record.clone());
    for (name, _) in record.volumes.iter().filter(|(_, stage)| !matches!(stage, Stage::Entering(_))) {
        let earlier = known.filter(|it| it.volumes.contains_key(name)).map(|it| it.pair.primary.node);
        let has_own = state.volume(name, primary).is_some_and(|it| it.status == Status::Used);
        let source = earlier.into_iter().chain(other.filter(|_| !has_own)).find(|&node| {
            node != primary
                && !is_given_up(state, name, node)
                && replication.group_of(name, node).is_none_or(|it| it.id == record.id)
        });
        match source.and_then(|node| state.volume(name, node)) {
            Some(copy) => taken.changes.extend(follow_primary(state, record, copy)),
            None => taken.changes.extend(record_on_device(state, name, primary)),
        }
    }
    Some(taken)
}

/// Returns whether a node has reported that it has no files of a group.
fn lacks(reports: &Reports, node: NodeId, group: GroupId) -> bool {
    reports
        .get(&node)
        .is_some_and(|it| it.unsupported.is_none() && it.groups.get(&group).is_none_or(|it| it.is_disposed))
}

/// Continues a group in the cluster's generation, once no node can have a newer record that matters.
pub(super) fn resume(view: View<'_>) -> Option<Transaction> {
    let View { state, reports, group, .. } = view;
    let is_dissolved = group.volumes.is_empty();
    // It was removed after the backup. If other nodes have it instead, their record is taken over.
    if !is_dissolved && group.pair.members().all(|it| lacks(reports, it.node, group.id)) {
        return Some(removal(group));
    }
    let agrees =
        |node| view.report(node).is_some_and(|it| !it.is_disposed && it.group.revision() <= group.revision());
    let is_newest =
        agrees(view.primary()) && (group.pair.phase == Phase::Alone || view.standby().is_none_or(agrees));
    let mut next = group.clone();
    // The copies connect only once for each decision to join.
    if matches!(next.pair.phase, Phase::Joining(_)) {
        next.pair.phase = Phase::Separating;
    }
    (is_dissolved || is_newest).then(|| revise_group(state, group, next))
}

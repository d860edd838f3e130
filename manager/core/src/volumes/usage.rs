//! The services that use a copy, and the requests that adopt or forget one.

use super::{
    Sharing,
    rebinding::{follow_primary, has_failed_over, record_on_device, revise_group},
};
use crate::{
    queries::{
        backups::{Busy, check_idle},
        replication::can_fail_over,
    },
    state::{
        Change, State, Transaction,
        derived::{
            claims::{describe, is_host_path},
            nodes,
            tasks::holds_node,
            volume_usage::{is_mounted, tasks_on_copy},
        },
        invariants::replication::is_restored,
        records::volumes::{Contents, Owner, Status, VolumeChange, VolumeRecord, hostname},
    },
};
use proto::model::{Name, NodeId, NodeState, retired::is_retired, writers::is_system_path};
use replication_core::{
    group::{Disposal, Group, Stage},
    pair::{Pair, Phase},
};
use std::{collections::BTreeSet, path::Path};

/// Why a copy cannot be adopted.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum VolumeError {
    /// An operation is using the volume.
    #[error(transparent)]
    Busy(#[from] Busy),
    /// The copy was replaced by a move or a restore.
    #[error("this copy of volume {0} was replaced, and is about to be renamed: export it under its new name")]
    Retiring(String),
    /// The node has no such copy.
    #[error("{} not found on node {node}: list the copies with `shoal volume ls --cluster`", describe(.name))]
    NotFound {
        /// The volume or host path.
        name: String,
        /// The node's hostname.
        node: String,
    },
    /// The primary of a replicated volume works.
    #[error("{} is replicated, and node {node} is serving it: switch over without a loss with `shoal node drain {node}`", describe(.name))]
    Serving {
        /// The volume or host path.
        name: String,
        /// The primary's hostname.
        node: String,
    },
    /// The standby of a replicated volume has no complete copy.
    #[error("{} is incomplete on node {node}: recover its primary, or use `shoal volume restore --node NODE`", describe(.name))]
    NeverSynced {
        /// The volume or host path.
        name: String,
        /// The standby's hostname.
        node: String,
    },
    /// The standby has another volume with the name of one that would be adopted too.
    #[error("node {node} has its own {}, which the replicated copy would replace: export and remove it there, and retry", describe(.name))]
    Occupied {
        /// The volume or host path.
        name: String,
        /// The standby's hostname.
        node: String,
    },
    /// Tasks are running on the copy that would be replaced.
    #[error("{} is in use on node {node}: scale the services that mount it there to 0, and retry", describe(.name))]
    InUse {
        /// The volume or host path.
        name: String,
        /// The hostname of the node where it is in use.
        node: String,
    },
}

/// Returns the services that have a task on a copy, or whose next task must return to it.
pub fn users(state: &State, copy: &VolumeRecord) -> BTreeSet<Name> {
    let tasks = tasks_on_copy(state, &copy.name, copy.node).filter(|task| holds_node(task));
    let specs = tasks.map(|task| &*task.spec).chain(state.bound_specs(copy));
    specs.map(|spec| spec.name.clone()).collect()
}

/// Returns the data on a node, each with the services that wait while the node is unavailable. It omits what fails over.
pub fn waiting_without(state: &State, node: NodeId) -> Vec<(&VolumeRecord, BTreeSet<Name>)> {
    let mut data = Vec::new();
    for copy in state.volumes().filter(|copy| copy.node == node && !has_failed_over(state, copy)) {
        if state.backups().replication.group_of(&copy.name, node).is_some_and(|it| can_fail_over(state, it)) {
            continue;
        }
        let waiting: BTreeSet<Name> = state.bound_specs(copy).map(|spec| spec.name.clone()).collect();
        let is_data = copy.contents == Contents::Data
            && (!is_host_path(&copy.name)
                || copy.status == Status::Used && !is_system_path(Path::new(&copy.name)))
            && !is_retired(&copy.name);
        if is_data || !waiting.is_empty() {
            data.push((copy, waiting));
        }
    }
    data
}

/// Returns the volumes and host paths that the cluster would give up with a node: those that services wait for, imports, and the
/// volumes that a service has last run with.
pub fn only_copies(state: &State, node: NodeId) -> Vec<&str> {
    let is_kept = |copy: &VolumeRecord| {
        copy.status == Status::Imported
            || !is_host_path(&copy.name) && state.bound_to(&copy.name, node).next().is_some()
    };
    let data = waiting_without(state, node).into_iter();
    data.filter(|(copy, waiting)| !waiting.is_empty() || is_kept(copy))
        .map(|(copy, _)| copy.name.as_str())
        .collect()
}

/// Returns the copies of the volumes whose services use several.
pub fn per_node_copies(state: &State) -> BTreeSet<(&str, NodeId)> {
    let sharing = Sharing::of(state);
    let is_per_node = |copy: &&VolumeRecord| {
        state.volumes_named(&copy.name).nth(1).is_some()
            && state.bound_specs(copy).any(|spec| sharing.is_per_node(spec, &copy.name))
    };
    state.volumes().filter(is_per_node).map(|copy| (copy.name.as_str(), copy.node)).collect()
}

/// Makes a node's copy replace the others on which no task is running. With `stack`, it sets the owner of all copies; if tasks
/// have already used this one, that is the only change. Without `stack`, a member of a replication group that
/// cannot continue becomes its only copy.
pub fn adopt(
    state: &State,
    name: &str,
    node: NodeId,
    stack: Option<String>,
) -> Result<Transaction, VolumeError> {
    check_idle(state, name)?;
    if state.backups().is_retiring(name, node) {
        return Err(VolumeError::Retiring(name.to_owned()));
    }
    if stack.is_none()
        && let Some(group) = adopted_group(state, name, node)
        && let Some(pair) = group.pair.adopt(node)
    {
        return adopt_member(state, group, name, pair);
    }
    // A standby's record is left from its time as the primary, and has no files.
    let is_standby = adopted_group(state, name, node).is_some_and(|it| it.pair.primary.node != node);
    let chosen = state
        .volume(name, node)
        .filter(|copy| !copy.is_lost(state) && !is_standby && !has_failed_over(state, copy))
        .ok_or_else(|| {
            let node = state.node(node).map_or_else(|| node.to_string(), |node| hostname(node));
            VolumeError::NotFound { name: name.to_owned(), node }
        })?;
    let only_sets_owner = stack.is_some() && chosen.status == Status::Used;
    let others = state.volumes_named(name).filter(|copy| copy.node != node && !only_sets_owner);
    let (busy, idle): (Vec<_>, Vec<_>) = others.partition(|copy| is_mounted(state, copy));
    if let Some(busy) = busy.first().filter(|_| idle.iter().all(|copy| users(state, copy).is_empty())) {
        return Err(VolumeError::InUse { name: name.to_owned(), node: busy.hostname.clone() });
    }
    let puts = state.volumes_named(name).filter(|copy| copy.node == node || stack.is_some()).map(|copy| {
        VolumeChange::Put(VolumeRecord {
            owner: stack.clone().map_or_else(|| copy.owner.clone(), Owner::Stack),
            status: if copy.node == node { Status::Used } else { copy.status },
            // The user's choice overrides a concurrent observation.
            version: u64::MAX,
            ..copy.clone()
        })
    });
    let replaced =
        idle.iter().map(|copy| VolumeChange::Replace { name: name.to_owned(), from: copy.node, to: node });
    Ok(transaction(puts.chain(replaced).collect()))
}

/// Returns the group whose roles change if a node's copy is adopted.
fn adopted_group<'a>(state: &'a State, name: &str, node: NodeId) -> Option<&'a Group> {
    let replication = &state.backups().replication;
    if let Some(group) = replication.group_of(name, node) {
        let needs_standby = group.pair.phase != Phase::Alone && !can_fail_over(state, group);
        return (needs_standby || is_restored(state, group)).then_some(group);
    }
    let mut groups = replication.groups.values();
    groups.find(|it| {
        it.pair.member(node).is_some()
            && it.volumes.contains_key(name)
            && !has_own_copy(state, it, name, node)
    })
}

/// Returns whether a group's standby has other data under a volume's name, which a promotion would displace.
pub(crate) fn has_own_copy(state: &State, group: &Group, name: &str, node: NodeId) -> bool {
    let is_needed = |copy: &VolumeRecord| match copy.status {
        Status::Imported => true,
        Status::Abandoned => false,
        // A restored state may still bind the slots to an earlier primary.
        Status::Used | Status::Unused => !is_restored(state, group) && !users(state, copy).is_empty(),
    };
    state.backups().replication.group_of(name, node).is_some()
        || state.backups().is_retiring(name, node)
        || state.volume(name, node).is_some_and(is_needed)
}

/// Makes a member the only copy of a group. The other one keeps its files.
fn adopt_member(state: &State, group: &Group, name: &str, pair: Pair) -> Result<Transaction, VolumeError> {
    let (node, old) = (pair.primary.node, group.pair.primary.node);
    let mut next = Group { pair, is_switching: false, ..group.clone() };
    next.former.extend(group.pair.members().filter(|it| it.node != node).map(|it| (it.node, Disposal::Keep)));
    if node == old {
        return Ok(revise_group(state, group, next));
    }
    let is_known = !is_restored(state, group);
    let is_ready = state.node(old).is_some_and(|it| it.status.state == NodeState::Ready);
    let is_serving =
        group.volumes.keys().filter_map(|it| state.volume(it, old)).any(|it| is_mounted(state, it));
    if is_known && is_ready && (is_serving || can_fail_over(state, group)) {
        return Err(VolumeError::Serving { name: name.to_owned(), node: nodes::hostname(state, old) });
    }
    // The volumes that the standby lacks stay bound to the old primary.
    next.volumes.retain(|name, stage| {
        !matches!(stage, Stage::Entering(_))
            && (!is_known || state.backups().replication.has_synced(group.id, name))
    });
    if let Some(other) = next.volumes.keys().find(|name| has_own_copy(state, group, name, node)) {
        return Err(VolumeError::Occupied { name: other.clone(), node: nodes::hostname(state, node) });
    }
    if !next.volumes.contains_key(name) {
        return Err(VolumeError::NeverSynced { name: name.to_owned(), node: nodes::hostname(state, node) });
    }
    next.volumes.values_mut().for_each(|stage| *stage = Stage::Inside);
    next.is_linked = false;
    let mut adopted = revise_group(state, group, next.clone());
    for name in next.volumes.keys() {
        check_idle(state, name)?;
        match state.volume(name, old) {
            Some(copy) => adopted.changes.extend(follow_primary(state, &next, copy)),
            None => adopted.changes.extend(record_on_device(state, name, node)),
        }
    }
    Ok(adopted)
}

/// Removes the record of a copy, and the bindings to it.
pub fn forget(state: &State, name: &str, node: NodeId) -> Transaction {
    let remove = |_| VolumeChange::Remove { name: name.to_owned(), node, as_of: state.version() };
    transaction(state.volume(name, node).map(remove).into_iter().collect())
}

pub(super) fn transaction(changes: Vec<VolumeChange>) -> Transaction {
    Transaction::of(if changes.is_empty() { Vec::new() } else { vec![Change::ChangeVolumes(changes)] })
}

//! The services that use a copy, and the requests that adopt or forget one.

use super::stand_ins;
use crate::{
    queries::backups::{Busy, check_idle},
    state::{
        Change, State, Transaction,
        derived::{
            claims::{describe, is_host_path},
            tasks::holds_node,
            volume_usage::{is_mounted, tasks_on_copy},
        },
        records::volumes::{Contents, Owner, Status, VolumeChange, VolumeRecord, hostname},
    },
};
use proto::model::{Name, NodeId};
use std::collections::BTreeSet;

/// Why a copy cannot be adopted.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum VolumeError {
    /// The cluster's feature level is too low.
    #[error("the cluster does not record volumes yet: upgrade all managers")]
    Unsupported,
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

/// Returns the data on a node, each with the services that wait while the node is unavailable.
pub fn waiting_without(state: &State, node: NodeId) -> Vec<(&VolumeRecord, BTreeSet<Name>)> {
    let mut data = Vec::new();
    for copy in state.volumes().filter(|copy| copy.node == node) {
        let waiting =
            state.bound_specs(copy).filter(|spec| stand_ins(state, spec, &copy.name, node).is_empty());
        let waiting: BTreeSet<Name> = waiting.map(|spec| spec.name.clone()).collect();
        let is_data =
            copy.contents == Contents::Data && (!is_host_path(&copy.name) || copy.status == Status::Used);
        if is_data || !waiting.is_empty() {
            data.push((copy, waiting));
        }
    }
    data
}

/// Makes a node's copy replace the others on which no task is running. With `stack`, it sets the owner of all copies; if tasks
/// have already used this one, that is the only change.
pub fn adopt(
    state: &State,
    name: &str,
    node: NodeId,
    stack: Option<String>,
) -> Result<Transaction, VolumeError> {
    if !state.records_volumes() {
        return Err(VolumeError::Unsupported);
    }
    check_idle(state, name)?;
    if state.backups().is_retiring(name, node) {
        return Err(VolumeError::Retiring(name.to_owned()));
    }
    let chosen = state.volume(name, node).filter(|copy| !copy.is_lost(state)).ok_or_else(|| {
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

/// Removes the record of a copy, and the bindings to it.
pub fn forget(state: &State, name: &str, node: NodeId) -> Transaction {
    let remove = |_| VolumeChange::Remove { name: name.to_owned(), node, as_of: state.version() };
    transaction(state.volume(name, node).map(remove).into_iter().collect())
}

pub(super) fn transaction(changes: Vec<VolumeChange>) -> Transaction {
    Transaction::of(if changes.is_empty() { Vec::new() } else { vec![Change::ChangeVolumes(changes)] })
}

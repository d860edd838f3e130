//! Whether a volume can be restored, and whether an operation is using it.

use crate::state::{
    State,
    invariants::holds::Mounter,
    records::{
        backups::{BackupSet, Operation},
        volumes::{Status, VolumeRecord},
    },
};
use proto::model::{BackupMode, NodeId, ServiceMode, SlotKey, host_path::contains};

/// An operation is using a volume.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("a {kind} operation on volume {volume} is in progress: retry when it has finished")]
pub struct Busy {
    kind: &'static str,
    volume: String,
}

impl Busy {
    pub(crate) fn of(operation: &Operation) -> Self {
        Self { kind: operation.kind.name(), volume: Vec::from_iter(operation.names()).join(", ") }
    }
}

/// Checks that no operation that a user started reads or replaces a volume. A scheduled snapshot just fails.
pub fn check_idle(state: &State, name: &str) -> Result<(), Busy> {
    let found = state.backups().active().find(|it| {
        !it.is_scheduled && it.kind.touches_volumes() && it.names().any(|busy| contains(busy, name))
    });
    found.map_or(Ok(()), |operation| Err(Busy::of(operation)))
}

/// Returns the copy that a set backs up. If the one on its node is gone, that is the only successor without a set of its own.
pub(crate) fn copy_of<'a>(state: &'a State, set: &BackupSet) -> Option<&'a VolumeRecord> {
    let mut copies: Vec<&VolumeRecord> = state
        .volumes_named(&set.name)
        .filter(|copy| copy.owner == set.owner && copy.status != Status::Abandoned)
        .collect();
    if let Some(own) = copies.iter().copied().find(|copy| copy.node == set.node) {
        return Some(own);
    }
    copies.retain(|copy| {
        copy.status != Status::Unused && state.backups().sets_named(&set.name).all(|it| it.node != copy.node)
    });
    // A global task's new volume does not continue the data of another node.
    copies.pop().filter(|copy| copies.is_empty() && !is_per_node(state, &copy.name, copy.node))
}

/// Returns the set that receives a copy's snapshots.
pub(crate) fn set_of<'a>(state: &'a State, copy: &VolumeRecord) -> Option<&'a BackupSet> {
    let sets = state.backups().sets_named(&copy.name);
    sets.filter(|set| copy_of(state, set).is_some_and(|it| it.node == copy.node))
        .max_by_key(|set| set.attempted_at)
}

/// Returns whether a node's copy has a snapshot of its files.
pub(crate) fn is_restorable(state: &State, name: &str, node: NodeId) -> bool {
    let set = state.volume(name, node).and_then(|copy| set_of(state, copy));
    set.is_some_and(|set| set.snapshots.iter().any(|it| it.mode != BackupMode::Dump && set.is_good(it)))
}

/// Returns the global services whose task on a node would mount a volume, regardless of their constraints.
pub(crate) fn global_mounters<'a>(state: &'a State, name: &str, node: NodeId) -> Vec<Mounter<'a>> {
    state
        .services()
        .filter(|service| matches!(service.spec.mode, ServiceMode::Global))
        .map(|service| Mounter { state, spec: &service.spec, slot: SlotKey::Node(node), node })
        .filter(|it| it.mounts(name))
        .collect()
}

/// Returns whether a copy belongs to its node: a global service mounts it, and no replica is bound to it.
pub(crate) fn is_per_node(state: &State, name: &str, node: NodeId) -> bool {
    state.bound_to(name, node).next().is_none() && !global_mounters(state, name, node).is_empty()
}

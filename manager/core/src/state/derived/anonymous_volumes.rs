//! When a kept anonymous volume does not hold its slot.

use super::claims::mounted_name;
use crate::state::{
    State,
    levels::{SINGLE_COPY_LEVEL, STORAGE_LEVEL},
    records::volumes::Contents,
};
use proto::model::{NodeId, NodeState, ServiceMode, ServiceSpec, SlotKey};

/// Returns whether a slot may run without the copy of `source` on `node`, although it is bound to it.
///
/// That is true of an anonymous volume that no container has written to, which nodes report as empty, and of one that
/// [fails over](fails_over). Neither applies if other services mount it too.
pub(crate) fn is_dispensable(
    state: &State,
    spec: &ServiceSpec,
    slot: SlotKey,
    source: &str,
    node: NodeId,
) -> bool {
    let mount = spec.task.container.mounts.iter().find(|mount| mount.kept_anonymous() == Some(source));
    let Some(mount) = mount.filter(|_| state.has_level(STORAGE_LEVEL)) else { return false };
    let copy = mounted_name(source, &spec.name, slot).and_then(|name| state.volume(&name, node));
    let is_unwritten = copy.is_some_and(|copy| copy.is_observed && copy.contents == Contents::Empty);
    if !state.has_level(SINGLE_COPY_LEVEL) {
        return is_unwritten || mount.is_adopted() && is_dead(state, node);
    }
    !(mount.is_inherited() && slot == SlotKey::Replica(1)) && (is_unwritten || fails_over(state, spec, node))
}

/// Returns whether the slots of a service leave their anonymous volumes on a node: it is dead, and the service has several replicas
/// and no other data.
pub(crate) fn fails_over(state: &State, spec: &ServiceSpec, node: NodeId) -> bool {
    let is_anonymous =
        |source| spec.task.container.mounts.iter().any(|it| it.kept_anonymous() == Some(source));
    state.has_level(SINGLE_COPY_LEVEL)
        && is_dead(state, node)
        // A task's spec does not follow scaling.
        && state.service_named(&spec.name).is_some_and(|service| matches!(service.spec.mode, ServiceMode::Replicated { replicas: 2.., .. }))
        && state.claims(spec).all(|claim| !claim.binds || claim.is_system() || is_anonymous(claim.source))
}

/// Returns whether a node is gone, or down and not expected back from a reboot.
fn is_dead(state: &State, node: NodeId) -> bool {
    state.node(node).is_none_or(|node| node.status.state == NodeState::Down && !node.is_shutting_down())
}

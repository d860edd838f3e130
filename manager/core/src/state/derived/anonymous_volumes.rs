//! When a kept anonymous volume does not hold its slot.

use super::claims::mounted_name;
use crate::state::{State, levels::ADOPTION_LEVEL, levels::STORAGE_LEVEL, records::volumes::Contents};
use proto::model::{NodeId, NodeState, ServiceSpec, SlotKey};

/// Returns whether a slot may run without the copy of `source` on `node`, although it is bound to it.
///
/// That is true of an anonymous volume that no container has written to, which nodes report as empty. Below [`ADOPTION_LEVEL`], it is
/// also true of an adopted one whose node has failed.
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
    copy.is_some_and(|copy| copy.is_observed && copy.contents == Contents::Empty)
        || !state.has_level(ADOPTION_LEVEL)
            && mount.is_adopted()
            && state.node(node).is_none_or(|node| node.status.state == NodeState::Down)
}

//! The name and availability of a node.

use crate::state::State;
use proto::model::{Node, NodeId, NodeState};

/// Returns a node's hostname, or its ID until that is known.
pub(crate) fn name_of(node: &Node) -> String {
    let hostname = node.description.as_ref().map(|said| said.hostname.clone());
    hostname.filter(|hostname| !hostname.is_empty()).unwrap_or_else(|| node.id.to_string())
}

/// Returns the hostname of a node, which may have been removed, or else its ID.
pub(crate) fn hostname(state: &State, node: NodeId) -> String {
    let current = state.node(node).and_then(|node| node.description.as_ref()).map(|it| &it.hostname);
    let recorded = || state.volumes().find(|copy| copy.node == node).map(|copy| &copy.hostname);
    current.or_else(recorded).filter(|name| !name.is_empty()).cloned().unwrap_or_else(|| node.to_string())
}

/// Returns whether a node is a member that is not down, drained or shutting down.
pub(crate) fn is_available(state: &State, node: NodeId) -> bool {
    state.node(node).is_some_and(|it| it.status.state == NodeState::Ready && !it.is_vacating())
}

//! The round of reboots that is in progress.

use crate::state::State;
use proto::model::{
    Cluster, Node, NodeId, NodeState,
    reboots::{HostStatus, RebootRound},
};

/// Returns the boot that a node is to end now.
pub fn ordered(state: &State, node: NodeId) -> Option<&str> {
    let cluster = state.cluster()?;
    let round = running(cluster).filter(|round| round.generation == cluster.generation.number)?;
    round.current.as_ref().filter(|it| it.node == node).map(|it| it.boot_id.as_str())
}

/// Returns whether a round is in progress.
pub(crate) fn is_running(state: &State) -> bool {
    state.cluster().is_some_and(|cluster| running(cluster).is_some())
}

/// Returns whether a node that still counts as ready is about to go down.
pub(crate) fn is_imminent(state: &State) -> bool {
    let is_ordered = |node: &Node| {
        ordered(state, node.id).is_some_and(|boot| host(node).is_some_and(|it| it.boot_id == boot))
    };
    state
        .nodes()
        .any(|node| node.status.state == NodeState::Ready && (node.is_shutting_down() || is_ordered(node)))
}

pub(crate) fn running(cluster: &Cluster) -> Option<&RebootRound> {
    cluster.reboots.as_ref().filter(|round| round.ended_at.is_none())
}

pub(crate) fn host(node: &Node) -> Option<&HostStatus> {
    node.description.as_ref()?.host.as_ref()
}

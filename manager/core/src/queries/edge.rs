//! Placement of the edge proxies, which differs from that of other global services.
//!
//! Sites are down without a proxy, and managers are often paused, drained or tainted to keep workloads off them. So proxies ignore
//! taints, pauses and resource pressure, and they leave a node only when that leaves the sites served.
//!
//! | The node | Its proxy |
//! | --- | --- |
//! | is eligible and not drained | runs |
//! | is eligible and drained, like all eligible nodes that are not down | runs |
//! | is any other | stops once a proxy serves on a node above, or at once if there is no such node |

use super::{budget::serves, placement};
use crate::state::{State, derived::tasks::is_live};
use proto::model::{Node, NodeState, Service, TaskSpec};
use std::cell::OnceCell;

/// Returns whether a node can run a proxy and meets the constraints.
pub(crate) fn is_eligible(node: &Node, spec: &TaskSpec) -> bool {
    node.has_registered() && placement::first_unmet(node, &spec.constraints).is_none()
}

/// The nodes of the edge service. Facts that need a scan of all nodes are computed on first use.
pub(crate) struct ProxyNodes<'a> {
    state: &'a State,
    service: &'a Service,
    has_undrained: OnceCell<bool>,
    awaits_successor: OnceCell<bool>,
}

impl<'a> ProxyNodes<'a> {
    pub fn of(state: &'a State, service: &'a Service) -> Self {
        Self { state, service, has_undrained: OnceCell::new(), awaits_successor: OnceCell::new() }
    }

    /// Returns whether a node should run a proxy.
    pub fn includes(&self, node: &Node) -> bool {
        let is_undrained = |node: &Node| !node.is_vacating();
        let any_undrained = || self.state.nodes().any(|node| is_undrained(node) && self.is_candidate(node));
        self.is_candidate(node) && (is_undrained(node) || !*self.has_undrained.get_or_init(any_undrained))
    }

    /// Returns whether proxies on other nodes must stay, because none of the included nodes serves yet.
    pub fn awaits_successor(&self) -> bool {
        *self.awaits_successor.get_or_init(|| {
            let state = self.state;
            let serving = state.tasks_of(self.service.id).filter(|task| is_live(task) && serves(state, task));
            let mut nodes = serving.filter_map(|task| state.node(task.node?));
            !nodes.any(|node| self.includes(node)) && state.nodes().any(|node| self.is_candidate(node))
        })
    }

    fn is_candidate(&self, node: &Node) -> bool {
        node.status.state != NodeState::Down && is_eligible(node, &self.service.spec.task)
    }
}

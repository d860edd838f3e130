//! What a caller sees of the nodes' reports.

use manager_core::{alerts, authz, state::State};
use proto::{
    model::{Node, NodeId, NodeState, Timestamp, User},
    wire::{HealthSignals, NodeSignals},
};

/// The time for a node that has become ready to set up its networks, and for its peers to probe it again.
const PROBE_GRACE_MS: i64 = 20_000;

/// The outcome of one query to all nodes that can report.
pub(super) struct Reports {
    pub signals: Vec<(NodeId, NodeSignals)>,
    pub silent: Vec<NodeId>,
}

/// Returns whether a node is ready, and so has signals and history.
pub(super) fn can_report(node: &Node) -> bool {
    node.status.state == NodeState::Ready
}

/// A caller's part of the cluster.
pub(super) struct View {
    pub state: State,
    /// Whether the caller is limited to stacks.
    pub is_limited: bool,
}

impl View {
    /// Returns the view of a user; `None` is root.
    pub(super) fn of(state: State, user: Option<&User>) -> Self {
        match user {
            Some(user) => Self { state: authz::seen(user, &state), is_limited: !user.stacks.is_empty() },
            None => Self { state, is_limited: false },
        }
    }

    /// Returns the name of a service that exists and is visible.
    pub(super) fn service_name(&self, id: &str) -> Option<&str> {
        Some(self.state.service(id.parse().ok()?)?.spec.name.as_str())
    }

    /// Returns whether the routes of a service are visible. Those of built-in servers have an empty ID.
    pub(super) fn has_routes_of(&self, service_id: &str) -> bool {
        if service_id.is_empty() { !self.is_limited } else { self.service_name(service_id).is_some() }
    }

    /// Returns the signals about visible services and ready nodes. `reports` may be older than the state.
    pub(super) fn signals(&self, reports: &Reports, now: Timestamp) -> HealthSignals {
        let silent = reports.silent.iter().filter(|node| self.ready_since(**node).is_some());
        let mut result = HealthSignals {
            silent_node_ids: silent.map(ToString::to_string).collect(),
            thresholds: Some(alerts::thresholds(&self.state)),
            ..Default::default()
        };
        let is_settled =
            |node: NodeId| self.ready_since(node).is_some_and(|since| since.0 + PROBE_GRACE_MS <= now.0);
        for (node, signals) in reports.signals.iter().filter(|(node, _)| self.ready_since(*node).is_some()) {
            let mut signals = signals.clone();
            signals.routes.retain(|route| self.has_routes_of(&route.service_id));
            signals.failures.retain(|failure| self.service_name(&failure.service_id).is_some());
            if self.is_limited {
                // They can name the services and ports of any stack.
                signals.port_faults.clear();
            }
            let counts = |peer: &String| is_settled(*node) && peer.parse::<NodeId>().is_ok_and(is_settled);
            signals.unreachable_node_ids.retain(counts);
            signals.path_mtus.retain(|peer, _| counts(peer));
            result.nodes.insert(node.to_string(), signals);
        }
        result
    }

    fn ready_since(&self, node: NodeId) -> Option<Timestamp> {
        let status = &self.state.node(node)?.status;
        (status.state == NodeState::Ready).then_some(status.since)
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use manager_core::testing::{TestHarness, node, service};
    use proto::{
        model::{PersonId, TokenDigest, UserRole},
        wire::{RouteResponses, TaskFailure},
    };

    /// Returns the view of a user of the stack `shop`, two nodes, and the IDs of `shop_web` and `blog_web`.
    pub(in crate::api::monitoring) fn limited_view() -> (View, [NodeId; 2], [String; 2]) {
        let mut harness = TestHarness::new();
        let nodes = [1, 2].map(|number| harness.add(node(number)));
        let services = ["shop", "blog"]
            .map(|stack| harness.create(service(&format!("{stack}_web")).of_stack(stack)).to_string());
        let user = User {
            id: PersonId::from_bits(7),
            name: "eve".parse().unwrap(),
            level: UserRole::Viewer,
            stacks: ["shop"].iter().map(|stack| stack.parse().unwrap()).collect(),
            stack_prefixes: Default::default(),
            token: TokenDigest([0; 32]),
            expiry: None,
            created_at: Timestamp(0),
        };
        (View::of(harness.state.clone(), Some(&user)), nodes, services)
    }

    #[test]
    fn signals_omit_other_stacks_and_peers_that_are_gone_or_have_just_become_ready() {
        let (view, [node, peer], [shop, blog]) = limited_view();
        let signals = |services: &[&str], peers: &[NodeId]| NodeSignals {
            routes: services
                .iter()
                .map(|id| RouteResponses { service_id: (*id).to_owned(), ..Default::default() })
                .collect(),
            failures: services
                .iter()
                .map(|id| TaskFailure { service_id: (*id).to_owned(), ..Default::default() })
                .collect(),
            unreachable_node_ids: peers.iter().map(ToString::to_string).collect(),
            ..Default::default()
        };
        let mut reported = signals(&[shop.as_str(), blog.as_str(), ""], &[peer, NodeId::from_bits(99)]);
        reported.port_faults.push("cannot redirect the ports of blog_web.1".to_owned());
        let reports = Reports { signals: vec![(node, reported)], silent: Vec::new() };
        let since = view.ready_since(peer).unwrap().0;
        let after = |ms: i64| view.signals(&reports, Timestamp(since + ms)).nodes[&node.to_string()].clone();
        assert_eq!(after(0), signals(&[shop.as_str()], &[]));
        assert_eq!(after(PROBE_GRACE_MS), signals(&[shop.as_str()], &[peer]));
    }
}

//! The addresses that the edge name should have: those of the nodes whose proxies are ready, with hysteresis.

use crate::{
    queries::budget::serves,
    state::{
        State,
        derived::{edge_service::edge_service, tasks::is_live},
    },
};
use proto::model::{Node, NodeState, Timestamp, dns_zone::PUBLIC_ADDR_LABEL};
use std::{
    collections::{BTreeMap, BTreeSet},
    net::{IpAddr, SocketAddr},
    time::Duration,
};

/// The time for which an address must be ready before it is added.
const ADD_AFTER: Duration = Duration::from_secs(60);
/// The time for which it must not be before it is removed. It outlasts a restart of the daemon, and an election.
const REMOVE_AFTER: Duration = Duration::from_secs(30);

/// The times since which addresses have been ready, or not. A new leader starts them again.
#[derive(Debug, Default)]
pub struct EdgeAddresses(BTreeMap<IpAddr, (bool, Timestamp)>);

impl EdgeAddresses {
    /// Observes the state, and returns the addresses that should replace the `published` ones. The result is empty only if
    /// those are, because a name without records fails even the clients that could still be served.
    pub fn wanted(
        &mut self,
        state: &State,
        published: &BTreeSet<IpAddr>,
        now: Timestamp,
    ) -> BTreeSet<IpAddr> {
        let tasks = edge_service(state).into_iter().flat_map(|service| state.tasks_of(service.id));
        let serving = tasks
            .filter(|task| is_live(task) && serves(state, task))
            .filter_map(|task| state.node(task.node?));
        let ready: BTreeSet<IpAddr> = serving
            .filter(|node| node.status.state != NodeState::Down)
            .flat_map(|node| addresses(node))
            .collect();
        let drained = state.nodes().filter(|node| node.is_vacating());
        let drained: BTreeSet<IpAddr> = drained.flat_map(|node| addresses(node)).collect();
        let observed = ready.union(published).map(|address| {
            let is_ready = ready.contains(address);
            let known = self.0.get(address).filter(|(was_ready, _)| *was_ready == is_ready);
            (*address, known.copied().unwrap_or((is_ready, now)))
        });
        self.0 = observed.collect();
        let is_wanted = |address: &IpAddr| match self.0[address] {
            (true, since) => published.contains(address) || now.since(since) >= ADD_AFTER,
            (false, since) => now.since(since) < REMOVE_AFTER,
        };
        let stable =
            self.0.keys().copied().filter(|address| is_wanted(address) && !drained.contains(address));
        let choices = [stable.collect(), &ready - &drained, ready.clone()];
        choices.into_iter().find(|choice| !choice.is_empty()).unwrap_or_else(|| published.clone())
    }
}

/// Returns the addresses in a node's label, or else the one that it advertises or connects from.
pub(crate) fn addresses(node: &Node) -> Vec<IpAddr> {
    if let Some(label) = node.spec.labels.get(PUBLIC_ADDR_LABEL) {
        return label.split(',').filter_map(|address| address.trim().parse().ok()).collect();
    }
    let advertised = node.manager.as_ref().and_then(|manager| manager.addr.parse::<SocketAddr>().ok());
    let address =
        advertised.map(|socket| socket.ip()).or(node.status.addr).map(|address| address.to_canonical());
    address.into_iter().filter(|address| !address.is_loopback() && !address.is_unspecified()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{TestHarness, node, service};
    use proto::model::NodeId;

    struct Site {
        harness: TestHarness,
        nodes: [NodeId; 2],
        tracker: EdgeAddresses,
        published: BTreeSet<IpAddr>,
    }

    impl Site {
        /// Returns two nodes with proxies, at 192.0.2.1 and 192.0.2.2.
        fn new() -> Self {
            let mut harness = TestHarness::new();
            let nodes = [1, 2].map(|number| {
                let id = harness.add(node(number).manager());
                let label = (PUBLIC_ADDR_LABEL.to_owned(), format!("192.0.2.{number}"));
                harness.edit_node(id, |node| node.spec.labels.extend([label]));
                id
            });
            harness.create(service("web").route("shop.test", 80));
            harness.settle();
            Self { harness, nodes, tracker: EdgeAddresses::default(), published: BTreeSet::new() }
        }

        fn set_state(&mut self, index: usize, state: NodeState) {
            self.harness.edit_node(self.nodes[index], |node| node.status.state = state);
        }

        /// Returns the number of published addresses at each of these seconds.
        fn counts<const N: usize>(&mut self, seconds: [i64; N]) -> [usize; N] {
            seconds.map(|second| {
                self.published =
                    self.tracker.wanted(&self.harness.state, &self.published, Timestamp(second * 1000));
                self.published.len()
            })
        }
    }

    #[test]
    fn a_node_leaves_after_30_seconds_down_and_returns_after_60_up() {
        let mut site = Site::new();
        assert_eq!(site.counts([0]), [2]);
        site.set_state(0, NodeState::Down);
        assert_eq!(site.counts([10, 39, 40]), [2, 2, 1]);
        assert_eq!(site.published, [IpAddr::from([192, 0, 2, 2])].into());
        site.set_state(0, NodeState::Ready);
        assert_eq!(site.counts([100, 159, 160]), [1, 1, 2]);
    }

    #[test]
    fn a_drained_node_leaves_at_once_but_the_last_address_stays() {
        let mut site = Site::new();
        assert_eq!(site.counts([0]), [2]);
        site.harness
            .edit_node(site.nodes[0], |node| node.spec.availability = proto::model::Availability::Drain);
        assert_eq!(site.counts([1]), [1]);
        site.set_state(0, NodeState::Down);
        site.set_state(1, NodeState::Down);
        assert_eq!(site.counts([2, 1000]), [1, 1]);
    }
}

//! Wake requests: the services that clients are waiting for, as reported by the nodes that hold their
//! connections.

use manager_core::networks::Tables;
use proto::{
    model::{NodeId, ServiceId},
    wire::AwaitedServices,
};
use std::collections::BTreeSet;
use tokio::sync::watch;

/// Those that were not looked at yet. Clones share them.
#[derive(Debug, Clone, Default)]
pub struct WakeRequests(watch::Sender<BTreeSet<ServiceId>>);

impl WakeRequests {
    /// Notes what a node says. It has nothing to say of services in networks that it takes no part in.
    pub(super) fn heard(&self, tables: &Tables, node: NodeId, said: &AwaitedServices) {
        let is_held = |id: &ServiceId| tables.of_node(node).any(|(_, table)| table.holds(*id));
        let named = said.service_ids.iter().filter_map(|id| id.parse::<ServiceId>().ok());
        let held: BTreeSet<ServiceId> = named.filter(is_held).collect();
        if !held.is_empty() {
            self.0.send_modify(|awaited| awaited.extend(held));
        }
    }

    /// Waits until there are some, and takes them.
    pub async fn next(&self) -> BTreeSet<ServiceId> {
        // Fails only when the sender is gone, which `self` holds.
        drop(self.0.subscribe().wait_for(|awaited| !awaited.is_empty()).await);
        self.0.send_replace(BTreeSet::new())
    }

    pub(super) fn clear(&self) {
        self.0.send_replace(BTreeSet::new());
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;
    use manager_core::testing::{TestHarness, network_spec, node, service};

    #[test]
    fn a_node_is_believed_of_services_that_it_holds_connections_of() {
        let mut harness = TestHarness::new();
        let [inside, outside] = [1, 2].map(|number| harness.add(node(number)));
        let front = harness.add_network(network_spec("front"));
        let here = |name| service(name).constraint("node.hostname==node-1").network(front);
        let (web, plain) = (harness.create(here("web").idle(60)), harness.create(here("plain")));
        harness.settle();
        let (awaited, tables) = (WakeRequests::default(), harness.tables());
        let said = AwaitedServices { service_ids: vec![web.to_string(), plain.to_string(), "?".into()] };
        awaited.heard(&tables, outside, &said);
        assert_eq!(awaited.next().now_or_never(), None);
        awaited.heard(&tables, inside, &said);
        assert_eq!(awaited.next().now_or_never(), Some(BTreeSet::from([web])));
        assert_eq!(awaited.next().now_or_never(), None, "each is told once");
    }
}

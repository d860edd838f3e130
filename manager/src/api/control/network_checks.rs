//! Whether the nodes have of networks what they should have.

use super::ControlService;
use crate::rpc::status::of_find;
use futures::future::join_all;
use manager_core::{networks, queries::find, state::State};
use proto::{
    model::{NetworkId, Node},
    wire::{CheckNetworksRequest, CheckNetworksResponse, CheckedNode, NetworkFinding},
};
use std::collections::{BTreeMap, BTreeSet};
use tonic::{Request, Status};

impl ControlService {
    /// Asks every node, or those that take part in one network.
    pub(super) async fn check_networks(
        &self,
        request: Request<CheckNetworksRequest>,
    ) -> Result<CheckNetworksResponse, Status> {
        let (state, CheckNetworksRequest { network: name, only_occupied_ports }) =
            (self.state().await?, request.into_inner());
        if only_occupied_ports {
            return Ok(CheckNetworksResponse { nodes: self.occupied_ports(&state).await });
        }
        if self.person().is_some_and(|user| !user.stacks.is_empty()) {
            return Err(Status::failed_precondition(
                "a user who is limited to stacks cannot check networks: ask an admin",
            ));
        }
        let network = match name.as_str() {
            "" => None,
            name => Some(find::network(&state, name).map_err(of_find)?.id),
        };
        let tables = self.hub.tables(&state, self.clock.now());
        let checks = state.nodes().filter_map(|node| {
            let of_node = tables.of_node(node.id).map(|(id, _)| id);
            let expected: Vec<NetworkId> =
                of_node.filter(|id| network.is_none_or(|network| network == *id)).collect();
            let takes_part = network.is_none() || !expected.is_empty();
            takes_part.then(|| self.check_node(&state, node, network, expected))
        });
        Ok(CheckNetworksResponse { nodes: join_all(checks).await })
    }

    /// Returns the nodes on which host processes hold ingress ports of the services in `state`.
    async fn occupied_ports(&self, state: &State) -> Vec<CheckedNode> {
        let Some(ingress) = networks::ingress(state).map(|it| it.id) else { return Vec::new() };
        let ports = state.services().flat_map(|service| networks::ports::of_every_node(service));
        let ports =
            BTreeSet::from_iter(ports.filter_map(|it| Some(format!("{}/{}", it.published?, it.protocol))));
        let mut nodes =
            join_all(state.nodes().map(|node| self.check_node(state, node, Some(ingress), Vec::new()))).await;
        nodes.retain_mut(|node| {
            let occupied =
                node.networks.drain(..).flat_map(|it| it.occupied_ports).filter(|port| ports.contains(port));
            node.networks = vec![NetworkFinding { occupied_ports: occupied.collect(), ..Default::default() }];
            !node.networks[0].occupied_ports.is_empty()
        });
        nodes
    }

    async fn check_node(
        &self,
        state: &State,
        node: &Node,
        network: Option<NetworkId>,
        expected: Vec<NetworkId>,
    ) -> CheckedNode {
        let hostname = node.description.as_ref().map(|told| told.hostname.clone()).unwrap_or_default();
        let mut checked = CheckedNode { node_id: node.id.to_string(), hostname, ..CheckedNode::default() };
        match self.questions.ask(&self.hub, node.id, network).await {
            Ok(found) => checked.networks = compared(state, found, &expected),
            Err(silence) => checked.silence = silence.to_string(),
        }
        checked
    }
}

/// Adds the networks that a node lacks, and marks those that it should not have. Findings without an ID, which are about its own
/// network and its WireGuard device, are distinguished by name.
fn compared(state: &State, found: Vec<NetworkFinding>, expected: &[NetworkId]) -> Vec<NetworkFinding> {
    let key =
        |it: &NetworkFinding| (it.network_id.clone(), it.network_id.is_empty().then(|| it.name.clone()));
    let mut all: BTreeMap<(String, Option<String>), NetworkFinding> =
        found.into_iter().map(|finding| (key(&finding), finding)).collect();
    let is_expected = |id: &str| id.is_empty() || expected.iter().any(|expected| expected.to_string() == id);
    for finding in all.values_mut().filter(|it| !is_expected(&it.network_id) && it.differences.is_empty()) {
        finding.differences.push("the node has left the network but has not torn it down yet".to_owned());
    }
    for &id in expected {
        all.entry((id.to_string(), None)).or_insert_with(|| NetworkFinding {
            network_id: id.to_string(),
            name: state.network(id).map(|network| network.spec.name.to_string()).unwrap_or_default(),
            differences: vec!["the network is missing on the node".to_owned()],
            ..NetworkFinding::default()
        });
    }
    all.into_values().collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use manager_core::testing::{TestHarness, network_spec};

    #[test]
    fn networks_that_a_node_lacks_or_should_not_have_any_more_are_named() {
        let mut harness = TestHarness::new();
        let [front, back] = ["front", "back"].map(|name| harness.add_network(network_spec(name)));
        let told = |id: &str| NetworkFinding { network_id: id.to_owned(), ..NetworkFinding::default() };
        let found =
            vec![told(""), NetworkFinding { name: "wireguard".into(), ..told("") }, told(&back.to_string())];
        let compared = compared(&harness.state, found, &[front]);
        assert_eq!(compared.len(), 4);
        let said = |id: &str| {
            let of_id = compared.iter().find(|finding| finding.network_id == id);
            of_id.map(|finding| finding.differences.join("; ")).unwrap_or_default()
        };
        assert_eq!(said(""), "");
        assert_eq!(said(&front.to_string()), "the network is missing on the node");
        assert!(said(&back.to_string()).starts_with("the node has left the network"));
    }
}

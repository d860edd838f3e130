//! Networks: making them, looking at them, removing them.

use super::ControlService;
use crate::{
    clock::new_id,
    consensus::store::ProposeError,
    rpc::status::{of_find, of_network, of_problems, of_propose},
};
use manager_core::{
    ipam, networks,
    queries::find,
    requests::network,
    state::{ObjectId, Refusal, State, derived::services::uses_network},
};
use proto::{
    model::{Network, NetworkSpec, Service},
    wire::{
        self, CreateNetworkRequest, GetNetworkRequest, ListNetworksRequest, ListNetworksResponse,
        RemoveNetworkRequest, RemoveNetworkResponse,
    },
};
use std::sync::Arc;
use tonic::{Request, Status};
use tracing::info;

impl ControlService {
    pub(super) async fn create_network(
        &self,
        request: Request<CreateNetworkRequest>,
    ) -> Result<wire::Network, Status> {
        let spec = request
            .into_inner()
            .spec
            .ok_or_else(|| Status::invalid_argument("the request has no network"))?;
        let spec = NetworkSpec::try_from(spec).map_err(of_problems)?;
        let id = new_id();
        loop {
            let state = self.state().await?;
            let transaction =
                network::create(&state, id, spec.clone(), self.clock.now()).map_err(of_network)?;
            match self.store.propose(transaction).await {
                Ok(_) => break,
                // Another network or the cluster's settings came first: check the request again.
                Err(ProposeError::Refused(
                    Refusal::NetworkClash(_) | Refusal::Stale { object: ObjectId::Cluster, .. },
                )) => {}
                Err(error) => return Err(of_propose(error)),
            }
        }
        info!(network = %id, "network created");
        let state = self.store.snapshot();
        let network = state
            .network(id)
            .ok_or_else(|| Status::not_found("the network was removed during the request"))?;
        Ok(view(&state, network))
    }

    pub(super) async fn list_networks(
        &self,
        _: Request<ListNetworksRequest>,
    ) -> Result<ListNetworksResponse, Status> {
        let state = self.state().await?;
        Ok(ListNetworksResponse { networks: state.networks().map(|network| view(&state, network)).collect() })
    }

    pub(super) async fn get_network(
        &self,
        request: Request<GetNetworkRequest>,
    ) -> Result<wire::Network, Status> {
        let state = self.state().await?;
        let network = find::network(&state, &request.into_inner().network).map_err(of_find)?;
        Ok(view(&state, network))
    }

    pub(super) async fn remove_network(
        &self,
        request: Request<RemoveNetworkRequest>,
    ) -> Result<RemoveNetworkResponse, Status> {
        let name = request.into_inner().network;
        let id = loop {
            let state = self.state().await?;
            let found = find::network(&state, &name).map_err(of_find)?;
            let transaction = network::remove(&state, found).map_err(of_network)?;
            match self.store.propose(transaction).await {
                Ok(_) => break found.id,
                // A service attached to it at the same moment: looked at again, it is named.
                Err(ProposeError::Refused(Refusal::InUse(_))) => {}
                Err(error) => return Err(of_propose(error)),
            }
        };
        info!(network = %id, "network removed");
        Ok(RemoveNetworkResponse { id: id.to_string() })
    }
}

/// A network with who uses it, and how much of it is used.
fn view(state: &State, network: &Network) -> wire::Network {
    let uses = |service: &&Arc<Service>| uses_network(network, &service.spec);
    let service_ids = state.services_in(network.id).filter(uses).map(|service| service.id.to_string());
    let task_ids = network::connected(state, network.id).map(|task| task.id.to_string());
    let mut view = wire::Network {
        addresses_used: ipam::Numbers::of(state, network).used(),
        addresses_total: ipam::total(network),
        service_ids: service_ids.collect(),
        task_ids: task_ids.collect(),
        ..wire::Network::from(network)
    };
    for (lease, id) in view.nodes.iter_mut().zip(network.nodes.keys()) {
        let data_path = state.node(*id).and_then(|node| networks::data_path(node));
        lease.data_path_addr = data_path.map_or_else(String::new, |addr| addr.to_string());
    }
    view
}

#[cfg(test)]
mod tests {
    use super::*;
    use manager_core::{
        requests::attachment::{Wanted, attach},
        testing::{TestHarness, macvlan_in, network_in, network_spec, node, service},
    };
    use proto::model::TaskId;

    #[test]
    fn a_network_is_shown_with_its_nodes_and_users() {
        let mut harness = TestHarness::new();
        harness.add(node(1).data_path("192.0.2.9"));
        let front = harness.add_network(network_spec("front"));
        let web = harness.create(service("web").network(front).ingress_port(80));
        harness.settle();
        let shown = |id| view(&harness.state, harness.state.network(id).unwrap());
        let ingress = networks::ingress(&harness.state).unwrap().id;
        for network in [shown(front), shown(ingress)] {
            assert_eq!(network.service_ids, [web.to_string()]);
            assert_eq!(network.nodes[0].data_path_addr, "192.0.2.9");
        }
        // A router, a task, and a virtual address.
        assert_eq!(shown(front).addresses_used, 3);
    }

    #[test]
    fn containers_of_no_service_are_shown_with_their_addresses() {
        let mut harness = TestHarness::new();
        let node = harness.add(node(1));
        let front =
            harness.add_network(NetworkSpec { attachable: true, ..network_in("front", "10.7.0.0/24") });
        let wanted = Wanted { network: front, aliases: Default::default(), number: None };
        let (id, name) = (TaskId::from_bits(7), "shell".parse().unwrap());
        let attached = attach(&harness.state, harness.now, node, id, &name, &[wanted]).unwrap();
        harness.apply(&attached.transaction.unwrap());
        let shown = view(&harness.state, harness.state.network(front).unwrap());
        let container = &shown.containers[0];
        let address = container.address.clone().unwrap().ipv4;
        assert_eq!((container.name.as_str(), address.as_str()), ("shell", "10.7.0.3/24"));
        // Its node's router has one as well.
        assert_eq!((&container.container_id, shown.addresses_used), (&id.to_string(), 2));
    }

    #[test]
    fn of_a_network_on_a_link_of_the_nodes_their_own_addresses_are_used() {
        let mut harness = TestHarness::new();
        harness.add(node(1).data_path("192.0.2.2"));
        let lan = harness.add_network(macvlan_in("lan", "192.0.2.0/29"));
        harness.create(service("web").network(lan).replicas(9));
        harness.settle();
        let shown = view(&harness.state, harness.state.network(lan).unwrap());
        // Eight without the first, the last and the gateway, one of which is the node's.
        assert_eq!((shown.addresses_used, shown.addresses_total), (5, 5));
    }
}

//! Creates, lists and removes the node's local networks.

use super::{PlaceError, StandaloneContainers};
use crate::{
    executor::Node,
    ledger::LedgerError,
    network::{endpoints::describe, host_routes::around, members::NetworkLabel},
};
use ipnet::IpNet;
use nix::ifaddrs::getifaddrs;
use proto::{
    blocking,
    error_chain::Chain,
    model::{NetworkId, NetworkKind, TaskState, Timestamp},
    wire::{self, CreateLocalNetworkRequest, IpamPool, LocalNetworkMember},
};
use std::collections::BTreeMap;
use tracing::warn;
use worker_core::{
    network::{
        Ipv4Subnet, OwnSubnets, Subnets,
        addressing::GATEWAY_IPV6,
        endpoint::BRIDGE,
        local::{self, AddressPool, LocalNetwork, LocalNetworkError, PREDEFINED, Surroundings},
    },
    plugin::is_plugin,
};

/// The running containers of each network, by the network's ID.
type MembersById = BTreeMap<String, Vec<LocalNetworkMember>>;

impl StandaloneContainers {
    /// Creates a local network and sets it up in the kernel. A default subnet is from `pools`, and avoids `cluster`.
    pub async fn create_network(
        &self,
        request: CreateLocalNetworkRequest,
        identity: (NetworkId, Timestamp),
        mut cluster: Vec<IpNet>,
        pools: Vec<AddressPool>,
    ) -> Result<wire::LocalNetwork, PlaceError> {
        let node = self.0.node.clone();
        let bridge = bridge_pools(&node.network.subnets().await);
        let bridge: Vec<IpNet> = bridge.iter().filter_map(|pool| pool.subnet.parse().ok()).collect();
        let store = move || -> Result<LocalNetwork, PlaceError> {
            let _one_at_a_time = node.networks.lock_local();
            let known = node.networks.snapshot();
            cluster.extend(known.tables().iter().map(|(_, table)| IpNet::V4(table.info.ipv4.subnet)));
            let interfaces = getifaddrs().into_iter().flatten().map(|entry| entry.interface_name).collect();
            let surroundings =
                Surroundings { bridge, routes: around().collect(), cluster, pools, interfaces };
            let network = local::create(request, identity, &known.local, &surroundings)?;
            node.ledger.put_local_network(&network)?;
            node.networks.change_local(|networks| networks.insert(network.clone()));
            Ok(network)
        };
        let network = blocking(store).await?;
        let ready = self.0.node.networks.ready(network.id).await;
        if let Err(fault) = ready {
            self.delete_network(network.id).await?;
            return Err(PlaceError::SetUp(fault.to_string()));
        }
        if network.spec.kind == NetworkKind::Bridge && network.bridge_name.is_none() {
            warn!(network = %network.spec.name, "network has no Linux bridge: its subnet overlaps a host route, or an upgrade is not finalized");
        }
        self.emit_network("create", &label(&network), None);
        Ok(network.to_wire(Vec::new()))
    }

    /// Removes a local network, given by name, ID or ID prefix, unless running containers are in it.
    pub async fn remove_network(&self, network: &str) -> Result<(), PlaceError> {
        if local::is_predefined(network) {
            return Err(LocalNetworkError::Predefined(network.to_owned()).into());
        }
        let id = self.0.node.networks.snapshot().local.find(network, 1)?.id;
        self.release_exited();
        let removed = self.delete_network(id).await?;
        self.emit_network("destroy", &label(&removed), None);
        Ok(())
    }

    /// Returns the predefined networks, the local networks by name, and the cluster's networks that the node is in.
    pub async fn list_networks(&self) -> Result<wire::ListLocalNetworksResponse, PlaceError> {
        let node = self.0.node.clone();
        let mut members = blocking(move || members(&node)).await?;
        let subnets = self.0.node.network.subnets().await;
        let mut networks = predefined(&subnets, &mut members);
        let known = self.0.node.networks.snapshot();
        let mut by_name: Vec<&LocalNetwork> = known.local.iter().collect();
        by_name.sort_by(|one, other| one.spec.name.cmp(&other.spec.name));
        for network in by_name {
            networks.push(network.to_wire(members.remove(&network.id.to_string()).unwrap_or_default()));
        }
        let joined = known.tables().iter().map(|(id, table)| wire::LocalNetwork {
            members: members.remove(&id.to_string()).unwrap_or_default(),
            ..(&table.info).into()
        });
        Ok(wire::ListLocalNetworksResponse { networks, cluster_networks: joined.collect() })
    }

    /// Returns the networks of a node whose engine has not started yet, with the subnets that it would choose.
    pub fn predefined_networks(bridge_subnet: Option<Ipv4Subnet>) -> Vec<wire::LocalNetwork> {
        let OwnSubnets { ipv4, ipv6 } = OwnSubnets::choose(&around().collect::<Vec<_>>());
        predefined(
            &Subnets { ipv4: bridge_subnet.unwrap_or(ipv4), ipv6: Some(ipv6) },
            &mut MembersById::new(),
        )
    }

    async fn delete_network(&self, id: NetworkId) -> Result<LocalNetwork, PlaceError> {
        let node = self.0.node.clone();
        let delete = move || -> Result<LocalNetwork, PlaceError> {
            let _one_at_a_time = node.networks.lock_local();
            // First, so that no container can join it while its row is deleted.
            let network = node.networks.remove_local(id)?;
            if let Err(error) = node.ledger.remove_local_network(id) {
                node.networks.change_local(|networks| networks.insert(network));
                return Err(error.into());
            }
            Ok(network)
        };
        let network = blocking(delete).await?;
        // At once, so that the next request can use its subnet and its name.
        if let Err(error) = self.0.node.network.remove_bridge(id).await {
            warn!(network = %id, error = %Chain(&error), "cannot remove bridge; retrying");
        }
        Ok(network)
    }
}

/// Collects the running containers of every network. Blocks on the disk.
fn members(node: &Node) -> Result<MembersById, LedgerError> {
    let (tasks, own) = (node.ledger.tasks()?, node.ledger.own()?);
    let mut members = MembersById::new();
    for task in tasks.iter().filter(|task| task.status.state == TaskState::Running && !is_plugin(task)) {
        let own = own.get(&task.id);
        let name = match own {
            Some(_) => task.spec.name.to_string(),
            None => task.name(),
        };
        for endpoint in describe(&node.network, &node.networks, task, own) {
            members.entry(endpoint.network_id.clone()).or_default().push(LocalNetworkMember {
                container_id: task.id.to_string(),
                container_name: name.clone(),
                endpoint: Some(endpoint),
            });
        }
    }
    Ok(members)
}

fn predefined(subnets: &Subnets, members: &mut MembersById) -> Vec<wire::LocalNetwork> {
    let network = |(name, driver): (&str, &str)| {
        let pools = if name == BRIDGE { bridge_pools(subnets) } else { Vec::new() };
        let ipv6 = name == BRIDGE && subnets.ipv6.is_some();
        let spec = wire::NetworkSpec {
            name: name.to_owned(),
            driver: driver.to_owned(),
            ipv6,
            ..Default::default()
        };
        wire::LocalNetwork {
            id: name.to_owned(),
            spec: Some(spec),
            pools,
            predefined: true,
            members: members.remove(name).unwrap_or_default(),
            ..Default::default()
        }
    };
    PREDEFINED.into_iter().map(network).collect()
}

/// Returns the pools of the network `bridge`, IPv4 first.
fn bridge_pools(subnets: &Subnets) -> Vec<IpamPool> {
    let pool = |subnet: String, gateway: String| IpamPool { subnet, gateway, range: String::new() };
    let ipv4 = pool(subnets.ipv4.to_string(), subnets.gateway_ipv4().to_string());
    let ipv6 = subnets.ipv6.map(|subnet| pool(subnet.to_string(), GATEWAY_IPV6.to_string()));
    [ipv4].into_iter().chain(ipv6).collect()
}

fn label(network: &LocalNetwork) -> NetworkLabel {
    NetworkLabel {
        id: network.id.to_string(),
        name: network.spec.name.to_string(),
        driver: network.spec.kind.driver(),
    }
}

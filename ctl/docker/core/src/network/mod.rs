//! Network in the Docker Engine API's format, with the usage of its address space.

pub mod connection;
pub mod local;
pub mod spec;
pub(crate) mod users;

use crate::{fields::sorted, node::hostname, times};
use ipnet::{IpNet, Ipv4Net};
use proto::{
    model::{BLOCK_SIZE, Ipv4Pool, Ipv6Pool},
    wire::{IpamPool, Network, NetworkNode, NetworkSpec, Node, Service, Task},
};
use serde::Serialize;
use std::{collections::BTreeMap, net::IpAddr};
use users::{AttachedService, Container, attached, container, own_container, tasks_in};

/// One network.
#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct InspectedNetwork {
    name: String,
    id: String,
    created: String,
    scope: &'static str,
    driver: String,
    #[serde(rename = "EnableIPv4")]
    enable_ipv4: bool,
    #[serde(rename = "EnableIPv6")]
    enable_ipv6: bool,
    #[serde(rename = "IPAM")]
    ipam: Ipam,
    internal: bool,
    attachable: bool,
    ingress: bool,
    config_from: ConfigFrom,
    /// Always false: config-only networks are not supported.
    config_only: bool,
    options: BTreeMap<String, String>,
    labels: BTreeMap<String, String>,
    peers: Vec<Peer>,
    /// Those on the node that was asked, by their tasks.
    containers: BTreeMap<String, Container>,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    services: Option<BTreeMap<String, AttachedService>>,
    /// Absent for local networks.
    #[serde(skip_serializing_if = "crate::omit::empty")]
    status: Option<Status>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
struct ConfigFrom {
    network: &'static str,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
struct Ipam {
    driver: &'static str,
    /// Null, as docker has it: there are none.
    options: (),
    config: Vec<IpamConfig>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
struct IpamConfig {
    subnet: String,
    #[serde(rename = "IPRange", skip_serializing_if = "crate::omit::empty")]
    ip_range: String,
    gateway: String,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    auxiliary_addresses: BTreeMap<String, String>,
}

#[derive(Debug, Serialize)]
struct Status {
    #[serde(rename = "IPAM")]
    ipam: IpamStatus,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
struct IpamStatus {
    /// Both families have the same numbers: a lease covers an address of each.
    subnets: BTreeMap<String, SubnetStatus>,
}

#[derive(Debug, Clone, Copy, Serialize)]
struct SubnetStatus {
    #[serde(rename = "IPsInUse")]
    in_use: u32,
    #[serde(rename = "DynamicIPsAvailable")]
    free: u32,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
struct Peer {
    name: String,
    /// Where it receives the network's packets, outside of the network.
    #[serde(rename = "IP")]
    ip: String,
    /// Those of its router in the network.
    router_addresses: Vec<IpAddr>,
    /// Where its containers' IPv4 addresses come from.
    blocks: Vec<Ipv4Net>,
}

/// What there is beside the network.
#[derive(Debug, Default)]
pub struct Surroundings {
    /// The services of the cluster.
    pub services: Vec<Service>,
    /// The nodes of the cluster.
    pub nodes: Vec<Node>,
    /// The tasks in the network, at least; of their specs there may be no more than the name.
    pub tasks: Vec<Task>,
    /// The id of the node that was asked; empty if it was a cluster.
    pub own_node: String,
}

const VNI_OPTION: &str = "com.docker.network.driver.overlay.vxlanid_list";

/// Returns the name of a network's driver.
pub fn driver(spec: &NetworkSpec) -> &str {
    if spec.driver.is_empty() { "overlay" } else { &spec.driver }
}

/// Returns the scope of a predefined or a cluster network. That of every [`proto::wire::LocalNetwork`] is `local`.
pub fn scope(spec: &NetworkSpec) -> &'static str {
    // Each node has its own instance of a bridge network, even if the cluster defines it.
    if ["bridge", "host", "null"].contains(&driver(spec)) { "local" } else { "swarm" }
}

impl InspectedNetwork {
    /// Describes a network; if it is to be `verbose`, with its services and their tasks.
    pub fn new(network: Network, around: &Surroundings, verbose: bool) -> Self {
        let present = tasks_in(&network, &around.tasks);
        // A task that has no node yet is not here either.
        let is_here = |node: &str| !node.is_empty() && node == around.own_node;
        let own = present.iter().filter(|(task, _)| is_here(&task.node_id));
        let beside = network.containers.iter().filter(|it| is_here(&it.node_id)).map(own_container);
        let containers = own.map(|(task, address)| container(task, address)).chain(beside).collect();
        let services = verbose.then(|| attached(&network, around, &present));
        let peers = peers(&network, &around.nodes);
        let usage = SubnetStatus {
            in_use: network.addresses_used,
            free: network.addresses_total.saturating_sub(network.addresses_used),
        };
        let subnets = network.pools.iter().map(|pool| (pool.subnet.clone(), usage)).collect();
        let spec = network.spec.unwrap_or_default();
        let mut options: BTreeMap<String, String> = spec.options.clone().into_iter().collect();
        if driver(&spec) == "overlay" {
            let vni = network.vni.to_string();
            options.insert(VNI_OPTION.to_owned(), vni);
        }
        options.extend(spec.mtu.map(|mtu| ("com.docker.network.driver.mtu".to_owned(), mtu.to_string())));
        options.extend(spec.encrypted.then(|| ("encrypted".to_owned(), String::new())));
        InspectedNetwork {
            id: network.id,
            created: times::rfc3339(network.created_at),
            scope: scope(&spec),
            driver: driver(&spec).to_owned(),
            enable_ipv4: true,
            enable_ipv6: spec.ipv6,
            ipam: Ipam {
                driver: "default",
                options: (),
                config: network.pools.into_iter().map(IpamConfig::from).collect(),
            },
            internal: spec.internal,
            attachable: spec.attachable,
            ingress: spec.ingress,
            config_from: ConfigFrom { network: "" },
            config_only: false,
            options,
            labels: sorted(&spec.labels),
            peers,
            containers,
            services,
            status: Some(Status { ipam: IpamStatus { subnets } }),
            name: spec.name,
        }
    }
}

impl From<IpamPool> for IpamConfig {
    fn from(pool: IpamPool) -> Self {
        let IpamPool { subnet, gateway, range: ip_range } = pool;
        IpamConfig { subnet, ip_range, gateway, auxiliary_addresses: BTreeMap::new() }
    }
}

fn peers(network: &Network, nodes: &[Node]) -> Vec<Peer> {
    let subnets: Vec<IpNet> = network.pools.iter().filter_map(|pool| pool.subnet.parse().ok()).collect();
    let peer = |held: &NetworkNode| {
        let node = nodes.iter().find(|node| node.id == held.node_id);
        Peer {
            name: node.map_or(held.node_id.as_str(), hostname).to_owned(),
            ip: held.data_path_addr.clone(),
            router_addresses: subnets.iter().map(|subnet| address(*subnet, held.number)).collect(),
            blocks: subnets.iter().flat_map(|subnet| blocks(*subnet, &held.blocks)).collect(),
        }
    };
    let mut peers: Vec<Peer> = network.nodes.iter().map(peer).collect();
    peers.sort_by(|a, b| a.name.cmp(&b.name));
    peers
}

/// The address of a number in a subnet.
fn address(subnet: IpNet, number: u32) -> IpAddr {
    match subnet {
        IpNet::V4(subnet) => {
            IpAddr::V4(Ipv4Pool { subnet, gateway: subnet.addr(), range: subnet }.address(number))
        }
        IpNet::V6(subnet) => IpAddr::V6(Ipv6Pool { subnet, gateway: subnet.addr() }.address(number)),
    }
}

/// Blocks of numbers as parts of an IPv4 subnet; one that is smaller than a block is a block itself.
fn blocks(subnet: IpNet, blocks: &[u32]) -> Vec<Ipv4Net> {
    let IpNet::V4(whole) = subnet else { return Vec::new() };
    let prefix = whole.prefix_len().max(32 - BLOCK_SIZE.ilog2() as u8);
    let part = |block: &u32| match address(subnet, block.checked_mul(BLOCK_SIZE)?) {
        IpAddr::V4(first) => Ipv4Net::new(first, prefix).ok(),
        IpAddr::V6(_) => None,
    };
    blocks.iter().filter_map(part).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_subnet_smaller_than_a_block_is_one() {
        let shown = |subnet: &str, numbers: &[u32]| {
            let blocks = blocks(subnet.parse().unwrap(), numbers);
            blocks.iter().map(ToString::to_string).collect::<Vec<_>>().join(" ")
        };
        assert_eq!(shown("10.0.1.0/24", &[0, 15]), "10.0.1.0/28 10.0.1.240/28");
        assert_eq!(shown("10.0.1.8/29", &[0]), "10.0.1.8/29");
        assert_eq!(shown("fd00::/64", &[0]), "");
    }
}

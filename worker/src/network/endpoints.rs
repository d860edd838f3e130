//! Describes a container's networks and addresses for the API.

use crate::{ledger::OwnTask, network::networks::Networks};
use proto::{
    model::{NetworkKind, Task, TaskNetwork, TaskState},
    wire::ContainerEndpoint,
};
use std::net::IpAddr;
use worker_core::{
    known::Known,
    macvlan,
    network::{Attachment, EndpointConfig, InterfaceAddress, endpoint},
};
use worker_network::{Container, Interface, Mac, Network};

/// Returns a task's endpoints, each with the address at which the other containers of that network reach it. The ingress
/// network is omitted, because containers cannot reach each other there.
pub(crate) fn describe(
    network: &Network,
    networks: &Networks,
    task: &Task,
    own: Option<&OwnTask>,
) -> Vec<ContainerEndpoint> {
    let predefined = |name: &str| {
        vec![ContainerEndpoint {
            network_id: name.to_owned(),
            network_name: name.to_owned(),
            ..Default::default()
        }]
    };
    match task.spec.task.network {
        _ if own.is_some_and(|own| own.options.network_container.is_some()) => return Vec::new(),
        _ if task.network_holder() != task.id => return Vec::new(),
        TaskNetwork::Host => return predefined("host"),
        TaskNetwork::None => return predefined("none"),
        TaskNetwork::Node => {}
    }
    let (known, attachment) = (networks.snapshot(), network.attachment(&task.id.to_string()));
    let stored: &[EndpointConfig] = own.map(|own| own.endpoints.as_slice()).unwrap_or_default();
    let describe_one = |config: &EndpointConfig| {
        let attachment = attachment.as_ref().filter(|_| task.status.state == TaskState::Running);
        let addresses = attachment.and_then(|it| addresses(config, task, it, &known)).unwrap_or_default();
        // The interfaces of other containers have random MAC addresses, which are not recorded.
        let mac = mac_address(config, &addresses).filter(|_| config.mac.is_some() || !stored.is_empty());
        let (ipv4_address, ipv4_gateway) = with_gateway(addresses.iter().find(|held| held.address.is_ipv4()));
        let (ipv6_address, ipv6_gateway) = with_gateway(addresses.iter().find(|held| held.address.is_ipv6()));
        let id = config.id().map(|id| id.to_string());
        ContainerEndpoint {
            network_id: if config.is_bridge() { config.name.clone() } else { id.unwrap_or_default() },
            network_name: config.name.clone(),
            aliases: config.aliases.iter().map(ToString::to_string).collect(),
            options: Some(config.options()),
            ipv4_address,
            ipv4_gateway,
            ipv6_address,
            ipv6_gateway,
            mac_address: mac.map(|mac| mac.to_string()).unwrap_or_default(),
        }
    };
    let endpoints = endpoint::effective(stored, task, attachment.as_ref(), &known);
    endpoints.iter().filter(|config| !config.is_detached()).map(describe_one).collect()
}

/// Returns the MAC address of a standalone container's interface: the requested one, or else one derived from its IPv4
/// address. `None` if it has no address.
pub(crate) fn mac_address(config: &EndpointConfig, addresses: &[InterfaceAddress]) -> Option<Mac> {
    let derived = addresses.iter().find_map(|held| match held.address {
        IpAddr::V4(address) => Some(macvlan::mac_of(address)),
        IpAddr::V6(_) => None,
    })?;
    Some(config.mac.map_or(derived, |mac| Mac(mac.bytes())))
}

fn addresses(
    config: &EndpointConfig,
    task: &Task,
    attachment: &Attachment,
    known: &Known,
) -> Option<Vec<InterfaceAddress>> {
    if config.is_bridge() {
        return Some(attachment.addresses.clone());
    }
    let info = &known.get(config.id()?)?.info;
    let number = task.addresses.iter().find(|held| held.network == info.id)?.number;
    if let Some(port) = attachment.bridges.iter().find(|port| port.network == info.id) {
        return Some(port.addresses.clone());
    }
    Some(match info.kind {
        NetworkKind::Macvlan(_) => macvlan::container_addresses(info, number),
        NetworkKind::Overlay | NetworkKind::Bridge => {
            Container { number, interface: Interface(0), ipv6: config.ipv6 }.addresses(info)
        }
    })
}

/// Formats an address with its prefix length, and its gateway.
fn with_gateway(held: Option<&InterfaceAddress>) -> (String, String) {
    held.map(|held| (format!("{}/{}", held.address, held.prefix), held.gateway.to_string()))
        .unwrap_or_default()
}

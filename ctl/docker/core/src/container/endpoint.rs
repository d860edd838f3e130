//! The network endpoints of a container, and Docker's `NetworkSettings`.

use crate::{
    container::{parts::KnownContainer, ports::PortBinding},
    predefined::is_predefined,
};
use proto::wire::{ContainerEndpoint, NetworkAddress};
use serde::Serialize;
use std::collections::BTreeMap;

/// The length of a short container ID.
const SHORT_ID_CHARS: usize = 12;

/// A container's endpoint in one network.
#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct Endpoint {
    #[serde(rename = "IPAMConfig")]
    ipam_config: Option<IpamConfig>,
    links: Option<Vec<String>>,
    aliases: Option<Vec<String>>,
    driver_opts: Option<()>,
    gw_priority: i32,
    #[serde(rename = "NetworkID")]
    pub(crate) network_id: String,
    #[serde(flatten)]
    addresses: Addresses,
    #[serde(rename = "DNSNames")]
    dns_names: Option<Vec<String>>,
}

/// The requested static addresses.
#[derive(Debug, Serialize)]
struct IpamConfig {
    #[serde(rename = "IPv4Address", skip_serializing_if = "crate::omit::empty")]
    ipv4: String,
    #[serde(rename = "IPv6Address", skip_serializing_if = "crate::omit::empty")]
    ipv6: String,
}

/// The fields of an endpoint that are set while the container runs.
#[derive(Debug, Clone, Default, Serialize)]
struct Addresses {
    #[serde(rename = "EndpointID")]
    endpoint_id: String,
    #[serde(rename = "Gateway")]
    ipv4_gateway: String,
    #[serde(rename = "IPAddress")]
    ipv4: String,
    #[serde(rename = "IPPrefixLen")]
    ipv4_prefix: u8,
    #[serde(rename = "IPv6Gateway")]
    ipv6_gateway: String,
    #[serde(rename = "GlobalIPv6Address")]
    ipv6: String,
    #[serde(rename = "GlobalIPv6PrefixLen")]
    ipv6_prefix: u8,
    #[serde(rename = "MacAddress")]
    mac_address: String,
}

/// The network state in an inspect response.
#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct NetworkSettings {
    bridge: &'static str,
    #[serde(rename = "SandboxID")]
    sandbox_id: String,
    sandbox_key: String,
    hairpin_mode: bool,
    #[serde(rename = "LinkLocalIPv6Address")]
    link_local_address: &'static str,
    #[serde(rename = "LinkLocalIPv6PrefixLen")]
    link_local_prefix: u8,
    ports: BTreeMap<String, Option<Vec<PortBinding>>>,
    #[serde(rename = "SecondaryIPAddresses")]
    secondary_ipv4: Option<()>,
    #[serde(rename = "SecondaryIPv6Addresses")]
    secondary_ipv6: Option<()>,
    /// A copy of the addresses in the network `bridge`.
    #[serde(flatten)]
    default_addresses: Addresses,
    networks: BTreeMap<String, Endpoint>,
}

impl NetworkSettings {
    pub fn of(known: &KnownContainer) -> Self {
        let networks = known.endpoints();
        let sandbox_key = known.details().network_namespace_path.clone();
        NetworkSettings {
            sandbox_id: if sandbox_key.is_empty() { String::new() } else { known.id().to_owned() },
            sandbox_key,
            ports: known.current_bindings(),
            default_addresses: networks.get("bridge").map(|it| it.addresses.clone()).unwrap_or_default(),
            networks,
            ..Default::default()
        }
    }

    /// Adds the short ID to the aliases in user-defined networks, as API versions before 1.45 do.
    pub fn add_id_alias(&mut self, id: &str) {
        for endpoint in self.networks.values_mut().filter(|endpoint| endpoint.dns_names.is_some()) {
            let (aliases, short) = (endpoint.aliases.get_or_insert_default(), short_id(id));
            if !aliases.contains(&short) {
                aliases.push(short);
            }
        }
    }
}

impl KnownContainer {
    /// Returns its endpoints by network name.
    pub fn endpoints(&self) -> BTreeMap<String, Endpoint> {
        let of_task = |address: &NetworkAddress| ContainerEndpoint {
            network_id: address.network_id.clone(),
            network_name: self.network_names.get(&address.network_id).unwrap_or(&address.network_id).clone(),
            ipv4_address: address.ipv4.clone(),
            ipv6_address: address.ipv6.clone(),
            ..Default::default()
        };
        let endpoints: Vec<ContainerEndpoint> = match &self.container.details {
            Some(details) => details.endpoints.clone(),
            None => self.task_ref().addresses.iter().map(of_task).collect(),
        };
        endpoints.into_iter().map(|it| (it.network_name.clone(), Endpoint::new(self, it))).collect()
    }
}

impl Endpoint {
    fn new(known: &KnownContainer, endpoint: ContainerEndpoint) -> Self {
        let options = endpoint.options.unwrap_or_default();
        let (ipv4, ipv4_prefix) = split_prefix(&endpoint.ipv4_address);
        let (ipv6, ipv6_prefix) = split_prefix(&endpoint.ipv6_address);
        let dns_names = (known.has_process() && !is_predefined(&endpoint.network_name)).then(|| {
            let name = known.name();
            let aliases = endpoint.aliases.iter().filter(|alias| **alias != name).cloned();
            [name.clone()].into_iter().chain(aliases).chain([short_id(known.id())]).collect()
        });
        let requested = IpamConfig { ipv4: options.ipv4_address, ipv6: options.ipv6_address };
        Endpoint {
            ipam_config: Some(requested).filter(|it| !it.ipv4.is_empty() || !it.ipv6.is_empty()),
            links: Some(options.links).filter(|links| !links.is_empty()),
            aliases: Some(endpoint.aliases).filter(|aliases| !aliases.is_empty()),
            driver_opts: None,
            gw_priority: 0,
            network_id: endpoint.network_id,
            addresses: Addresses {
                endpoint_id: if known.has_process() { known.id().to_owned() } else { String::new() },
                ipv4_gateway: endpoint.ipv4_gateway,
                ipv4,
                ipv4_prefix,
                ipv6_gateway: endpoint.ipv6_gateway,
                ipv6,
                ipv6_prefix,
                mac_address: if endpoint.mac_address.is_empty() {
                    options.mac_address
                } else {
                    endpoint.mac_address
                },
            },
            dns_names,
        }
    }
}

fn split_prefix(address: &str) -> (String, u8) {
    let (address, prefix) = address.split_once('/').unwrap_or((address, ""));
    (address.to_owned(), prefix.parse().unwrap_or(0))
}

fn short_id(id: &str) -> String {
    id.chars().take(SHORT_ID_CHARS).collect()
}

//! Which clients a service's published ports admit.

use super::{PortMode, PortProtocol, PublishedPort, ServiceSpec, known_stores::KNOWN_STORES};
use ipnet::IpNet;
use std::{collections::BTreeMap, net::IpAddr};

/// The prefix of the service label with the allow list of a port. The port in the container follows it.
pub const ALLOW_LABEL: &str = "shoal.allow.";
/// The allow list that admits nobody but the cluster's nodes, which every list admits.
pub const NODES: &str = "nodes";
/// The allow list that admits everyone.
pub const EVERYONE: &str = "0.0.0.0/0,::/0";
const SUBNETS_MAX: usize = 256;
/// PgBouncer and Supavisor.
const POOLER_PORTS: [u16; 2] = [6432, 6543];
/// CouchDB, ArangoDB and Elasticsearch. Web applications use these numbers too.
const HTTP_STORE_PORTS: [u16; 3] = [5984, 8529, 9200];

/// The allow lists of a service, by the port in the container.
pub type AllowedClients = BTreeMap<u16, Vec<IpNet>>;

/// An invalid allow list.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum AllowError {
    /// The label names no published port, so it would protect nothing.
    #[error("label {0:?} names no published port: end it with the port in the container, or remove it")]
    Port(String),
    /// An entry is malformed.
    #[error(
        "invalid allow list: expected `{NODES}`, or up to {SUBNETS_MAX} addresses and subnets such as 192.0.2.7,10.0.0.0/8"
    )]
    List,
}

/// Parses a comma-separated allow list.
pub fn parse_list(text: &str) -> Result<Vec<IpNet>, AllowError> {
    let subnet = |entry: &str| match entry.parse::<IpAddr>() {
        Ok(address) => Ok(address.to_canonical().into()),
        Err(_) => entry.parse().map(|subnet: IpNet| subnet.trunc()).map_err(|_| AllowError::List),
    };
    let entries = text.split(',').map(str::trim).filter(|entry| *entry != NODES);
    let subnets: Vec<IpNet> = entries.take(SUBNETS_MAX + 1).map(subnet).collect::<Result<_, _>>()?;
    // nftables rejects overlapping intervals.
    if subnets.len() > SUBNETS_MAX { Err(AllowError::List) } else { Ok(IpNet::aggregate(&subnets)) }
}

impl PublishedPort {
    /// Returns whether it admits only the cluster's nodes unless it has an allow list. `has_route` is that of its service.
    pub fn is_private_by_default(&self, has_route: bool) -> bool {
        let target = self.target.get();
        let is_database =
            POOLER_PORTS.contains(&target) || KNOWN_STORES.iter().any(|it| it.ports.contains(&target));
        // Without a host port, templates mean `expose`.
        let is_internal = self.published.is_none() && (has_route || HTTP_STORE_PORTS.contains(&target));
        self.host_ip.is_none() && (is_internal || is_database && self.protocol == PortProtocol::Tcp)
    }

    /// Returns whether the table of the ingress network has it.
    pub fn is_in_ingress(&self) -> bool {
        self.mode == PortMode::Ingress || self.is_filtered
    }
}

impl ServiceSpec {
    /// Returns the allow lists in its labels.
    pub fn allowed_clients(&self) -> Result<AllowedClients, AllowError> {
        let list = |(key, text): (&String, &String)| {
            let target = key.strip_prefix(ALLOW_LABEL)?.parse().ok();
            let target = target.filter(|target| self.ports.iter().any(|port| port.target.get() == *target));
            let target = target.ok_or_else(|| AllowError::Port(key.chars().take(80).collect()));
            Some(target.and_then(|target| Ok((target, parse_list(text)?))))
        };
        self.labels.iter().filter_map(list).collect()
    }

    /// Returns whether a port needs the ingress network, whose table on each node has the filters too.
    pub fn has_port_in_ingress(&self) -> bool {
        self.ports.iter().any(PublishedPort::is_in_ingress)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::HostIp;

    #[test]
    fn databases_and_unnumbered_ports_of_routed_services_are_private() {
        let port = |target: u16| {
            PublishedPort::ingress(PortProtocol::Tcp, 8000.try_into().unwrap(), target.try_into().unwrap())
        };
        let unnumbered = |target| PublishedPort { published: None, ..port(target) };
        for (port, has_route, is_private) in [
            (port(5432), false, true),
            (port(6543), false, true),
            (PublishedPort { host_ip: Some(HostIp::ANY_IPV4), ..port(5432) }, false, false),
            (port(9200), false, false),
            (unnumbered(9200), false, true),
            (port(80), true, false),
            (unnumbered(80), false, false),
            (unnumbered(80), true, true),
        ] {
            assert_eq!(port.is_private_by_default(has_route), is_private, "{port} {has_route}");
        }
    }

    #[test]
    fn a_list_is_merged_and_an_empty_entry_is_an_error() {
        assert_eq!(parse_list("10.1.2.3, 10.0.0.1/8,nodes"), Ok(vec!["10.0.0.0/8".parse().unwrap()]));
        assert_eq!(parse_list(NODES), Ok(Vec::new()));
        for text in ["", "10.0.0.1,", "office", "10.0.0.0/33"] {
            assert_eq!(parse_list(text), Err(AllowError::List));
        }
    }
}

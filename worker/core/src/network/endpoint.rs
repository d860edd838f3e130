//! A container's configuration in each of its networks. It is stored with the container and outlasts its runs.

use std::collections::BTreeSet;
use std::fmt::Display;
use std::net::{Ipv4Addr, Ipv6Addr};
use std::str::FromStr;

use proto::container_id::task_id;
use proto::model::{
    Alias, MacAddress, NetworkId, Problems, Task, TaskNetwork,
    field_path::{self as field, Field},
};
use proto::wire::EndpointOptions;
use serde::{Deserialize, Serialize};

use super::attachment::Attachment;
use crate::known::Known;
use crate::oci_spec::standalone::default_hostname;

/// The name and the ID of the predefined bridge network.
pub const BRIDGE: &str = "bridge";

/// The network of an endpoint.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum EndpointNetwork {
    /// The predefined network `bridge`.
    Bridge,
    /// A user-defined network of this node.
    Local(NetworkId),
    /// A cluster network. Its ID is unknown until the managers have resolved its name.
    Cluster(Option<NetworkId>),
    /// A placeholder for networks that the container has left. It keeps external access unless the endpoint is internal.
    Detached,
}

/// A container's configuration in one network.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct EndpointConfig {
    /// The network.
    pub network: EndpointNetwork,
    /// The network's name; for an unresolved cluster network, the name or ID as requested.
    pub name: String,
    /// Whether the network has no external access.
    #[serde(default)]
    pub internal: bool,
    /// Additional DNS names of the container.
    #[serde(default)]
    pub aliases: BTreeSet<Alias>,
    /// The fixed IPv4 address.
    #[serde(default)]
    pub ipv4: Option<Ipv4Addr>,
    /// The fixed IPv6 address.
    #[serde(default)]
    pub ipv6: Option<Ipv6Addr>,
    /// The fixed MAC address.
    #[serde(default)]
    pub mac: Option<MacAddress>,
    /// DNS aliases for other containers, which only this container resolves.
    #[serde(default)]
    pub links: Vec<EndpointLink>,
}

/// A DNS alias that one container has for another.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct EndpointLink {
    /// The name of the other container, which need not exist yet.
    pub container: Alias,
    /// The name that resolves to it.
    pub alias: Alias,
}

impl EndpointConfig {
    /// Creates an endpoint with default settings.
    pub fn new(network: EndpointNetwork, name: impl Into<String>, internal: bool) -> Self {
        let (aliases, links) = (BTreeSet::new(), Vec::new());
        Self { network, name: name.into(), internal, aliases, ipv4: None, ipv6: None, mac: None, links }
    }

    /// Creates an endpoint in the network `bridge`.
    pub fn bridge() -> Self {
        Self::new(EndpointNetwork::Bridge, BRIDGE, false)
    }

    /// Creates the placeholder for networks that a container has left.
    pub fn detached(internal: bool) -> Self {
        Self::new(EndpointNetwork::Detached, "", internal)
    }

    /// Validates and adds the settings of a request.
    pub fn with_options(self, aliases: BTreeSet<Alias>, options: &EndpointOptions) -> Result<Self, Problems> {
        let mut problems = Problems::default();
        let ipv4: Option<Ipv4Addr> = optional(field::IP, &options.ipv4_address, &mut problems);
        let ipv6: Option<Ipv6Addr> = optional(field::IP6, &options.ipv6_address, &mut problems);
        let mac: Option<MacAddress> = optional(field::MAC_ADDRESS, &options.mac_address, &mut problems);
        let links: Vec<EndpointLink> =
            options.links.iter().filter_map(|text| problems.take(field::LINK, parse_link(text))).collect();
        let given = [
            (field::NETWORK.child("aliases").labeled("--network-alias"), !aliases.is_empty()),
            (field::IP, ipv4.is_some()),
            (field::IP6, ipv6.is_some()),
            (field::LINK, !links.is_empty()),
        ];
        for (option, _) in given.into_iter().filter(|(_, is_given)| *is_given && self.is_bridge()) {
            problems.add(option, "supported only in user-defined networks: use one instead of `bridge`");
        }
        problems.finish(Self { aliases, ipv4, ipv6, mac, links, ..self })
    }

    /// Returns the settings as they were requested.
    pub fn options(&self) -> EndpointOptions {
        EndpointOptions {
            ipv4_address: self.ipv4.map(|address| address.to_string()).unwrap_or_default(),
            ipv6_address: self.ipv6.map(|address| address.to_string()).unwrap_or_default(),
            mac_address: self.mac.map(|address| address.to_string()).unwrap_or_default(),
            links: self.links.iter().map(|link| format!("{}:{}", link.container, link.alias)).collect(),
        }
    }

    /// Returns the ID of a user-defined network, if it is known.
    pub fn id(&self) -> Option<NetworkId> {
        match self.network {
            EndpointNetwork::Local(id) => Some(id),
            EndpointNetwork::Cluster(id) => id,
            EndpointNetwork::Bridge | EndpointNetwork::Detached => None,
        }
    }

    /// Whether the network is `bridge`.
    pub fn is_bridge(&self) -> bool {
        self.network == EndpointNetwork::Bridge
    }

    /// Whether the network is a cluster network.
    pub fn is_cluster(&self) -> bool {
        matches!(self.network, EndpointNetwork::Cluster(_))
    }

    /// Whether this is the placeholder for networks that the container has left.
    pub fn is_detached(&self) -> bool {
        self.network == EndpointNetwork::Detached
    }

    /// Whether both endpoints are in the same network.
    pub fn shares_network_with(&self, other: &Self) -> bool {
        match (self.network, other.network) {
            (EndpointNetwork::Cluster(_), EndpointNetwork::Cluster(_)) => {
                self.name == other.name || (self.id().is_some() && self.id() == other.id())
            }
            (one, another) => one == another,
        }
    }
}

/// Returns the index of the endpoint whose network has this name, ID or unique ID prefix.
pub fn position(endpoints: &[EndpointConfig], network: &str) -> Option<usize> {
    if network.is_empty() {
        return None;
    }
    let has_prefix =
        |endpoint: &EndpointConfig| endpoint.id().is_some_and(|id| id.to_string().starts_with(network));
    let is_unique = endpoints.iter().filter(|endpoint| has_prefix(endpoint)).count() == 1;
    let by_name = endpoints.iter().position(|endpoint| endpoint.name == network);
    by_name.or_else(|| endpoints.iter().position(has_prefix).filter(|_| is_unique))
}

/// Whether a container has left all of its networks and has no external access. It then runs without its published ports.
pub fn is_disconnected(endpoints: &[EndpointConfig]) -> bool {
    !endpoints.is_empty() && endpoints.iter().all(|endpoint| endpoint.is_detached() && endpoint.internal)
}

/// Removes the endpoints in cluster networks. A container that had external access through them keeps it.
pub fn without_cluster(endpoints: Vec<EndpointConfig>) -> Vec<EndpointConfig> {
    let (dropped, mut kept): (Vec<_>, Vec<_>) = endpoints.into_iter().partition(EndpointConfig::is_cluster);
    if !dropped.is_empty() {
        kept.push(EndpointConfig::detached(dropped.iter().all(|endpoint| endpoint.internal)));
    }
    kept
}

/// Returns a task's endpoints. Service tasks and containers of older versions have none stored, so theirs are derived from
/// the task and from its attachment, if it has one.
pub fn effective(
    stored: &[EndpointConfig],
    task: &Task,
    attachment: Option<&Attachment>,
    known: &Known,
) -> Vec<EndpointConfig> {
    if !stored.is_empty() || task.spec.task.network != TaskNetwork::Node {
        return stored.to_vec();
    }
    let in_cluster = |id: NetworkId, aliases: &BTreeSet<Alias>| {
        let info = known.get(id).map(|table| &table.info);
        let name = info.map_or_else(|| id.to_string(), |info| info.name.to_string());
        let has_no_way_out = attachment.is_some_and(|attachment| !attachment.has_way_out());
        let internal = info.map_or(has_no_way_out, |info| info.internal);
        let network = EndpointNetwork::Cluster(Some(id));
        EndpointConfig { aliases: aliases.clone(), ..EndpointConfig::new(network, name, internal) }
    };
    let named = task.spec.task.attachments.iter().map(|it| in_cluster(it.network, &it.aliases));
    let connections = task.connections.iter().filter(|it| !it.leaving);
    let mut endpoints: Vec<EndpointConfig> =
        named.chain(connections.map(|it| in_cluster(it.network, &it.aliases))).collect();
    if endpoints.is_empty() || attachment.is_some_and(|attachment| attachment.access.siblings) {
        endpoints.insert(0, EndpointConfig::bridge());
    }
    if let Some(first) = endpoints.first_mut() {
        first.mac = task.spec.task.container.confinement.mac_address;
    }
    endpoints
}

/// Parses a value that is absent if its string is empty.
fn optional<T: FromStr<Err: Display>>(option: Field, text: &str, problems: &mut Problems) -> Option<T> {
    if text.is_empty() {
        return None;
    }
    let invalid = |error: T::Err| format!("invalid address `{}`: {error}", text.escape_debug());
    problems.take(option, text.parse::<T>().map_err(invalid))
}

/// Parses `CONTAINER[:ALIAS]`, or Docker's long form `/CONTAINER:/SELF/ALIAS`.
fn parse_link(text: &str) -> Result<EndpointLink, String> {
    let (container, alias) = text.split_once(':').unwrap_or((text, text));
    let name = |path: &str| {
        let name = path.rsplit('/').next().unwrap_or_default();
        // Of a container's ID, only the short form is a DNS name.
        let id = task_id(name).parse().ok().filter(|_| task_id(name) != name);
        let parsed = id.map_or(name.to_owned(), default_hostname).parse::<Alias>();
        parsed.map_err(|_| format!("invalid link `{}`: expected CONTAINER[:ALIAS]", text.escape_debug()))
    };
    Ok(EndpointLink { container: name(container)?, alias: name(alias)? })
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn local(name: &str) -> EndpointConfig {
        EndpointConfig::new(EndpointNetwork::Local(NetworkId::from_bits(u128::MAX)), name, false)
    }

    #[test]
    fn options_are_returned_as_requested_and_rejected_in_the_default_bridge() {
        let options = EndpointOptions {
            ipv4_address: "10.1.0.5".into(),
            ipv6_address: "fd00::5".into(),
            mac_address: "02:42:ac:11:00:02".into(),
            links: vec!["db:sql".into()],
        };
        assert_eq!(local("back").with_options(BTreeSet::new(), &options).unwrap().options(), options);
        let problems = EndpointConfig::bridge().with_options(BTreeSet::new(), &options).unwrap_err();
        let fields: Vec<String> = problems.0.into_iter().map(|problem| problem.field).collect();
        assert_eq!(fields, ["--ip", "--ip6", "--link"]);
    }

    #[test]
    fn a_link_has_a_short_and_a_long_form() {
        assert_eq!(parse_link("/db:/web/sql"), parse_link("db:sql"));
        assert_eq!(parse_link("db"), parse_link("db:db"));
        assert!(parse_link("db:").is_err());
    }

    #[test]
    fn an_endpoint_is_found_by_name_or_id_prefix() {
        let endpoints = [EndpointConfig::bridge(), local("back"), EndpointConfig::detached(true)];
        let found = ["bridge", "back", "f5lxx", "front", ""].map(|network| position(&endpoints, network));
        assert_eq!(found, [Some(0), Some(1), Some(1), None, None]);
    }

    #[test]
    fn leaving_the_cluster_neither_grants_nor_removes_external_access() {
        let cluster = |internal| EndpointConfig::new(EndpointNetwork::Cluster(None), "front", internal);
        assert_eq!(without_cluster(vec![cluster(true)]), [EndpointConfig::detached(true)]);
        assert_eq!(without_cluster(vec![cluster(true), cluster(false)]), [EndpointConfig::detached(false)]);
        assert_eq!(without_cluster(vec![local("back")]), [local("back")]);
    }

    proptest! {
        #[test]
        fn a_parsed_link_survives_a_round_trip(text in "[a-c:/. ]{0,12}") {
            if let Ok(link) = parse_link(&text) {
                let printed = format!("{}:{}", link.container, link.alias);
                prop_assert_eq!(parse_link(&printed), Ok(link));
            }
        }
    }
}

//! Fields shared by the container list and inspect responses. A container belongs to its task and has the
//! task's ID.

use crate::{
    container::names::{has_container, is_own, runs},
    fields::sorted,
    task::{full_name, service_name},
    words,
};
use proto::wire::{LocalContainer, NetworkAddress, PublishedPort, Task, TaskStatus, published_port::Mode};
use serde::Serialize;
use std::collections::{BTreeMap, HashMap};

/// A container, and what is known around it.
#[derive(Debug, Clone, Default)]
pub struct KnownContainer {
    /// Its task, and what runs in it if that is known.
    pub container: LocalContainer,
    /// Names of networks by their ids.
    pub network_names: HashMap<String, String>,
}

/// A container's place in a network.
#[derive(Debug, Default, Serialize)]
pub struct Endpoint {
    #[serde(rename = "NetworkID")]
    network_id: String,
    #[serde(rename = "EndpointID")]
    endpoint_id: String,
    #[serde(rename = "Gateway")]
    gateway: &'static str,
    #[serde(rename = "IPAddress")]
    ipv4: String,
    #[serde(rename = "IPPrefixLen")]
    ipv4_prefix: u8,
    #[serde(rename = "GlobalIPv6Address")]
    ipv6: String,
    #[serde(rename = "GlobalIPv6PrefixLen")]
    ipv6_prefix: u8,
}

impl KnownContainer {
    /// Its task.
    pub fn task(&self) -> Task {
        self.container.task.clone().unwrap_or_default()
    }

    /// Its places in networks, by their names.
    pub fn endpoints(&self) -> BTreeMap<String, Endpoint> {
        let endpoint = |address: NetworkAddress| {
            let name = self.network_names.get(&address.network_id).unwrap_or(&address.network_id).clone();
            let ((ipv4, ipv4_prefix), (ipv6, ipv6_prefix)) = (parted(&address.ipv4), parted(&address.ipv6));
            let (network_id, endpoint_id) = (address.network_id, self.task().id);
            (name, Endpoint { network_id, endpoint_id, gateway: "", ipv4, ipv4_prefix, ipv6, ipv6_prefix })
        };
        self.task().addresses.into_iter().map(endpoint).collect()
    }
}

/// The address and the length of the prefix.
fn parted(address: &str) -> (String, u8) {
    let (address, prefix) = address.split_once('/').unwrap_or((address, ""));
    (address.to_owned(), prefix.parse().unwrap_or(0))
}

/// The name with the slash that docker puts before it.
pub fn slashed_name(task: &Task) -> String {
    format!("/{}", full_name(task))
}

/// How a container is, in docker's word.
pub fn state(task: &Task) -> &'static str {
    match (runs(task), has_container(task)) {
        (true, _) => "running",
        (_, true) => "exited",
        _ => "created",
    }
}

/// What its probes say, in docker's word; `none` if there are none.
pub fn health(status: &TaskStatus) -> &'static str {
    match &status.health {
        None => "none",
        Some(health) if health.ready => "healthy",
        Some(_) => "unhealthy",
    }
}

/// Its own labels, and those by which tools know the containers of services.
pub fn labels(task: &Task) -> BTreeMap<String, String> {
    let container = task.spec.as_ref().and_then(|spec| spec.task.as_ref()?.container.as_ref());
    let mut labels = container.map(|container| sorted(&container.labels)).unwrap_or_default();
    if is_own(task) {
        return labels;
    }
    for (name, value) in [
        ("com.docker.swarm.node.id", task.node_id.clone()),
        ("com.docker.swarm.service.id", task.service_id.clone()),
        ("com.docker.swarm.service.name", service_name(task).to_owned()),
        ("com.docker.swarm.task", String::new()),
        ("com.docker.swarm.task.id", task.id.clone()),
        ("com.docker.swarm.task.name", full_name(task)),
    ] {
        labels.insert(name.to_owned(), value);
    }
    labels
}

/// The ports of its node that lead to this container alone.
pub fn own_ports(task: &Task) -> impl Iterator<Item = &PublishedPort> {
    task.ports.iter().filter(|port| port.mode() == Mode::Host)
}

/// A port with its protocol, `80/tcp`.
pub fn port_name(port: &PublishedPort) -> String {
    format!("{}/{}", port.target, words::protocol(port.protocol()))
}

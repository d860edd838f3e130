//! Builds the request for a standalone container. `shoal run` and the Docker API only parse their syntax into a [`Draft`].

use proto::{
    convert::SPAN_MAX,
    wire::{
        CgroupOptions, Confinement, ContainerOptions, ContainerStdin, CreateContainerRequest,
        EndpointOptions, NetworkAttachment, ServiceSpec, TaskNetwork, TaskSpec,
        container_restart_policy::Condition,
    },
};
use std::{collections::HashMap, mem::take, time::Duration};

const BRIDGE: &str = "bridge";

/// A container as the user described it.
#[derive(Debug, Default)]
pub struct Draft {
    /// Its name, ports and task, without networks. Unlike a service's, `env` may have names without a value, and the PID
    /// and IPC modes may be [standalone modes](is_standalone_mode).
    pub spec: ServiceSpec,
    /// The options that need no interpretation.
    pub options: ContainerOptions,
    /// The first network, `host`, `none` or `container:NAME`; empty for the default.
    pub network_mode: String,
    /// Its settings in networks, with or without the first.
    pub endpoints: Vec<Endpoint>,
    /// Its links in the first network, as `CONTAINER[:ALIAS]`.
    pub links: Vec<String>,
    /// Seconds; negative for no limit.
    pub stop_timeout: Option<i64>,
    /// Whether it is removed when it exits.
    pub auto_remove: bool,
    /// Overrides the daemon's `init` setting.
    pub init: Option<bool>,
    /// The input of its main process.
    pub stdin: ContainerStdin,
}

/// A network, and the container's settings in it.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Endpoint {
    /// The network's name or ID, or a mode such as `host` or `container:NAME`.
    pub network: String,
    /// The container's DNS aliases.
    pub aliases: Vec<String>,
    /// Its addresses and links.
    pub options: EndpointOptions,
}

/// A namespace that a container can join.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Namespace {
    /// The network namespace.
    Network,
    /// The PID namespace.
    Pid,
    /// The IPC namespace.
    Ipc,
}

/// An invalid draft. Each caller words it in its own syntax.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DraftError {
    /// The mode `container:` has no name.
    NoContainer(Namespace),
    /// It has a restart policy, but is removed when it exits.
    AutoRemoveWithRestart,
}

/// Returns whether only standalone containers can have a PID or IPC mode.
pub fn is_standalone_mode(namespace: Namespace, mode: &str) -> bool {
    mode.starts_with("container:") || namespace == Namespace::Ipc && mode == "shareable"
}

impl Draft {
    /// Builds the request, which is only valid if nothing is passed to `report`.
    pub fn build(self, mut report: impl FnMut(DraftError)) -> CreateContainerRequest {
        let Self {
            mut spec,
            mut options,
            network_mode,
            endpoints,
            links,
            stop_timeout,
            auto_remove,
            init,
            stdin,
        } = self;
        options.restart.take_if(|policy| policy.condition() == Condition::No);
        options.cgroup.take_if(|cgroup| *cgroup == CgroupOptions::default());
        if auto_remove && options.restart.is_some() {
            report(DraftError::AutoRemoveWithRestart);
        }

        let task = spec.task.get_or_insert_default();
        let container = task.container.get_or_insert_default();
        (container.env, options.unset_env) = split_env(take(&mut container.env));
        container.stop_grace_period_ms = stop_timeout.map(stop_timeout_ms);
        container.init = init == Some(true);

        let mut confinement = container.confinement.take().unwrap_or_default();
        let mut joined = |namespace, mode: &mut String| {
            // Every private IPC namespace is shareable.
            let mode = if is_standalone_mode(namespace, mode) { take(mode) } else { String::new() };
            let container = mode.strip_prefix("container:");
            if container == Some("") {
                report(DraftError::NoContainer(namespace));
            }
            container.unwrap_or_default().trim_start_matches('/').to_owned()
        };
        options.pid_container = joined(Namespace::Pid, &mut confinement.pid);
        options.ipc_container = joined(Namespace::Ipc, &mut confinement.ipc);
        options.network_container = joined(Namespace::Network, &mut network_mode.clone());

        options.links = links;
        let endpoints = attach(task, &network_mode, endpoints, &mut options, &mut confinement.mac_address);
        task.container.get_or_insert_default().confinement =
            Some(confinement).filter(|it| *it != Confinement::default());
        CreateContainerRequest {
            spec: Some(spec),
            remove_when_ended: auto_remove,
            without_init: init == Some(false),
            stdin: stdin.into(),
            options: Some(options).filter(|options| *options != ContainerOptions::default()),
            endpoints,
        }
    }
}

/// Sets the network mode and the attachments, and returns the endpoint options by network. The first endpoint takes the MAC
/// address; without one it stays, so that the node rejects it.
fn attach(
    task: &mut TaskSpec,
    mode: &str,
    mut endpoints: Vec<Endpoint>,
    options: &mut ContainerOptions,
    mac_address: &mut String,
) -> HashMap<String, EndpointOptions> {
    let primary = canonical(mode);
    task.set_network(match primary {
        "host" => TaskNetwork::Host,
        "none" => TaskNetwork::None,
        _ => TaskNetwork::Node,
    });
    let position = endpoints.iter().position(|it| canonical(&it.network) == primary);
    let first = position.map(|position| endpoints.remove(position));
    // As in Docker, endpoints replace the default network.
    let is_replaced = first.is_none() && mode != BRIDGE && primary == BRIDGE && !endpoints.is_empty();
    if task.network() == TaskNetwork::Node && options.network_container.is_empty() && !is_replaced {
        endpoints.insert(0, Endpoint { network: primary.to_owned(), ..first.unwrap_or_default() });
    }
    if let Some(Endpoint { network, options: first, .. }) = endpoints.first_mut() {
        let mac_address = take(mac_address);
        if first.mac_address.is_empty() {
            first.mac_address = mac_address;
        }
        // In a user-defined network, links belong to the endpoint. Most clients send them in both places.
        if canonical(network) != BRIDGE {
            let links = take(&mut options.links);
            if first.links.is_empty() {
                first.links = links;
            }
        }
    }
    let mut by_network = HashMap::new();
    for Endpoint { network, aliases, options } in endpoints {
        let network = canonical(&network).to_owned();
        if options != EndpointOptions::default() {
            by_network.insert(network.clone(), options);
        }
        task.attachments.push(NetworkAttachment { network, aliases, ..Default::default() });
    }
    by_network
}

fn canonical(network: &str) -> &str {
    if ["", "default"].contains(&network) { BRIDGE } else { network }
}

/// Separates the variables from the names without a value, which remove a variable of the image.
fn split_env(entries: Vec<String>) -> (Vec<String>, Vec<String>) {
    let (mut set, mut unset) = (Vec::<String>::new(), Vec::<String>::new());
    for entry in entries {
        match entry.split_once('=') {
            Some((name, _)) => {
                unset.retain(|other| other != name);
                set.push(entry);
            }
            None => {
                set.retain(|other| other.split('=').next() != Some(entry.as_str()));
                unset.push(entry);
            }
        }
    }
    (set, unset)
}

/// Converts a stop timeout. A negative one means no limit, and becomes the longest that a spec allows.
fn stop_timeout_ms(seconds: i64) -> u64 {
    let timeout = u64::try_from(seconds).map_or(SPAN_MAX, Duration::from_secs).min(SPAN_MAX);
    timeout.as_secs() * 1000
}

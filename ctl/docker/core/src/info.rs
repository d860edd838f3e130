//! What `/info` says of a node and of its cluster.

use crate::{
    cluster::ClusterInfo,
    container::{names::runs, parts::KnownContainer},
    fields::sorted,
    generic_resource::{GenericResource, offered},
    registry_config::{OWN_REGISTRY_URL, RegistryConfig},
    times,
};
use proto::{
    model::{log::LogDriver, mount_options::LOCAL_DRIVER},
    wire::{Cluster, InfoResponse, Node, NodeDescription},
};
use serde::Serialize;
use std::collections::BTreeMap;

/// The answer to `/info`. What Go reads into a pointer or list may be missing or null; the rest is always there.
#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct Info {
    #[serde(rename = "ID")]
    id: String,
    containers: usize,
    containers_running: usize,
    containers_paused: usize,
    containers_stopped: usize,
    images: u32,
    driver: &'static str,
    driver_status: Vec<[String; 2]>,
    plugins: Plugins,
    memory_limit: bool,
    cpu_cfs_period: bool,
    cpu_cfs_quota: bool,
    #[serde(rename = "CPUShares")]
    cpu_shares: bool,
    pids_limit: bool,
    #[serde(rename = "IPv4Forwarding")]
    ipv4_forwarding: bool,
    system_time: String,
    logging_driver: &'static str,
    cgroup_driver: &'static str,
    cgroup_version: String,
    kernel_version: String,
    operating_system: &'static str,
    #[serde(rename = "OSType")]
    os_type: String,
    architecture: &'static str,
    #[serde(rename = "NCPU")]
    ncpu: u64,
    mem_total: u64,
    index_server_address: &'static str,
    registry_config: RegistryConfig,
    generic_resources: Vec<GenericResource>,
    docker_root_dir: String,
    name: String,
    labels: Vec<String>,
    server_version: String,
    runtimes: BTreeMap<String, Runtime>,
    default_runtime: &'static str,
    swarm: Swarm,
    /// Containers outlive the daemon.
    live_restore_enabled: bool,
    init_binary: &'static str,
    security_options: Vec<&'static str>,
    warnings: Vec<String>,
}

/// What nodes have built in.
#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
struct Plugins {
    volume: Vec<String>,
    network: [&'static str; 3],
    log: [&'static str; 7],
}

/// Where a runtime is found is known to its node only.
#[derive(Debug, Serialize)]
struct Runtime {
    path: String,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
struct Swarm {
    #[serde(rename = "NodeID")]
    node_id: String,
    node_addr: String,
    local_node_state: String,
    control_available: bool,
    error: String,
    remote_managers: Option<Vec<RemoteManager>>,
    nodes: usize,
    managers: usize,
    #[serde(skip_serializing_if = "Option::is_none")]
    cluster: Option<ClusterInfo>,
}

/// A manager that a node can ask.
#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct RemoteManager {
    /// Its node's id; empty if it is not known.
    #[serde(rename = "NodeID")]
    pub node_id: String,
    /// `HOST:PORT`.
    pub addr: String,
}

/// What a manager knows beside itself.
#[derive(Debug)]
pub struct Known {
    /// The cluster.
    pub cluster: Cluster,
    /// Its nodes.
    pub nodes: Vec<Node>,
}

impl Info {
    /// Describes a node. A manager knows its cluster too, or says why it can't be asked.
    pub fn new(
        node: InfoResponse,
        containers: &[KnownContainer],
        cluster: Option<Result<Known, String>>,
        registries: &RegistryConfig,
        log_driver: LogDriver,
        now_ms: i64,
    ) -> Self {
        let running = containers.iter().filter(|known| runs(&known.task())).count();
        let description = node.description.clone().unwrap_or_default();
        let names = description.runtimes.iter().cloned();
        let warnings = node.warnings.clone();
        Info {
            id: node.node_id.clone(),
            containers: containers.len(),
            containers_running: running,
            containers_paused: 0,
            containers_stopped: containers.len() - running,
            images: node.images,
            driver: "overlay2",
            driver_status: Vec::new(),
            plugins: Plugins {
                volume: [LOCAL_DRIVER.to_owned()]
                    .into_iter()
                    .chain(description.volume_plugins.clone())
                    .collect(),
                network: ["bridge", "macvlan", "overlay"],
                log: LogDriver::ALL.map(LogDriver::name),
            },
            memory_limit: true,
            cpu_cfs_period: true,
            cpu_cfs_quota: true,
            cpu_shares: false,
            pids_limit: true,
            ipv4_forwarding: true,
            system_time: times::rfc3339(now_ms),
            logging_driver: log_driver.name(),
            cgroup_driver: "cgroupfs",
            // Docker knows `1` and `2` only.
            cgroup_version: node.cgroup_version.chars().take(1).collect(),
            kernel_version: node.kernel_version.clone(),
            operating_system: "Linux",
            os_type: description.os.clone(),
            architecture: std::env::consts::ARCH,
            ncpu: description.nano_cpus / 1_000_000_000,
            mem_total: description.memory_bytes,
            index_server_address: OWN_REGISTRY_URL,
            registry_config: registries.clone(),
            generic_resources: offered(&description.generic),
            docker_root_dir: node.data_dir.clone(),
            name: description.hostname.clone(),
            labels: labels(&description),
            server_version: node.version.clone(),
            runtimes: [OWN_RUNTIME.to_owned()]
                .into_iter()
                .chain(names)
                .map(|name| (name.clone(), Runtime { path: name }))
                .collect(),
            default_runtime: OWN_RUNTIME,
            swarm: swarm(node, cluster),
            live_restore_enabled: true,
            init_binary: "",
            security_options: vec!["name=seccomp,profile=builtin"],
            warnings,
        }
    }
}

/// The runtime that every node has.
const OWN_RUNTIME: &str = "shoal";

fn labels(description: &NodeDescription) -> Vec<String> {
    sorted(&description.engine_labels).into_iter().map(|(key, value)| format!("{key}={value}")).collect()
}

fn swarm(node: InfoResponse, cluster: Option<Result<Known, String>>) -> Swarm {
    let control_available = cluster.is_some();
    let (known, unreachable) = match cluster {
        Some(Ok(known)) => (Some(known), String::new()),
        Some(Err(reason)) => (None, reason),
        None => (None, String::new()),
    };
    let nodes = known.as_ref().map_or(&[][..], |known| &known.nodes);
    let remote = |addr: &str| RemoteManager { node_id: id_at(nodes, addr), addr: addr.to_owned() };
    let remotes: Vec<RemoteManager> = node.managers.iter().map(|manager| remote(&manager.addr)).collect();
    Swarm {
        node_addr: host(&node.advertise_addr).to_owned(),
        local_node_state: node.state,
        control_available,
        error: if node.error.is_empty() { unreachable } else { node.error },
        remote_managers: (!remotes.is_empty()).then_some(remotes),
        nodes: nodes.len(),
        managers: nodes.iter().filter(|node| node.manager.is_some()).count(),
        cluster: known.map(|known| ClusterInfo::from(known.cluster)),
        node_id: node.node_id,
    }
}

/// The id of the manager at an address, as far as it is known.
fn id_at(nodes: &[Node], addr: &str) -> String {
    let at = |node: &&Node| node.manager.as_ref().is_some_and(|manager| manager.addr == addr);
    nodes.iter().find(at).map_or_else(String::new, |node| node.id.clone())
}

/// An address without its port, IPv6 without brackets.
fn host(addr: &str) -> &str {
    addr.rsplit_once(':').map_or(addr, |(host, _)| host).trim_matches(['[', ']'])
}

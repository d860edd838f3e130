//! What `/info` says of a node and of its cluster.

use crate::{
    cluster::ClusterInfo,
    container::parts::KnownContainer,
    fields::sorted,
    generic_resource::{GenericResource, offered},
    registry_config::{OWN_REGISTRY_URL, RegistryConfig},
    times,
};
use proto::{
    model::{log::LogDriver, mount_options::LOCAL_DRIVER},
    wire::{Cluster, ContainerState, InfoResponse, Node, NodeDescription},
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
    #[serde(flatten)]
    cgroups: CgroupSupport,
    #[serde(rename = "IPv4Forwarding")]
    ipv4_forwarding: bool,
    debug: bool,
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
    http_proxy: String,
    https_proxy: String,
    no_proxy: String,
    name: String,
    labels: Vec<String>,
    experimental_build: bool,
    server_version: String,
    runtimes: BTreeMap<String, Runtime>,
    default_runtime: &'static str,
    swarm: Swarm,
    /// Whether standalone containers keep running when the daemon stops.
    live_restore_enabled: bool,
    init_binary: &'static str,
    security_options: Vec<&'static str>,
    #[serde(rename = "CDISpecDirs")]
    cdi_spec_dirs: Vec<String>,
    warnings: Vec<String>,
}

/// The resource limits that the node's cgroups support.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct CgroupSupport {
    memory_limit: bool,
    swap_limit: bool,
    cpu_cfs_period: bool,
    cpu_cfs_quota: bool,
    #[serde(rename = "CPUShares")]
    cpu_shares: bool,
    #[serde(rename = "CPUSet")]
    cpu_set: bool,
    pids_limit: bool,
    oom_kill_disable: bool,
}

impl CgroupSupport {
    /// Reads the content of `/proc/cgroups`, for cgroup v1.
    pub fn v1(proc_cgroups: &str, has_swap_accounting: bool) -> Self {
        let is_mounted = |controller: &str| {
            proc_cgroups.lines().any(|line| match line.split_whitespace().collect::<Vec<_>>()[..] {
                [name, hierarchy, _, enabled] => name == controller && hierarchy != "0" && enabled == "1",
                _ => false,
            })
        };
        let support = Self::of(is_mounted);
        let swap_limit = support.memory_limit && has_swap_accounting;
        Self { swap_limit, oom_kill_disable: support.memory_limit, ..support }
    }

    /// Reads the content of the root's `cgroup.controllers`, for cgroup v2.
    pub fn v2(controllers: &str) -> Self {
        Self::of(|controller| controllers.split_whitespace().any(|name| name == controller))
    }

    fn of(has: impl Fn(&str) -> bool) -> Self {
        Self {
            memory_limit: has("memory"),
            swap_limit: has("memory"),
            cpu_cfs_period: has("cpu"),
            cpu_cfs_quota: has("cpu"),
            cpu_shares: has("cpu"),
            cpu_set: has("cpuset"),
            pids_limit: has("pids"),
            oom_kill_disable: false,
        }
    }
}

/// The daemon's settings and its host's capabilities.
#[derive(Debug, Clone, Copy)]
pub struct Host<'a> {
    /// The registry settings.
    pub registries: &'a RegistryConfig,
    /// The default log driver.
    pub log_driver: LogDriver,
    /// The supported resource limits.
    pub cgroups: CgroupSupport,
    /// The HTTP proxy, the HTTPS proxy and the hosts that bypass them.
    pub proxies: [&'a str; 3],
    /// The directories of CDI specs.
    pub cdi_spec_dirs: &'a [String],
}

/// What nodes have built in.
#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Plugins {
    pub volume: Vec<String>,
    pub network: [&'static str; 5],
    pub log: [&'static str; 7],
}

impl Plugins {
    /// Returns a node's drivers, including the built-in ones.
    pub(crate) fn of(node: &NodeDescription) -> Self {
        Self {
            volume: [LOCAL_DRIVER.to_owned()].into_iter().chain(node.volume_plugins.clone()).collect(),
            network: ["bridge", "host", "macvlan", "null", "overlay"],
            log: LogDriver::ALL.map(LogDriver::name),
        }
    }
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
    #[serde(skip_serializing_if = "crate::omit::empty")]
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
        settings: Host<'_>,
        now_ms: i64,
    ) -> Self {
        let Host {
            registries,
            log_driver,
            cgroups,
            proxies: [http_proxy, https_proxy, no_proxy],
            cdi_spec_dirs,
        } = settings;
        let count = |state: ContainerState| containers.iter().filter(|known| known.state() == state).count();
        let (running, paused) = (count(ContainerState::Running), count(ContainerState::Paused));
        let live_restore_enabled = node.live_restore;
        let description = node.description.clone().unwrap_or_default();
        let names = description.runtimes.iter().cloned();
        let warnings = node.warnings.clone();
        Info {
            id: node.engine_id.clone(),
            containers: containers.len(),
            containers_running: running,
            containers_paused: paused,
            containers_stopped: containers.len() - running - paused,
            images: node.images,
            driver: "overlay2",
            driver_status: Vec::new(),
            plugins: Plugins::of(&description),
            cgroups,
            ipv4_forwarding: true,
            debug: node.debug,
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
            http_proxy: without_credentials(http_proxy),
            https_proxy: without_credentials(https_proxy),
            no_proxy: no_proxy.to_owned(),
            name: description.hostname.clone(),
            labels: labels(&description),
            experimental_build: false,
            server_version: crate::engine::engine_version(&node.version),
            runtimes: [OWN_RUNTIME.to_owned()]
                .into_iter()
                .chain(names)
                .map(|name| (name.clone(), Runtime { path: name }))
                .collect(),
            default_runtime: OWN_RUNTIME,
            swarm: swarm(node, cluster),
            live_restore_enabled,
            init_binary: "",
            security_options: vec!["name=seccomp,profile=builtin"],
            cdi_spec_dirs: cdi_spec_dirs.to_vec(),
            warnings,
        }
    }
}

/// The runtime that every node has.
const OWN_RUNTIME: &str = "shoal";

/// Masks the user and the password in a URL.
fn without_credentials(url: &str) -> String {
    let (scheme, rest) = url.split_once("://").unwrap_or(("http", url));
    rest.rsplit_once('@').map_or_else(|| url.to_owned(), |(_, host)| format!("{scheme}://xxxxx:xxxxx@{host}"))
}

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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn proxy_credentials_are_masked() {
        assert_eq!(without_credentials("http://me:p@ss@proxy:3128"), "http://xxxxx:xxxxx@proxy:3128");
        assert_eq!(["", "http://proxy:3128"].map(without_credentials), ["", "http://proxy:3128"]);
    }

    #[test]
    fn only_mounted_controllers_are_supported() {
        let v1 = CgroupSupport::v1(
            "#subsys_name\thierarchy\tnum_cgroups\tenabled\ncpuset\t0\t1\t1\nmemory\t4\t9\t1\n",
            false,
        );
        assert!(v1.memory_limit && v1.oom_kill_disable && !v1.swap_limit && !v1.cpu_set);
        let v2 = CgroupSupport::v2("cpuset memory\n");
        assert!(v2.cpu_set && v2.swap_limit && !v2.cpu_shares && !v2.oom_kill_disable);
    }
}

//! Options of standalone containers, which are stored in the node's task store. Services share [`CgroupOptions`].

use super::{PortProtocol, TaskId};
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, BTreeSet},
    num::NonZeroU16,
    ops::RangeInclusive,
};

/// The options of a standalone container, in addition to its task's spec.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ContainerOptions {
    /// When the node restarts the container.
    pub restart: ContainerRestartPolicy,
    /// The container whose network namespace it joins.
    pub network_container: Option<TaskId>,
    /// The container whose PID namespace it joins.
    pub pid_container: Option<TaskId>,
    /// The container whose IPC namespace and `/dev/shm` it joins.
    pub ipc_container: Option<TaskId>,
    /// `CONTAINER[:ro|rw]`, as requested. The mounts are copied into the spec when the container is created.
    pub volumes_from: Vec<String>,
    /// Its links in the network `bridge`.
    pub links: Vec<ContainerLink>,
    /// The cgroup settings other than the task's limits.
    pub cgroup: CgroupOptions,
    /// The NIS domain name; empty if none.
    pub domainname: String,
    /// `PORT/PROTOCOL`, in addition to those of the image.
    pub exposed_ports: BTreeSet<String>,
    /// Whether every exposed port is published on an ephemeral port.
    pub publish_all: bool,
    /// The range of the ephemeral host port, by `PORT/PROTOCOL` of the container.
    pub host_port_ranges: BTreeMap<String, RangeInclusive<u16>>,
    /// Replaces the default masked paths.
    pub masked_paths: Option<Vec<String>>,
    /// Replaces the default read-only paths.
    pub readonly_paths: Option<Vec<String>>,
    /// The driver of volumes that name none; empty for the default.
    pub volume_driver: String,
    /// Variables of the image to remove.
    pub unset_env: Vec<String>,
    /// A JSON object that the node stores for the client.
    pub client_data: String,
}

/// When a node restarts a standalone container.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub enum ContainerRestartPolicy {
    /// Never.
    #[default]
    No,
    /// After every exit. A container that a user stopped starts again with the daemon.
    Always,
    /// After every exit, unless a user stopped it.
    UnlessStopped,
    /// After an exit with a code other than zero.
    OnFailure {
        /// The maximum number of restarts; zero for no limit.
        max_retries: u32,
    },
}

/// A link to another container, which adds a host name and environment variables.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ContainerLink {
    /// The linked container.
    pub container: TaskId,
    /// The name by which it is reached.
    pub alias: String,
}

/// Cgroup settings of a container. Zero or empty means not set.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct CgroupOptions {
    /// The relative CPU weight, from 2 to 262144.
    pub cpu_shares: u64,
    /// The CFS period.
    pub cpu_period_us: u64,
    /// The CPU time for each period; -1 for no limit.
    pub cpu_quota_us: i64,
    /// The real-time period.
    pub cpu_realtime_period_us: u64,
    /// The real-time CPU time for each period.
    pub cpu_realtime_runtime_us: i64,
    /// The CPUs that it may use, such as `0-2,4`.
    pub cpuset_cpus: String,
    /// The memory nodes that it may use.
    pub cpuset_mems: String,
    /// Whether processes wait instead of being killed at the memory limit. Needs cgroup v1.
    pub oom_kill_disable: bool,
    /// I/O weights of single devices.
    pub device_weights: Vec<DeviceWeight>,
}

/// The I/O weight of a container on one block device.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeviceWeight {
    /// The device's path on the node.
    pub path: String,
    /// From 10 to 1000.
    pub weight: u16,
}

/// Parses `PORT[/PROTOCOL]`, the form of an exposed port. The default protocol is TCP.
pub fn parse_exposed_port(text: &str) -> Option<(NonZeroU16, PortProtocol)> {
    let (port, protocol) = text.split_once('/').unwrap_or((text, "tcp"));
    let protocol = match protocol.to_ascii_lowercase().as_str() {
        "tcp" => PortProtocol::Tcp,
        "udp" => PortProtocol::Udp,
        "sctp" => PortProtocol::Sctp,
        _ => return None,
    };
    Some((port.parse().ok()?, protocol))
}

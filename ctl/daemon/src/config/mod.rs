//! Configuration of the daemon.

pub(crate) mod docker_host;
pub(crate) mod registry;
mod sockets;

use docker_host::DockerConfig;
use proto::model::{GenericResources, log::LogConfig};
use registry::RegistryConfig;
use std::{collections::BTreeMap, net::SocketAddr, path::PathBuf, time::Duration};
use worker::{AddressPool, ContainerDefaults, DiskMarks, DnsDefaults, Ipv4Subnet, Remapping};
use worker_images::Mirror;

/// Where nodes reach a manager unless something else is said.
pub const DEFAULT_PORT: u16 = pki::transport::DEFAULT_PORT;
/// The default size limit of the build cache, in bytes.
pub const DEFAULT_BUILD_CACHE_BYTES: u64 = 10 << 30;

/// What a daemon needs to know before it starts. Whether it is in a cluster, and as what, is in its
/// data folder.
#[derive(Debug, Clone)]
#[cfg_attr(test, derive(Default))]
pub struct DaemonConfig {
    /// Where everything is kept that has to outlast the machine's next start.
    pub data_dir: PathBuf,
    /// Where sockets and namespaces are, and what no disk is to have; may be emptied when the machine starts.
    pub run_dir: PathBuf,
    /// The unix socket to listen on.
    pub socket: PathBuf,
    /// How docker's clients reach the daemon.
    pub docker: DockerConfig,
    /// Whether standalone containers keep running when the daemon stops. Those of services always do.
    pub live_restore: bool,
    /// The shell command that reboots the host. Only the systemd unit sets it, so a development cluster never reboots its host.
    pub reboot_command: Option<String>,
    /// Where images are; daemons on one machine may share it.
    pub image_dir: PathBuf,
    /// The node's name, the machine's host name by default.
    pub hostname: String,
    /// The address or interface that other nodes reach this one by if `swarm init` or `join` say nothing, or if it is another one
    /// than at that time; may be empty.
    pub advertise_addr: String,
    /// Where managers may be (`HOST:PORT`) besides the addresses that the node remembers.
    pub manager_addrs: Vec<String>,
    /// Labels that constraints can ask for as `engine.labels.NAME`.
    pub labels: BTreeMap<String, String>,
    /// What the machine has for tasks besides processors and memory.
    pub generic_resources: GenericResources,
    /// Where devices are described for containers (Container Device Interface).
    pub cdi_spec_dirs: Vec<PathBuf>,
    /// Registries, as `HOST[:PORT]` or as a network, that may use an unverified certificate or plain HTTP.
    pub insecure_registries: Vec<String>,
    /// Who is asked for images before their registries.
    pub registry_mirrors: Vec<Mirror>,
    /// Further programs that run containers, by the names that services ask for.
    pub runtimes: BTreeMap<String, PathBuf>,
    /// Whose users those of containers are, if not the machine's own.
    pub userns_remap: Option<Remapping>,
    /// When images make room on the disk, and when the node takes no new tasks.
    pub disk_marks: DiskMarks,
    /// The size limit of the build cache, in bytes.
    pub build_cache_bytes: u64,
    /// How long a problem must last before it becomes an alert.
    pub alert_delay: Duration,
    /// What becomes of the output of containers whose people say nothing of it.
    pub log: LogConfig,
    /// The DNS settings of containers that have none of their own.
    pub dns: DnsDefaults,
    /// The defaults for other options of containers.
    pub container_defaults: ContainerDefaults,
    /// The configured IPv4 subnet of the network `bridge`.
    pub bridge_subnet: Option<Ipv4Subnet>,
    /// The MTU of the network `bridge`, and the default of local bridge networks.
    pub mtu: Option<u32>,
    /// The pools for the subnets of local networks; empty for the built-in ones.
    pub address_pools: Vec<AddressPool>,
    /// Where Prometheus finds figures, if anywhere. Whoever reaches it may read them.
    pub metrics_addr: Option<SocketAddr>,
    /// The listener of the cluster's registry, if it is enabled.
    pub registry: Option<RegistryConfig>,
    /// This program, to start it again as a container's shim.
    pub program: PathBuf,
    /// This program's version.
    pub version: String,
}

impl DaemonConfig {
    /// Where the manager's log and snapshots are.
    pub fn manager_dir(&self) -> PathBuf {
        self.data_dir.join("manager")
    }

    /// Where the key is that the node's files are encrypted with.
    pub fn data_key(&self) -> PathBuf {
        self.data_dir.join("data.key")
    }

    /// Where this node's backups of the cluster are. They outlast its membership.
    pub fn backup_dir(&self) -> PathBuf {
        self.data_dir.join("backups")
    }

    /// The directory of the keys of those backups, which outlast its membership too.
    pub fn backup_key_dir(&self) -> PathBuf {
        self.data_dir.join("backup-keys")
    }

    /// The directory of this node's copies of the cluster's images.
    pub fn replica_dir(&self) -> PathBuf {
        self.data_dir.join("replicas")
    }

    /// Returns the directory of the restic repositories that this node holds. It outlives the node's membership.
    pub fn repository_dir(&self) -> PathBuf {
        self.data_dir.join("repositories")
    }

    /// The directory of the build cache.
    pub fn builder_dir(&self) -> PathBuf {
        self.data_dir.join("builder")
    }

    /// The address to be reached by, where a person has given this one.
    pub fn advertised<'a>(&'a self, given: &'a str) -> &'a str {
        if given.is_empty() { &self.advertise_addr } else { given }
    }

    /// Where the node's certificate and membership are.
    pub fn identity_dir(&self) -> PathBuf {
        self.data_dir.join("identity")
    }
}

//! What a worker is told, and what it is given.

use crate::{connector::Connector, data_path::TunnelKeyStore, events::OwnEvents};
use proto::model::{NodeDescription, log::LogConfig};
use std::{collections::BTreeMap, path::PathBuf, sync::Arc};
use storage::sealed::DataKey;
use tokio::{net::UnixStream, sync::mpsc};
use worker_core::{
    container_defaults::ContainerDefaults, disk::DiskMarks, etc_files::DnsDefaults, network::Ipv4Subnet,
    user_map::UserMap,
};
use worker_images::{ImageStore, Mirror};
use worker_network::NetworkConfig;

/// The settings of one node's worker.
#[derive(Debug, Clone)]
pub struct WorkerConfig {
    /// Where it keeps its ledger, containers and volumes.
    pub data_dir: PathBuf,
    /// What its ledger is encrypted with.
    pub data_key: DataKey,
    /// What it says of itself; see [`describe`](crate::describe).
    pub description: NodeDescription,
    /// Registries that may use an unverified certificate or plain HTTP, as `HOST[:PORT]` or a CIDR.
    pub insecure_registries: Vec<String>,
    /// Who is asked for images before their registries.
    pub registry_mirrors: Vec<Mirror>,
    /// The program whose hidden command `shim` supervises a container; `/proc/self/exe` for the daemon's
    /// own, which stays the same program while a newer one is installed.
    pub shim_program: PathBuf,
    /// Further programs that run containers, by the names that services ask for.
    pub runtimes: BTreeMap<String, PathBuf>,
    /// Where devices are described for containers; see [`DEVICE_FOLDERS`](crate::DEVICE_FOLDERS).
    pub device_folders: Vec<PathBuf>,
    /// Whom users of containers are on the node, if they are others there.
    pub users: Option<UserMap>,
    /// When images make room, and when no new tasks are taken.
    pub disk_marks: DiskMarks,
    /// What becomes of the output of containers whose people say nothing of it.
    pub log: LogConfig,
    /// The DNS settings of containers that have none of their own.
    pub dns: DnsDefaults,
    /// The defaults for other options of containers.
    pub container_defaults: ContainerDefaults,
    /// The configured IPv4 subnet of the network `bridge`.
    pub bridge_subnet: Option<Ipv4Subnet>,
    /// Its network; also names the node.
    pub network: NetworkConfig,
    /// The daemon's sockets, which containers may mount.
    pub sockets: DaemonSockets,
    /// Whether it is the first worker of this daemon process. Only that one starts stopped containers whose restart policy
    /// is `always`.
    pub is_daemon_start: bool,
    /// The shell command that reboots the host. Without it, the node ignores the leader's order.
    pub reboot_command: Option<String>,
}

/// The Unix sockets that the daemon binds.
#[derive(Debug, Clone, Default)]
pub struct DaemonSockets {
    /// The socket of the Shoal API.
    pub api: Option<PathBuf>,
    /// The sockets of the Docker API.
    pub docker: Vec<PathBuf>,
}

impl DaemonSockets {
    /// Lists the sockets of both APIs.
    pub fn all(&self) -> impl Iterator<Item = &PathBuf> {
        self.api.iter().chain(&self.docker)
    }
}

/// Returns a random number on each call.
pub type Jitter = Box<dyn Fn() -> u32 + Send + Sync>;

/// Frees about this many bytes of a cache in the data directory, and returns how many it freed.
pub type CacheReclaimer = Arc<dyn Fn(u64) -> futures::future::BoxFuture<'static, u64> + Send + Sync>;

/// Takes the connections that edge proxies open to the built-in servers.
#[derive(Clone)]
pub struct BuiltinConnections {
    /// Those to the registry.
    pub registry: mpsc::Sender<UnixStream>,
    /// Those to the dashboard.
    pub dashboard: mpsc::Sender<UnixStream>,
}

/// What a worker shares with the rest of the daemon.
pub struct Facilities {
    /// The images of the host.
    pub images: ImageStore,
    /// The cluster's image catalog and the other nodes' blobs. Without it, images come from registries only.
    pub cluster_images: Option<worker_images::ClusterHandle>,
    /// The build cache, which is reclaimed before images when the disk fills up.
    pub build_cache: Option<CacheReclaimer>,
    /// The daemon's log of local events, which outlives this worker.
    pub events: OwnEvents,
    /// Connects to the managers; `None` outside a cluster, where the worker has no sessions.
    pub connector: Option<Arc<dyn Connector>>,
    /// Stores the node's WireGuard key.
    pub tunnel_keys: Arc<dyn TunnelKeyStore>,
    /// The built-in servers. Without them, the proxies' connections are closed.
    pub builtin: Option<BuiltinConnections>,
    /// Random numbers for the back-off.
    pub jitter: Jitter,
}

//! What a node's network is made from.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use proto::model::NetworkId;
use worker_core::network::names::{SANDBOX_FILE, UNDERLAY_FILE};
use worker_core::network::{Bridge, Ipv4Subnet, Ipv6Subnet, NameError, NodeAccess, NodeShort, TaskShort};
use worker_core::overlay::names::sandbox_file;

use crate::data_path::DataPathConfig;

/// The settings of one daemon's network.
#[derive(Debug, Clone)]
pub struct NetworkConfig {
    /// The node's ID in the tables of cluster networks. It changes when the node joins or leaves a cluster.
    pub node_id: String,
    /// The engine's ID, which does not change while containers run. Its first 8 characters go into names in the kernel, and
    /// all of it into the uplink's alias.
    pub engine_id: String,
    /// The daemon's run folder; namespaces are bound below `netns/` in it.
    pub run_dir: PathBuf,
    /// The namespace that plays the host; `None` means the one the daemon runs in.
    pub host_netns: Option<PathBuf>,
    /// Where containers' IPv4 addresses come from.
    pub ipv4: Ipv4Subnet,
    /// Where containers' IPv6 addresses come from, on kernels that have IPv6.
    pub ipv6: Ipv6Subnet,
    /// The containers' access to the host, until [`Network::set_node_access`](crate::Network::set_node_access) changes it.
    pub node_access: NodeAccess,
    /// The MTU of the node-local network and of new bridges; `None` for that of the default route.
    pub mtu: Option<u32>,
    /// The bridges of the stored local networks.
    pub bridges: BTreeMap<NetworkId, Bridge>,
    /// The nft program, looked up in `PATH` when it is a bare name.
    pub nft: PathBuf,
    /// The stored data path and key, until [`Network::set_data_path`](crate::Network::set_data_path) changes them.
    pub data_path: DataPathConfig,
    /// The binary that runs userspace WireGuard, on a kernel without it.
    pub wireguard_program: PathBuf,
}

impl NetworkConfig {
    /// Uses the defaults for all but the node's id and the daemon's run folder.
    pub fn new(node_id: impl Into<String>, run_dir: impl Into<PathBuf>) -> Self {
        let node_id: String = node_id.into();
        Self {
            engine_id: node_id.clone(),
            node_id,
            run_dir: run_dir.into(),
            host_netns: None,
            ipv4: Ipv4Subnet::default(),
            ipv6: Ipv6Subnet::default(),
            node_access: NodeAccess::default(),
            mtu: None,
            bridges: BTreeMap::new(),
            nft: PathBuf::from("nft"),
            data_path: DataPathConfig::default(),
            wireguard_program: PathBuf::from("/proc/self/exe"),
        }
    }

    pub(crate) fn node(&self) -> Result<NodeShort, NameError> {
        NodeShort::of(&self.engine_id)
    }

    pub(crate) fn netns_dir(&self) -> PathBuf {
        self.run_dir.join("netns")
    }

    pub(crate) fn sandbox(&self) -> PathBuf {
        self.netns_dir().join(SANDBOX_FILE)
    }

    pub(crate) fn underlay(&self) -> PathBuf {
        self.netns_dir().join(UNDERLAY_FILE)
    }

    /// The directory of the userspace WireGuard process's control socket.
    pub(crate) fn wireguard_dir(&self) -> PathBuf {
        self.run_dir.join("wireguard")
    }

    pub(crate) fn host(&self) -> &Path {
        // Not a thread's own namespace: the daemon's threads never leave the one the process was started in.
        self.host_netns.as_deref().unwrap_or(Path::new("/proc/self/ns/net"))
    }

    /// The alias of the uplink, which tells whose it is when two nodes share the first 8 characters.
    pub(crate) fn uplink_alias(&self) -> String {
        format!("shoal node {}", self.engine_id)
    }

    pub(crate) fn netns_of_network(&self, network: NetworkId) -> PathBuf {
        self.netns_dir().join(sandbox_file(network))
    }

    pub(crate) fn netns_of(&self, task: &TaskShort) -> PathBuf {
        self.netns_dir().join(task.as_str())
    }
}

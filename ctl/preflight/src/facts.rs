//! What was seen on the machine, before anything is made of it.

use crate::{filter::Table, network_managers::Manager};
use std::{
    net::{IpAddr, SocketAddr},
    path::PathBuf,
    time::Duration,
};

/// Everything that is judged. What could not be seen is the sentence that says why.
#[derive(Debug, Clone)]
pub struct Facts {
    pub privilege: Privilege,
    /// What was tried for containers; nothing without root.
    pub containers: Vec<worker_runtime::Check>,
    /// What was tried for networks; nothing without root.
    pub network: Vec<worker_network::Check>,
    /// Where a manager is going to listen.
    pub listen_addr: SocketAddr,
    /// Whether that address is this machine's.
    pub listen: Result<(), String>,
    pub data_path: DataPathPorts,
    /// Who has the ports that a node wants.
    pub sockets: Result<Vec<Bound>, String>,
    /// Known addresses of the cluster's nodes.
    pub nodes: Vec<IpAddr>,
    /// The host's interfaces; empty without root.
    pub interfaces: Vec<worker_network::HostInterface>,
    pub clock: Clock,
    pub disk: Disk,
    pub memory: Result<Memory, String>,
    pub settings: Settings,
    pub firewalls: Firewalls,
    pub network_managers: Vec<RunningManager>,
    /// Whether systemd is the init system.
    pub has_systemd: bool,
}

/// The privilege of this process on the host.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Privilege {
    Root,
    User,
    /// Any user in a user namespace, whose root has no capabilities on the host.
    UserNamespace,
}

impl Privilege {
    /// Classifies a process by its `/proc/self/uid_map`, which kernels without user namespaces lack. The initial namespace maps
    /// every ID to itself (user_namespaces(7)).
    pub fn of(is_root: bool, uid_map: Option<&str>) -> Self {
        match uid_map {
            Some(map) if map.split_whitespace().ne(["0", "0", "4294967295"]) => Self::UserNamespace,
            _ if is_root => Self::Root,
            _ => Self::User,
        }
    }
}

/// The UDP ports of the traffic between nodes.
#[derive(Debug, Clone, Copy)]
pub struct DataPathPorts {
    pub vxlan: u16,
    /// `None` while encryption is off.
    pub wireguard: Option<u16>,
}

impl DataPathPorts {
    /// Returns the port that firewalls must open. During a switch to encryption, that of VXLAN is open already.
    pub fn public(self) -> u16 {
        self.wireguard.unwrap_or(self.vxlan)
    }
}

/// What a socket speaks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Protocol {
    Tcp,
    Udp,
}

/// A socket that listens or is bound.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Bound {
    pub protocol: Protocol,
    pub addr: SocketAddr,
    pub holder: Holder,
}

/// Who holds a socket.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Holder {
    /// A process; `is_daemon` if it is a daemon of this program.
    Process { pid: i32, name: String, is_daemon: bool },
    /// The VXLAN devices of this node's overlay networks.
    Overlay,
    /// This node's WireGuard device, in the kernel or in userspace.
    WireGuard,
    /// No process at all: a device, such as one for VXLAN.
    Kernel,
    /// A process that can't be seen from here.
    Hidden,
}

/// The machine's clock.
#[derive(Debug, Clone)]
pub struct Clock {
    /// Seconds since 1970.
    pub unix_seconds: i64,
    pub discipline: Result<Discipline, String>,
}

/// Whether something keeps the clock right.
#[derive(Debug, Clone, Copy)]
pub struct Discipline {
    pub is_synchronised: bool,
    /// How wrong the clock may be, by its keeper's own account.
    pub error_max: Duration,
}

/// Where the node's state is going to be.
#[derive(Debug, Clone)]
pub struct Disk {
    pub data_dir: PathBuf,
    /// The kind of file system, such as `ext4`, as far as the kernel tells.
    pub file_system: Option<String>,
    pub space: Result<Space, String>,
    /// How long a small write takes to be safe: the median of several.
    pub sync: Result<Duration, String>,
}

/// What is free on a file system.
#[derive(Debug, Clone, Copy)]
pub struct Space {
    pub free_bytes: u64,
    /// `None` on file systems that make inodes as they are needed.
    pub free_inodes: Option<u64>,
}

/// The machine's memory, in bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Memory {
    pub total: u64,
    pub available: u64,
}

/// Kernel settings; `None` where the kernel has no such setting.
#[derive(Debug, Clone, Copy, Default)]
pub struct Settings {
    /// `net.ipv4.conf.all.rp_filter`
    pub rp_filter: Option<u32>,
    /// Whether several interfaces have a default route, and one of them has `rp_filter=1`.
    pub has_strict_gateway: bool,
    /// Whether `net.ipv4.ip_forward` was enabled by anyone but Shoal.
    pub is_router: bool,
    /// `net.bridge.bridge-nf-call-iptables`
    pub bridge_calls_iptables: Option<u32>,
    /// Whether there is any bridge.
    pub has_bridge: bool,
}

/// The packet filters of other programs.
#[derive(Debug, Clone, Default)]
pub struct Firewalls {
    pub tables: Vec<Table>,
    /// One message for each backend whose rules cannot be listed.
    pub errors: Vec<String>,
}

/// A network manager that runs on the host.
#[derive(Debug, Clone)]
pub struct RunningManager {
    pub manager: Manager,
    /// The installed file that excludes Shoal's interfaces.
    pub drop_in: Option<PathBuf>,
}

//! How closely a container is confined: what it sees and may use of its node.

mod device;
mod namespaces;
mod runtime;
pub mod seccomp;
mod security;

pub use device::{DeviceAccess, DeviceError, DeviceKind, DeviceMapping, DeviceRule};
pub use namespaces::{
    CgroupNamespace, IpcNamespace, NamespaceError, is_host_pid, is_host_users, is_host_uts,
};
pub use runtime::{OWN_RUNTIME, RuntimeNameError, runtime_name};
pub use seccomp::SeccompProfile;
pub use security::{Seccomp, Security, SecurityError, UNCONFINED};

use super::{MacAddress, Permission};
use serde::{Deserialize, Serialize};

/// How closely a container is confined. The default is what any container has.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Confinement {
    /// Whether it may do whatever root may on the node.
    pub privileged: bool,
    /// Devices of the node that it finds; no two at the same path.
    pub devices: Vec<DeviceMapping>,
    /// Devices it may use besides, wherever their files come from.
    pub device_rules: Vec<DeviceRule>,
    /// Whether it sees the node's processes.
    pub host_pid: bool,
    /// What it shares memory with.
    pub ipc: IpcNamespace,
    /// Whether it has the node's host name.
    pub host_uts: bool,
    /// Which cgroups it sees; `None` is the usual for the node's version of them.
    pub cgroup_namespace: Option<CgroupNamespace>,
    /// Whether it was asked for with the node's users. All containers have them so far.
    pub host_users: bool,
    /// The size of its `/dev/shm`; else [`SHM_BYTES`].
    pub shm_bytes: Option<u64>,
    /// What its processes are kept from.
    pub security: Security,
    /// The cgroup that its own is made in, from the root; else the node's.
    pub cgroup_parent: Option<String>,
    /// The hardware address of its interface; else one is chosen.
    pub mac_address: Option<MacAddress>,
    /// The node's name for the program that runs it; else the cluster's own does.
    pub runtime: Option<String>,
}

/// The size of `/dev/shm` if none is given, in bytes.
pub const SHM_BYTES: u64 = 64 << 20;
/// Needs no permission: every user of a host can open it, and it reaches only the container's own network namespace.
const TUN_DEVICE: &str = "/dev/net/tun";

impl Confinement {
    /// What the cluster must allow for it, each with the option that asks for that.
    pub fn needs(&self) -> impl Iterator<Item = (Permission, &'static str)> {
        let security = &self.security;
        [
            (Permission::Privileged, "--privileged", self.privileged),
            (Permission::Devices, "--device", self.devices.iter().any(|it| it.host != TUN_DEVICE)),
            (Permission::Devices, "--device-cgroup-rule", !self.device_rules.is_empty()),
            (Permission::HostNamespaces, "--pid host", self.host_pid),
            (Permission::HostNamespaces, "--ipc host", self.ipc == IpcNamespace::Host),
            (Permission::HostNamespaces, "--uts host", self.host_uts),
            (
                Permission::HostNamespaces,
                "--cgroupns host",
                self.cgroup_namespace == Some(CgroupNamespace::Host),
            ),
            (Permission::HostNamespaces, "--userns host", self.host_users),
            // A profile of one's own may let everything through.
            (Permission::Unconfined, "--security-opt seccomp", security.seccomp != Seccomp::Usual),
            (
                Permission::Unconfined,
                "--security-opt apparmor=unconfined",
                security.apparmor.as_deref() == Some(UNCONFINED),
            ),
            (Permission::Unconfined, "--security-opt systempaths", security.shows_system_paths),
        ]
        .into_iter()
        .filter_map(|(permission, option, is_asked)| is_asked.then_some((permission, option)))
    }
}

//! The OCI runtime spec of a task's container, with Docker's meaning of every setting.
//!
//! [`build`] is pure: names are resolved to ids and paths before, and the spec is carried out by the
//! runtime afterwards. What a container may do is decided here and nowhere else.

mod capabilities;
pub mod cdi;
pub mod cgroup_files;
pub mod cgroup_options;
pub mod devices;
mod error;
pub mod exec;
mod image_config;
pub mod links;
mod mounts;
mod of_node;
mod places;
mod process;
mod resources;
mod seccomp;
pub mod standalone;
pub mod users;

#[cfg(test)]
mod golden_tests;

pub use capabilities::{DEFAULT as DEFAULT_CAPABILITIES, from_mask as capabilities_from_mask};
pub use error::SpecError;
pub use image_config::ImageConfig;
pub use mounts::{masked_paths, read_only_paths, task_mounts};
pub use of_node::{DiskRate, DiskWeight, HostDevice, OfNode};
pub use process::DEFAULT_PATH;
pub use seccomp::{Architecture, jail_seccomp};
pub use users::{Identity, UserError};

use oci_spec::OciSpecError;
use oci_spec::runtime::{
    Capability, Linux, LinuxBuilder, LinuxNamespace, LinuxNamespaceBuilder, LinuxNamespaceType, RootBuilder,
    Spec, SpecBuilder,
};
use proto::model::{
    ContainerSpec, Limits, Propagation, Recursion, TaskId,
    confinement::{CgroupNamespace, Confinement, IpcNamespace},
};
use std::path::{Path, PathBuf};

/// The version of the runtime spec that is written.
const OCI_VERSION: &str = "1.0.2";
/// The root file system, relative to the folder the spec lies in.
pub const ROOTFS: &str = "rootfs";
/// The longest host name the kernel takes, in bytes.
const HOSTNAME_MAX: usize = 64;

/// In a network of its own every user may listen on any port, and ask other machines whether they are there.
const OF_OWN_NETWORK: [(&str, &str); 2] =
    [("net.ipv4.ip_unprivileged_port_start", "0"), ("net.ipv4.ping_group_range", "0 2147483647")];

/// Everything a container's spec is made from.
#[derive(Debug, Clone, Copy)]
pub struct SpecInput<'a> {
    /// The task; also the container's id.
    pub task: TaskId,
    /// What the user asked for.
    pub container: &'a ContainerSpec,
    /// What it may use at most.
    pub limits: &'a Limits,
    /// What the image says.
    pub image: &'a ImageConfig,
    /// Who its main process is.
    pub identity: &'a Identity,
    /// The task's mounts, with paths of this node.
    pub mounts: &'a [ResolvedMount],
    /// Where its network comes from.
    pub network: &'a NetworkNamespace,
    /// Its cgroup, from the root of each hierarchy.
    pub cgroup_path: &'a str,
    /// What the node's cgroups can do.
    pub node_cgroups: NodeCgroups,
    /// Files of this node that are shown below `/etc`.
    pub files: &'a GeneratedFiles,
    /// What the daemon itself may hand on.
    pub available_capabilities: &'a [Capability],
    /// What the node's programs are made for.
    pub architecture: Architecture,
    /// What it has of the node.
    pub of_node: &'a OfNode,
}

/// A mount whose source is known.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ResolvedMount {
    /// Absolute path in the container.
    pub target: String,
    /// Whether the container may only read it.
    pub read_only: bool,
    /// What is mounted.
    pub source: ResolvedSource,
}

impl ResolvedMount {
    /// Whether what the container mounts there is to be seen on the node.
    fn is_shared(&self) -> bool {
        matches!(&self.source, ResolvedSource::Bind { propagation, .. } if propagation.is_shared())
    }

    /// Whether it takes the place of the container's devices.
    fn is_dev(&self) -> bool {
        self.target.trim_end_matches('/') == "/dev"
    }

    /// Whether it does so with a folder of the node, which is put over them when they are made.
    fn covers_dev(&self) -> bool {
        self.is_dev() && matches!(self.source, ResolvedSource::Bind { .. })
    }
}

/// What a resolved mount shows.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ResolvedSource {
    /// A file or folder of this node.
    Path(PathBuf),
    /// The same, with what people say of bind mounts.
    Bind {
        /// The file or folder.
        path: PathBuf,
        /// Which later mounts are seen on the other side.
        propagation: Propagation,
        /// What of the mounts below it is seen.
        recursion: Recursion,
    },
    /// The same, as the description of a device has it.
    Described {
        /// The file or folder.
        path: PathBuf,
        /// In the words of mount(8).
        options: Vec<String>,
    },
    /// Memory.
    Tmpfs {
        /// Largest size in bytes; `None` is half of the memory.
        size_bytes: Option<u64>,
        /// Permission bits of its root; `None` is 1777.
        mode: Option<u32>,
        /// Other mount options.
        options: proto::model::TmpfsMountOptions,
    },
}

/// Where a container's network comes from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum NetworkNamespace {
    /// The node's own.
    Host,
    /// A namespace that was made before, by the path it is mounted at.
    Path(PathBuf),
    /// Another container's, whose sysctls are left as they are.
    Joined(PathBuf),
    /// A new one with nothing but loopback.
    Isolated,
}

/// Which cgroups a node has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CgroupVersion {
    /// A hierarchy per controller, maybe with an empty version 2 tree beside them (hybrid).
    V1,
    /// The unified hierarchy.
    V2,
}

/// What a node's cgroups can do.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct NodeCgroups {
    /// Which version there is.
    pub version: CgroupVersion,
    /// Whether swap can be limited, which some kernels leave out: there a limit of memory says nothing
    /// about swap.
    pub limits_swap: bool,
}

/// Files of this node that are shown below `/etc`; what is `None` is left to the image.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct GeneratedFiles {
    /// Shown as `/etc/hosts`.
    pub hosts: Option<PathBuf>,
    /// Shown as `/etc/hostname`.
    pub hostname: Option<PathBuf>,
    /// Shown as `/etc/resolv.conf`.
    pub resolv_conf: Option<PathBuf>,
}

/// Describes a task's container.
pub fn build(input: &SpecInput) -> Result<Spec, SpecError> {
    let hostname = hostname(input)?;
    let process = process::process(input, &hostname)?;
    let held = process.capabilities().as_ref().and_then(|sets| sets.bounding().clone()).unwrap_or_default();
    let confinement = &input.container.confinement;
    places::check(input.mounts)?;
    check_dev(input.mounts)?;
    let linux = LinuxBuilder::default()
        .namespaces(namespaces(input))
        .cgroups_path(input.cgroup_path)
        .resources(resources::resources(
            input.limits,
            input.node_cgroups,
            input.of_node,
            devices::rules(confinement, &input.of_node.devices),
        )?)
        .masked_paths(mounts::masked_paths(confinement))
        .readonly_paths(mounts::read_only_paths(input.node_cgroups.version, confinement));
    let mut linux: Linux = built(linux.build());
    linux.set_seccomp(seccomp::choose(input, |capability| held.contains(&capability)));
    let devices = devices::files(&input.of_node.devices, input.mounts);
    linux.set_devices(Some(devices).filter(|devices| !devices.is_empty()));
    if input.mounts.iter().any(ResolvedMount::is_shared) {
        // Else the runtime would cut every mount off from its peers.
        linux.set_rootfs_propagation(Some("shared".to_owned()));
    }
    let spec = SpecBuilder::default()
        .version(OCI_VERSION)
        .root(built(RootBuilder::default().path(ROOTFS).readonly(input.container.read_only).build()))
        .process(process)
        .mounts(mounts::mounts(input.files, input.mounts, confinement))
        .linux(linux);
    let mut spec = built(spec.build());
    // It can only be set where it is the container's own.
    spec.set_hostname((!confinement.host_uts).then_some(hostname));
    if let Some(linux) = spec.linux_mut() {
        let settings = settings(input);
        linux.set_sysctl((!settings.is_empty()).then(|| settings.into_iter().collect()));
    }
    // Runtimes take orders from annotations, such as to leave out the filter of calls. Labels must not become any.
    spec.set_annotations(None);
    Ok(spec)
}

/// The kernel's settings for the container: those of its own network as Docker has them, and over them what was asked for.
fn settings(input: &SpecInput) -> Vec<(String, String)> {
    let of_network: &[_] = match input.network {
        NetworkNamespace::Host | NetworkNamespace::Joined(_) => &[],
        NetworkNamespace::Path(_) | NetworkNamespace::Isolated => &OF_OWN_NETWORK,
    };
    let asked = input.container.sysctls.iter().map(|setting| (setting.name(), setting.value()));
    let all = of_network.iter().copied().chain(asked);
    all.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
}

/// Refuses volumes in place of `/dev`, and what would be made in a folder of the node that is there.
fn check_dev(mounts: &[ResolvedMount]) -> Result<(), SpecError> {
    let is_volume = |mount: &ResolvedMount| {
        let is_possible = matches!(mount.source, ResolvedSource::Tmpfs { .. } | ResolvedSource::Bind { .. });
        mount.is_dev() && !is_possible
    };
    if mounts.iter().any(is_volume) {
        return Err(SpecError::DevMounted);
    }
    let is_within = |mount: &&ResolvedMount| Path::new(&mount.target).starts_with("/dev") && !mount.is_dev();
    match mounts.iter().find(is_within).filter(|_| mounts.iter().any(ResolvedMount::covers_dev)) {
        Some(mount) => Err(SpecError::WithinDev { target: mount.target.clone() }),
        None => Ok(()),
    }
}

/// Returns a container's cgroup namespace. With cgroup v1, mounting only its part of each hierarchy has a similar effect.
pub fn cgroup_namespace(version: CgroupVersion, confinement: &Confinement) -> CgroupNamespace {
    confinement.cgroup_namespace.unwrap_or(match version {
        CgroupVersion::V1 => CgroupNamespace::Host,
        CgroupVersion::V2 => CgroupNamespace::Private,
    })
}

/// Says a container's host name: what was asked for, else the task's id, shortened as Docker does.
fn hostname(input: &SpecInput) -> Result<String, SpecError> {
    if input.container.confinement.host_uts {
        return Ok(input.of_node.hostname.clone());
    }
    let name = match input.container.hostname.as_deref() {
        None | Some("") => return Ok(standalone::default_hostname(input.task)),
        Some(name) => name,
    };
    let allowed = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '.' | '_');
    if name.len() > HOSTNAME_MAX || !name.chars().all(allowed) || name.starts_with(['-', '.']) {
        return Err(SpecError::Hostname { name: name.into() });
    }
    Ok(name.into())
}

fn namespaces(input: &SpecInput) -> Vec<LinuxNamespace> {
    use LinuxNamespaceType::{Cgroup, Ipc, Mount, Network, Pid, Uts};
    let new = |kind| LinuxNamespaceBuilder::default().typ(kind);
    let confinement = &input.container.confinement;
    let own = [
        (Pid, !confinement.host_pid),
        (Mount, true),
        (Uts, !confinement.host_uts),
        (Ipc, confinement.ipc != IpcNamespace::Host),
    ];
    let mut namespaces: Vec<_> =
        own.into_iter().filter(|(_, is_own)| *is_own).map(|(kind, _)| new(kind)).collect();
    match input.network {
        NetworkNamespace::Host => {}
        NetworkNamespace::Path(path) | NetworkNamespace::Joined(path) => {
            namespaces.push(new(Network).path(path))
        }
        NetworkNamespace::Isolated => namespaces.push(new(Network)),
    }
    if cgroup_namespace(input.node_cgroups.version, confinement) == CgroupNamespace::Private {
        namespaces.push(new(Cgroup));
    }
    namespaces.into_iter().map(|namespace| built(namespace.build())).collect()
}

/// The builders of the spec's types fail only on fields without a default, of which there are none.
fn built<T>(result: Result<T, OciSpecError>) -> T {
    result.expect("every field of the spec's types has a default")
}

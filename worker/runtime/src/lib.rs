//! Runs containers on a node: a shim per container, its cgroups, its root, its output.
//!
//! The daemon uses [`Runtime`] and never is a container's parent: that is the [`shim`], a process of
//! its own that lives as long as the container and outlives the daemon. The two talk over a socket in
//! the container's folder ([`container_dir`]), and how a container ended is written down before anyone is
//! told ([`exit_record`]).
//!
//! No call here blocks for long except where it says so; none may be made from the shim's side but
//! [`shim::main`].

pub mod attach;
pub mod cgroup;
pub mod container_dir;
#[cfg(test)]
mod damage_tests;
mod descriptors;
pub mod device;
pub mod exec;
pub mod exit_record;
mod fork_server;
pub mod identity;
mod interfaces;
pub mod jail;
mod left_files;
pub mod logs;
pub mod mountinfo;
mod output;
mod overlay;
pub mod preflight;
mod private_mounts;
pub mod probe;
mod process_id;
pub mod processes;
mod protocol;
mod recovery;
mod root_layout;
mod rootfs;
pub mod running;
pub mod runtime;
mod seccomp_cache;
pub mod shim;
pub mod shutdown;
pub mod socket_mounts;
mod spawn;
pub mod staged;
mod user_namespace;

pub use attach::{AttachHandle, Heard, OutputPipes, StartStreams, Stdin};
pub use cgroup::{CgroupError, CgroupUsage, Hierarchies};
pub use container_dir::ContainerDir;
pub use device::{DeviceError, mount_device};
pub use exec::{ExecError, Program};
pub use exit_record::{ExitRecord, Outcome, RecordError};
pub use identity::{IdentityError, identify, identify_uncached};
pub use interfaces::{InterfaceUsage, Traffic};
pub use left_files::LeftFilesError;
pub use output::Output;
pub use overlay::{OverlayError, mount_read_only};
pub use preflight::{Check, KERNEL_CHECK, MEMORY_CGROUP_CHECK, preflight};
pub use probe::Executed;
pub use processes::ContainerProcess;
pub use root_layout::RootLayout;
pub use running::{Running, RunningError};
pub use runtime::{
    ContainerLayers, ContainerPresence, ContainerStart, Persistence, Runtime, RuntimeConfig, RuntimeError,
    TimedFreeze,
};
pub use spawn::StartError;
pub use staged::{Beneath, StagedMount, StagedOrigin};
pub use user_namespace::{Namespaces, UserNamespaceError};

#[cfg(test)]
#[global_allocator]
static MEMORY: proto::testing::Counted = proto::testing::Counted;

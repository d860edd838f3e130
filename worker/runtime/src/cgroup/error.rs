//! What can go wrong with cgroups.

use super::{ROOT, device_filter::DeviceFilterError};
use std::{io, path::PathBuf};

/// Says what could not be done with a cgroup.
#[derive(Debug, thiserror::Error)]
pub enum CgroupError {
    /// The file system is not there.
    #[error("cannot stat {ROOT}; mount the cgroup file system there")]
    Detect(#[source] io::Error),
    /// The list of mounts can't be read.
    #[error("cannot read the mount table to find the cgroup hierarchies")]
    Mounts(#[source] io::Error),
    /// Neither version is mounted.
    #[error("no cgroup hierarchy is mounted under {ROOT}")]
    None,
    /// A folder can't be made.
    #[error("cannot create cgroup `{path}`")]
    Make {
        /// The folder.
        path: PathBuf,
        /// Why.
        #[source]
        source: io::Error,
    },
    /// The kernel has no such controller, or not for containers.
    #[error("cannot limit {controller} on this node: the cgroup controller is not available")]
    Controller {
        /// The controller.
        controller: &'static str,
    },
    /// The kernel does not take a limit.
    #[error("the kernel rejected the limit `{value}` in `{path}`")]
    Limit {
        /// The file.
        path: PathBuf,
        /// What was written.
        value: String,
        /// Why.
        #[source]
        source: io::Error,
    },
    /// The parent cgroup has too little real-time CPU time to share.
    #[error(
        "--cpu-rt-runtime exceeds the real-time budget of cgroup `{parent}`: raise its cpu.rt_runtime_us, or use a lower value"
    )]
    RealtimeBudget {
        /// The parent's directory.
        parent: PathBuf,
    },
    /// The freezer hierarchy of version 1 is missing.
    #[error("cannot pause containers on this node: mount the freezer cgroup under {ROOT}")]
    NoFreezer,
    /// The processes cannot be frozen.
    #[error("cannot freeze cgroup `{path}`")]
    Freeze {
        /// The cgroup, from the root of the hierarchies.
        path: PathBuf,
        /// The cause.
        #[source]
        source: io::Error,
    },
    /// The processes cannot be thawed.
    #[error("cannot thaw cgroup `{path}`")]
    Thaw {
        /// The cgroup, from the root of the hierarchies.
        path: PathBuf,
        /// The cause.
        #[source]
        source: io::Error,
    },
    /// Devices can't be kept from it.
    #[error(transparent)]
    Devices(#[from] DeviceFilterError),
    /// A file of a cgroup can't be read.
    #[error("cannot read `{path}`")]
    Read {
        /// The file or folder.
        path: PathBuf,
        /// Why.
        #[source]
        source: io::Error,
    },
    /// A folder can't be removed.
    #[error("cannot remove cgroup `{path}`")]
    Remove {
        /// The folder.
        path: PathBuf,
        /// Why.
        #[source]
        source: io::Error,
    },
    /// Processes do not end, which happens while the kernel waits for a disk or network that hangs.
    #[error("{count} processes of cgroup `{path}` were killed but have not exited")]
    StillAlive {
        /// The cgroup, from the root of the hierarchies.
        path: PathBuf,
        /// How many.
        count: usize,
    },
}

//! Mounts that a container's shim makes before libcontainer sees them.
//!
//! libcontainer knows bind mounts of a path, and leaves their propagation as it finds it. What else people ask for, the shim
//! mounts in the container's own folder, in a mount namespace that ends with the container: so nothing is left to be
//! unmounted, whatever ends first.

use nix::{
    fcntl::{OFlag, OpenHow, ResolveFlag, open, openat2},
    sys::stat::Mode,
};
use proto::model::{Propagation, VolumeDevice};
use serde::{Deserialize, Serialize};
use std::{
    os::fd::OwnedFd,
    path::{Path, PathBuf},
};

/// A mount that the shim makes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StagedMount {
    /// Where the spec expects it: [`ContainerDir::staged`](crate::ContainerDir::staged).
    pub at: PathBuf,
    /// What is mounted.
    pub origin: StagedOrigin,
    /// Only this part of it, which no link may lead out of it.
    pub subpath: Option<String>,
    /// Which later mounts are seen on the other side.
    pub propagation: Propagation,
    /// Whether its files belong to the container, as those of a volume do, and not to the node. That matters where users are
    /// others in the container.
    #[serde(default)]
    pub is_containers: bool,
}

/// What is mounted.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum StagedOrigin {
    /// A file or folder of the node.
    Path(PathBuf),
    /// One that lies where others than the node make files.
    Beneath(Beneath),
    /// What mount(8) would mount.
    Device(VolumeDevice),
    /// A file or directory in an overlay of layers. Writes are discarded with the container.
    Layers {
        /// The layers, lowest first. There may be none.
        lower_dirs: Vec<PathBuf>,
        /// The path in the overlay. Symlinks are resolved with the overlay as the root.
        path: PathBuf,
    },
    /// A directory in the mount namespace of another container.
    Container {
        /// That container's main process.
        pid: u32,
        /// The absolute path there, without symlinks.
        path: PathBuf,
    },
}

/// A file or folder in one whose content a container can change: no link there leads out of it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Beneath {
    /// The outer folder, which the node itself has made or named.
    pub root: PathBuf,
    /// The way from there; `.` is the outer folder itself.
    pub way: PathBuf,
}

impl Beneath {
    /// Takes hold of it. By its path it may be another one a moment later.
    pub fn open(&self) -> nix::Result<OwnedFd> {
        open_beneath(&open(&self.root, OFlag::O_PATH | OFlag::O_CLOEXEC, Mode::empty())?, &self.way)
    }

    /// Its path, for people.
    pub(crate) fn path(&self) -> PathBuf {
        self.root.join(&self.way)
    }
}

/// Opens what lies in an open folder. Fails with `EXDEV` or `ELOOP` if a link or `..` leads out of that.
pub(crate) fn open_beneath(root: &OwnedFd, way: &Path) -> nix::Result<OwnedFd> {
    let resolve = ResolveFlag::RESOLVE_BENEATH | ResolveFlag::RESOLVE_NO_MAGICLINKS;
    openat2(root, way, OpenHow::new().flags(OFlag::O_PATH | OFlag::O_CLOEXEC).resolve(resolve))
}

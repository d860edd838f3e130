//! A container's root: the image's layers, and above them what the container changes.

use nix::{
    errno::Errno,
    fcntl::{OFlag, open},
    mount::{MsFlags, mount},
    sys::stat::Mode,
};
use std::{
    os::fd::{AsRawFd, OwnedFd},
    path::{Path, PathBuf},
};

/// Says why a root can't be mounted.
#[derive(Debug, thiserror::Error)]
pub enum OverlayError {
    /// The image has no layers.
    #[error("the image has no layers")]
    NoLayers,
    /// A layer is not there.
    #[error("cannot open layer `{path}`; pull the image again")]
    Layer {
        /// Its folder.
        path: PathBuf,
        /// Why.
        #[source]
        source: nix::Error,
    },
    /// A folder for changes is not there.
    #[error("cannot open directory `{path}` for the container's writable layer")]
    Upper {
        /// The folder.
        path: PathBuf,
        /// Why.
        #[source]
        source: nix::Error,
    },
    /// The mount.
    #[error(
        "cannot mount {layers} layers at `{target}`; requires overlayfs and a supported backing file system"
    )]
    Mount {
        /// How many.
        layers: usize,
        /// Where.
        target: PathBuf,
        /// Why.
        #[source]
        source: nix::Error,
    },
}

/// The two folders overlayfs needs for changes.
pub(crate) struct Changes<'a> {
    /// Keeps what was changed.
    pub upper: &'a Path,
    /// Scratch space in the same file system.
    pub work: &'a Path,
}

/// Opens the folders of layers.
pub(crate) fn open_layers(lower_dirs: &[PathBuf]) -> Result<Vec<OwnedFd>, OverlayError> {
    let opened = |path: &PathBuf| {
        open_folder(path).map_err(|source| OverlayError::Layer { path: path.clone(), source })
    };
    lower_dirs.iter().map(opened).collect()
}

/// Mounts layers, the lowest first, with or without a place for changes.
pub(crate) fn mount_layers(
    lower_dirs: &[PathBuf],
    changes: Option<Changes>,
    target: &Path,
) -> Result<(), OverlayError> {
    mount_opened(&open_layers(lower_dirs)?, changes, target)
}

/// Does so with layers that are open.
pub(crate) fn mount_opened(
    layers: &[OwnedFd],
    changes: Option<Changes>,
    target: &Path,
) -> Result<(), OverlayError> {
    if layers.is_empty() {
        return Err(OverlayError::NoLayers);
    }
    // The kernel wants the highest first.
    let paths: Vec<String> = layers.iter().rev().map(short_path).collect();
    let mut options = format!("lowerdir={}", paths.join(":"));
    let mut kept_open = Vec::new();
    let mount_with =
        |options: &str| mount(Some("overlay"), target, Some("overlay"), MsFlags::empty(), Some(options));
    if let Some(Changes { upper, work }) = changes {
        for (option, path) in [("upperdir", upper), ("workdir", work)] {
            let folder =
                open_folder(path).map_err(|source| OverlayError::Upper { path: path.into(), source })?;
            options.push_str(&format!(",{option}={}", short_path(&folder)));
            kept_open.push(folder);
        }
    }
    // A container never goes on after a power cut, so nobody needs its changes then. Without this word the kernel writes out
    // all of the disk's file system when a container ends, and waits for that. Linux before 5.10 does not know it.
    let volatile = if kept_open.is_empty() { options.clone() } else { format!("{options},volatile") };
    let mounted = match mount_with(&volatile) {
        Err(Errno::EINVAL) => mount_with(&options),
        mounted => mounted,
    };
    mounted.map_err(|source| OverlayError::Mount { layers: layers.len(), target: target.into(), source })
}

fn open_folder(path: &Path) -> nix::Result<OwnedFd> {
    open(path, OFlag::O_PATH | OFlag::O_DIRECTORY | OFlag::O_CLOEXEC, Mode::empty())
}

/// All options together must fit in a page, so 128 layers have room only with paths as short as these;
/// they also contain none of the characters that separate options.
fn short_path(folder: &OwnedFd) -> String {
    format!("/proc/self/fd/{}", folder.as_raw_fd())
}

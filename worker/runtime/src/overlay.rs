//! A container's root: the image's layers, and above them what the container changes.

use nix::{
    fcntl::{OFlag, open},
    mount::{MsFlags, mount},
    sched::{CloneFlags, unshare},
    sys::stat::Mode,
    unistd::{chdir, fchdir},
};
use std::{
    os::fd::{AsRawFd, OwnedFd},
    path::{Path, PathBuf},
};

/// The most lower directories in one overlayfs mount (`OVL_MAX_STACK`).
const MAX_LOWER_DIRS: usize = 500;
/// The kernel truncates mount options to one page. This is the smallest page size, in bytes.
const MAX_OPTIONS: usize = 4096;
/// Turns off the features with which an upper directory refers to lower ones instead of holding the data.
const COMPLETE_DIFF: &str = ",redirect_dir=off,metacopy=off,index=off,xino=off";
const DESCRIPTORS: &str = "/proc/self/fd/";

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
    /// Whether `upper` must be a complete diff, which can serve as a layer.
    pub is_layer: bool,
    /// Whether syncs are skipped. Otherwise the unmount syncs the whole backing file system.
    pub is_volatile: bool,
}

/// The open directories of [`Changes`].
struct Writable {
    upper: OwnedFd,
    work: OwnedFd,
    is_layer: bool,
    is_volatile: bool,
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

/// Mounts two or more layers, the lowest first, read-only.
pub fn mount_read_only(lower_dirs: &[PathBuf], target: &Path) -> Result<(), OverlayError> {
    mount_layers(lower_dirs, None, target)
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
    let failed = |source| OverlayError::Mount { layers: layers.len(), target: target.into(), source };
    let writable = match changes {
        Some(Changes { upper, work, is_layer, is_volatile }) => {
            let opened = |path: &Path| {
                open_folder(path).map_err(|source| OverlayError::Upper { path: path.into(), source })
            };
            Some(Writable { upper: opened(upper)?, work: opened(work)?, is_layer, is_volatile })
        }
        None => None,
    };
    if layers.len() <= MAX_LOWER_DIRS {
        return mount_overlay(&Vec::from_iter(layers), writable.as_ref(), target).map_err(failed);
    }
    // An image with the most layers can get more: its fixup layer, or the files of a stopped container. The lowest
    // ones then form an overlay of their own, which the kernel accepts as one layer.
    let (lowest, rest) = layers.split_at(MAX_LOWER_DIRS);
    mount_overlay(&Vec::from_iter(lowest), None, target).map_err(failed)?;
    let merged = open_folder(target).map_err(failed)?;
    mount_overlay(&Vec::from_iter([&merged].into_iter().chain(rest)), writable.as_ref(), target)
        .map_err(failed)
}

/// Mounts one overlay.
fn mount_overlay(layers: &[&OwnedFd], writable: Option<&Writable>, target: &Path) -> nix::Result<()> {
    let mount_with = |options: &str, target: &Path| {
        mount(Some("overlay"), target, Some("overlay"), MsFlags::empty(), Some(options))
    };
    let absolute = options(DESCRIPTORS, layers, writable);
    if absolute.len() < MAX_OPTIONS {
        return mount_with(&absolute, target);
    }
    // Relative to the descriptor directory, a layer takes only a few bytes. Other threads keep their working directory.
    unshare(CloneFlags::CLONE_FS)?;
    let (previous, target) = (open_folder(Path::new("."))?, open_folder(target)?);
    chdir(DESCRIPTORS)?;
    let mounted = mount_with(&options("", layers, writable), Path::new(&target.as_raw_fd().to_string()));
    fchdir(previous).and(mounted)
}

/// Builds the mount options. Directories are named by descriptor, which is short and needs no escaping.
fn options(prefix: &str, layers: &[&OwnedFd], writable: Option<&Writable>) -> String {
    let path = |directory: &OwnedFd| format!("{prefix}{}", directory.as_raw_fd());
    // The kernel expects the topmost layer first.
    let lower = layers.iter().rev().map(|layer| path(layer)).collect::<Vec<_>>().join(":");
    match writable {
        Some(Writable { upper, work, is_layer, is_volatile }) => {
            let volatile = if *is_volatile { ",volatile" } else { "" };
            let features = if *is_layer { COMPLETE_DIFF } else { "" };
            format!("lowerdir={lower},upperdir={},workdir={}{volatile}{features}", path(upper), path(work))
        }
        None => format!("lowerdir={lower}"),
    }
}

fn open_folder(path: &Path) -> nix::Result<OwnedFd> {
    open(path, OFlag::O_PATH | OFlag::O_DIRECTORY | OFlag::O_CLOEXEC, Mode::empty())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::private_mounts;
    use std::{env, fs};

    #[test]
    fn the_most_layers_of_an_image_can_be_mounted_with_two_more_on_top() {
        let root = tempfile::tempdir().unwrap();
        let directory = |name: String| {
            let path = root.path().join(name);
            fs::create_dir(&path).unwrap();
            path
        };
        let layers: Vec<PathBuf> = (0..MAX_LOWER_DIRS + 2).map(|n| directory(n.to_string())).collect();
        for (n, layer) in layers.iter().enumerate() {
            fs::write(layer.join(n.to_string()), "").unwrap();
            fs::write(layer.join("topmost"), n.to_string()).unwrap();
        }
        for (count, is_writable) in [(2, true), (301, false), (500, true), (501, true), (502, false)] {
            let [upper, work, target] =
                ["upper", "work", "root"].map(|name| directory(format!("{name}{count}")));
            let inspect = || {
                let before = env::current_dir().unwrap();
                let changes = is_writable.then_some(Changes {
                    upper: &upper,
                    work: &work,
                    is_layer: false,
                    is_volatile: true,
                });
                mount_layers(&layers[..count], changes, &target).unwrap();
                assert_eq!(env::current_dir().unwrap(), before);
                assert_eq!(fs::read_dir(&target).unwrap().count(), count + 1);
                assert_eq!(fs::read_to_string(target.join("topmost")).unwrap(), (count - 1).to_string());
                assert_eq!(fs::write(target.join("0"), "changed").is_ok(), is_writable);
            };
            private_mounts::within(inspect).unwrap();
        }
    }
}

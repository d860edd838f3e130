//! What is mounted below the cluster's folders, and taking it off.

use nix::{
    errno::Errno,
    mount::{MntFlags, umount2},
};
use std::{fs, io, path::PathBuf};
use worker_runtime::mountinfo::{self, MountEntry};

/// Those of this thread, which takes them off: it may have a mount namespace of its own.
const MOUNTINFO: &str = "/proc/thread-self/mountinfo";

/// Says why mounts can't be found or taken off.
#[derive(Debug, thiserror::Error)]
pub enum MountsError {
    /// The list of mounts can't be read.
    #[error("cannot read the list of mounts in {MOUNTINFO}")]
    Read(#[source] io::Error),
    /// A mount can't be taken off.
    #[error("cannot unmount `{point}`")]
    Unmount {
        /// Where it is mounted.
        point: PathBuf,
        /// Why.
        #[source]
        source: Errno,
    },
}

/// One mount.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Mount {
    pub point: PathBuf,
    /// The inode of the network namespace that is bound there, if it is one.
    pub namespace: Option<u64>,
}

impl From<MountEntry> for Mount {
    fn from(entry: MountEntry) -> Self {
        let root = entry.root.to_str().filter(|_| entry.file_system == "nsfs");
        let namespace = root.and_then(|root| root.strip_prefix("net:[")?.strip_suffix(']')?.parse().ok());
        Self { point: entry.point, namespace }
    }
}

/// The mounts at or below any of the paths, in the order they were made.
pub(crate) fn within(paths: &[PathBuf]) -> Result<Vec<Mount>, MountsError> {
    let text = fs::read(MOUNTINFO).map_err(MountsError::Read)?;
    let mounts = mountinfo::parse(&text).into_iter().map(Mount::from);
    Ok(mounts.filter(|mount| paths.iter().any(|path| mount.point.starts_with(path))).collect())
}

/// Takes everything below the folders off, the deepest and last first; a mount at a folder itself was
/// not made by the cluster and stays. What is still in use vanishes for all others at once.
pub(crate) fn unmount_below(folders: &[PathBuf]) -> Result<(), MountsError> {
    let is_ours = |mount: &Mount| !folders.contains(&mount.point);
    loop {
        let Some(last) = within(folders)?.into_iter().rfind(is_ours) else { return Ok(()) };
        match umount2(&last.point, MntFlags::MNT_DETACH | MntFlags::UMOUNT_NOFOLLOW) {
            // Gone meanwhile.
            Ok(()) | Err(Errno::EINVAL | Errno::ENOENT) => {}
            Err(source) => return Err(MountsError::Unmount { point: last.point, source }),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bound_namespace_is_known_by_its_inode() {
        let parse = |line: &[u8]| mountinfo::parse(line).pop().map(Mount::from);
        let line = b"99 24 0:4 net:[4026532281] /run/a\\040b/netns/m1 rw shared:9 - nsfs nsfs rw";
        let mount = Mount { point: "/run/a b/netns/m1".into(), namespace: Some(4_026_532_281) };
        assert_eq!(parse(line), Some(mount));
        let overlay = b"99 24 0:50 / /var/lib/x/rootfs rw - overlay overlay rw,lowerdir=/a";
        assert_eq!(parse(overlay), Some(Mount { point: "/var/lib/x/rootfs".into(), namespace: None }));
        assert_eq!(parse(b"nonsense"), None);
    }
}

//! Whether this node can store a copy.

use super::{MINORS, status};
use crate::{files, tools};
use nix::sys::statfs::{BTRFS_SUPER_MAGIC, EXT4_SUPER_MAGIC, FsType, statfs};
use std::{
    fs,
    path::{Path, PathBuf},
};

/// The programs that replication runs, each with its package.
const PROGRAMS: [(&str, &str); 5] = [
    ("drbdsetup", "drbd-utils"),
    ("drbdmeta", "drbd-utils"),
    ("mkfs.ext4", "e2fsprogs"),
    ("losetup", "util-linux"),
    ("fsfreeze", "util-linux"),
];
/// nix lacks this constant on musl.
const XFS_SUPER_MAGIC: FsType = FsType(0x5846_5342);

/// Why a node can store no copy of a replicated volume.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Unsupported {
    /// The kernel lacks the module.
    #[error(
        "the kernel has no DRBD module: use Debian's kernel, or on Ubuntu install linux-modules-extra-$(uname -r)"
    )]
    NoModule,
    /// The module has other commands and semantics.
    #[error("the kernel has DRBD {0}, and only 8.4 is supported: remove that module's package, and reboot")]
    Version(String),
    /// A program is missing.
    #[error("{0} is missing: install the package {1}")]
    NoProgram(&'static str, &'static str),
    /// Replication would replace the helper program of another resource.
    #[error(
        "/dev/drbd{0} does not belong to Shoal, which changes a setting of all DRBD devices: remove that resource, or use another node"
    )]
    Foreign(u32),
    /// DRBD's sockets are always in the host's network namespace.
    #[error(
        "the daemon runs in a container or network namespace, where DRBD does not work: use a server or virtual machine"
    )]
    Namespace,
    /// The kernel's loop devices ignore a file's sync attribute, so a power cut would lose writes.
    #[error(
        "Linux {0} is older than 6.1: install a newer kernel, such as linux-generic-hwe-22.04 on Ubuntu 22.04"
    )]
    Kernel(String),
    /// The file system is not known to honor that attribute.
    #[error("{0} is not on ext4, XFS or Btrfs: move the data directory, or use another node")]
    FileSystem(PathBuf),
}

/// Checks that this node can store a copy. Blocks, and loads no module.
pub fn probe(data_dir: &Path) -> Result<(), Unsupported> {
    probe_path(&files::root(data_dir))
}

/// Checks that this node can store a copy at a path, which need not exist yet.
pub(super) fn probe_path(path: &Path) -> Result<(), Unsupported> {
    let version = fs::read_to_string("/sys/module/drbd/version")
        .or_else(|_| tools::output(&mut tools::command("modinfo --field version drbd")))
        .map_err(|_| Unsupported::NoModule)?;
    check_module(version.trim(), status::read().unwrap_or_default().into_keys())?;
    // Only the initial network namespace has this setting.
    if !Path::new("/proc/sys/net/core/netdev_max_backlog").exists() {
        return Err(Unsupported::Namespace);
    }
    check_kernel(fs::read_to_string("/proc/sys/kernel/osrelease").unwrap_or_default().trim())?;
    check_file_system(path)?;
    let missing = PROGRAMS.into_iter().find(|(program, _)| tools::find(program).is_none());
    missing.map_or(Ok(()), |(program, package)| Err(Unsupported::NoProgram(program, package)))
}

fn check_kernel(release: &str) -> Result<(), Unsupported> {
    let version = release.split(['.', '-']).map_while(|number| number.parse::<u32>().ok());
    if version.ge([6, 1]) { Ok(()) } else { Err(Unsupported::Kernel(release.to_owned())) }
}

fn check_file_system(path: &Path) -> Result<(), Unsupported> {
    match path.ancestors().find_map(|path| Some((path, statfs(path).ok()?.filesystem_type()))) {
        None | Some((_, EXT4_SUPER_MAGIC | XFS_SUPER_MAGIC | BTRFS_SUPER_MAGIC)) => Ok(()),
        Some((existing, _)) => Err(Unsupported::FileSystem(existing.to_owned())),
    }
}

fn check_module(version: &str, minors: impl IntoIterator<Item = u32>) -> Result<(), Unsupported> {
    if !version.starts_with("8.4.") {
        return Err(Unsupported::Version(version.to_owned()));
    }
    minors
        .into_iter()
        .find(|minor| !MINORS.contains(minor))
        .map_or(Ok(()), |it| Err(Unsupported::Foreign(it)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn systems_without_write_through_images_are_rejected() {
        let releases = ["6.1.0-41-amd64", "10.0", "5.15.0-91-generic", "6.0.7"];
        assert_eq!(releases.map(|release| check_kernel(release).is_ok()), [true, true, false, false]);
        assert_eq!(
            check_file_system(Path::new("/proc/no/data")),
            Err(Unsupported::FileSystem("/proc".into()))
        );
    }

    #[test]
    fn another_version_and_foreign_devices_are_rejected() {
        assert_eq!(check_module("8.4.11", [MINORS.start]), Ok(()));
        assert_eq!(check_module("9.2.4", []), Err(Unsupported::Version("9.2.4".to_owned())));
        assert_eq!(check_module("8.4.11", [MINORS.start, 0]), Err(Unsupported::Foreign(0)));
    }
}

//! Whether this node can store a copy.

use super::{MINORS, status};
use crate::tools;
use std::{fs, path::Path};

/// The programs that replication runs, each with its package.
const PROGRAMS: [(&str, &str); 6] = [
    ("drbdsetup", "drbd-utils"),
    ("drbdmeta", "drbd-utils"),
    ("mkfs.ext4", "e2fsprogs"),
    ("resize2fs", "e2fsprogs"),
    ("losetup", "util-linux"),
    ("fsfreeze", "util-linux"),
];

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
}

/// Checks that this node can store a copy. Blocks, and loads no module.
pub fn probe() -> Result<(), Unsupported> {
    let version = fs::read_to_string("/sys/module/drbd/version")
        .or_else(|_| tools::output(&mut tools::command("modinfo --field version drbd")))
        .map_err(|_| Unsupported::NoModule)?;
    check_module(version.trim(), status::read().unwrap_or_default().into_keys())?;
    // Only the initial network namespace has this setting.
    if !Path::new("/proc/sys/net/core/netdev_max_backlog").exists() {
        return Err(Unsupported::Namespace);
    }
    let missing = PROGRAMS.into_iter().find(|(program, _)| tools::find(program).is_none());
    missing.map_or(Ok(()), |(program, package)| Err(Unsupported::NoProgram(program, package)))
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
    fn another_version_and_foreign_devices_are_rejected() {
        assert_eq!(check_module("8.4.11", [MINORS.start]), Ok(()));
        assert_eq!(check_module("9.2.4", []), Err(Unsupported::Version("9.2.4".to_owned())));
        assert_eq!(check_module("8.4.11", [MINORS.start, 0]), Err(Unsupported::Foreign(0)));
    }
}

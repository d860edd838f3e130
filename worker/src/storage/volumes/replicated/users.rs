//! Finds the containers that have a directory mounted, from `/proc` alone.

use nix::libc::{EINVAL, ENOENT, ESRCH};
use proto::model::TaskId;
use std::{
    collections::BTreeSet,
    fs, io,
    path::{Path, PathBuf},
};
use worker_runtime::{
    ContainerDir,
    mountinfo::{self, MountEntry},
};

/// A container, or else a process. Containers sort first.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct User {
    pub name: String,
    /// Whether it is known to belong to no service.
    pub is_standalone: bool,
}

/// Returns those that mount a path or a part of it. As for a move, a mount of an ancestor does not count.
pub(super) fn find(path: &Path, containers: &Path) -> io::Result<Vec<User>> {
    let (path, host) = (path.canonicalize()?, mountinfo::parse(&fs::read("/proc/self/mountinfo")?));
    let (device, root) = origin(&host, &path)
        .ok_or_else(|| io::Error::other(format!("cannot find the mount of `{}`", path.display())))?;
    let (mut seen, mut users) = (BTreeSet::<(PathBuf, String)>::new(), Vec::new());
    for entry in fs::read_dir("/proc")? {
        let entry = entry?;
        let Ok(pid) = entry.file_name().to_string_lossy().parse::<u32>() else { continue };
        let cgroups = fs::read_to_string(entry.path().join("cgroup")).unwrap_or_default();
        let key =
            fs::read_link(entry.path().join("ns/mnt")).ok().map(|namespace| (namespace, cgroups.clone()));
        if key.as_ref().is_some_and(|key| seen.contains(key)) {
            continue;
        }
        let table = match fs::read(entry.path().join("mountinfo")) {
            // The process has exited.
            Err(error) if matches!(error.raw_os_error(), Some(ENOENT | ESRCH | EINVAL)) => continue,
            table => mountinfo::parse(&table?),
        };
        // A process in a chroot may see none of its namespace's mounts.
        seen.extend(key.filter(|_| table.iter().any(|mount| mount.point == Path::new("/"))));
        if has_mounted(&table, &host, device, &root) {
            users.push(identify(pid, &cgroups, containers));
        }
    }
    Ok(users)
}

/// Returns the device of a canonical path, and its path within that file system.
fn origin<'a>(table: &'a [MountEntry], path: &Path) -> Option<(&'a str, PathBuf)> {
    let enclosing = table.iter().filter(|mount| path.starts_with(&mount.point));
    let mount = enclosing.max_by_key(|mount| mount.point.components().count())?;
    Some((mount.device.as_str(), mount.root.join(path.strip_prefix(&mount.point).ok()?)))
}

fn has_mounted(table: &[MountEntry], host: &[MountEntry], device: &str, root: &Path) -> bool {
    table.iter().any(|mount| {
        mount.device == device && mount.root.starts_with(root) && !is_inherited(mount, table, host)
    })
}

/// Whether a mount is one of the host's that came with an ancestor, as in a copy of the host's namespace.
fn is_inherited(mount: &MountEntry, table: &[MountEntry], host: &[MountEntry]) -> bool {
    let came_with = |original: &MountEntry, outer: &MountEntry| {
        let rest =
            mount.point.strip_prefix(&outer.point).ok().filter(|rest| original.point.ends_with(rest))?;
        let (device, root) = origin(host, original.point.ancestors().nth(rest.components().count())?)?;
        Some(outer.point != mount.point && outer.device == device && outer.root == root)
    };
    let mut originals = host.iter().filter(|it| it.device == mount.device && it.root == mount.root);
    originals.any(|original| table.iter().any(|outer| came_with(original, outer) == Some(true)))
}

fn identify(pid: u32, cgroups: &str, containers: &Path) -> User {
    let mut ids = cgroups.split(['/', '\n']).filter_map(|part| part.parse::<TaskId>().ok());
    if let Some(id) = ids.find(|id| ContainerDir::new(containers, *id).path().exists()) {
        let is_standalone = ContainerDir::new(containers, id).is_provisioned();
        return User { name: format!("container {id}"), is_standalone };
    }
    let is_docker = |cgroups: &str| cgroups.contains("/docker");
    let is_standalone =
        is_docker(cgroups) && fs::read_to_string("/proc/self/cgroup").is_ok_and(|own| !is_docker(&own));
    User { name: format!("process {pid}"), is_standalone }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn table(mounts: &[&str]) -> Vec<MountEntry> {
        let lines = Vec::from_iter(mounts.iter().map(|mount| format!("1 1 {mount} rw - ext4 x rw")));
        mountinfo::parse(lines.join("\n").as_bytes())
    }

    #[test]
    fn a_mount_of_a_disk_counts_unless_it_came_with_an_ancestor() {
        let host = table(&["8:1 / /", "8:2 / /srv/db"]);
        let (device, root) = origin(&host, Path::new("/srv/db")).unwrap();
        let counts = |mounts: &[&str]| has_mounted(&table(mounts), &host, device, &root);
        assert!(counts(&["0:9 / /", "8:2 / /srv/db"]));
        assert!(counts(&["0:9 / /", "8:2 /wal /wal"]));
        assert!(!counts(&["8:1 / /", "8:2 / /srv/db"]));
        assert!(!counts(&["0:9 / /", "8:1 / /host", "8:2 / /host/srv/db"]));
    }
}

//! Keeps bind mounts of the daemon's Unix sockets working across daemon restarts.
//!
//! A bind mount refers to an inode, and each daemon binds a new one. So a starting daemon replaces every mount of a dead
//! socket in its containers with a mount of the live one. It finds them in the containers' mount tables and not in their
//! specs, so a container gets the socket exactly where it still has the dead one, with the same restrictions.
//!
//! In a user namespace inherited mounts are locked: they can be covered but not unmounted, and the kernel mounts nothing
//! on a deleted file. Such containers mount a [`pin`], a hard link that outlives the socket's own name.

use crate::{
    cgroup::Hierarchies,
    container_dir::ContainerDir,
    mountinfo::{self, MountEntry},
    protocol::cgroup_of,
    shim::os,
};
use nix::{
    errno::Errno,
    fcntl::{OFlag, OpenHow, ResolveFlag, open, openat2},
    mount::{MntFlags, umount2},
    sched::{CloneFlags, setns, unshare},
    sys::stat::Mode,
    unistd::fchdir,
};
use proto::error_chain::Chain;
use rustix::{
    fs::{AtFlags, CWD, StatxFlags, statx},
    mount::{MoveMountFlags, OpenTreeFlags, move_mount, open_tree},
};
use std::{
    collections::BTreeSet,
    fs::{self, File},
    io,
    os::unix::fs::MetadataExt,
    panic::resume_unwind,
    path::{Path, PathBuf},
    sync::{Mutex, PoisonError},
    thread,
};
use tracing::{info, warn};

const MOUNT_AND_INODE: StatxFlags = StatxFlags::MNT_ID.union(StatxFlags::INO);

/// Returns a hard link to a socket, next to it, for containers in a user namespace to mount.
pub fn pin(socket: &Path) -> io::Result<PathBuf> {
    let inode = fs::metadata(socket)?.ino();
    let link = socket.with_file_name(format!("{}{inode}", pin_prefix(socket)));
    match fs::hard_link(socket, &link) {
        Err(error) if error.kind() != io::ErrorKind::AlreadyExists => Err(error),
        _ => Ok(link),
    }
}

fn pin_prefix(socket: &Path) -> String {
    format!(".{}.", socket.file_name().unwrap_or_default().to_string_lossy())
}

/// Returns the inode number in a path's name, if the path is a pin of the socket.
fn pinned_inode(path: &Path, socket: &Path) -> Option<u64> {
    let name = path.file_name().filter(|_| path.parent() == socket.parent())?.to_string_lossy();
    name.strip_prefix(&pin_prefix(socket))?.parse().ok()
}

/// Mounts the live sockets in place of their dead predecessors in all containers of a data directory, and removes unused
/// pins. Idempotent and blocking; failures are logged.
pub fn refresh(data_dir: &Path, sockets: &[PathBuf]) {
    static RUNNING: Mutex<()> = Mutex::new(());
    let _running = RUNNING.lock().unwrap_or_else(PoisonError::into_inner);
    let refreshed = processes(data_dir).and_then(|processes| refresh_in(&processes, sockets));
    if let Err(error) = refreshed {
        warn!(error = %Chain(&error), "cannot remount the daemon's sockets; restart the containers that mount them");
    }
}

/// Lists the `/proc` directory of one process for each view of the file system that the containers have.
fn processes(data_dir: &Path) -> io::Result<Vec<PathBuf>> {
    let containers = match fs::read_dir(data_dir.join("containers")) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        containers => containers?,
    };
    let cgroups = Hierarchies::detect().map_err(io::Error::other)?;
    let (mut views, mut processes) = (BTreeSet::new(), Vec::new());
    for container in containers {
        let Some(cgroup) = cgroup_of(&ContainerDir::at(container?.path())) else { continue };
        for pid in cgroups.processes(&cgroup).map_err(io::Error::other)? {
            let process = PathBuf::from(format!("/proc/{pid}"));
            let link = |name| fs::read_link(process.join(name)).ok();
            // A chrooted process sees only part of its mount namespace.
            if link("ns/mnt").zip(link("root")).is_some_and(|view| views.insert(view)) {
                processes.push(process);
            }
        }
    }
    Ok(processes)
}

fn refresh_in(processes: &[PathBuf], sockets: &[PathBuf]) -> io::Result<()> {
    let own = mountinfo::parse(&fs::read("/proc/thread-self/mountinfo")?);
    let sockets = sockets.iter().map(|path| LiveSocket::find(path, &own)).collect::<io::Result<Vec<_>>>()?;
    let mut pins_in_use = BTreeSet::new();
    for process in processes {
        // Unreadable if the process has exited.
        let table = fs::read(process.join("mountinfo")).unwrap_or_default();
        for mount in mountinfo::parse(&table) {
            let Some(socket) = sockets.iter().find(|socket| socket.may_replace(&mount)) else { continue };
            pins_in_use.extend(pinned_inode(&mount.root, &socket.root));
            let (process_dir, target) = (process.display(), mount.point.display());
            match replace(process, &mount, socket) {
                Ok(true) => info!(process = %process_dir, %target, "daemon socket remounted in container"),
                Err(error) if process.exists() => {
                    warn!(process = %process_dir, %target, %error, "cannot remount the daemon's socket; restart the container");
                }
                Ok(false) | Err(_) => {}
            }
        }
    }
    sockets.iter().for_each(|socket| socket.remove_pins(&pins_in_use));
    Ok(())
}

/// A socket that the daemon listens on.
struct LiveSocket {
    /// Its path on the node, without symlinks.
    path: PathBuf,
    inode: u64,
    /// Its file system and its path within that, as in a [`MountEntry`].
    device: String,
    root: PathBuf,
}

impl LiveSocket {
    fn find(path: &Path, mounts: &[MountEntry]) -> io::Result<Self> {
        let path = fs::canonicalize(path)?;
        let stat = statx(CWD, &path, AtFlags::empty(), MOUNT_AND_INODE)?;
        let mount = mounts.iter().find(|mount| mount.id == stat.stx_mnt_id);
        let found = mount.and_then(|mount| Some((mount, path.strip_prefix(&mount.point).ok()?)));
        let (mount, below) =
            found.ok_or_else(|| io::Error::other(format!("`{}` is on no known mount", path.display())))?;
        let (device, root) = (mount.device.clone(), mount.root.join(below));
        Ok(Self { path, inode: stat.stx_ino, device, root })
    }

    /// Whether a mount shows a former file at this socket's path, or a pin of it.
    fn may_replace(&self, mount: &MountEntry) -> bool {
        let is_predecessor = mount.is_deleted && mount.root == self.root;
        mount.device == self.device && (is_predecessor || pinned_inode(&mount.root, &self.root).is_some())
    }

    /// Removes the pins of dead sockets that no container mounts. One that stays is retried at the next start.
    fn remove_pins(&self, in_use: &BTreeSet<u64>) {
        let Some(Ok(entries)) = self.path.parent().map(fs::read_dir) else { return };
        for path in entries.flatten().map(|entry| entry.path()) {
            let inode = pinned_inode(&path, &self.path);
            if inode.is_some_and(|inode| inode != self.inode && !in_use.contains(&inode)) {
                let _ = fs::remove_file(path);
            }
        }
    }
}

/// Replaces one mount with the live socket. Returns `false` if it is up to date, or hidden by another mount.
fn replace(process: &Path, mount: &MountEntry, socket: &LiveSocket) -> io::Result<bool> {
    let (Some(parent), Some(name)) = (mount.point.parent(), mount.point.file_name()) else {
        return Ok(false);
    };
    let namespace = File::open(process.join("ns/mnt"))?;
    let flags = OFlag::O_PATH | OFlag::O_DIRECTORY | OFlag::O_CLOEXEC;
    let root = open(&process.join("root"), flags, Mode::empty())?;
    // The container controls this path. It cannot rename the mount point itself, so holding the parent is enough.
    let resolve = ResolveFlag::RESOLVE_IN_ROOT | ResolveFlag::RESOLVE_NO_SYMLINKS;
    let found = openat2(&root, parent, OpenHow::new().flags(flags).resolve(resolve))
        .map_err(io::Error::from)
        .and_then(|parent| Ok((statx(&parent, name, AtFlags::SYMLINK_NOFOLLOW, MOUNT_AND_INODE)?, parent)));
    let parent = match found {
        Ok((stat, parent)) if stat.stx_mnt_id == mount.id && stat.stx_ino != socket.inode => parent,
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        _ => return Ok(false),
    };
    let live =
        open_tree(CWD, &socket.path, OpenTreeFlags::OPEN_TREE_CLONE | OpenTreeFlags::OPEN_TREE_CLOEXEC)?;
    os::restrict_private(&live, mount.restrictions)?;
    let swap = || -> io::Result<()> {
        unshare(CloneFlags::CLONE_FS)?;
        setns(&namespace, CloneFlags::CLONE_NEWNS)?;
        fchdir(&parent)?;
        match umount2(name, MntFlags::MNT_DETACH | MntFlags::UMOUNT_NOFOLLOW) {
            // EINVAL: the mount is locked, and is covered instead.
            Ok(()) | Err(Errno::EINVAL) => {}
            Err(errno) => return Err(errno.into()),
        }
        Ok(move_mount(&live, "", &parent, name, MoveMountFlags::MOVE_MOUNT_F_EMPTY_PATH)?)
    };
    // The thread stays in the container's namespace, so it must not be reused.
    thread::scope(|scope| scope.spawn(swap).join().unwrap_or_else(|panicked| resume_unwind(panicked)))?;
    Ok(true)
}

#[cfg(test)]
mod tests;

//! Bind mounts over a container's `/dev` or its default devices.
//!
//! libcontainer creates devices and symlinks in whatever is mounted at `/dev`: it would modify the host's directory, and it
//! fails if a device already exists. So the shim attaches these mounts after the setup and before the command starts. The
//! container's process has lost the capability to mount by then.

use super::{
    mounts::{cannot, is_bind, show},
    os,
};
use nix::{
    errno::Errno,
    sched::{CloneFlags, setns},
    sys::{
        stat::makedev,
        statfs::{DEVPTS_SUPER_MAGIC, statfs},
        wait::{WaitStatus, waitpid},
    },
    unistd::{ForkResult, Pid},
};
use oci_spec::runtime::Mount;
use rustix::{
    fs::CWD,
    mount::{MoveMountFlags, move_mount},
};
use std::{
    fs::{self, File},
    os::{
        fd::OwnedFd,
        unix::fs::{FileTypeExt, MetadataExt},
    },
    path::Path,
};

const DEV: &str = "/dev";

/// The device nodes that a runtime creates in every container.
const NODES: [&str; 6] = ["/dev/full", "/dev/null", "/dev/random", "/dev/tty", "/dev/urandom", "/dev/zero"];

/// Whether a mount covers `/dev` or a default device node, and must therefore wait for [`cover`].
pub(super) fn is_deferred(mount: &Mount) -> bool {
    is_bind(mount) && (mount.destination() == Path::new(DEV) || is_node(mount.destination()))
}

fn is_node(target: &Path) -> bool {
    NODES.iter().any(|node| target == Path::new(node))
}

/// Rejects bind mounts over default devices whose source has the wrong type.
///
/// The runtime writes to the devices among `runtime_mounts`, masks paths with them and opens terminals through them, so they
/// must be real devices. It never sees `shim_mounts`, which may be any file.
pub(super) fn check_sources(shim_mounts: &[Mount], runtime_mounts: &[Mount]) -> Result<(), String> {
    let all = shim_mounts.iter().map(|it| (it, true)).chain(runtime_mounts.iter().map(|it| (it, false)));
    for (mount, is_shims) in all.filter(|(mount, _)| is_bind(mount) && mount.destination().starts_with(DEV)) {
        let (Some(source), target) = (mount.source(), mount.destination().as_path()) else { continue };
        let metadata = fs::metadata(source).map_err(|error| cannot(mount, &error.to_string()))?;
        let is_device = metadata.file_type().is_char_device();
        let (is_valid, expected) = if target == Path::new("/dev/pts") {
            let is_devpts = statfs(source).is_ok_and(|it| it.filesystem_type() == DEVPTS_SUPER_MAGIC);
            (is_devpts && metadata.is_dir(), "a devpts file system, such as the host's /dev/pts")
        } else if is_node(target) && is_shims {
            (!metadata.is_dir(), "a device or a file")
        } else if target == Path::new("/dev/null") {
            (is_device && metadata.rdev() == makedev(1, 3), "the null device")
        } else if is_node(target) || target == Path::new("/dev/console") {
            (is_device, "a character device")
        } else {
            continue;
        };
        if !is_valid {
            return Err(format!(
                "cannot mount at {}: the source must be {expected}; change the source or mount it elsewhere",
                target.display()
            ));
        }
    }
    Ok(())
}

/// Attaches a deferred mount in a container that is set up and has not started its command.
pub(super) fn cover(mount: &Mount, container: Pid) -> Result<(), String> {
    let shown = show(mount, None).map_err(|error| cannot(mount, &error.to_string()))?;
    let namespace = File::open(format!("/proc/{container}/ns/mnt"))
        .map_err(|error| cannot(mount, &format!("cannot open the container's mount namespace: {error}")))?;
    attach_in(&namespace, &shown, mount.destination()).map_err(|errno| cannot(mount, errno.desc()))
}

/// Does it in a process of its own: whoever enters a mount namespace leaves its working directory.
fn attach_in(namespace: &File, shown: &OwnedFd, target: &Path) -> Result<(), Errno> {
    match os::divide()? {
        ForkResult::Child => {
            let attached = setns(namespace, CloneFlags::CLONE_NEWNS).and_then(|()| {
                move_mount(shown, "", CWD, target, MoveMountFlags::MOVE_MOUNT_F_EMPTY_PATH)
                    .map_err(|errno| Errno::from_raw(errno.raw_os_error()))
            });
            os::end(attached.err().map_or(0, |errno| errno as i32))
        }
        ForkResult::Parent { child } => match waitpid(child, None)? {
            WaitStatus::Exited(_, 0) => Ok(()),
            WaitStatus::Exited(_, errno) => Err(Errno::from_raw(errno)),
            _ => Err(Errno::EINTR),
        },
    }
}

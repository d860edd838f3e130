//! The node's `/dev` in the place of a container's, as volume plugins want it that look for disks.
//!
//! libcontainer makes devices and links in whatever is mounted at `/dev`, and removes what is in its way: in the node's own folder
//! that would harm the node. So it works in one of the container's, which the shim covers once all is made and before the
//! container's program begins. The container's process could not do so itself: by then it may not mount any more.

use super::{
    mounts::{cannot, is_bind, show},
    os,
};
use nix::{
    errno::Errno,
    sched::{CloneFlags, setns},
    sys::wait::{WaitStatus, waitpid},
    unistd::{ForkResult, Pid},
};
use oci_spec::runtime::Mount;
use rustix::{
    fs::CWD,
    mount::{MoveMountFlags, move_mount},
};
use std::{fs::File, os::fd::OwnedFd, path::Path};

const DEV: &str = "/dev";

/// Whether a mount is to cover all devices that a container has.
pub(super) fn is_covered_by(mount: &Mount) -> bool {
    is_bind(mount) && mount.destination() == Path::new(DEV)
}

/// Waits until a container is made, and covers its devices.
pub(super) fn cover(mount: &Mount, container: Pid) -> Result<(), String> {
    let shown = show(mount, None).map_err(|error| cannot(mount, &error.to_string()))?;
    let namespace = File::open(format!("/proc/{container}/ns/mnt"))
        .map_err(|error| cannot(mount, &format!("cannot open the container's mount namespace: {error}")))?;
    attach_in(&namespace, &shown).map_err(|errno| cannot(mount, errno.desc()))
}

/// Does it in a process of its own: whoever enters a mount namespace leaves its working directory.
fn attach_in(namespace: &File, shown: &OwnedFd) -> Result<(), Errno> {
    match os::divide()? {
        ForkResult::Child => {
            let attached = setns(namespace, CloneFlags::CLONE_NEWNS).and_then(|()| {
                move_mount(shown, "", CWD, DEV, MoveMountFlags::MOVE_MOUNT_F_EMPTY_PATH)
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

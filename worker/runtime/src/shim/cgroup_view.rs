//! What a container sees of its cgroups with version 1: a folder with its own part of each hierarchy.
//!
//! libcontainer would make it by some 40 mounts, and look for the way to each. Here it is put together where it is quick, and
//! libcontainer mounts it as a whole.

use super::{Assignment, mounts, os, stage};
use crate::rootfs::Owner;
use nix::{
    fcntl::{OFlag, open},
    libc,
    sys::stat::Mode,
};
use oci_spec::runtime::{Mount, MountBuilder, Spec};
use proto::error_chain::compact_chain;
use rustix::{
    fs::CWD,
    mount::{MoveMountFlags, move_mount},
};
use std::{
    fs, io,
    os::{fd::OwnedFd, unix::fs::symlink},
    path::{Path, PathBuf},
    rc::Rc,
};

/// Puts it together in the container's folder, and describes the container to libcontainer as one that has it mounted.
pub(super) fn show(assignment: &Assignment, owner: Owner) -> Result<Rc<Spec>, String> {
    let Assignment { container, spec, cgroups, cgroup, .. } = assignment;
    let parts = cgroups.parts(cgroup);
    let all = spec.mounts().as_deref().unwrap_or_default();
    let Some(nth) = all.iter().position(|mount| mount.typ().as_deref() == Some("cgroup")) else {
        return Ok(spec.clone());
    };
    let at = all[nth].destination();
    let is_within = |mount: &Mount| mount.destination().starts_with(at) && mount.destination() != at;
    // Places that are made for other mounts are libcontainer's.
    if parts.is_empty() || all.iter().any(is_within) {
        return Ok(spec.clone());
    }
    let options = all[nth].options().as_deref().unwrap_or_default();
    let is_read_only = options.iter().any(|option| option == "ro");
    let folder = container.cgroups();
    put_together(&parts, &folder, is_read_only, owner)
        .map_err(|error| format!("cannot mount cgroups in the container: {error}"))?;
    let shown = MountBuilder::default().typ("bind").source(folder).destination(at);
    let shown = shown.options(["rbind".to_owned()]).build().map_err(|error| compact_chain(&error))?;
    Ok(Rc::new(describe(spec, nth, shown)))
}

fn describe(spec: &Spec, nth: usize, shown: Mount) -> Spec {
    let mut spec = spec.clone();
    if let Some(paths) = spec.linux_mut().as_mut().and_then(|linux| linux.readonly_paths_mut().as_mut()) {
        // They are read-only as they are.
        paths.retain(|path| !Path::new(path).starts_with(shown.destination()));
    }
    if let Some(mounts) = spec.mounts_mut() {
        mounts[nth] = shown;
    }
    spec
}

fn put_together(
    parts: &[(&str, PathBuf)],
    folder: &Path,
    is_read_only: bool,
    owner: Owner,
) -> io::Result<()> {
    let confined = libc::MOUNT_ATTR_NOSUID | libc::MOUNT_ATTR_NODEV | libc::MOUNT_ATTR_NOEXEC;
    let confined = if is_read_only { confined | libc::MOUNT_ATTR_RDONLY } else { confined };
    fs::create_dir(folder)?;
    let memory = mounts::memory(&["mode=755".to_owned()], owner)?;
    attach(&memory, folder)?;
    for (name, part) in parts {
        let place = folder.join(name);
        fs::create_dir(&place)?;
        let part = open(part, OFlag::O_PATH | OFlag::O_DIRECTORY | OFlag::O_CLOEXEC, Mode::empty())?;
        let part = stage::alone(&part)?;
        os::restrict(&part, confined, false)?;
        attach(&part, &place)?;
        // Controllers that share a hierarchy are found by their own names, too.
        for alone in name.split(',').filter(|alone| alone != name) {
            symlink(name, folder.join(alone))?;
        }
    }
    Ok(os::restrict(&memory, confined, false)?)
}

fn attach(mount: &OwnedFd, at: &Path) -> io::Result<()> {
    Ok(move_mount(mount, "", CWD, at, MoveMountFlags::MOVE_MOUNT_F_EMPTY_PATH)?)
}

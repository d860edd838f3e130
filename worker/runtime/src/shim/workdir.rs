//! Creates a container's working directory if it is missing, in the image or in the mount that contains it.

use super::{
    Assignment,
    mounts::{self, SYSTEM, cannot, is_bind, is_in_system},
};
use crate::{
    container_dir::ContainerDir,
    rootfs::{Owner, Rootfs},
};
use nix::errno::Errno;
use oci_spec::runtime::{Mount, Spec};
use rustix::{
    fs::CWD,
    mount::{MoveMountFlags, move_mount},
};
use std::{
    fs, io,
    os::fd::OwnedFd,
    path::{Path, PathBuf},
    rc::Rc,
    slice,
};

/// Creates the directory, owned by the container's root, after the shim has made its mounts.
///
/// Returns the spec that libcontainer must use instead of the assignment's, if the two differ.
pub(super) fn create(
    assignment: &Assignment,
    rootfs: &Rootfs,
    owner: Owner,
) -> Result<Option<Rc<Spec>>, String> {
    let Assignment { container, config, spec, .. } = assignment;
    let Some(cwd) = spec.process().as_ref().map(|process| process.cwd()) else { return Ok(None) };
    let pending = spec.mounts().as_deref().unwrap_or_default();
    let hidden: Vec<PathBuf> =
        pending.iter().map(|mount| mount.destination().clone()).chain(SYSTEM.map(PathBuf::from)).collect();
    let path = rootfs.without_links(cwd, &hidden).map_err(|errno| error(cwd, errno))?;
    // The last mount hides earlier ones.
    let Some(index) = pending.iter().rposition(|mount| path.starts_with(mount.destination())) else {
        return rootfs.make_folders(&path, owner).map(|()| None).map_err(|errno| error(cwd, errno));
    };
    let mount = &pending[index];
    let relative = path.strip_prefix(mount.destination()).unwrap_or(&path);
    // An external runtime creates the directory after its own mounts.
    if config.runtime.is_some() || relative.as_os_str().is_empty() || !holds_files(mount) {
        return Ok(None);
    }
    let failed = |error: io::Error| cannot(mount, &error.to_string());
    let remapped = mounts::tmpfs_owner::remapped(slice::from_ref(mount), config.users.as_ref())?;
    let detached = mounts::show(&remapped[0], owner).map_err(failed)?;
    let root = Rootfs::of_mount(detached.try_clone().map_err(failed)?);
    root.make_folders(relative, owner).map_err(|errno| error(cwd, errno))?;
    if is_bind(mount) {
        return Ok(None);
    }
    let mut mounts = pending.to_vec();
    mounts[index] = bind_instead(mount, &detached, container).map_err(failed)?;
    let mut spec = Spec::clone(spec);
    spec.set_mounts(Some(mounts));
    Ok(Some(Rc::new(spec)))
}

/// Whether a mount that libcontainer makes, such as `/dev/shm`, is for ordinary files.
fn holds_files(mount: &Mount) -> bool {
    let is_nested = mount.destination().parent().is_some_and(is_in_system);
    is_nested && (is_bind(mount) || mount.typ().as_deref() == Some("tmpfs"))
}

/// Replaces a tmpfs mount, which libcontainer would create empty, with a bind mount of the tmpfs `prepared`.
fn bind_instead(mount: &Mount, prepared: &OwnedFd, container: &ContainerDir) -> io::Result<Mount> {
    let source = container.workdir_tmpfs();
    fs::create_dir(&source)?;
    move_mount(prepared, "", CWD, &source, MoveMountFlags::MOVE_MOUNT_F_EMPTY_PATH)?;
    let mut bind = mount.clone();
    bind.set_typ(Some("bind".into())).set_source(Some(source)).set_options(Some(vec!["rbind".into()]));
    Ok(bind)
}

fn error(cwd: &Path, errno: Errno) -> String {
    let cwd = cwd.display();
    match errno {
        Errno::ENOTDIR => format!("working directory `{cwd}` is not a directory in the container"),
        Errno::EROFS => format!(
            "cannot create working directory `{cwd}`: it is in a read-only mount; create it in the mount's \
             source, or choose another one"
        ),
        other => format!("cannot create working directory `{cwd}`: {}", other.desc()),
    }
}

//! The root and the mounts of a container that runs a step of an image build.
//!
//! The container's upper directory becomes a layer, so it must hold only what the command changed. The mount points are
//! therefore created in a separate layer between the image and the upper directory, which is discarded.

use super::{
    mounts::{self, SYSTEM},
    prepare::unlink_generated,
    stage,
    users::Users,
};
use crate::{
    container_dir::ContainerDir,
    overlay::{self, Changes},
    rootfs::{Owner, Rootfs, is_kind},
    staged::{StagedMount, StagedOrigin},
};
use nix::{
    errno::Errno,
    mount::{MntFlags, MsFlags, mount, umount2},
    sys::stat::SFlag,
    unistd::chown,
};
use oci_spec::runtime::Mount;
use proto::error_chain::compact_chain;
use rustix::{
    fs::CWD,
    mount::{MoveMountFlags, move_mount},
};
use std::{
    fs::{self, File, Permissions},
    io,
    os::{fd::OwnedFd, unix::fs::PermissionsExt},
    path::{Path, PathBuf},
};

/// Adds a layer with the container's mount points on top of `layers`.
pub(super) fn add_mount_points(
    container: &ContainerDir,
    layers: &mut Vec<OwnedFd>,
    own: &[Mount],
    owner: Owner,
) -> Result<(), String> {
    let root = container.rootfs();
    let upper = mount_scratch_overlay(layers, &container.path().join("mount-points"), &root, owner)?;
    let failed = |errno: Errno| format!("cannot create the container's mount points: {}", errno.desc());
    let rootfs = Rootfs::open(&root).map_err(failed)?;
    // A symlink there is rejected later, with its own error.
    for directory in SYSTEM.iter().map(Path::new).filter(|path| !rootfs.is_link(path)) {
        rootfs.make_folders(directory, owner).map_err(failed)?;
    }
    unlink_generated(&rootfs, own.iter())?;
    mounts::create_targets(&rootfs, own, owner)?;
    drop(rootfs);
    umount2(&root, MntFlags::MNT_DETACH).map_err(failed)?;
    layers.extend(overlay::open_layers(&[upper]).map_err(|error| compact_chain(&error))?);
    Ok(())
}

/// Attaches the staged mounts whose origin is an overlay. Must be called in the shim's mount namespace.
pub(super) fn stage_layers(
    staged: &[StagedMount],
    users: Option<&Users<'_>>,
    owner: Owner,
) -> Result<(), String> {
    for mount in staged {
        let StagedOrigin::Layers { lower_dirs, path } = &mount.origin else { continue };
        let failed = |error: io::Error| format!("cannot mount `{}`: {error}", path.display());
        let scratch = mount.at.with_extension("overlay");
        let root = scratch.join("root");
        fs::create_dir_all(&root).map_err(failed)?;
        let mut layers = overlay::open_layers(lower_dirs).map_err(|error| compact_chain(&error))?;
        if let Some(users) = users {
            layers = users.map_layers(&layers, &root)?;
        }
        mount_scratch_overlay(&mut layers, &scratch, &root, owner)?;
        let source = Rootfs::open(&root).and_then(|root| root.find(path)).map_err(|errno| match errno {
            Errno::ENOENT | Errno::ENOTDIR => {
                format!("bind mount source `{}` not found: check `source` and `from`", path.display())
            }
            other => failed(other.into()),
        })?;
        attach(&source, &mount.at).map_err(failed)?;
    }
    Ok(())
}

/// Makes the staged files that have an execute bit runnable. They come from the run directory, which is often `noexec`.
pub(super) fn allow_execution(staged: &[StagedMount]) {
    let is_program = |path: &Path| {
        fs::metadata(path).is_ok_and(|file| file.is_file() && file.permissions().mode() & 0o111 != 0)
    };
    let flags =
        MsFlags::MS_REMOUNT | MsFlags::MS_BIND | MsFlags::MS_RDONLY | MsFlags::MS_NOSUID | MsFlags::MS_NODEV;
    for file in staged.iter().filter(|it| matches!(it.origin, StagedOrigin::Path(_)) && is_program(&it.at)) {
        // If the flag is locked, running the file reports it.
        let _ = mount(None::<&str>, &file.at, None::<&str>, flags, None::<&str>);
    }
}

/// Mounts a writable overlay whose directories are in `scratch`, and returns its upper directory.
fn mount_scratch_overlay(
    layers: &mut Vec<OwnedFd>,
    scratch: &Path,
    target: &Path,
    owner: Owner,
) -> Result<PathBuf, String> {
    let create = |name: &str| {
        let path = scratch.join(name);
        let created = create_directory(&path, owner);
        created.map_err(|error| format!("cannot create `{}`: {error}", path.display()))?;
        Ok::<_, String>(path)
    };
    if layers.is_empty() {
        *layers = overlay::open_layers(&[create("empty")?]).map_err(|error| compact_chain(&error))?;
    }
    let (upper, work) = (create("upper")?, create("work")?);
    let changes = Changes { upper: &upper, work: &work, is_layer: true, is_volatile: true };
    overlay::mount_opened(layers, Some(changes), target).map_err(|error| compact_chain(&error))?;
    Ok(upper)
}

fn create_directory(path: &Path, owner: Owner) -> io::Result<()> {
    fs::create_dir_all(path)?;
    fs::set_permissions(path, Permissions::from_mode(0o755))?;
    if let Some((user, group)) = owner {
        chown(path, Some(user), Some(group))?;
    }
    Ok(())
}

/// Bind-mounts `source` at `target`, which is an empty directory.
fn attach(source: &OwnedFd, target: &Path) -> io::Result<()> {
    if !is_kind(source, SFlag::S_IFDIR)? {
        fs::remove_dir(target)?;
        File::create_new(target)?;
    }
    Ok(move_mount(&stage::alone(source)?, "", CWD, target, MoveMountFlags::MOVE_MOUNT_F_EMPTY_PATH)?)
}

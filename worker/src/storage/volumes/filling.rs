//! Populates an empty volume with the image's content at its mount target.

use super::{
    Origin, Volume, VolumeError,
    copy::{self, CopyError},
    device, image_root, link, local, locked,
    shared::{self, Destination},
};
use proto::model::VolumeDevice;
use std::{fs::File, path::Path};
use worker_runtime::{Beneath, DeviceError, mount_device};

/// A volume that may be empty.
#[derive(Clone, Copy)]
pub(super) enum Unfilled<'a> {
    /// A new directory that no container sees before it is complete.
    New(&'a Path),
    /// An existing local volume, by the directory that holds its `_data`.
    Local(&'a Path),
    /// A device, with the directory to mount it at.
    Device(&'a VolumeDevice, Destination<'a>),
    /// A directory that other containers or nodes may change.
    Shared(Destination<'a>),
}

/// Why a volume is not filled.
enum Filling {
    Copy(CopyError),
    Device(DeviceError),
}

/// Populates an existing volume that no plugin owns, or its subpath, if that is empty. `dir` holds its `_data`.
pub(super) fn fill_existing(
    (dir, name): (&Path, &str),
    volume: &Volume,
    subpath: Option<&str>,
    origin: Origin,
) -> Result<(), VolumeError> {
    let failed = |source| VolumeError::Make { name: name.into(), path: dir.into(), source };
    let data = Beneath { root: volume.data.clone(), way: ".".into() };
    let to = Destination { volume: &data, subpath };
    if let Some(device) = &volume.device {
        return fill(Unfilled::Device(device, to), name, origin, &locked(dir).map_err(failed)?);
    }
    let contents = link::content_dir(dir);
    if subpath.is_some() || local::is_relocated(&contents) {
        return fill_shared((dir, name), to, origin);
    }
    // An error may be a removal that has moved `_data` aside, and puts it back before it unlocks.
    if !local::is_unfilled(&contents).unwrap_or(true) {
        return Ok(());
    }
    let (lock, contents) = link::lock_contents(dir).map_err(failed)?;
    local::finish(&contents).map_err(failed)?;
    if local::is_unfilled(&contents).map_err(failed)? {
        fill(Unfilled::Local(&contents), name, origin, &lock)?;
    }
    Ok(())
}

/// Populates a mounted directory if it is empty, under the lock of the volume in `dir`.
pub(super) fn fill_shared(
    (dir, name): (&Path, &str),
    to: Destination,
    origin: Origin,
) -> Result<(), VolumeError> {
    // If it cannot be read, the container's start reports why.
    let needs_filling = || to.needs_filling().unwrap_or(false);
    if needs_filling() {
        let lock = locked(dir).map_err(|source| VolumeError::Make {
            name: name.into(),
            path: dir.into(),
            source,
        })?;
        if needs_filling() {
            fill(Unfilled::Shared(to), name, origin, &lock)?;
        }
    }
    Ok(())
}

/// Copies the image's content, if it has any at the target, into a volume whose lock the caller holds.
pub(super) fn fill(volume: Unfilled, name: &str, origin: Origin, lock: &File) -> Result<(), VolumeError> {
    // The content would be gone before a container sees it.
    if matches!(volume, Unfilled::Device(device, _) if device::is_memory(device)) {
        return Ok(());
    }
    let copied = image_root::within(origin.layers, origin.target, |content| match volume {
        Unfilled::New(dir) => copy::tree(content, dir).map_err(Filling::Copy),
        Unfilled::Local(dir) => local::fill(content, dir).map_err(Filling::Copy),
        Unfilled::Device(device, to) => {
            // The mount disappears with this thread's mount namespace.
            mount_device(device, &to.volume.root).map_err(Filling::Device)?;
            // A share may deny root what it allows the container's user.
            if !to.needs_filling().unwrap_or(false) {
                return Ok(());
            }
            shared::tree_to_shared(content, to, lock).map_err(Filling::Copy)
        }
        Unfilled::Shared(to) => shared::tree_to_shared(content, to, lock).map_err(Filling::Copy),
    });
    let (name, target) = (name.to_owned(), origin.target.to_owned());
    match copied {
        Err(source) => Err(VolumeError::Look { name, target, source }),
        Ok(Some(Err(Filling::Copy(source)))) => Err(VolumeError::Copy { name, target, source }),
        Ok(Some(Err(Filling::Device(source)))) => Err(VolumeError::Device { name, target, source }),
        Ok(Some(Ok(())) | None) => Ok(()),
    }
}

//! The first content of a volume: what the image has at its place.

use super::{
    Origin, VolumeError,
    copy::{self, CopyError},
    device, image_root, shared,
};
use proto::model::VolumeDevice;
use std::{fs::File, path::Path};
use worker_runtime::{Beneath, DeviceError, mount_device};

/// A volume that has no content yet.
#[derive(Clone, Copy)]
pub(super) enum Unfilled<'a> {
    /// A folder that nobody else sees before it is full.
    Own(&'a Path),
    /// What can be mounted at such a folder.
    Device(&'a VolumeDevice, &'a Path),
    /// What a plugin has mounted.
    OfPlugin(&'a Beneath),
}

/// Why a volume is not filled.
enum Filling {
    Copy(CopyError),
    Device(DeviceError),
}

/// Copies what the image has there, into a volume whose lock the caller has.
pub(super) fn fill(volume: Unfilled, name: &str, origin: Origin, lock: &File) -> Result<(), VolumeError> {
    // What is in memory would be gone before a container sees it.
    if matches!(volume, Unfilled::Device(device, _) if device::is_memory(device)) {
        return Ok(());
    }
    let copied = image_root::within(origin.layers, origin.target, |content| match volume {
        Unfilled::Own(folder) => copy::tree(content, folder).map_err(Filling::Copy),
        Unfilled::Device(device, at) => {
            // Among the mounts of this one look, and gone with them.
            mount_device(device, at).map_err(Filling::Device)?;
            if matches!(shared::is_unfilled(at), Ok(false)) {
                return Ok(());
            }
            let mounted = Beneath { root: at.to_owned(), way: ".".into() };
            shared::tree_to_shared(content, &mounted, lock).map_err(Filling::Copy)
        }
        Unfilled::OfPlugin(mounted) => shared::tree_to_shared(content, mounted, lock).map_err(Filling::Copy),
    });
    let (name, target) = (name.to_owned(), origin.target.to_owned());
    match copied {
        Err(source) => Err(VolumeError::Look { name, target, source }),
        Ok(Some(Err(Filling::Copy(source)))) => Err(VolumeError::Copy { name, target, source }),
        Ok(Some(Err(Filling::Device(source)))) => Err(VolumeError::Device { name, target, source }),
        Ok(Some(Ok(())) | None) => Ok(()),
    }
}

//! The files of a container that has ended: its root, put together once more where nobody else sees it.

use crate::{
    container_dir::ContainerDir,
    overlay::{self, OverlayError},
    private_mounts::{self, PrivateMountsError},
    protocol::{self, ShimConfig},
    rootfs::Rootfs,
    shim::mounts,
    staged::{StagedMount, StagedOrigin},
};
use oci_spec::runtime::Mount;
use std::path::Path;
use worker_core::user_map::UserMap;

/// Says why the files of a container that has ended can't be seen.
#[derive(Debug, thiserror::Error)]
pub enum LeftFilesError {
    /// They would be seen by others.
    #[error(transparent)]
    PrivateMounts(#[from] PrivateMountsError),
    /// The image and what was changed in it can't be put together.
    #[error(transparent)]
    Overlay(#[from] OverlayError),
    /// Its root can't be opened.
    #[error("cannot open the container's root")]
    Root(#[source] nix::Error),
    /// What it was started with is not known any more, or can't be mounted again.
    #[error("{0}")]
    Mounts(String),
}

/// Looks at them. The path is good only meanwhile, and whom the container's users are there is told if they are others.
pub(crate) fn within<T: Send>(
    container: &ContainerDir,
    look: impl FnOnce(&Path, Option<UserMap>) -> T + Send,
) -> Result<T, LeftFilesError> {
    let config = ShimConfig::read(container).map_err(LeftFilesError::Mounts)?;
    let mounts = mounts_left(container, &config).map_err(LeftFilesError::Mounts)?;
    let show = || -> Result<T, LeftFilesError> {
        let root = container.rootfs();
        // As one more layer, what the container has changed can't be changed any more.
        let layers = [&config.lower_dirs[..], &[container.upper()]].concat();
        overlay::mount_layers(&layers, None, &root)?;
        let rootfs = Rootfs::open(&root).map_err(LeftFilesError::Root)?;
        mounts::put(&rootfs, &mounts, &[], None).map_err(LeftFilesError::Mounts)?;
        // The image and volumes are not shown shifted here, as they were to the container.
        Ok(look(&root, config.users.as_ref().map(|users| users.map.with_unshifted())))
    };
    private_mounts::within(show)?
}

/// What was mounted in a container and can be seen without it.
fn mounts_left(container: &ContainerDir, config: &ShimConfig) -> Result<Vec<Mount>, String> {
    let all = match config.runtime {
        None => config.mounts.clone(),
        // It has made them by itself.
        Some(_) => mounts::take_out(&mut protocol::described(container)?),
    };
    Ok(all.into_iter().filter_map(|mount| left(mount, &config.staged)).collect())
}

fn left(mut mount: Mount, staged: &[StagedMount]) -> Option<Mount> {
    if !mounts::is_bind(&mount) {
        // Memory is empty by now, and others may lie in it.
        return Some(mount);
    }
    let source = mount.source().clone()?;
    let path = match staged.iter().find(|staged| staged.at == source) {
        None => source,
        Some(StagedMount { origin: StagedOrigin::Path(path), subpath: None, .. }) => path.clone(),
        // Devices and volumes of plugins were mounted for the container alone.
        Some(_) => return None,
    };
    // Secrets are gone, say.
    if !path.exists() {
        return None;
    }
    mount.set_source(Some(path));
    Some(mount)
}

//! The composition of a container's root, stored so that it can be mounted while the container does not run.

use crate::{
    container_dir::ContainerDir,
    protocol::{self, ShimConfig},
    shim::mounts,
    staged::StagedMount,
};
use oci_spec::runtime::{Mount, Spec};
use serde::{Deserialize, Serialize};
use std::{fs, io, path::PathBuf};
use worker_core::user_map::UserMap;

/// The layers and mounts of a container. Unlike the OCI spec it has no environment, so it can be stored on disk.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct RootLayout {
    /// The image's layers, lowest first.
    pub lower_dirs: Vec<PathBuf>,
    /// The mounts, outer ones first.
    pub mounts: Vec<Mount>,
    /// The origins of those mounts that the shim stages.
    pub staged: Vec<StagedMount>,
    /// The ID mapping, if the container has a user namespace.
    pub users: Option<UserMap>,
    /// Whether the container's root is read-only.
    pub is_read_only: bool,
    /// Whether the writable layer is mounted without the overlayfs features that refer to lower layers. It must stay the
    /// same across mounts.
    pub is_complete_diff: bool,
}

impl RootLayout {
    /// Reads a container's layout. One that was never provisioned has the layout of its last start.
    pub(crate) fn read(container: &ContainerDir) -> Result<Self, String> {
        let stored = fs::read(container.root_layout()).ok();
        if let Some(layout) = stored.and_then(|bytes| serde_json::from_slice(&bytes).ok()) {
            return Ok(layout);
        }
        let config = ShimConfig::read(container)?;
        // The spec is gone after a reboot.
        let mut spec = protocol::described(container).ok();
        let mounts = match config.runtime {
            None => config.mounts,
            Some(_) => spec.as_mut().map(mounts::take_out).unwrap_or_default(),
        };
        Ok(Self {
            lower_dirs: config.lower_dirs,
            mounts,
            staged: config.staged,
            users: config.users.map(|users| users.map),
            is_read_only: spec.as_ref().is_some_and(has_read_only_root),
            is_complete_diff: config.is_complete_diff,
        })
    }

    /// Replaces a container's layout atomically.
    pub(crate) fn write(&self, container: &ContainerDir) -> io::Result<()> {
        let path = container.root_layout();
        let draft = path.with_extension("json.new");
        fs::write(&draft, serde_json::to_vec(self)?)?;
        fs::rename(draft, path)
    }
}

impl ContainerDir {
    /// Whether the container was provisioned before its first start, as only standalone containers are.
    pub fn is_provisioned(&self) -> bool {
        // A task that is restarted in place has a layout too, but keeps the overlay options of its first run.
        RootLayout::read(self).is_ok_and(|layout| layout.is_complete_diff)
    }
}

/// Whether a spec mounts the root read-only.
pub(crate) fn has_read_only_root(spec: &Spec) -> bool {
    spec.root().as_ref().is_some_and(|root| root.readonly() == Some(true))
}

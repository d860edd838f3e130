//! The way back: what clients say of a mount.

use super::{BindOptions, Mount, VolumeOptions};
use crate::words;
use proto::{model::Problems, wire};

impl Mount {
    /// Reads it, noting every problem.
    pub fn into_wire(self, problems: &mut Problems) -> wire::Mount {
        let kind = words::read(&words::MOUNTS, words::mount, &self.r#type);
        let tmpfs = self.tmpfs_options.unwrap_or_default();
        wire::Mount {
            kind: problems.take("Mounts.Type", kind).unwrap_or_default().into(),
            source: self.source,
            target: self.target,
            read_only: self.read_only,
            tmpfs_size_bytes: tmpfs.size_bytes,
            tmpfs_mode: tmpfs.mode,
            tmpfs_options: tmpfs.options.iter().map(|parts| parts.join("=")).collect(),
            bind: self.bind_options.map(Into::into),
            volume: self.volume_options.map(VolumeOptions::into_wire),
        }
    }
}

impl From<BindOptions> for wire::mount::BindOptions {
    fn from(options: BindOptions) -> Self {
        let recursive = match options {
            BindOptions { non_recursive: true, .. } => "disabled",
            BindOptions { read_only_non_recursive: true, .. } => "writable",
            BindOptions { read_only_force_recursive: true, .. } => "readonly",
            _ => "",
        };
        wire::mount::BindOptions {
            propagation: options.propagation,
            recursive: recursive.to_owned(),
            create_source: options.create_mountpoint,
            anywhere: options.anywhere,
        }
    }
}

impl VolumeOptions {
    fn into_wire(self) -> wire::mount::VolumeOptions {
        let driver = self.driver_config.unwrap_or_default();
        wire::mount::VolumeOptions {
            no_copy: self.no_copy,
            subpath: self.subpath,
            labels: self.labels.into_iter().collect(),
            driver_options: driver.options.into_iter().collect(),
            driver: driver.name.into_owned(),
            // The managers know that.
            folder_only: false,
        }
    }
}

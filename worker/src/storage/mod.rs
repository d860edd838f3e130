//! The node's storage: volumes, volume plugins and disk pressure.

pub(crate) mod disks;
pub(crate) mod dockerd;
pub(crate) mod host_paths;
pub(crate) mod plugins;
pub(crate) mod probe_threads;
pub(crate) mod snapshots;
pub(crate) mod usage;
pub(crate) mod volume_plugins;
pub(crate) mod volumes;

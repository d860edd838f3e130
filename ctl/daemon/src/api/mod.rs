//! The daemon's local APIs: gRPC on the unix socket, and the Docker Engine API.

pub(crate) mod backups;
mod container_files;
pub(crate) mod containers;
mod disk_usage;
pub(crate) mod docker;
pub(crate) mod docker_link;
mod engine;
mod local_networks;
pub(crate) mod local_service;
pub(crate) mod manager_images;
pub(crate) mod plugins;
pub(crate) mod socket;
pub(crate) mod standalone;
pub(crate) mod volumes;

//! One node of a cluster: the worker's agent always, and a manager for as long as people want one here.
//!
//! [`run`] is the daemon from start to end; [`node`] is the node's life in and out of clusters;
//! [`follow`] makes it a manager or a worker when people promote or demote it. [`socket`] is where
//! root on this machine speaks to it.

mod address;
mod agent;
mod backups;
mod config;
mod containers;
mod dial_turns;
mod docker;
mod docker_host;
mod enrol;
mod follow;
mod following;
mod identity;
mod image_archives;
mod image_lookup;
mod image_push;
mod images;
mod local_service;
mod lost;
mod machine;
mod managers;
mod metrics;
mod moving;
mod node;
mod own_containers;
mod plugins;
mod registries;
mod resolve;
mod run;
mod sealed_pem;
mod silence;
mod socket;
mod systemd;
mod volumes;

pub use address::{AddressError, listen_addr, manager_addr};
pub use config::{DEFAULT_PORT, DaemonConfig};
pub use docker_api::TlsFiles;
pub use docker_host::{DockerConfig, DockerHost, DockerHostError};
pub use machine::hostname;
pub use manager::recovery::{autolock, backup};
pub use metrics::metrics_addr;
pub use run::{DaemonError, run};
pub use worker::{DEVICE_FOLDERS, DiskMarks, Remapping};
pub use worker_images::Mirror;

//! One node of a cluster: the worker's agent always, and a manager for as long as people want one here.
//!
//! [`run`] is the daemon from start to end; [`node`] is the node's life in and out of clusters;
//! [`node::role_reconciler`] makes it a manager or a worker when people promote or demote it. [`api::socket`] is where
//! root on this machine speaks to it.

mod api;
mod config;
mod identity;
mod images;
mod machine;
mod managers;
mod metrics;
mod node;
mod run;
mod systemd;

pub use config::docker_host::{DockerConfig, DockerHost, DockerHostError};
pub use config::{DEFAULT_PORT, DaemonConfig};
pub use docker_api::TlsFiles;
pub use identity::address::{AddressError, listen_addr, manager_addr};
pub use machine::hostname;
pub use manager::recovery::{autolock, backup};
pub use metrics::metrics_addr;
pub use run::{DaemonError, run};
pub use worker::{DEVICE_FOLDERS, DiskMarks, Remapping};
pub use worker_images::Mirror;

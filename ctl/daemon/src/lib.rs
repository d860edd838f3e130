//! One node of a cluster: always a worker's agent, and also a manager while it has that role.
//!
//! [`run`] is the daemon's entry point. Each directory imports only those that are listed after it.
//!
//! | Directory | Contents |
//! | --- | --- |
//! | `api` | gRPC on the unix socket, and the Docker Engine API |
//! | `metrics` | the Prometheus endpoint |
//! | `alerts` | evaluation of health for alerts |
//! | `sources` | deployments from Git repositories and stored files |
//! | `dashboard` | hosting of the dashboard: connections of edge proxies, logins, and RPCs as the user |
//! | `registry` | the cluster's registry: the OCI Distribution API |
//! | `replication` | the courier between the node's replicator and the leader, and a standby's images |
//! | `volume_agent` | the node's steps of volume snapshots, restores and moves |
//! | `builds` | image builds, on this node and relayed to another |
//! | `images` | the node's images, and access to registries |
//! | `node` | the node's lifecycle: init, join, resume, promotion, demotion, leave |
//! | `build_cache` | the node's builder, and the builds that use it |
//! | `repositories` | restic repositories on this node, on other nodes and in the bucket |
//! | `distribution` | blobs between nodes, replicas, and the image catalog |
//! | `managers` | the known managers, and connecting to one |
//! | `identity` | the node's certificate, addresses and membership record |
//! | `config` | the daemon's settings |

mod alerts;
mod api;
mod build_cache;
mod builds;
mod config;
mod dashboard;
mod distribution;
mod identity;
mod images;
mod machine;
mod managers;
mod metrics;
mod node;
mod registry;
mod replication;
mod repositories;
mod run;
mod sources;
mod systemd;
mod volume_agent;

pub use config::docker_host::{DockerConfig, DockerHost, DockerHostError};
pub use config::registry::{RegistryConfig, RegistryConfigError, RegistryTls};
pub use config::{DEFAULT_BUILD_CACHE_BYTES, DEFAULT_PORT, DaemonConfig};
pub use dashboard::{DashboardAccess, DashboardHandler};
pub use docker_api::TlsFiles;
pub use identity::address::{AddressError, listen_addr};
pub use machine::hostname;
pub use manager::recovery::{autolock, backup};
pub use metrics::metrics_addr;
pub use run::{DaemonError, run, with_dns};
pub use worker::replicated_volumes;
pub use worker::{
    AddressPool, ContainerDefaults, DEVICE_FOLDERS, DiskMarks, DnsDefaults, Ipv4Subnet, Nameserver, Remapping,
};
pub use worker_images::Mirror;

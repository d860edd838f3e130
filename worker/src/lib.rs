//! A node's agent: keeps a session with a manager, runs its tasks, and keeps them running without one.
//!
//! ```text
//!   managers <-- session --> driver --> executor --> images, network, volumes, containers
//!                              |  ^         |
//!                       ledger '  '--- outcomes
//! ```
//!
//! # Layout
//!
//! The rules are in `worker-core`; this crate does their I/O. [`Worker`] assembles the modules below, and [`Handle`] is
//! its interface to the daemon. Each directory imports only those that are listed after it.
//!
//! | Module | Contents |
//! | --- | --- |
//! | `driver` | feeds events to `worker_core::agent` and executes its actions |
//! | `session` | the session with a manager, over the [`Connector`] |
//! | `containers`, `logs` | exec, attach, copy, stats and log streams that users request |
//! | `load` | load history, health signals and data path probes |
//! | `build` | the containers of image builds |
//! | `standalone` | containers that belong to no service, and those of plugins |
//! | `executor` | the steps of each task, and its devices, secrets and files |
//! | `proxies` | the control and registry sockets of the edge proxies, and their request metrics |
//! | `network` | cluster networks, DNS servers, published ports |
//! | `storage` | volumes, volume plugins, disk pressure |
//! | `data_path` | the stored data path and WireGuard key |
//! | `log_archive` | rotated log files and the logs of removed tasks |
//! | [`ledger`] | the task store, which survives a restart; `recover` matches it with the running containers |
//! | `events` | the log of the node's recent events |
//! | `clearing` | removes leftover containers when the node leaves its cluster |
//!
//! # Invariants
//!
//! * A container is never started before the ledger records the start.
//! * No container stops because no manager is reachable, or because the daemon stops, unless live restore is off.

mod board;
mod build;
mod clearing;
mod clock;
mod config;
mod connector;
mod containers;
mod data_path;
mod driver;
mod error;
mod events;
mod executor;
mod host;
pub mod ledger;
mod load;
mod log_archive;
mod logs;
mod migrate;
mod network;
mod proxies;
mod recover;
mod session;
mod standalone;
mod storage;
mod task_store;
mod worker;

pub use ::storage::sealed::DataKey;
pub use board::Board;
pub use build::{
    BuildCommand, BuildMount, BuildNetwork, BuildOutput, BuildRunError, BuildRunner, BuildSettings,
};
pub use clearing::{StandaloneState, clear_cluster, clear_machine, standalone_state};
pub use config::{BuiltinConnections, CacheReclaimer, DaemonSockets, Facilities, Jitter, WorkerConfig};
pub use connector::{ConnectError, Connector, ManagerPeer};
pub use containers::{ContainerFiles, ContainerFilesError, Containers, FreezeBarrier, PruneLayersError};
pub use data_path::{KeyStoreError, TunnelKeyStore};
pub use error::WorkerError;
pub use events::OwnEvents;
pub use executor::devices::{FOLDERS as DEVICE_FOLDERS, offered as offered_devices};
pub use executor::userns::{RemapError, users_in};
pub use load::load_history_dir;
pub use network::host_routes::surrounded;
pub use network::local_subnets::own_network;
pub use recover::RecoverError;
pub use session::description::describe;
pub use standalone::plugins::RunningPlugins;
pub use standalone::{
    Join, NewContainer, PlaceError, Removal, StandaloneContainers, StandaloneError, Stop, WaitCondition,
};
pub use storage::plugins::{InstalledPlugin, InstalledPlugins, PluginsError};
pub use storage::snapshots::{Restic, ResticBinary, ResticEndpoint, ResticError};
pub use storage::usage::{container_sizes, volume_size};
pub use storage::volumes::{
    NamedVolume, NamedVolumeError, NamedVolumes, StepContext, VolumeCopies, VolumeStepError,
    replicated_volumes,
};
pub use task_store::ledger_dir;
pub use worker::{DnsOnly, Handle, Worker};
pub use worker_core::{
    container_defaults::ContainerDefaults,
    disk::DiskMarks,
    dns::Nameserver,
    edge::traffic::{Counts as RequestCounts, RequestSeries, SeriesKey},
    etc_files::DnsDefaults,
    network::{Ipv4Subnet, local::AddressPool},
    own_task::{FindError, is_own},
    plugin,
    renewal::Certificate,
    user_map::Remapping,
    volumes::{needs_volume, uses_volume},
};
pub use worker_network::{NetworkConfig, NodeKey, OverlayError, PrivateKey, check_encryption};
pub use worker_runtime::{Stdin, socket_mounts::refresh as refresh_socket_mounts};

#[cfg(test)]
#[global_allocator]
static MEMORY: proto::testing::Counted = proto::testing::Counted;

//! Carries out what a node decides: holds to the managers, runs their tasks, survives their absence.
//!
//! ```text
//!   managers <-- session --> driver --> executor --> images, network, volumes, containers
//!                              |  ^         |
//!                       ledger '  '--- outcomes
//! ```
//!
//! # Layout
//!
//! * [`Worker`]: from its start to its end; [`Handle`]: how others ask it.
//! * `session`: one session after another with some manager, over the [`Connector`].
//! * `driver`: tells `worker_core::agent` what happens and does what it wants.
//! * `executor`: performs the steps of each task.
//! * `clearing`: ends what is left of containers when the node leaves its cluster.
//! * [`ledger`]: what survives a restart; `recover`: what a restart finds.
//! * `networks`: carries out what the managers tell of networks, and `network_states` how far each is; `name_servers`: the
//!   containers' DNS, with the host's servers (`host_servers`) behind it.
//! * `network_checks`: looks whether networks are as the managers told, when they ask.
//! * `surroundings`: what is around the node; `own_network`: which subnets its own containers have.
//! * `own`: containers that people run on this node beside the services; `beginnings`: what those are started with; `uplink`: what
//!   the node asks the managers for them.
//! * `devices`: what vendors' programs say of the node's devices, which tasks get one by one.
//! * `disks`: makes room when they fill up, and says when there is none for new tasks.
//! * `apparmor`: loads the profile that containers run under; `remapping`: whom their users are on the machine, where they are
//!   others there.
//! * `volumes`, `task_files`: what containers are given besides their image; `volume_plugins`: volumes of other programs;
//!   `plugins`: those of them that come as images.
//! * `logs`: sends output that managers ask for; `containers`: runs programs beside a container's own, for people.
//!
//! # What is never done
//!
//! * A container is never started before the ledger says that it is.
//! * No container ends because the daemon does, or because no manager can be reached.

mod blocking;
mod board;
mod clearing;
mod clock;
mod config;
mod containers;
mod driver;
mod executor;
pub mod ledger;
mod logs;
mod network;
mod recover;
mod session;
mod standalone;
mod storage;
mod worker;

pub use ::storage::sealed::DataKey;
pub use board::Board;
pub use clearing::clear_machine;
pub use config::{Facilities, WorkerConfig};
pub use containers::Containers;
pub use executor::devices::{FOLDERS as DEVICE_FOLDERS, offered as offered_devices};
pub use executor::userns::{RemapError, users_in};
pub use network::host_routes::surrounded;
pub use network::local_subnets::own_network;
pub use recover::RecoverError;
pub use session::Jitter;
pub use session::connect::{ConnectError, Connector, ManagerPeer};
pub use session::description::describe;
pub use standalone::plugins::RunningPlugins;
pub use standalone::{Join, OwnEvents, PlaceError, Removal, StandaloneContainers, StandaloneError};
pub use storage::plugins::{InstalledPlugin, InstalledPlugins, PluginsError};
pub use storage::volumes::{NamedVolume, NamedVolumeError, NamedVolumes};
pub use worker::{Handle, Worker, WorkerError, ledger_dir};
pub use worker_core::{
    disk::DiskMarks, plugin, renewal::Certificate, user_map::Remapping, volumes::needs_volume,
};
pub use worker_runtime::Stdin;

#[cfg(test)]
#[global_allocator]
static MEMORY: proto::testing::Counted = proto::testing::Counted;

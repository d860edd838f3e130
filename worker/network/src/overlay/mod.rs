//! Networks that span nodes, carried out: a sandbox namespace each, as `worker_core::overlay` decides it.
//!
//! [`Overlays`] is told of networks and lets containers join and leave. `settle` performs the difference between what was
//! `applied` last for one network and what is wanted; after a restart, and after anything that failed half-way, it
//! reads back what the kernel has (`observe`) and starts from there. `perform` carries out one step, `tunnel` makes the
//! VXLAN device, `transport` moves it into and out of WireGuard, `audit` repairs drift, `mesh` makes what the ingress
//! network has besides, on the `host_side` too, `proxies` routes edge proxies to tasks, `counting` counts new connections to
//! services, `hold` has clients wait that no task serves yet, and `drain` closes the ingress ports at a shutdown. `probes`, `echo`
//! and `path_check` test the data path.

mod answers;
mod applied;
mod audit;
mod counting;
mod drain;
mod echo;
mod error;
mod hold;
mod host_side;
mod mesh;
mod observe;
mod overlays;
mod path_check;
mod perform;
mod probes;
mod proxies;
mod sandbox;
mod settle;
mod transport;
mod tunnel;

pub(crate) use audit::lost_namespace;
pub use counting::Counted;
pub use echo::EchoSockets;
pub use error::{OverlayError, OverlayFault};
pub(crate) use host_side::HostSide;
pub use overlays::Overlays;
pub use path_check::{PathCheck, PathCheckError};
pub(crate) use tunnel::remove_tunnel;

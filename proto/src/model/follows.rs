//! Followers: services whose tasks run in the namespaces of another service's tasks.

use super::Name;
use serde::{Deserialize, Serialize};

/// The owner of a follower, and the namespaces that they share. At least one is shared.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Follows {
    /// The service whose tasks own the namespaces.
    pub owner: Name,
    /// Whether it joins the network namespace. Its own network is then `none`.
    pub network: bool,
    /// Whether it joins the PID namespace.
    pub pid: bool,
    /// Whether it joins the IPC namespace, with its `/dev/shm`.
    pub ipc: bool,
    /// Whether a task starts only when its owner's probes pass.
    pub awaits_health: bool,
}

//! Reboots that the cluster orders, one node at a time.

use super::{NodeId, ServiceId, Timestamp};
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, time::Duration};

/// The time in which a node must return from a reboot, and then again the time in which it must recover.
pub const REBOOT_TIMEOUT: Duration = Duration::from_mins(15);

/// What a node reports about its host.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HostStatus {
    /// Changes with each boot.
    pub boot_id: String,
    /// Whether its daemon has a reboot command.
    pub can_reboot: bool,
    /// Whether an update of its packages asks for a reboot.
    pub needs_reboot: bool,
}

/// The current or last round of reboots.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RebootRound {
    /// Its start, which identifies it.
    pub started_at: Timestamp,
    /// Its end.
    pub ended_at: Option<Timestamp>,
    /// The cluster's generation at its start. A restored cluster does not continue it.
    pub generation: u64,
    /// Whether the reboot window started it.
    pub is_automatic: bool,
    /// The nodes that wait for their turn.
    pub pending: Vec<NodeId>,
    /// The node that is rebooting, or at which the round failed.
    pub current: Option<Reboot>,
    /// The names of the nodes that have returned healthy.
    pub done: Vec<String>,
    /// The reasons for which nodes were skipped, or the round was stopped.
    pub errors: Vec<String>,
}

/// The reboot of one node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reboot {
    /// The node.
    pub node: NodeId,
    /// The boot that is to end.
    pub boot_id: String,
    /// When it was ordered.
    pub since: Timestamp,
    /// When the node reported another boot.
    pub returned_at: Option<Timestamp>,
    /// The number of serving tasks that each service with a task on the node had before.
    pub serving: BTreeMap<ServiceId, u32>,
}

//! Rebalancing: tasks that are moved to nodes which have fewer, such as one that has just joined.

use super::{NodeId, Timestamp};
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// Whether the cluster moves tasks of its own accord, and how gently.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rebalance {
    /// When it does.
    pub mode: RebalanceMode,
    /// How many tasks are on the move at the same time, at least one.
    pub moves: u32,
    /// How long a task has run before it may be moved.
    pub min_uptime: Duration,
    /// How long nothing is moved after a move has begun.
    pub cooldown: Duration,
    /// How long a service is left alone after one of its tasks was moved.
    pub service_cooldown: Duration,
}

/// When tasks are moved.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum RebalanceMode {
    /// The replicas of services that have several, after a node has returned or joined. The stored name is that of the
    /// default up to feature level 14.
    #[default]
    #[serde(rename = "Off")]
    Replicas,
    /// Only at a user's request. Needs feature level 15.
    #[serde(rename = "Never")]
    Off,
    /// A little at a time.
    Gradual,
}

impl Default for Rebalance {
    fn default() -> Self {
        Self {
            mode: RebalanceMode::default(),
            moves: 1,
            min_uptime: Duration::from_secs(600),
            cooldown: Duration::from_secs(60),
            service_cooldown: Duration::from_secs(600),
        }
    }
}

/// Why a task is where it is, if it was moved there.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Moved {
    /// The node of the task before it.
    pub from: NodeId,
    /// When this was decided.
    pub at: Timestamp,
    /// What it gains, for people.
    pub reason: String,
}

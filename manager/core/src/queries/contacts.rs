//! The leader's local view of node heartbeats and clocks, which is not replicated.

use crate::state::State;
use proto::model::{NodeId, NodeState, Timestamp};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

/// The leader's in-memory view of the nodes. It starts empty with
/// each leader.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Liveness {
    /// Since when this manager has been the leader.
    pub leader_since: Timestamp,
    /// The leader's node.
    pub leader: Option<NodeId>,
    /// The last contact with each node that has had one. Passes share the map while it is unchanged.
    pub contacts: Arc<BTreeMap<NodeId, Contact>>,
    /// The reachable Raft members, including this one.
    pub managers: BTreeSet<NodeId>,
    /// The managers that have been unreachable for `liveness::LATE`. The heartbeats that they forward are missing too.
    pub late: BTreeSet<NodeId>,
    /// The offset of the wall clock from the leader's monotonic clock, in milliseconds.
    pub wall_ahead_ms: i64,
}

impl Liveness {
    /// Converts a time to the wall clock, which schedules use.
    pub fn wall(&self, now: Timestamp) -> Timestamp {
        Timestamp(now.0.saturating_add(self.wall_ahead_ms))
    }

    /// Whether a node has a session now.
    pub fn is_connected(&self, node: NodeId) -> bool {
        self.contacts.get(&node).is_some_and(|contact| contact.connected)
    }

    /// Returns until when a new leader waits for ready nodes to reconnect; `None` if all have, or the wait is over.
    pub fn gathers_until(&self, state: &State, now: Timestamp) -> Option<Timestamp> {
        let until = self.leader_since + state.cluster()?.spec.heartbeat_period;
        let mut ready = state.nodes().filter(|node| node.status.state == NodeState::Ready);
        (until > now && ready.any(|node| !self.contacts.contains_key(&node.id))).then_some(until)
    }
}

/// The leader's last contact with one node.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Contact {
    /// The time of the last message or disconnection.
    pub last_heard: Option<Timestamp>,
    /// Whether it has a session now.
    pub connected: bool,
    /// Whether it announced a restart, and has not registered since.
    pub goodbye: bool,
    /// Whether a disk failure caused that restart.
    pub disk_failed: bool,
    /// The heartbeat period that its agent was sent, if known. The setting may have been shortened since.
    pub period: Duration,
    /// The manager that forwards its session, unless that is the leader.
    pub via: Option<NodeId>,
}

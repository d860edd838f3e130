//! The transitions of owners and followers. `agent::followers` has the order.

use super::{TaskMachine, Work};
use proto::model::{DesiredState, TaskState};

/// The state of a task's owner and followers, as of the agent's last event.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(in crate::agent) struct Link {
    /// `None` unless the task is a follower.
    pub owner: Option<OwnerState>,
    /// Whether a follower's container may run in its namespaces.
    pub has_followers: bool,
}

/// What an owner's state means for a follower.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::agent) enum OwnerState {
    /// The follower may not start yet.
    Starting,
    /// The follower may start.
    Up,
    /// The follower must keep serving the owner's open connections.
    Draining,
    /// The follower must stop.
    Gone,
}

impl TaskMachine {
    pub(in crate::agent) fn link(&self) -> Link {
        self.link
    }

    pub(in crate::agent) fn set_link(&mut self, link: Link) {
        self.link = link;
        self.has_lost_owner |= link.owner == Some(OwnerState::Gone) && !self.has_ended();
    }

    /// Returns its state for a follower, which may wait for its probes.
    pub(in crate::agent) fn as_owner(&self, awaits_health: bool) -> OwnerState {
        let is_running = self.state() == TaskState::Running;
        let is_healthy =
            !self.probing.has_probes || self.probing.is_passing || is_running && self.status().is_ready();
        let has_started = is_running || matches!(self.work, Work::Awaiting { .. } | Work::Probing { .. });
        match self.is_ending() || self.is_unhealthy() {
            _ if self.has_ended() => OwnerState::Gone,
            true if self.is_to_drain() => OwnerState::Draining,
            true => OwnerState::Gone,
            false if has_started && (is_healthy || !awaits_health) => OwnerState::Up,
            false => OwnerState::Starting,
        }
    }

    /// Returns the status message of a follower that may not be prepared or started yet.
    pub(in crate::agent) fn awaited_owner(&self) -> Option<String> {
        let follows = self.task.spec.task.follows.as_ref()?;
        let is_next = self.state() <= TaskState::Ready && self.work == Work::Nothing;
        let is_wanted = self.task.desired <= DesiredState::Running && !self.has_lost_owner;
        let event = if follows.awaits_health { "be healthy" } else { "start" };
        (is_next && is_wanted && self.link.owner != Some(OwnerState::Up))
            .then(|| format!("waiting for {}.{} to {event}", follows.owner, self.task.slot))
    }

    /// Whether its container must keep running for now: its owner is draining, or its followers have not stopped.
    pub(super) fn awaits_others(&self) -> bool {
        self.may_run() && (self.link.owner == Some(OwnerState::Draining) || self.link.has_followers)
    }

    /// Whether a restart in place may begin or continue. Followers in the old namespaces must have stopped first.
    pub(super) fn may_restart(&self) -> bool {
        self.link.owner.is_none_or(|owner| owner == OwnerState::Up) && !self.link.has_followers
    }

    /// Whether it has ended only because its owner did.
    pub(super) fn has_stopped_with_owner(&self) -> bool {
        self.task.owner.is_some()
            && self.state() == TaskState::Shutdown
            && self.task.desired == DesiredState::Running
    }
}

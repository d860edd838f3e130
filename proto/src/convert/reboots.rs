//! Hosts and their reboots.

use crate::{
    model::reboots::{HostStatus, RebootRound},
    wire,
};

impl From<&HostStatus> for wire::HostStatus {
    fn from(host: &HostStatus) -> Self {
        Self { boot_id: host.boot_id.clone(), can_reboot: host.can_reboot, needs_reboot: host.needs_reboot }
    }
}

impl From<wire::HostStatus> for HostStatus {
    fn from(wire::HostStatus { boot_id, can_reboot, needs_reboot }: wire::HostStatus) -> Self {
        Self { boot_id, can_reboot, needs_reboot }
    }
}

impl From<&RebootRound> for wire::RebootRound {
    fn from(round: &RebootRound) -> Self {
        Self {
            started_at: round.started_at.0,
            ended_at: round.ended_at.map(|at| at.0),
            is_automatic: round.is_automatic,
            pending_node_ids: round.pending.iter().map(ToString::to_string).collect(),
            current_node_id: round.current.as_ref().map(|it| it.node.to_string()).unwrap_or_default(),
            done: round.done.clone(),
            errors: round.errors.clone(),
        }
    }
}

//! Leaving a cluster.

use super::{Active, Node, NodeError, Parts};
use crate::{identity::enrol, managers::Managers, node::agent::clear_machine};
use proto::{
    error_chain::full_chain,
    model::NodeId,
    wire::{LeaveRequest, membership_client::MembershipClient},
};
use std::time::Duration;
use tonic::{Code, Status};
use tracing::{info, warn};

/// How long a node that leaves may take to be let go.
const LEAVE_TIME_MAX: Duration = Duration::from_secs(15);
/// Before it asks again.
const PAUSE: Duration = Duration::from_millis(100);

impl Node {
    /// Takes this node out of its cluster: its tasks end, and it forgets everything of the cluster.
    pub async fn leave(&self, force: bool) -> Result<(), NodeError> {
        let _turn = self.turn.lock().await;
        let parts = self.active().as_ref().map(|active| active.parts.clone());
        let Some(Parts { managers, agent, .. }) = parts else { return self.leave_unresumed(force).await };
        // Where that can't be told any more, leaving is what mends it.
        let running = agent.own().running().await.unwrap_or_default();
        if !force && !running.is_empty() {
            return Err(NodeError::HasContainers(running));
        }
        managers.set_leaving(true);
        if let Err(status) = say_goodbye(&managers, force).await {
            // With force the node leaves though nobody hears it.
            if !force {
                managers.set_leaving(false);
                return Err(NodeError::Needed(refusal(&status)));
            }
            warn!(reason = status.message(), "cannot notify the managers; leaving anyway");
        }
        // Only a daemon that stops ends a node's work without waiting for its turn.
        let Active { parts, manager, follower } = self.active().take().ok_or(NodeError::Stopping)?;
        follower.end().await;
        self.build_cache.stop().await;
        parts.agent.clear().await;
        if let Some(manager) = manager {
            manager.stop().await;
        }
        // With them the ledger is closed.
        drop((parts, agent));
        self.clear_and_forget().await?;
        info!("left the cluster");
        Ok(())
    }

    /// Forgets a cluster in which this node could not take up its place.
    async fn leave_unresumed(&self, force: bool) -> Result<(), NodeError> {
        match self.check_outside() {
            Ok(()) => Err(NodeError::Inactive),
            Err(_) if force => {
                info!("discarding the state of a cluster that this node cannot rejoin");
                self.clear_and_forget().await
            }
            Err(error) => Err(error),
        }
    }

    /// Ends the containers that no agent has ended, and only then forgets the cluster.
    async fn clear_and_forget(&self) -> Result<(), NodeError> {
        // If that can't be read, what is named by it in the kernel stays, and is in nobody's way.
        let known = self.identity.membership().ok().flatten();
        let node = known.map_or(NodeId::from_bits(0), |membership| membership.node);
        let cleared = clear_machine(&self.config, node).await;
        cleared.inspect_err(|error| self.set_trouble(Some(full_chain(error))))?;
        self.build_cache.close().await;
        self.forget()
    }
}

/// Tells the managers that this node leaves, if they let it; with `force` though it is a manager.
pub(super) async fn say_goodbye(managers: &Managers, force: bool) -> Result<(), Status> {
    let leaving = tokio::time::timeout(LEAVE_TIME_MAX, async {
        loop {
            let left = say_goodbye_once(managers, force).await;
            match left {
                // The one that led was this node, and hands over: the next leader lets it go.
                Err(status) if status.code() == Code::Unavailable && !enrol::is_connection_lost(&status) => {
                    tokio::time::sleep(PAUSE).await;
                }
                left => return left,
            }
        }
    });
    leaving.await.map_err(|_| Status::unavailable("the managers did not respond"))?
}

async fn say_goodbye_once(managers: &Managers, force: bool) -> Result<(), Status> {
    let mut left = Err(Status::unavailable("this node has no manager address"));
    for _ in managers.addrs() {
        let channel = managers.dial().map_err(|error| Status::unavailable(error.to_string()))?;
        left = MembershipClient::new(channel).leave(LeaveRequest { force }).await.map(drop);
        // Another manager may be reached where this one was not.
        if !left.as_ref().is_err_and(enrol::is_connection_lost) {
            break;
        }
    }
    left
}

/// Why the managers did not let this node leave, and what to do about it.
fn refusal(status: &Status) -> String {
    match status.code() {
        Code::Unavailable | Code::DeadlineExceeded => {
            format!("{}; use --force to leave without notifying the managers", enrol::reason(status))
        }
        _ => status.message().to_owned(),
    }
}

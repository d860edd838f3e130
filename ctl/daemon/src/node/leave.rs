//! Leaving a cluster.

use super::{Active, Node, NodeError, transition::IfUnreadable};
use crate::{identity::enrol, managers::Managers};
use proto::wire::{LeaveRequest, membership_client::MembershipClient};
use std::time::Duration;
use tonic::{Code, Status};
use tracing::{info, warn};

/// How long a node that leaves may take to be let go.
const LEAVE_TIME_MAX: Duration = Duration::from_secs(15);
/// Before it asks again.
const PAUSE: Duration = Duration::from_millis(100);

impl Node {
    /// Takes this node out of its cluster: removes its service tasks and all cluster state. Standalone containers keep
    /// running, unless `force` is set and the task store is locked or damaged.
    pub async fn leave(&self, force: bool) -> Result<(), NodeError> {
        self.leave_cluster(force, true).await
    }

    /// Like [`Self::leave`], but notifies the managers only if `notifies` is set.
    pub(super) async fn leave_cluster(&self, force: bool, notifies: bool) -> Result<(), NodeError> {
        let _guard = self.membership_lock.lock().await;
        let _switch = self.engine.switch.lock().await;
        let managers = self.active().as_ref().map(|active| active.parts.managers.clone());
        let Some(managers) = managers else { return self.leave_unresumed(force).await };
        if !force && self.has_replicas() {
            return Err(NodeError::HasReplicas);
        }
        managers.set_leaving(true);
        let notified = if notifies { Some(say_goodbye(&managers, force).await) } else { None };
        if let Some(Err(status)) = &notified {
            // With force the node leaves though nobody hears it.
            if !force {
                managers.set_leaving(false);
                return Err(NodeError::Needed(refusal(status)));
            }
            warn!(reason = status.message(), "cannot notify the managers; leaving anyway");
        }
        // If the managers did not respond, this node may have the last copy of the state.
        if let Some(Ok(())) = notified
            && let Err(error) = self.stop_holding(managers.membership().cluster)
        {
            warn!(%error, "cannot erase the backups of the state that this node held");
        }
        // Only a daemon that stops ends a node's work without waiting for its membership lock.
        let Active { parts, manager, reconciler, background } =
            self.active().take().ok_or(NodeError::Stopping)?;
        reconciler.stop().await;
        background.stop().await;
        self.build_cache.stop().await;
        parts.agent.clear().await;
        if let Some(manager) = manager {
            manager.stop().await;
        }
        // Its runtime and network must be released before they are removed.
        drop(parts);
        self.exit(if force { IfUnreadable::Discard } else { IfUnreadable::Fail }).await?;
        info!("left the cluster");
        Ok(())
    }

    /// Discards the state of a cluster that this node cannot rejoin.
    async fn leave_unresumed(&self, force: bool) -> Result<(), NodeError> {
        match self.check_outside() {
            // The errors for a damaged data key or task store recommend this, also outside a cluster.
            Ok(()) if force && self.engine.has_failed_to_start() => self.stop_standalone().await,
            Ok(()) => return Err(NodeError::Inactive),
            Err(_) if force => info!("discarding the state of a cluster that this node cannot rejoin"),
            Err(error) => return Err(error),
        }
        self.exit(IfUnreadable::Discard).await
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

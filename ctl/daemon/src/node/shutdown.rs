//! The node's part in its host's shutdown: the handover, and the DNS servers of containers that stop after the daemon.

use super::{Node, NodeError, agent};
use crate::managers::Managers;
use futures::future::maybe_done;
use proto::{
    error_chain::full_chain,
    wire::{HandOverRequest, membership_client::MembershipClient},
};
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout, timeout_at};
use tonic::Status;
use tracing::{info, warn};
use worker::DnsOnly;

/// The limit of the handover. Providers give as little as 30 seconds' notice, and databases need the rest.
const HANDOVER_TIMEOUT: Duration = Duration::from_secs(15);
/// The time without a response from a leader after which the cluster counts as having no quorum.
const LEADER_TIMEOUT: Duration = Duration::from_secs(4);
/// The time that open connections to published ports get to end, as the last part of the handover.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(3);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

impl Node {
    /// Has other nodes take over this one's work and clients, as far as the time allows.
    pub(crate) async fn hand_over(&self) {
        if let Some(agent) = self.running_engine() {
            agent.set_host_stopping();
        }
        let Some(parts) = self.active_parts() else { return };
        let mut moved = Box::pin(maybe_done(await_takeover(&parts.managers)));
        // The ports stay open for as long as possible: a client may know no other address.
        let _ = timeout(HANDOVER_TIMEOUT.saturating_sub(DRAIN_TIMEOUT), &mut moved).await;
        let drained = Box::pin(parts.agent.drain_ingress(Instant::now() + DRAIN_TIMEOUT));
        match tokio::join!(moved, drained).1 {
            Ok(0) => {}
            Ok(open) => warn!(open, "shutting down with open connections to published ports"),
            Err(error) => warn!(error = full_chain(&error), "cannot drain the published ports"),
        }
    }

    /// Serves DNS to the running containers, in place of a daemon that has exited. Returns `None` if there is no task store.
    pub(crate) async fn serve_dns_only(&self) -> Result<Option<DnsOnly>, NodeError> {
        if !self.has_task_store() {
            return Ok(None);
        }
        let membership = self.membership()?;
        let engine_id = self.engine_id_file.read()?.or(membership.as_ref().map(|it| it.node));
        let Some(engine_id) = engine_id else { return Ok(None) };
        let (config, facilities) = agent::configure(self, engine_id, membership).await?;
        Ok(Some(DnsOnly::open(config, facilities).await.map_err(agent::AgentError::Worker)?))
    }
}

async fn await_takeover(managers: &Managers) {
    let started = Instant::now();
    let (mut responded, mut remaining) = (started, None);
    loop {
        let deadline = (started + HANDOVER_TIMEOUT).min(responded + LEADER_TIMEOUT);
        match timeout_at(deadline, poll(managers)).await {
            Ok(Ok(left)) if left.is_empty() => return info!(took = ?started.elapsed(), "handover complete"),
            Ok(Ok(left)) => (responded, remaining) = (Instant::now(), Some(left.join(", "))),
            Ok(Err(_)) | Err(_) => {}
        }
        if Instant::now() >= deadline {
            break;
        }
        sleep(POLL_INTERVAL).await;
    }
    match remaining {
        Some(remaining) => warn!(remaining, "shutting down before the handover is complete"),
        None => warn!("shutting down without a handover: no leader accepted it"),
    }
}

async fn poll(managers: &Managers) -> Result<Vec<String>, Status> {
    let channel = managers.session_channel().ok_or_else(|| Status::unavailable("no session"))?;
    Ok(MembershipClient::new(channel).hand_over(HandOverRequest {}).await?.into_inner().remaining)
}

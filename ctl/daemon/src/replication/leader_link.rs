//! The courier's RPCs to the leader.
//!
//! They share the connection of the agent's session. That notices a dead manager later than a frozen primary can wait, so
//! after a failure they try each manager on a connection of their own.

use crate::{managers::Managers, node::Parts};
use manager::clock::{Clock, RandomIds};
use pki::{Credentials, Peer};
use proto::{
    backoff,
    model::IdSource,
    wire::{ReportReplicasRequest, ReportReplicasResponse, replica_reports_client::ReplicaReportsClient},
};
use replication_core::messages::Assignment;
use std::time::Duration;
use tokio::time::{sleep, timeout};
use tonic::{Status, transport::Channel};
use tracing::{debug, warn};

/// The time that a response may take in addition to the requested wait.
const TIMEOUT: Duration = Duration::from_secs(2);
/// The same after [`FAST_ATTEMPTS`] failures, which may be due to a slow link.
const SLOW_TIMEOUT: Duration = Duration::from_secs(5);
const FAST_ATTEMPTS: u32 = 6;
const RETRY_DELAY_MIN: Duration = Duration::from_millis(50);
const RETRY_DELAY_MAX: Duration = Duration::from_millis(500);

/// A response of the leader, with its parsed assignments.
pub(super) type Reply = (ReportReplicasResponse, Vec<Assignment>);

pub(super) struct LeaderLink {
    managers: Managers,
    credentials: Credentials,
    channel: Option<Channel>,
    dials: usize,
    /// The failures since the last response or session.
    failures: u32,
    run_id: u64,
    sequence: u64,
}

impl LeaderLink {
    pub(super) fn new(parts: &Parts) -> Self {
        Self {
            managers: parts.managers.clone(),
            credentials: parts.credentials.clone(),
            channel: parts.managers.session_channel(),
            dials: 0,
            failures: 0,
            run_id: RandomIds.next_bits() as u64,
            sequence: 0,
        }
    }

    /// Returns to the connection of the agent's session.
    pub(super) fn use_session(&mut self) {
        (self.channel, self.failures) = (self.managers.session_channel(), 0);
    }

    /// Makes one attempt. After a failure it selects the next manager, and pauses. Cancel safe.
    pub(super) async fn call(&mut self, request: ReportReplicasRequest) -> Option<Reply> {
        self.sequence += 1;
        let status = match self.attempt(request).await {
            Ok(reply) => {
                self.failures = 0;
                return Some(reply);
            }
            Err(status) => status,
        };
        if self.failures == FAST_ATTEMPTS {
            warn!(error = status.message(), "cannot report replicated volumes to the leader; retrying");
        } else {
            debug!(error = status.message(), "replication report failed");
        }
        let delay = backoff::delay(RETRY_DELAY_MIN, RETRY_DELAY_MAX, self.failures);
        self.failures = self.failures.saturating_add(1);
        self.channel = self.dial_next();
        sleep(delay).await;
        None
    }

    async fn attempt(&self, request: ReportReplicasRequest) -> Result<Reply, Status> {
        let channel = self
            .channel
            .clone()
            .ok_or_else(|| Status::unavailable("this node has not reached a manager yet"))?;
        let listen_addr = self.managers.membership().listen_addr;
        let port = listen_addr.rsplit_once(':').and_then(|(_, port)| port.parse().ok()).unwrap_or(0);
        let allowance = if self.failures < FAST_ATTEMPTS { TIMEOUT } else { SLOW_TIMEOUT };
        let limit = Duration::from_millis(request.wait_ms) + allowance;
        let request = ReportReplicasRequest { port, run_id: self.run_id, sequence: self.sequence, ..request };
        let mut client = ReplicaReportsClient::new(channel);
        let response = timeout(limit, client.report_replicas(request)).await;
        let response =
            response.map_err(|_| Status::unavailable(format!("no response within {limit:?}")))??.into_inner();
        // Managers that a restore has replaced may still have a quorum. This checks a copy: only a session records a generation.
        let mut following = self.managers.membership().following;
        following
            .meet(response.generation, Clock::wall())
            .map_err(|error| Status::failed_precondition(error.to_string()))?;
        let assignments = serde_json::from_str(&response.assignments_json).map_err(|error| {
            Status::internal(format!("cannot parse the assignments: {error}; upgrade this node"))
        })?;
        Ok((response, assignments))
    }

    fn dial_next(&mut self) -> Option<Channel> {
        let addrs = self.managers.addrs();
        self.dials += 1;
        pki::channel(addrs.get(self.dials % addrs.len().max(1))?, Peer::AnyManager, &self.credentials).ok()
    }
}

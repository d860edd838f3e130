//! Carries the replicator's reports to the leader, and the assignments back.
//!
//! A changed report is sent in an RPC that returns at once, so that a dead manager is noticed early. Long polls follow,
//! until the next change cancels one.

use super::{Probe, leader_link::LeaderLink, publish, standby_images::ImageErrors};
use crate::node::{Node, Parts};
use proto::{
    error_chain::full_chain,
    wire::{ReportReplicasRequest, StandbyImage},
};
use replication_core::messages::{Assignment, NodeReport};
use std::{io, time::Duration};
use tokio::{
    sync::watch,
    time::{Instant, sleep_until},
};
use tracing::warn;

/// The duration of a long poll while the replicator runs.
const MEMBER_WAIT_MS: u64 = 2_000;
/// The same on other nodes.
const SPARE_WAIT_MS: u64 = 5_000;
/// The minimum interval between attempts to reach a failed replicator.
const RETRY_DELAY: Duration = Duration::from_millis(500);

pub(super) struct Courier<'a> {
    node: &'a Node,
    parts: &'a Parts,
    probes: watch::Receiver<Option<Probe>>,
    image_errors: watch::Receiver<ImageErrors>,
    replicator: replicator::Client,
    /// Whether the node has groups or assignments.
    needs_replicator: bool,
    /// `None` while the state of the copies is unknown.
    report: Option<NodeReport>,
    report_error: Option<String>,
    assign_error: Option<String>,
    retry_at: Instant,
}

impl<'a> Courier<'a> {
    pub(super) fn new(
        node: &'a Node,
        parts: &'a Parts,
        probes: watch::Receiver<Option<Probe>>,
        image_errors: watch::Receiver<ImageErrors>,
    ) -> Self {
        let (config, needs_replicator) = (&node.config, node.has_replicas());
        Self {
            node,
            parts,
            probes,
            image_errors,
            replicator: replicator::Client::new(
                config.program.clone(),
                config.data_dir.clone(),
                config.run_dir.clone(),
            ),
            needs_replicator,
            report: (!needs_replicator).then(NodeReport::default),
            report_error: None,
            assign_error: None,
            retry_at: Instant::now(),
        }
    }

    /// Runs until neither the cluster nor this node uses replication. Returns the ID of the last probe that it delivered.
    pub(super) async fn run(mut self, images: &watch::Sender<Option<Vec<StandbyImage>>>) -> u64 {
        if self.needs_replicator {
            let report = self.replicator.report(None).await;
            self.set_report(report);
        } else {
            // Without the result, the node would count as supported. The sender outlives the courier.
            let _ = self.probes.wait_for(Option::is_some).await;
        }
        // The managers send the node's role at the start of every session.
        let mut sessions = self.parts.managers.told();
        let mut link = LeaderLink::new(self.parts);
        let mut known_digest = None;
        loop {
            let request = self.request(known_digest.take());
            let (probe_id, is_long_poll) = (request.probe_id, request.wait_ms > 0);
            let (reply, report, is_new_session) = {
                let (replicator, known, retry_at) = (&self.replicator, self.report.as_ref(), self.retry_at);
                let next_report = async move {
                    sleep_until(retry_at).await;
                    replicator.report(known).await
                };
                let call = link.call(request);
                tokio::pin!(call);
                tokio::select! {
                    // All are cancel safe, and each request has the node's whole state.
                    reply = &mut call => (reply, None, false),
                    report = next_report, if self.needs_replicator => {
                        // A short RPC completes, or frequent changes would prevent both its response and its timeout.
                        (if is_long_poll { None } else { call.await }, Some(report), false)
                    }
                    Ok(()) = self.probes.changed(), if is_long_poll => (None, None, false),
                    Ok(()) = sessions.changed() => (None, None, true),
                }
            };
            if is_new_session {
                link.use_session();
            }
            let is_delivered = report.is_none();
            if let Some(report) = report {
                self.set_report(report);
            }
            let Some((response, assignments)) = reply else { continue };
            self.assign(assignments).await;
            if !response.is_used && !self.needs_replicator {
                return probe_id;
            }
            publish(images, Some(response.images));
            known_digest = is_delivered.then_some(response.digest);
        }
    }

    /// Returns the next request, which is a long poll if it has a digest.
    fn request(&mut self, known_digest: Option<Vec<u8>>) -> ReportReplicasRequest {
        let Probe { id, unsupported } = self.probes.borrow_and_update().clone().unwrap_or_default();
        let report = self.report.clone().map(|report| NodeReport { unsupported, ..report });
        let json = report.map(|report| serde_json::to_string(&report).expect("all map keys are strings"));
        let wait_ms = if self.needs_replicator { MEMBER_WAIT_MS } else { SPARE_WAIT_MS };
        ReportReplicasRequest {
            report_json: json.unwrap_or_default(),
            error: self.report_error.as_ref().or(self.assign_error.as_ref()).cloned().unwrap_or_default(),
            image_errors: self.image_errors.borrow().clone().into_iter().collect(),
            probe_id: id,
            wait_ms: if known_digest.is_some() { wait_ms } else { 0 },
            known_digest: known_digest.unwrap_or_default(),
            ..Default::default()
        }
    }

    fn set_report(&mut self, report: io::Result<NodeReport>) {
        self.report = record_error(&mut self.report_error, report);
        if self.report.is_none() {
            self.retry_at = Instant::now() + RETRY_DELAY;
        }
    }

    /// Passes assignments to the replicator, or stops it if it has no work left.
    async fn assign(&mut self, assignments: Vec<Assignment>) {
        if !assignments.is_empty() || self.node.has_replicas() {
            self.needs_replicator = true;
            let assigned = self.replicator.assign(&self.parts.credentials, assignments).await;
            record_error(&mut self.assign_error, assigned);
        } else if std::mem::take(&mut self.needs_replicator) {
            self.node.stop_replicator().await;
            (self.report, self.report_error, self.assign_error) = (Some(NodeReport::default()), None, None);
        }
    }
}

/// Stores the error of a result, and logs it unless it repeats the last one.
fn record_error<T>(last: &mut Option<String>, result: io::Result<T>) -> Option<T> {
    let error = result.as_ref().err().map(|error| full_chain(error));
    if error.is_some() && error != *last {
        warn!(error = error.as_deref(), "cannot reach the replicator; retrying");
    }
    *last = error;
    result.ok()
}

//! Evaluates the cluster's health on the leader, and drives the manager's alerting.

use crate::node::Node;
use manager::{alerts::Alerting, caller::Caller, clock::Clock};
use manager_core::alerts::Timing;
use proto::{aligned_timer::ticks, model::alert::Incident};
use std::time::Duration;
use tokio::time::timeout;
use tonic::Status;
use tracing::warn;

/// The limit for all RPCs of one evaluation.
const TIMEOUT: Duration = Duration::from_secs(60);

/// Runs until it is aborted. It does nothing on a worker.
pub(crate) async fn run(node: Node) {
    let timing = Timing { delay: node.config.alert_delay };
    let mut alerting = Alerting::new(timing, &node.config.manager_dir());
    let mut rounds = ticks(timing.evaluation());
    loop {
        rounds.tick().await;
        let view = match node.answering_manager() {
            Some(manager) => manager.alerting_view().await,
            None => {
                alerting.pause();
                continue;
            }
        };
        let incidents = if view.evaluates() { evaluate(&node).await } else { None };
        alerting.round(view, incidents).await;
    }
}

async fn evaluate(node: &Node) -> Option<Vec<Incident>> {
    let observed = timeout(TIMEOUT, health::observe(node.manager_channel(Caller::LOCAL))).await;
    match observed.unwrap_or_else(|_| Err(Status::deadline_exceeded("timed out"))) {
        Ok(observed) => Some(
            health::Status::of(&observed, Clock::wall().0).alerts().into_iter().map(Incident::from).collect(),
        ),
        Err(status) => {
            warn!(error = status.message(), "cannot evaluate the cluster's health");
            None
        }
    }
}

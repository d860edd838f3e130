//! The data path's part of a session: its configuration comes in, and tunnel reports go out.

use super::{SessionError, message};
use crate::{data_path::DataPathStore, executor::Node};
use proto::{
    blocking,
    model::{DataPath, TunnelReport},
    wire::{self, AgentMessage, DataPathUpdate, agent_message},
};
use std::{future::pending, sync::Arc, time::Duration};
use tokio::{
    sync::{mpsc, watch},
    time::Instant,
};
use tracing::warn;

/// The delay before a key or a configuration that is not on disk is stored again.
const RETRY_DELAY: Duration = Duration::from_secs(5);

/// The state of one session.
pub(super) struct DataPathSession {
    node: Arc<Node>,
    store: Arc<DataPathStore>,
    /// The result of this session's updates.
    wanted: DataPath,
    /// The reason why it is not fully stored, and the time of the next attempt.
    problem: Option<(String, Instant)>,
    reports: watch::Receiver<Option<TunnelReport>>,
    has_unsent_report: bool,
}

impl DataPathSession {
    pub(super) fn new(node: Arc<Node>, store: Arc<DataPathStore>) -> Self {
        let reports = node.network.tunnel_report();
        Self { node, store, wanted: DataPath::default(), problem: None, reports, has_unsent_report: false }
    }

    /// Stores and applies an update. It must complete before the assignments that follow are taken.
    pub(super) async fn update(&mut self, update: DataPathUpdate) -> Result<(), SessionError> {
        self.wanted.apply(update).map_err(SessionError::Malformed)?;
        if self.wanted.encryption.is_none() && self.store.has(&self.wanted) {
            return Ok(());
        }
        self.apply().await
    }

    /// Returns the time at which [`Self::apply`] must be called again.
    pub(super) fn retry_at(&self) -> Option<Instant> {
        self.problem.as_ref().map(|(_, at)| *at)
    }

    /// Stores the configuration, with a new key if it needs one, and passes both to the network.
    pub(super) async fn apply(&mut self) -> Result<(), SessionError> {
        let (store, wanted) = (self.store.clone(), self.wanted.clone());
        let (config, problem) = blocking(move || store.store(wanted)).await.map_err(SessionError::Store)?;
        if let Some(error) = problem.as_deref().filter(|_| self.problem.is_none()) {
            warn!(error, "cannot persist the data path; retrying");
        }
        self.problem = problem.map(|problem| (problem, Instant::now() + RETRY_DELAY));
        self.node.network.set_data_path(config);
        Ok(())
    }

    /// Waits until the network has a new report and the queue has room, and sends it. Cancel safe.
    pub(super) async fn send_report(&mut self, outbound: &mpsc::Sender<AgentMessage>) {
        // The sender is in the node's network.
        if !self.has_unsent_report && self.reports.changed().await.is_err() {
            return pending().await;
        }
        self.has_unsent_report = true;
        // It fails only when the session is over, which the inbound stream reports too.
        let Ok(permit) = outbound.reserve().await else { return pending().await };
        self.has_unsent_report = false;
        let Some(mut report) = self.reports.borrow_and_update().clone() else { return };
        // An error keeps the cluster from the next stage, which this node would forget in a restart.
        if let Some((problem, _)) = &self.problem {
            report.error = Some(problem.clone());
        }
        permit.send(message(agent_message::Kind::Tunnel(wire::TunnelReport::from(&report))));
    }
}

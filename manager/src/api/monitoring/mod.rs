//! The Monitoring service: collects health signals and load history from the nodes.

mod history;
mod node_loss;
mod path_checks;
mod signals;
mod view;

use crate::{
    clock::Clock,
    consensus::store::Store,
    dispatcher::{Hub, NodeQueries},
    rpc::status::{author_of, of_propose},
};
use futures::{FutureExt, StreamExt, stream};
use node_loss::Forecaster;
use path_checks::PathChecks;
use proto::{
    model::NodeId,
    wire::{self, LoadHistory, LoadHistoryRequest, NodeQuery, monitoring_server},
};
use signals::Collector;
use std::{sync::Arc, time::Duration};
use tokio::time::{Instant, timeout_at};
use tonic::{Request, Response, Status};
use tracing::debug;
use view::{View, can_report};

/// The time for one node to read its history.
const HISTORY_TIMEOUT: Duration = Duration::from_secs(8);
/// The time for all nodes. Those that have not responded by then are reported as missing.
const HISTORY_DEADLINE: Duration = Duration::from_secs(15);
/// The history queries of one request that are in flight. Each result can take megabytes until it is merged.
const HISTORY_QUERIES_MAX: usize = 32;

/// Serves `shoal.v1.Monitoring`.
pub struct MonitoringService {
    store: Store,
    queries: NodeQueries,
    signals: Collector,
    path_checks: Arc<PathChecks>,
    forecaster: Forecaster,
}

impl MonitoringService {
    /// Returns the service for a listener.
    pub fn server(store: Store, queries: NodeQueries, hub: Hub) -> monitoring_server::MonitoringServer<Self> {
        let signals = Collector::new(queries.clone());
        let path_checks = PathChecks::new(store.clone(), queries.clone());
        let forecaster = Forecaster::new(hub);
        monitoring_server::MonitoringServer::new(Self { store, queries, signals, path_checks, forecaster })
    }

    async fn share(&self, node: NodeId, request: LoadHistoryRequest) -> Option<(NodeId, LoadHistory)> {
        let query = NodeQuery { load: Some(request), ..Default::default() };
        let result = self.queries.query(node, query, HISTORY_TIMEOUT).await;
        let result = result.inspect_err(|error| debug!(%node, %error, "cannot query the load history"));
        Some((node, result.ok()?.load?))
    }
}

#[proto::rpc_service]
impl monitoring_server::Monitoring for MonitoringService {
    async fn get_health_signals(
        &self,
        request: Request<wire::GetHealthSignalsRequest>,
    ) -> Result<Response<wire::HealthSignals>, Status> {
        let author = author_of(&request)?;
        let state = self.store.current().await.map_err(of_propose)?;
        let nodes = state.nodes().filter(|node| can_report(node)).map(|node| node.id).collect();
        let reports = self.signals.reports(nodes).await;
        let mut signals = View::of(state, author.person.as_ref()).signals(&reports, author.clock.now());
        self.path_checks.add_faults(&mut signals);
        Ok(Response::new(signals))
    }

    async fn get_node_loss_forecast(
        &self,
        request: Request<wire::GetNodeLossForecastRequest>,
    ) -> Result<Response<wire::NodeLossForecast>, Status> {
        let author = author_of(&request)?;
        let state = self.store.current().await.map_err(of_propose)?;
        let forecast = self.forecaster.get(&state, author.person.as_ref()).await;
        forecast
            .map(Response::new)
            .map_err(|error| Status::internal(format!("cannot forecast node loss: {error}")))
    }

    async fn check_data_path(
        &self,
        request: Request<wire::CheckDataPathRequest>,
    ) -> Result<Response<wire::CheckDataPathResponse>, Status> {
        let id = request.into_inner().node_id;
        let state = self.store.current().await.map_err(of_propose)?;
        let node = id.parse().ok().filter(|node| state.node(*node).is_some());
        let node =
            node.ok_or_else(|| Status::not_found(format!("no node has the ID {id:?}: see `shoal node ls`")))?;
        Ok(Response::new(self.path_checks.check(node).await))
    }

    async fn get_load_history(
        &self,
        request: Request<LoadHistoryRequest>,
    ) -> Result<Response<LoadHistory>, Status> {
        let author = author_of(&request)?;
        let state = self.store.current().await.map_err(of_propose)?;
        let view = View::of(state, author.person.as_ref());
        let request = history::resolve(&view, request.into_inner(), Clock::wall())?;
        let mut merge = history::Merge::new(&view, &request);
        let mut queries = Vec::new();
        for node in merge.nodes_to_query() {
            queries.push(self.share(node, request.clone()).boxed());
        }
        let mut shares = stream::iter(queries).buffer_unordered(HISTORY_QUERIES_MAX).boxed();
        let deadline = Instant::now() + HISTORY_DEADLINE;
        while let Ok(Some(share)) = timeout_at(deadline, shares.next()).await {
            if let Some((node, share)) = share {
                merge.include(node, share);
            }
        }
        Ok(Response::new(merge.finish()))
    }
}

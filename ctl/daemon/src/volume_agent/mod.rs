//! The `VolumeAgent` service: this node's steps of the snapshots, restores and moves that the leader drives.
//!
//! Each step runs in its own task. Closing the RPC only cancels a token, so the step holds its locks until its threads have
//! stopped and it has cleaned up.

mod barriers;
mod locks;
mod steps;
mod sweep;
mod transfer;

use crate::{config::DaemonConfig, distribution::server::peer_of, node::Node};
use barriers::Barriers;
use futures::{StreamExt, stream::BoxStream};
use locks::Locks;
use proto::wire::{
    self,
    volume_agent_server::{self, VolumeAgentServer},
    volume_step_event::Kind,
};
use std::path::PathBuf;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status, Streaming, service::Routes};
use worker::{VolumeCopies, VolumeStepError};

/// The number of a stream's messages that may wait to be sent.
const QUEUE_MAX: usize = 16;

/// The state of the service, which outlives the node's listeners and agents. Clones share it.
#[derive(Clone)]
pub(crate) struct VolumeAgent {
    copies: VolumeCopies,
    /// The directory of the repositories that this node holds.
    repositories: PathBuf,
    locks: Locks,
    barriers: Barriers,
}

impl VolumeAgent {
    pub(crate) fn new(config: &DaemonConfig) -> Self {
        Self {
            copies: VolumeCopies::new(&config.data_dir),
            repositories: config.repository_dir(),
            locks: Locks::default(),
            barriers: Barriers::default(),
        }
    }

    /// Adds the service. It rejects callers without a node certificate before it reads their request.
    pub(crate) fn add_to(&self, routes: Routes, node: Node) -> Routes {
        let copies = self.copies.clone().with_events(node.events().clone());
        let service = Service { node, copies, agent: self.clone() };
        let only_nodes = |request: Request<()>| peer_of(&request).map(|_| request);
        routes.add_service(VolumeAgentServer::with_interceptor(service, only_nodes))
    }
}

#[derive(Clone)]
struct Service {
    node: Node,
    /// Those of the agent, with events.
    copies: VolumeCopies,
    agent: VolumeAgent,
}

#[proto::rpc_service]
impl volume_agent_server::VolumeAgent for Service {
    type RunVolumeStepStream = BoxStream<'static, Result<wire::VolumeStepEvent, Status>>;

    async fn run_volume_step(
        &self,
        request: Request<wire::VolumeStep>,
    ) -> Result<Response<Self::RunVolumeStepStream>, Status> {
        let (peer, wire::VolumeStep { operation, kind }) = (peer_of(&request)?, request.into_inner());
        let kind = kind.ok_or_else(|| Status::invalid_argument("unknown volume step: upgrade this node"))?;
        self.node.distribution.authorize_leader(peer).await?;
        let (events, queue) = mpsc::channel(QUEUE_MAX);
        let (service, cancel) = (self.clone(), self.node.stopping().child_token());
        let guard = cancel.clone().drop_guard();
        tokio::spawn(async move {
            let result = Box::pin(service.run(operation, kind, cancel, &events)).await;
            let result = result.map_err(|status| match service.node.stopping().is_cancelled() {
                true => Status::unavailable("the daemon is stopping"),
                false => status,
            });
            let event = result.map(|result| wire::VolumeStepEvent { kind: Some(Kind::Result(result)) });
            // Fails only if the leader has closed the stream.
            let _ = events.send(event).await;
        });
        let events = ReceiverStream::new(queue).inspect(move |_| {
            let _cancels_with_the_stream = &guard;
        });
        Ok(Response::new(events.boxed()))
    }

    async fn receive_volume(
        &self,
        request: Request<Streaming<wire::ReceiveVolumeRequest>>,
    ) -> Result<Response<wire::ReceiveVolumeResponse>, Status> {
        let peer = peer_of(&request)?;
        self.receive(peer, request.into_inner()).await?;
        Ok(Response::new(wire::ReceiveVolumeResponse {}))
    }
}

/// Runs disk I/O on a blocking thread, and converts its error.
async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, VolumeStepError> + Send + 'static,
) -> Result<T, Status> {
    Ok(proto::blocking(work).await?)
}

fn cancelled() -> Status {
    VolumeStepError::Cancelled.into()
}

fn required<T>(field: Option<T>, name: &str) -> Result<T, Status> {
    field.ok_or_else(|| Status::invalid_argument(format!("the request has no {name}")))
}

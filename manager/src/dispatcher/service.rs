//! The dispatcher's RPCs.

use super::{
    attachments,
    containers::{Containers, Inputs},
    hub::Hub,
    logs::LogBroker,
    network_questions::NetworkQuestions,
    registration,
    session::Session,
};
use crate::{
    caller::{caller_node, caller_of},
    clock::Clock,
    consensus::{leadership::Leadership, store::Store},
    rpc::{forward::Via, status::leader_changing},
};
use futures::StreamExt;
use proto::{
    feature_level::FEATURE_LEVEL,
    wire::{
        AgentMessage, AttachContainerRequest, AttachContainerResponse, DetachContainersRequest,
        DetachContainersResponse, ManagerMessage, PublishLogsRequest, PublishLogsResponse, Registered,
        ServedOutput, agent_message, dispatcher_server, manager_message::Kind,
    },
};
use std::{
    future::ready,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status, Streaming};
use tracing::{Instrument, info_span};

/// Messages to an agent that may wait for it to read them.
const OUTBOUND_WAITING: usize = 64;
/// An agent that does not register in this time is hung up on.
const REGISTER_TIME_MAX: Duration = Duration::from_secs(10);

/// Answers agents.
#[derive(Clone)]
pub struct DispatcherService {
    /// The state.
    pub store: Store,
    /// Whether this manager leads.
    pub leadership: Leadership,
    /// The sessions.
    pub hub: Hub,
    /// The log streams that are open.
    pub logs: LogBroker,
    /// What nodes are asked about networks.
    pub questions: NetworkQuestions,
    /// Who does something with a container.
    pub containers: Containers,
    /// The leader's clock.
    pub clock: Clock,
    /// Numbers the sessions.
    pub numbers: Arc<AtomicU64>,
}

impl DispatcherService {
    /// The service for a listener.
    pub fn server(self) -> dispatcher_server::DispatcherServer<Self> {
        dispatcher_server::DispatcherServer::new(self)
    }
}

#[proto::rpc_service]
impl dispatcher_server::Dispatcher for DispatcherService {
    type SessionStream = ReceiverStream<Result<ManagerMessage, Status>>;
    type ServeContainerStream = Inputs;

    async fn session(
        &self,
        request: Request<Streaming<AgentMessage>>,
    ) -> Result<Response<Self::SessionStream>, Status> {
        let caller = caller_of(&request)?;
        let node = caller_node(&request)?;
        let via = request.extensions().get::<Via>().map(|via| via.0);
        let term = self.leadership.my_term().ok_or_else(leader_changing)?;
        let mut inbound = request.into_inner();
        let first = tokio::time::timeout(REGISTER_TIME_MAX, inbound.message())
            .await
            .map_err(|_| Status::deadline_exceeded("the agent did not register"))??;
        let Some(AgentMessage { kind: Some(agent_message::Kind::Register(register)) }) = first else {
            return Err(Status::invalid_argument("the first message of a session must be the registration"));
        };
        registration::record(&self.store, self.clock, node, &caller, register).await?;
        let (period, generation) = match self.store.snapshot().cluster() {
            Some(cluster) if self.leadership.my_term() == Some(term) => {
                (cluster.spec.heartbeat_period, cluster.generation.number)
            }
            // Opened now, the session would be one of a leadership that knows nothing of it.
            _ => return Err(leader_changing()),
        };

        let number = self.numbers.fetch_add(1, Ordering::Relaxed);
        let (messages, outbound) = mpsc::channel(OUTBOUND_WAITING);
        // Queued before the hub knows the session, so that no query can precede it.
        let heartbeat_period_ms = u64::try_from(period.as_millis()).unwrap_or(u64::MAX);
        let registered =
            Kind::Registered(Registered { heartbeat_period_ms, generation, feature_level: FEATURE_LEVEL });
        messages.try_send(Ok(ManagerMessage { kind: Some(registered) })).expect("the queue is new");
        let seat = self.hub.open(node, via, number, messages.clone(), self.clock.now());
        self.containers.serves(node, number);
        let session = Session { service: self.clone(), node, number, term, period, seat, messages };
        let span = info_span!("session", %node, number);
        tokio::spawn(session.run(inbound).instrument(span));
        Ok(Response::new(ReceiverStream::new(outbound)))
    }

    async fn publish_logs(
        &self,
        request: Request<Streaming<PublishLogsRequest>>,
    ) -> Result<Response<PublishLogsResponse>, Status> {
        let node = caller_node(&request)?;
        let mut messages = request.into_inner();
        let Some(PublishLogsRequest { demand_id, mut chunk, .. }) = messages.message().await? else {
            return Err(Status::invalid_argument("the first message must identify the subscription"));
        };
        if self.logs.searches.relay(node, &demand_id, &mut messages).await {
            return Ok(Response::new(PublishLogsResponse {}));
        }
        let part = self.logs.part(demand_id.clone(), node);
        loop {
            if let Some(chunk) = chunk.take()
                && !self.logs.deliver(&demand_id, node, chunk).await
            {
                return Err(Status::cancelled("the log subscription is closed"));
            }
            match messages.message().await? {
                Some(message) => chunk = message.chunk,
                None => break,
            }
        }
        part.complete();
        Ok(Response::new(PublishLogsResponse {}))
    }

    async fn serve_container(
        &self,
        request: Request<Streaming<ServedOutput>>,
    ) -> Result<Response<Self::ServeContainerStream>, Status> {
        let node = caller_node(&request)?;
        let mut outputs = request.into_inner();
        let Some(ServedOutput { demand_id, .. }) = outputs.message().await? else {
            return Err(Status::invalid_argument("the first message must identify the request"));
        };
        let outputs = outputs.filter_map(|said| ready(said.map(|said| said.output).transpose()));
        let inputs = self.containers.answered(&demand_id, node, Box::pin(outputs));
        inputs.map(Response::new).ok_or_else(|| Status::cancelled("the request is no longer pending"))
    }

    async fn attach_container(
        &self,
        request: Request<AttachContainerRequest>,
    ) -> Result<Response<AttachContainerResponse>, Status> {
        let node = caller_node(&request)?;
        attachments::attach(&self.store, self.clock, node, request.into_inner()).await.map(Response::new)
    }

    async fn detach_containers(
        &self,
        request: Request<DetachContainersRequest>,
    ) -> Result<Response<DetachContainersResponse>, Status> {
        let node = caller_node(&request)?;
        attachments::detach(&self.store, node, request.into_inner()).await.map(Response::new)
    }
}

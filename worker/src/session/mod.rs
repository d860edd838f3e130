//! Agent sessions: keeps the node connected by opening one session after another, with any reachable manager.
//!
//! ```text
//!            .---------- back-off ----------.
//!            v                              |
//! dial -> register -> registered -> exchange '-> (the stream ends, a fault, a gap)
//!                                      '-------> goodbye, when the daemon stops
//! ```

mod convert;
mod data_path;
pub(crate) mod description;
mod edge;
mod exchange;
mod idle_tasks;
pub(crate) mod network_checks;
mod new_connections;
mod usage;

use crate::{
    board::Board,
    config::Jitter,
    connector::{ConnectError, Connector},
    containers::Containers,
    data_path::DataPathStore,
    executor::{Node, credentials::CredentialStore, secrets::SecretStore},
    ledger::LedgerError,
    network::networks::Networks,
    standalone::{StandaloneContainers, uplink::Uplink},
};
use exchange::Exchange;
use network_checks::NetworkChecks;
use proto::{
    error_chain::Chain,
    feature_level::OutdatedPeer,
    model::{DiskCondition, GenericResources, NodeDescription},
    wire::{
        AgentMessage, ManagerMessage, Register, Registered, ReportReplicasRequest, agent_message,
        dispatcher_client::DispatcherClient, manager_message, replica_reports_client::ReplicaReportsClient,
    },
};
use std::sync::atomic::{AtomicBool, Ordering};
use std::{
    collections::BTreeSet,
    future::Future,
    sync::Arc,
    time::{Duration, SystemTime},
};
use tokio::{
    sync::{mpsc, watch},
    time::{Instant, sleep, timeout},
};
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::CancellationToken;
use tonic::{Code, Status, Streaming, transport::Channel};
use tracing::{Instrument, debug, info, info_span, warn};
use worker_core::{
    agent::{Event, Report},
    backoff::Backoff,
    edge::configuration::NoFullUpdate,
    tables::UnknownNetwork,
};

/// How long a manager may take to answer a call or a registration.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);

/// A session this long was a success: if it ends, the next one is tried at once.
const LONG: Duration = Duration::from_secs(10);

/// After this long without a session the managers may have taken the node for lost. They wait for a day.
const AWAY: Duration = Duration::from_secs(3600);

/// Messages that may wait to be sent. The agent has one report under way at a time, and heartbeats
/// say nothing new.
const OUTBOUND_MAX: usize = 16;

/// The largest message taken: a full set of some ten thousand tasks.
const MESSAGE_BYTES_MAX: usize = 64 << 20;

/// What a session brings.
pub(crate) enum Incoming {
    /// A manager took the registration; this line leads to it.
    Up(Line),
    /// Something for the agent.
    Told(Event),
}

/// A way to the manager at the other end of a session.
#[derive(Debug, Clone)]
pub(crate) struct Line {
    outbound: mpsc::Sender<AgentMessage>,
    end: CancellationToken,
}

impl Line {
    /// Sends a report. If it can't be sent now, its acknowledgement stays away and it is sent again.
    pub(crate) fn report(&self, report: &Report) {
        if self.outbound.try_send(convert::report(report)).is_err() {
            debug!(sequence = report.sequence, "cannot send status report; retrying");
        }
    }

    /// Ends the session, so that a new one begins with everything.
    pub(crate) fn end(&self) {
        self.end.cancel();
    }
}

/// Why a session ended.
#[derive(Debug)]
enum End {
    /// The daemon stops.
    Stopped,
    /// The manager closed it, or something was missed in it.
    Over,
}

/// What went wrong with a session.
#[derive(Debug, thiserror::Error)]
enum SessionError {
    #[error("cannot reach a manager")]
    Connect(#[source] ConnectError),
    #[error("the manager did not {what} within {ANSWER_TIMEOUT:?}")]
    Timeout { what: &'static str },
    #[error("the manager rejected the session")]
    Refused(#[source] Status),
    #[error("this node no longer follows this manager")]
    Overtaken(#[source] ConnectError),
    #[error("the manager's first message was not a registration response; it may run a different version")]
    NotRegistered,
    #[error("the session was interrupted")]
    Broken(#[source] Status),
    #[error("the manager sent a message that this version does not support; nothing was changed")]
    Malformed(#[source] proto::convert::WireError),
    #[error("missed a message from the manager; starting a new session")]
    Missed(#[source] UnknownNetwork),
    #[error("missed a message from the manager; starting a new session")]
    MissedEdge(#[source] NoFullUpdate),
    #[error("cannot persist the cluster's data path")]
    Store(#[source] LedgerError),
}

/// Keeps this node in touch with the managers.
pub(crate) struct Sessions {
    /// The way to them.
    pub connector: Arc<dyn Connector>,
    /// What the node says of itself.
    pub description: NodeDescription,
    /// Whether the last leader ran a release before 0.4.
    pub is_leader_outdated: AtomicBool,
    /// For the back-off.
    pub jitter: Jitter,
    /// Takes what they say.
    pub incoming: mpsc::Sender<Incoming>,
    /// For answering demands for logs.
    pub board: Board,
    /// For answering questions about networks.
    pub checks: NetworkChecks,
    /// For those who want something of a container.
    pub containers: Containers,
    /// For their addresses, which managers may have given up while the node was away.
    pub own: StandaloneContainers,
    /// How the node's disks are.
    pub disk: watch::Receiver<DiskCondition>,
    /// The programs beside it that have volumes, once they are known.
    pub volume_plugins: watch::Receiver<Option<BTreeSet<String>>>,
    /// What it has for tasks besides processors and memory.
    pub generic: watch::Receiver<GenericResources>,
    /// The node whose network applies the node access setting.
    pub node: Arc<Node>,
    /// Takes what they say of networks.
    pub networks: Arc<Networks>,
    /// Takes what they say of secrets and configs.
    pub payloads: Arc<SecretStore>,
    /// Takes the logins of registries that come with tasks.
    pub registry_logins: Arc<CredentialStore>,
    /// Lets others ask the managers while there is a session.
    pub uplink: Uplink,
    /// Persists the data path.
    pub data_path: Arc<DataPathStore>,
}

impl Sessions {
    /// Holds one session after another until told to stop, then says goodbye.
    pub(crate) async fn run(self, stop: CancellationToken) {
        let mut backoff = Backoff::default();
        let mut heard_until: Option<SystemTime> = None;
        while !stop.is_cancelled() {
            let mut up_since = None;
            let (begun, awake) = (SystemTime::now(), Instant::now());
            let was_away =
                !heard_until.is_some_and(|until| until.elapsed().is_ok_and(|silence| silence < AWAY));
            let session = self.session(&stop, was_away, &mut up_since);
            let ended = session.instrument(info_span!("session")).await;
            if up_since.is_some() {
                // A machine that slept meanwhile has heard nothing.
                heard_until = Some(begun + awake.elapsed());
            }
            self.uplink.set(None);
            // Whoever takes it is gone only if the daemon is ending.
            let _ = self.incoming.send(Incoming::Told(Event::SessionDown)).await;
            match ended {
                Ok(End::Stopped) => return,
                Ok(End::Over) => info!("session ended"),
                Err(error) => {
                    if let SessionError::Refused(refusal) = &error {
                        self.connector.on_refusal(refusal);
                        if matches!(refusal.code(), Code::PermissionDenied | Code::Unauthenticated) {
                            let _ = self.incoming.send(Incoming::Told(Event::SessionDenied)).await;
                        }
                    }
                    warn!(error = %Chain(&error), "no session with the managers");
                }
            }
            if up_since.is_some_and(|since: Instant| since.elapsed() >= LONG) {
                backoff.reset();
                continue;
            }
            tokio::select! {
                () = sleep(backoff.after_failure((self.jitter)())) => {}
                () = stop.cancelled() => {}
            }
        }
    }

    async fn session(
        &self,
        stop: &CancellationToken,
        was_away: bool,
        up_since: &mut Option<Instant>,
    ) -> Result<End, SessionError> {
        let registration = async {
            let channel = self.channel().await?;
            if was_away {
                self.own.claim_places(channel.clone()).await;
            }
            let (exchange, line, hold) = self.register(channel).await?;
            if !self.connector.on_heartbeat_period(exchange.heartbeat_period) {
                return Ok((exchange, line, hold));
            }
            drop((exchange, line));
            let (exchange, line, again) = self.register(self.channel().await?).await?;
            Ok((exchange, line, hold.max(again)))
        };
        let (mut exchange, line, hold) = tokio::select! {
            registered = registration => registered?,
            () = stop.cancelled() => return Ok(End::Stopped),
        };
        exchange.hold_until = Instant::now() + hold;
        *up_since = Some(Instant::now());
        self.networks.heartbeat_period.send_replace(exchange.heartbeat_period);
        info!(heartbeat = ?exchange.heartbeat_period, "session with the managers established");
        if self.incoming.send(Incoming::Up(line)).await.is_err() {
            return Ok(End::Stopped);
        }
        if !hold.is_zero() {
            // Whoever takes it is gone only if the daemon is ending.
            let _ = self.incoming.send(Incoming::Told(Event::Hold { span: hold })).await;
        }
        exchange.run(stop).await
    }

    async fn channel(&self) -> Result<Channel, SessionError> {
        answered("answer", self.connector.channel()).await?.map_err(SessionError::Connect)
    }

    async fn register(&self, channel: Channel) -> Result<(Exchange, Line, Duration), SessionError> {
        // Each registration would make the node ready, and get it tasks that never start.
        if self.is_leader_outdated.load(Ordering::Relaxed) {
            self.check_leader(&channel).await?;
        }
        let mut client = DispatcherClient::new(channel.clone()).max_decoding_message_size(MESSAGE_BYTES_MAX);
        let (outbound, to_send) = mpsc::channel(OUTBOUND_MAX);
        let description = NodeDescription {
            certificate_issuer: self.connector.certificate_issuer(),
            feature_level: self.connector.feature_level(),
            disk: self.disk.borrow().clone(),
            generic: self.generic.borrow().clone(),
            is_shutting_down: self.node.is_host_stopping.load(Ordering::SeqCst),
            ..self.description.clone()
        };
        let register = Register {
            description: Some((&description).into()),
            advertise_addr: self.connector.advertise_addr().unwrap_or_default(),
            serves_containers: true,
        };
        // The channel was just made and holds several messages.
        let _ = outbound.try_send(message(agent_message::Kind::Register(register)));
        let call = client.session(ReceiverStream::new(to_send));
        let mut inbound =
            answered("accept the session", call).await?.map_err(SessionError::Refused)?.into_inner();
        let Registered { heartbeat_period_ms, generation, feature_level } =
            answered("accept the registration", registered(&mut inbound)).await??;
        if feature_level == 0 {
            self.check_leader(&channel).await?;
        }
        // A period of zero would leave no time for anything else.
        let heartbeat_period = Duration::from_millis(heartbeat_period_ms.max(1));
        let hold = self.connector.on_generation(generation).map_err(SessionError::Overtaken)?;
        self.uplink.set(Some(channel.clone()));
        let line = Line { outbound: outbound.clone(), end: CancellationToken::new() };
        let exchange = Exchange::new(self, channel, inbound, outbound, line.end.clone(), heartbeat_period);
        Ok((exchange, line, hold))
    }

    /// Rejects a leader before 0.4, which sends no feature level either. It lacks this RPC, which stores no malformed report.
    async fn check_leader(&self, channel: &Channel) -> Result<(), SessionError> {
        let malformed = ReportReplicasRequest { report_json: "?".to_owned(), ..Default::default() };
        let mut client = ReplicaReportsClient::new(channel.clone());
        let response = answered("report its version", client.report_replicas(malformed)).await?;
        let is_outdated = response
            .is_err_and(|status| matches!(status.code(), Code::Unimplemented | Code::PermissionDenied));
        self.is_leader_outdated.store(is_outdated, Ordering::Relaxed);
        if is_outdated { Err(SessionError::Refused(OutdatedPeer("the leader").into())) } else { Ok(()) }
    }
}

/// The first message of a manager: how often it wants to hear of us, and how often its cluster was founded anew.
async fn registered(inbound: &mut Streaming<ManagerMessage>) -> Result<Registered, SessionError> {
    match inbound.message().await.map_err(SessionError::Refused)?.and_then(|message| message.kind) {
        Some(manager_message::Kind::Registered(registered)) => Ok(registered),
        _ => Err(SessionError::NotRegistered),
    }
}

async fn answered<T>(what: &'static str, answer: impl Future<Output = T>) -> Result<T, SessionError> {
    timeout(ANSWER_TIMEOUT, answer).await.map_err(|_| SessionError::Timeout { what })
}

fn message(kind: agent_message::Kind) -> AgentMessage {
    AgentMessage { kind: Some(kind) }
}

//! One agent's session: assignments go out, reports come in.

use super::{
    edge_updates::SentEdge,
    hub::{Outbound, Seat},
    loads, registration, reports,
    service::DispatcherService,
};
use manager_core::queries::dependencies::names_of_dependencies;
use manager_core::{
    dispatch::{assignments::SentAssignments, edge_proxies::has_proxy, network_acks::NetworkAcks},
    encryption::SentDataPath,
    queries::credentials::login_for,
    state::{State, Transaction},
};
use proto::model::stack::DEPENDENCIES_LABEL;
use proto::{
    model::{CarriedOut, DesiredState, NodeId, Role, Task, TaskState, Timestamp, TunnelReport},
    wire::{
        self, AgentMessage, Heartbeat, ManagerMessage, ManagerPeer, StatusAck, StatusReport, agent_message,
        manager_message::Kind,
    },
};
use std::{convert::Infallible, sync::Arc, time::Duration};
use tokio::time::sleep;
use tonic::{Status, Streaming};
use tracing::{debug, info, warn};

/// A session that is open.
pub(super) struct Session {
    pub service: DispatcherService,
    pub node: NodeId,
    pub number: u64,
    /// The leadership it belongs to; it ends with it.
    pub term: u64,
    /// How often the agent is told to be heard.
    pub period: Duration,
    pub seat: Seat,
    pub messages: Outbound,
}

/// Why a session ended.
#[derive(Debug, thiserror::Error)]
enum End {
    #[error("the agent closed the session")]
    HungUp,
    #[error("the agent's daemon is restarting")]
    Goodbye,
    #[error("the connection was lost: {}", .0.message())]
    Lost(#[from] Status),
    #[error("the agent opened another session, or this manager is closing all sessions")]
    Dismissed,
    #[error("the node was removed")]
    Removed,
    #[error("another manager is the leader")]
    NotLeader,
    #[error("the heartbeat period changed; agents must register again")]
    NewPeriod,
    #[error("cannot store the status report: {0}")]
    Report(crate::consensus::store::ProposeError),
}

/// What the agent was told so far.
#[derive(Default)]
struct Sent {
    tasks: SentAssignments,
    under_way: NetworkAcks,
    managers: Option<wire::ManagerList>,
    /// The last demand, without its routed services.
    usage: wire::UsageDemand,
    /// The routed services of the last demand. The list is shared with `edge`, so an unchanged one compares by pointer.
    routed: Arc<Vec<String>>,
    data_path: SentDataPath,
    edge: SentEdge,
}

impl Session {
    pub async fn run(self, inbound: Streaming<AgentMessage>) {
        info!("session opened");
        let end = tokio::select! {
            Err(end) = self.converse(inbound) => end,
            // Whatever these two cut short, the agent repeats in its next session.
            () = self.seat.dismissed.cancelled() => End::Dismissed,
            () = self.service.leadership.my_term_changed(Some(self.term)) => End::NotLeader,
        };
        self.service.hub.close(self.node, self.number, self.service.clock.now());
        self.service.logs.forget_session(self.node, self.number);
        self.service.questions.forget_session(self.node, self.number);
        self.service.containers.forget_session(self.node, self.number);
        info!(reason = %end, "session closed");
    }

    async fn converse(&self, mut inbound: Streaming<AgentMessage>) -> Result<Infallible, End> {
        let mut sent = Sent::default();
        loop {
            let again = self.send_assignments(&mut sent).await?;
            self.listen(&mut inbound, &mut sent, again).await?;
        }
    }

    /// Hears the agent until there may be something to tell it, which nothing that it says leads to by itself.
    async fn listen(
        &self,
        inbound: &mut Streaming<AgentMessage>,
        sent: &mut Sent,
        until: Option<Timestamp>,
    ) -> Result<(), End> {
        loop {
            tokio::select! {
                // Cancel safe: a permit that was not taken stays for the next time.
                () = self.seat.wake.notified() => return Ok(()),
                () = self.wait_until(until) => return Ok(()),
                // Cancel safe: tonic keeps a half-read message in the stream.
                message = inbound.message() => self.handle_message(message, sent).await?,
            }
        }
    }

    async fn wait_until(&self, when: Option<Timestamp>) {
        match when {
            Some(when) => sleep(when.since(self.service.clock.now())).await,
            None => std::future::pending().await,
        }
    }

    /// Tells the agent what it does not know yet; says when there may be more.
    async fn send_assignments(&self, sent: &mut Sent) -> Result<Option<Timestamp>, End> {
        loop {
            let again = self.tell_once(sent).await?;
            if !sent.tasks.has_more() {
                return Ok(again);
            }
        }
    }

    /// Tells the agent as much as fits into a message.
    async fn tell_once(&self, sent: &mut Sent) -> Result<Option<Timestamp>, End> {
        let (news, again) = {
            let _turn = self.attending(self.service.hub.turns.take()).await;
            self.news(sent)?
        };
        for kind in news {
            self.say(kind).await?;
        }
        Ok(again)
    }

    /// What the agent does not know yet, as much as fits into a message; and when there may be more.
    fn news(&self, sent: &mut Sent) -> Result<(Vec<Kind>, Option<Timestamp>), End> {
        let (news, now) = (self.seat.news(), self.service.clock.now());
        let (state, tables) = self.service.hub.newest(&self.service.store, now);
        let Some(node) = state.node(self.node) else { return Err(End::Removed) };
        if state.cluster().is_some_and(|cluster| cluster.spec.heartbeat_period != self.period) {
            return Err(End::NewPeriod);
        }
        // Both precede the assignments of the same state: a network must not start unencrypted, and a canary's weight must be in
        // effect before its task serves.
        let data_path = sent.data_path.update(&self.service.hub.data_paths(&state), self.node);
        let mut said = Vec::from_iter(data_path.map(Kind::DataPath));
        said.extend(self.edge_updates(&state, sent).into_iter().map(Kind::Edge));
        said.extend(managers_to_tell(&state, self.node, node.spec.role, sent));
        said.extend(self.loads_to_ask_for(&state, sent));
        let (held, again) = self.service.hub.held(self.node, now);
        let told = sent.tasks.tell(&state, &tables, self.node, &news, |task| held.contains(&task));
        let reached = match &told {
            Some(told) if told.tell_of_networks() => {
                sent.under_way.told(told.sequence, state.version());
                None
            }
            _ => sent.under_way.nothing_to_tell(state.version()),
        };
        if let Some(reached) = reached {
            self.service.hub.carried_out(self.node, &reached);
        }
        if let Some(assignments) = told {
            debug!(
                put = assignments.put.len(),
                remove = assignments.remove.len(),
                networks = assignments.networks.len(),
                payloads = assignments.payloads.len(),
                full = assignments.full,
                "assignments"
            );
            for task in assignments.put.iter().filter(|task| task.desired > DesiredState::Running) {
                let silent = self.service.hub.silent(self.node, task.id);
                if !silent.is_empty() {
                    warn!(task = %task.id, ?silent, "stopping a task before all nodes confirmed its removal from load balancing");
                }
            }
            let message = wire::Assignments {
                full: assignments.full,
                sequence: assignments.sequence,
                put: assignments.put.iter().map(|task| told_task(&state, task)).collect(),
                remove: assignments.remove.iter().map(ToString::to_string).collect(),
                networks: assignments.networks.iter().map(wire::NetworkUpdate::from).collect(),
                remove_networks: assignments.remove_networks.iter().map(ToString::to_string).collect(),
                payloads: assignments.payloads.iter().map(wire::PayloadDelivery::from).collect(),
                remove_payloads: assignments.remove_payloads.iter().map(|&key| key.into()).collect(),
                stops_unhealthy: state.has_gradual_releases(),
            };
            said.push(Kind::Assignments(message));
        }
        Ok((said, again))
    }

    /// Returns the change of the proxies' configuration. It has private keys, so a node holds it only while it has a proxy.
    fn edge_updates(&self, state: &State, sent: &mut Sent) -> Vec<wire::EdgeUpdate> {
        let hub = &self.service.hub;
        if has_proxy(state, self.node) {
            return sent.edge.update(hub.edge_config(state, self.node, self.number));
        }
        let Some(withdrawal) = sent.edge.withdraw() else { return Vec::new() };
        hub.edges.unsubscribe(self.node, self.number);
        vec![withdrawal]
    }

    /// Returns the usage that the agent is to report, if that has changed.
    fn loads_to_ask_for(&self, state: &State, sent: &mut Sent) -> Option<Kind> {
        let usage = loads::demand(state, self.node);
        let routed = std::mem::replace(&mut sent.routed, sent.edge.routed_services().clone());
        (sent.usage != usage || routed != sent.routed).then(|| {
            sent.usage = usage.clone();
            Kind::Usage(loads::with_requests(usage, &sent.routed))
        })
    }

    async fn handle_message(
        &self,
        message: Result<Option<AgentMessage>, Status>,
        sent: &mut Sent,
    ) -> Result<(), End> {
        let message = message?.ok_or(End::HungUp)?;
        self.service.hub.heard(self.node, self.service.clock.now(), self.period);
        match message.kind {
            Some(agent_message::Kind::Report(report)) => self.take_report(report).await,
            Some(agent_message::Kind::NetworkFindings(findings)) => {
                self.service.questions.answered(self.node, findings);
                Ok(())
            }
            Some(agent_message::Kind::Usage(report)) => {
                let (state, now) = (self.service.store.snapshot(), self.service.clock.now());
                self.service.hub.responses().record(&state, self.node, &report.requests, now);
                self.service.hub.loads().heard(&state, self.node, report, now);
                Ok(())
            }
            Some(agent_message::Kind::Edge(ack)) => {
                self.service.hub.edges.acknowledge(self.node, self.number, ack.version);
                Ok(())
            }
            Some(agent_message::Kind::Tunnel(report)) => {
                match TunnelReport::try_from(report) {
                    Ok(report) => self.service.hub.tunnels().record(self.node, self.number, report),
                    Err(error) => warn!(%error, "malformed tunnel report ignored"),
                }
                Ok(())
            }
            Some(agent_message::Kind::Awaited(said)) => {
                let hub = &self.service.hub;
                let (_, tables) = hub.newest(&self.service.store, self.service.clock.now());
                hub.awaited().heard(&tables, self.node, &said);
                Ok(())
            }
            Some(agent_message::Kind::Goodbye(goodbye)) => {
                self.service.hub.goodbye(self.node, goodbye.disk_failed);
                Err(End::Goodbye)
            }
            Some(agent_message::Kind::CarriedOut(said)) => {
                self.take_carried_out(said, sent);
                Ok(())
            }
            Some(agent_message::Kind::Heartbeat(heartbeat)) => {
                self.take_heartbeat(heartbeat).await;
                // A service that begins to follow its load wakes nobody.
                match self.loads_to_ask_for(&self.service.store.latest(), sent) {
                    Some(usage) => self.say(usage).await,
                    None => Ok(()),
                }
            }
            // A second registration changes nothing.
            Some(agent_message::Kind::Register(_)) | None => Ok(()),
        }
    }

    /// Notes what has changed of the node, such as its disks.
    async fn take_heartbeat(&self, heartbeat: Heartbeat) {
        self.service.hub.set_certificate(self.node, heartbeat.certificate);
        if heartbeat.volumes_stale {
            self.service.hub.stale_volumes.insert(self.node);
        }
        let noted = registration::record_heartbeat(&self.service.store, self.node, heartbeat);
        if let Err(status) = self.attending(noted).await {
            // The next heartbeat says it again.
            debug!(reason = status.message(), "cannot store the node update from a heartbeat yet");
        }
    }

    fn take_carried_out(&self, said: wire::CarriedOut, sent: &mut Sent) {
        match CarriedOut::try_from(said) {
            Ok(said) => {
                for reached in sent.under_way.carried_out(said) {
                    self.service.hub.carried_out(self.node, &reached);
                }
            }
            // Stops that concern its networks take their time then.
            Err(error) => warn!(%error, "malformed network report ignored"),
        }
    }

    /// Does something for the node before it is heard again. That this manager takes long is no fault of the node.
    async fn attending<T>(&self, work: impl Future<Output = T>) -> T {
        let mut work = std::pin::pin!(work);
        loop {
            tokio::select! {
                done = &mut work => return done,
                () = sleep(self.period) => self.service.hub.heard(self.node, self.service.clock.now(), self.period),
            }
        }
    }

    /// Writes a report down and acknowledges it.
    async fn take_report(&self, report: StatusReport) -> Result<(), End> {
        // Thousands of reports may wait to be written, each of which would keep a state of its own in memory.
        let changes = reports::changes(&self.service.store.latest(), self.node, report.tasks);
        if !changes.is_empty() {
            self.attending(self.service.store.propose(Transaction::of(changes)))
                .await
                .map_err(End::Report)?;
        }
        self.say(Kind::Ack(StatusAck { sequence: report.sequence })).await
    }

    async fn say(&self, kind: Kind) -> Result<(), End> {
        self.messages.send(Ok(ManagerMessage { kind: Some(kind) })).await.map_err(|_| End::HungUp)
    }
}

/// Returns the managers, the node's role and the cluster settings that it applies, if any changed since the last message.
fn managers_to_tell(state: &State, node: NodeId, role: Role, sent: &mut Sent) -> Option<Kind> {
    let managers = wire::ManagerList {
        managers: managers_of(state),
        role: wire::Role::from(role).into(),
        roots_pem: state.cluster().map(|cluster| cluster.trusted_roots()).unwrap_or_default(),
        node_access: state.cluster().is_some_and(|cluster| cluster.spec.node_access),
        log_retention: state.cluster().map(|cluster| cluster.spec.log_retention.into()),
        reboot_boot_id: manager_core::reboots::ordered(state, node).unwrap_or_default().to_owned(),
    };
    (sent.managers.as_ref() != Some(&managers)).then(|| {
        sent.managers = Some(managers.clone());
        Kind::Managers(managers)
    })
}

fn managers_of(state: &State) -> Vec<ManagerPeer> {
    let peer = |node: &Arc<proto::model::Node>| {
        Some(ManagerPeer { node_id: node.id.to_string(), addr: node.manager.as_ref()?.addr.clone() })
    };
    state.managers().filter_map(peer).collect()
}

/// A task as its node is told of it: with what the registry wants to know, while the image may still be pulled.
fn told_task(state: &State, task: &Task) -> wire::Task {
    let may_pull = task.status.state < TaskState::Running;
    let registry_login = login_for(state, task).filter(|_| may_pull).map(Into::into);
    let mut sent = wire::Task { registry_login, ..task.into() };
    let dependencies = Vec::from_iter(names_of_dependencies(state, &task.spec));
    if let Some(spec) = sent.spec.as_mut().filter(|_| !dependencies.is_empty()) {
        spec.labels.insert(DEPENDENCIES_LABEL.to_owned(), dependencies.join(","));
    }
    sent
}

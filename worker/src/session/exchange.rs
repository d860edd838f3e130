//! A session that is up: heartbeats and reports go out, wishes and demands come in.

use super::{
    End, Incoming, SessionError, Sessions, convert, data_path::DataPathSession, edge::EdgeSession, message,
    usage::Meter,
};
use crate::{
    board::Board,
    connector::Connector,
    containers::Containers,
    executor::{Node, credentials::CredentialStore, secrets::SecretStore},
    logs::Demands,
    network::networks::Networks,
    session::network_checks::NetworkChecks,
};
use proto::{
    aligned_timer::ticks,
    model::{DiskCondition, GenericResources},
    wire::{
        AgentMessage, AwaitedServices, Goodbye, Heartbeat, ManagerMessage, NetworkQuestion, PluginNames,
        agent_message, manager_message,
    },
};
use std::{
    collections::BTreeSet,
    future::pending,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};
use tokio::{
    sync::{mpsc, watch},
    task::JoinSet,
    time::{Instant, sleep_until, timeout},
};
use tokio_util::sync::CancellationToken;
use tonic::{Streaming, transport::Channel};
use tracing::debug;
use worker_core::{acknowledgement::Acknowledgement, agent::Event};

/// How long the manager may take to close a session that we said goodbye in.
const GOODBYE_TIMEOUT: Duration = Duration::from_secs(1);

/// One session with one manager.
pub(super) struct Exchange {
    pub heartbeat_period: Duration,
    /// Until when networks stay that the managers don't name.
    pub hold_until: Instant,
    inbound: Streaming<ManagerMessage>,
    outbound: mpsc::Sender<AgentMessage>,
    end: CancellationToken,
    incoming: mpsc::Sender<Incoming>,
    connector: Arc<dyn Connector>,
    channel: Channel,
    demands: Demands,
    containers: Containers,
    checks: NetworkChecks,
    meter: Meter,
    /// Questions that are being answered.
    answering: JoinSet<()>,
    disk: watch::Receiver<DiskCondition>,
    volume_plugins: watch::Receiver<Option<BTreeSet<String>>>,
    generic: watch::Receiver<GenericResources>,
    node: Arc<Node>,
    networks: Arc<Networks>,
    payloads: Arc<SecretStore>,
    registry_logins: Arc<CredentialStore>,
    acknowledgement: Acknowledgement,
    edge: EdgeSession,
    data_path: DataPathSession,
}

impl Exchange {
    pub(super) fn new(
        sessions: &Sessions,
        channel: Channel,
        inbound: Streaming<ManagerMessage>,
        outbound: mpsc::Sender<AgentMessage>,
        end: CancellationToken,
        heartbeat_period: Duration,
    ) -> Self {
        let board: Board = sessions.board.clone();
        let meter = Meter::start(sessions.containers.clone(), sessions.checks.clone(), outbound.clone());
        Self {
            meter,
            heartbeat_period,
            hold_until: Instant::now(),
            inbound,
            outbound,
            end,
            incoming: sessions.incoming.clone(),
            connector: sessions.connector.clone(),
            demands: Demands::new(channel.clone(), board),
            channel,
            containers: sessions.containers.clone(),
            checks: sessions.checks.clone(),
            answering: JoinSet::new(),
            disk: sessions.disk.clone(),
            volume_plugins: sessions.volume_plugins.clone(),
            generic: sessions.generic.clone(),
            node: sessions.node.clone(),
            networks: sessions.networks.clone(),
            payloads: sessions.payloads.clone(),
            registry_logins: sessions.registry_logins.clone(),
            acknowledgement: Acknowledgement::default(),
            edge: EdgeSession::new(sessions.node.proxies.clone()),
            data_path: DataPathSession::new(sessions.node.clone(), sessions.data_path.clone()),
        }
    }

    /// Talks until one side ends it. Logs that are being sent end with it.
    pub(super) async fn run(&mut self, stop: &CancellationToken) -> Result<End, SessionError> {
        let mut heartbeat = ticks(self.heartbeat_period);
        let mut carried_out = self.node.proxies.carried_out();
        loop {
            self.acknowledgement.reached(&carried_out.borrow_and_update());
            let retry_at = self.data_path.retry_at();
            tokio::select! {
                // Cancel-safe: a message is taken from the stream only when this arm completes.
                received = self.inbound.message() => match received.map_err(SessionError::Broken)? {
                    Some(message) => self.take(message).await?,
                    None => return Ok(End::Over),
                },
                // A lost tick is made up for by the next one.
                _ = heartbeat.tick() => self.send_heartbeat(),
                // A full disk is told at once. Fails only when the sender is gone, which `self.containers` holds.
                _ = self.disk.changed() => self.send_heartbeat(),
                // So is a plugin that came or went; its sender is held there as well.
                _ = self.volume_plugins.changed() => self.send_heartbeat(),
                // And a device.
                _ = self.generic.changed() => self.send_heartbeat(),
                // Fails only when the sender is gone, which `self` holds.
                _ = carried_out.changed() => {}
                // Cancel-safe: the word is taken only when there is a place for it.
                () = send_word(&mut self.acknowledgement, &self.outbound) => {}
                // Cancel-safe for the same reason, like the next one.
                () = self.edge.send_next(&self.outbound) => {}
                () = self.data_path.send_report(&self.outbound) => {}
                () = sleep_until(retry_at.unwrap_or_else(Instant::now)), if retry_at.is_some() => self.data_path.apply().await?,
                // Cancel-safe: services are taken only when this arm completes. If they can't be named now, clients try again.
                awaited = self.containers.awaited() => {
                    let service_ids = awaited.iter().map(ToString::to_string).collect();
                    self.send(agent_message::Kind::Awaited(AwaitedServices { service_ids }));
                }
                () = self.end.cancelled() => return Ok(End::Over),
                () = stop.cancelled() => return Ok(self.say_goodbye().await),
            }
        }
    }

    async fn take(&mut self, message: ManagerMessage) -> Result<(), SessionError> {
        use manager_message::Kind;
        let event = match message.kind {
            Some(Kind::Assignments(mut told)) => {
                self.registry_logins.take(&mut told);
                if told.full {
                    self.edge.on_full_assignments();
                }
                let (mut networks, payloads, tasks) =
                    convert::assignments(told).map_err(SessionError::Malformed)?;
                if Instant::now() < self.hold_until {
                    networks = networks.keeping(self.networks.known().borrow().assigned());
                }
                // The agent judges the same, and asks for a new session if something is missing.
                if self.acknowledgement.is_next(tasks.full, tasks.sequence) {
                    let is_told = !networks.is_empty();
                    let edition = self.networks.take(networks).map_err(SessionError::Missed)?;
                    if is_told {
                        self.acknowledgement.told(tasks.sequence, edition);
                    }
                    self.payloads.take(payloads);
                }
                Event::Assigned(tasks)
            }
            Some(Kind::Ack(ack)) => Event::Acked { sequence: ack.sequence },
            Some(Kind::Logs(demand)) => {
                self.demands.take(demand);
                return Ok(());
            }
            Some(Kind::Container(demand)) => {
                // It may outlast the session: what was begun for somebody goes on.
                tokio::spawn(self.containers.clone().serve(self.channel.clone(), demand));
                return Ok(());
            }
            Some(Kind::Usage(demand)) => {
                self.edge.demand(&demand);
                self.meter.ask(demand);
                return Ok(());
            }
            Some(Kind::Edge(update)) => return self.edge.update(update).map_err(SessionError::MissedEdge),
            Some(Kind::DataPath(update)) => return self.data_path.update(update).await,
            Some(Kind::NetworkQuestion(question)) => {
                self.answer(question);
                return Ok(());
            }
            Some(Kind::Replication(demand)) => {
                self.connector.on_replication_demand(demand.probe_id);
                return Ok(());
            }
            Some(Kind::Managers(mut list)) => {
                let roots = std::mem::take(&mut list.roots_pem);
                if !roots.is_empty() {
                    self.connector.on_roots(roots);
                }
                self.connector.on_node_access(list.node_access);
                self.node.network.set_node_access(list.node_access);
                if let Some(retention) = list.log_retention {
                    self.node.log_archive.set_retention(retention.into());
                }
                if !self.node.is_host_stopping.load(Ordering::SeqCst) {
                    self.node.host.reboot(&list.reboot_boot_id);
                }
                let (managers, role) = convert::managers(list).map_err(SessionError::Malformed)?;
                self.connector.on_managers(managers, role);
                return Ok(());
            }
            // A newer manager may say more than we understand; what matters is versioned otherwise.
            Some(Kind::Registered(_)) | None => return Ok(()),
        };
        // Fails only if the daemon is ending.
        let _ = self.incoming.send(Incoming::Told(event)).await;
        Ok(())
    }

    /// Looks at networks beside the session, which goes on meanwhile.
    fn answer(&mut self, question: NetworkQuestion) {
        while self.answering.try_join_next().is_some() {}
        let (checks, outbound) = (self.checks.clone(), self.outbound.clone());
        self.answering.spawn(async move {
            let findings = agent_message::Kind::NetworkFindings(checks.answer(question).await);
            // Fails only if the session is over, and the question with it.
            let _ = outbound.send(message(findings)).await;
        });
    }

    fn send_heartbeat(&self) {
        let certificate_issuer = self.connector.certificate_issuer();
        let disk = Some((&*self.disk.borrow()).into());
        let names = self.volume_plugins.borrow().clone();
        let volume_plugins = names.map(|names| PluginNames { names: names.into_iter().collect() });
        let generic = Some((&*self.generic.borrow()).into());
        let certificate = self.connector.certificate_validity();
        let feature_level = self.connector.feature_level();
        let heartbeat = Heartbeat {
            certificate_issuer,
            disk,
            volume_plugins,
            generic,
            certificate,
            feature_level,
            host: Some(self.node.host.status()),
            volumes_stale: self.node.volumes.is_report_stale(),
        };
        self.send(agent_message::Kind::Heartbeat(heartbeat));
    }

    /// Sends what need not arrive. If the way is blocked for long, the channel notices.
    fn send(&self, kind: agent_message::Kind) {
        if self.outbound.try_send(message(kind)).is_err() {
            debug!("cannot send message");
        }
    }

    /// Announces a restart if the node's tasks outlive the daemon, and waits until the manager has received that.
    async fn say_goodbye(&mut self) -> End {
        if self.node.is_host_stopping.load(Ordering::SeqCst) {
            return End::Stopped;
        }
        let told = async {
            let disk_failed = self.node.has_disk_failed.load(Ordering::SeqCst);
            let goodbye = message(agent_message::Kind::Goodbye(Goodbye { disk_failed }));
            if self.outbound.send(goodbye).await.is_ok() {
                while let Ok(Some(_)) = self.inbound.message().await {}
            }
        };
        if timeout(GOODBYE_TIMEOUT, told).await.is_err() {
            debug!("manager did not close the session after goodbye");
        }
        End::Stopped
    }
}

/// Says how far the node is with networks once there is something to say and a place for it in the queue. What comes
/// while there is none is in the word that is sent then.
async fn send_word(acknowledgement: &mut Acknowledgement, outbound: &mpsc::Sender<AgentMessage>) {
    if !acknowledgement.has_word() {
        return pending().await;
    }
    // Fails only when the session is over, which the stream from the managers tells as well.
    let Ok(place) = outbound.reserve().await else { return pending().await };
    if let Some(word) = acknowledgement.say() {
        place.send(message(agent_message::Kind::CarriedOut((&word).into())));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;
    use proto::wire;
    use worker_core::acknowledgement::Progress;

    #[test]
    fn a_word_that_finds_the_queue_full_is_sent_later_with_what_came_meanwhile() {
        let (outbound, mut sent) = mpsc::channel(1);
        let mut acknowledgement = Acknowledgement::default();
        assert_eq!(send_word(&mut acknowledgement, &outbound).now_or_never(), None, "there is none yet");
        outbound.try_send(message(agent_message::Kind::Heartbeat(Heartbeat::default()))).unwrap();
        for edition in 1..=3 {
            acknowledgement.told(edition, edition);
            acknowledgement.reached(&Progress { edition, ..Progress::default() });
            assert_eq!(send_word(&mut acknowledgement, &outbound).now_or_never(), None);
        }
        assert_eq!(sent.try_recv().unwrap(), message(agent_message::Kind::Heartbeat(Heartbeat::default())));
        assert_eq!(send_word(&mut acknowledgement, &outbound).now_or_never(), Some(()));
        let word = wire::CarriedOut { sequence: 3, ..Default::default() };
        assert_eq!(sent.try_recv().unwrap(), message(agent_message::Kind::CarriedOut(word)));
        assert_eq!(send_word(&mut acknowledgement, &outbound).now_or_never(), None);
    }
}

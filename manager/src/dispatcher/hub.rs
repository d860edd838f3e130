//! The sessions that are open, and when each node was last heard.

use super::{
    edge_sessions::{EdgeSessions, ProxiesBehind},
    fanout_limit::FanoutLimit,
    loads::Loads,
    responses::ResponseCounts,
    stale_volumes::StaleVolumes,
    tables::SharedTables,
    tunnels::Tunnels,
    wake_requests::WakeRequests,
};
use crate::{
    clock::Clock,
    consensus::{raft::Changes, store::Store},
};
use manager_core::{
    dispatch::{
        affected_nodes::{AffectedNodes, Concerned, News},
        edge_proxies::running_proxies,
        network_acks::Reached,
    },
    encryption::{self, DataPaths},
    networks::Tables,
    queries::contacts::Contact,
    routes::EdgeConfig,
    state::{Event, EventKind, ObjectId, State},
};
use proto::{
    model::{NodeId, TaskId, Timestamp},
    wire::{CertificateValidity, EncryptionStatus, ManagerMessage},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};
use tokio::sync::{
    Notify,
    broadcast::{self, error::RecvError},
    mpsc,
};
use tokio_util::sync::CancellationToken;
use tonic::Status;

/// The way to one agent. The stream's items are results because a stream may end in an error.
pub type Outbound = mpsc::Sender<Result<ManagerMessage, Status>>;

/// How often a leader notes that its process runs.
pub const AWAKE_PERIOD: Duration = Duration::from_secs(1);

/// A process that is so late to do so was stopped, or had no processor.
const STANDSTILL: Duration = Duration::from_millis(250);

/// After such a silence agents end their connections.
const HUNG_UP: Duration = Duration::from_secs(5);

/// Knows every node's session. Clones share it.
#[derive(Clone, Default)]
pub struct Hub {
    nodes: Arc<Mutex<BTreeMap<NodeId, Known>>>,
    /// Told when a node comes or goes, so that the decisions are made anew at once.
    changed: Arc<Notify>,
    /// Whether more is new of the contacts than that nodes were heard which are heard all the time.
    has_news: Arc<AtomicBool>,
    tables: SharedTables,
    loads: Loads,
    awaited: WakeRequests,
    responses: ResponseCounts,
    pub(super) edges: EdgeSessions,
    tunnels: Tunnels,
    pub(crate) stale_volumes: StaleVolumes,
    /// Of who finds out what is new for an agent.
    pub(crate) turns: FanoutLimit,
    /// When this process was last seen running.
    awake_at: Arc<Mutex<Option<Timestamp>>>,
    /// Cancelled when the manager stops. The parent of every session's `dismissed` token.
    stopped: CancellationToken,
}

/// What is known of one node's agent under this leadership.
struct Known {
    last_heard: Timestamp,
    /// How often it is to be heard, once it was.
    period: Duration,
    /// The manager that passes its session on, if that is another one.
    via: Option<NodeId>,
    /// It said that it will be back.
    goodbye: bool,
    /// Its goodbye reported a disk failure.
    disk_failed: bool,
    /// It left the cluster: whatever its agent still says, it is not ready.
    left: bool,
    /// From its last heartbeat.
    certificate: Option<CertificateValidity>,
    session: Option<Handle>,
}

struct Handle {
    number: u64,
    seat: Seat,
    outbound: Outbound,
}

/// What a session hears from the hub.
#[derive(Clone, Default)]
pub struct Seat {
    /// Told when there may be something to tell the agent.
    pub wake: Arc<Notify>,
    news: Arc<Mutex<News>>,
    /// Cancelled when the session is to end: the node has opened another one, or all are ended.
    pub dismissed: CancellationToken,
}

impl Seat {
    /// Takes the news of the agent's tasks. The state to tell it of is to be taken after that.
    pub fn news(&self) -> News {
        self.lock_news().take()
    }

    fn lock_news(&self) -> MutexGuard<'_, News> {
        // Nothing that panics is done under the lock.
        self.news.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Hub {
    /// Notes a new session, which another manager may pass on; one that the node had before is dismissed.
    pub fn open(
        &self,
        node: NodeId,
        via: Option<NodeId>,
        number: u64,
        outbound: Outbound,
        now: Timestamp,
    ) -> Seat {
        let seat = Seat { dismissed: self.stopped.child_token(), ..Seat::default() };
        let session = Some(Handle { number, seat: seat.clone(), outbound });
        let known = Known {
            last_heard: now,
            period: Duration::ZERO,
            via,
            goodbye: false,
            disk_failed: false,
            left: false,
            certificate: None,
            session,
        };
        if let Some(before) = self.nodes().insert(node, known)
            && let Some(session) = before.session
        {
            session.seat.dismissed.cancel();
        }
        self.note_change();
        seat
    }

    /// Notes that a node's agent said something, as it is to do once a period. After a longer silence
    /// the node may count as down, so the decisions are made anew.
    pub fn heard(&self, node: NodeId, now: Timestamp, period: Duration) {
        let mut nodes = self.nodes();
        let Some(known) = nodes.get_mut(&node) else { return };
        if std::mem::take(&mut known.goodbye) || now.since(known.last_heard) > period * 2 {
            self.note_change();
        }
        (known.last_heard, known.period) = (now, period);
    }

    /// Records the certificate validity that a node reported in a heartbeat.
    pub fn set_certificate(&self, node: NodeId, certificate: Option<CertificateValidity>) {
        if let Some(known) = self.nodes().get_mut(&node) {
            known.certificate = certificate;
        }
    }

    /// Returns the certificate validity that a node last reported.
    pub fn certificate(&self, node: NodeId) -> Option<CertificateValidity> {
        self.nodes().get(&node)?.certificate
    }

    fn note_change(&self) {
        self.has_news.store(true, Ordering::Release);
        self.changed.notify_one();
    }

    /// Whether a node has come, gone or broken its silence since this was asked last. Otherwise the contacts known then are only older.
    pub fn has_news(&self) -> bool {
        self.has_news.swap(false, Ordering::AcqRel)
    }

    /// Notes that this process runs, as is to be done once in [`AWAKE_PERIOD`]. By as much as that is late it stood still and
    /// heard nobody, so this time does not count.
    pub fn awake(&self, now: Timestamp) {
        let before = self.awake_at.lock().unwrap_or_else(PoisonError::into_inner).replace(now);
        let stood = before.map_or(Duration::ZERO, |before| now.since(before).saturating_sub(AWAKE_PERIOD));
        if stood >= STANDSTILL {
            for known in self.nodes().values_mut() {
                known.last_heard = (known.last_heard + stood).min(now);
                // They have hung up, and come back in their own time, as after a restart.
                known.goodbye |= stood >= HUNG_UP;
            }
            self.has_news.store(true, Ordering::Release);
        }
    }

    /// Records that a node's agent is restarting, and whether a disk failure is the cause.
    pub fn goodbye(&self, node: NodeId, disk_failed: bool) {
        if let Some(known) = self.nodes().get_mut(&node) {
            known.goodbye = true;
            known.disk_failed = disk_failed;
            self.has_news.store(true, Ordering::Release);
        }
    }

    /// Notes that a node leaves the cluster.
    pub fn leave(&self, node: NodeId) {
        self.set_left(node, true);
    }

    /// Notes that a node stays after all.
    pub fn stay(&self, node: NodeId) {
        self.set_left(node, false);
    }

    fn set_left(&self, node: NodeId, left: bool) {
        if let Some(known) = self.nodes().get_mut(&node) {
            known.left = left;
            self.has_news.store(true, Ordering::Release);
        }
    }

    /// Notes that a session has ended.
    pub fn close(&self, node: NodeId, number: u64, now: Timestamp) {
        self.edges.unsubscribe(node, number);
        self.tunnels.forget_session(node, number);
        let mut nodes = self.nodes();
        let Some(known) = nodes.get_mut(&node) else { return };
        if known.session.as_ref().is_none_or(|session| session.number != number) {
            return;
        }
        known.session = None;
        known.last_heard = now;
        self.note_change();
    }

    /// Ends all sessions, including those that are still registering. After Raft has stopped, a leader's term never changes, so
    /// nothing else would end them, and their agents would never look for another manager.
    pub fn shut_down(&self) {
        self.stopped.cancel();
        self.clear();
    }

    /// Drops all state and ends the open sessions, when the leadership changes.
    pub fn clear(&self) {
        self.tables.clear();
        self.loads.clear();
        self.awaited.clear();
        self.responses.clear();
        self.edges.clear();
        self.tunnels.clear();
        self.has_news.store(true, Ordering::Release);
        *self.awake_at.lock().unwrap_or_else(PoisonError::into_inner) = None;
        for known in std::mem::take(&mut *self.nodes()).into_values() {
            if let Some(session) = known.session {
                session.seat.dismissed.cancel();
            }
        }
    }

    /// What services have to do.
    pub fn loads(&self) -> &Loads {
        &self.loads
    }

    /// Services that clients wait for.
    pub fn awaited(&self) -> &WakeRequests {
        &self.awaited
    }

    /// Returns the responses of routed services.
    pub fn responses(&self) -> &ResponseCounts {
        &self.responses
    }

    /// Returns the nodes' reports on their WireGuard devices.
    pub fn tunnels(&self) -> &Tunnels {
        &self.tunnels
    }

    /// Returns the state of encryption, with what it waits for; `None` while it is off.
    pub fn encryption_status(&self, state: &State) -> Option<EncryptionStatus> {
        let stored = EncryptionStatus::from(state.cluster()?.encryption.as_ref()?);
        let progress = encryption::progress(state, &self.tunnels.reports());
        let stale_keys = u32::try_from(progress.stale_keys).unwrap_or(u32::MAX);
        let obstacles = u32::try_from(progress.obstacles).ok();
        Some(EncryptionStatus { waiting: progress.waiting, obstacles, stale_keys, ..stored })
    }

    /// Waits until a proxy runs, and all running proxies on nodes that are not down serve the configuration of a committed state
    /// version or of a later one. Cancel safe.
    pub async fn proxies_serve(
        &self,
        store: &Store,
        version: u64,
        timeout: Duration,
    ) -> Result<(), ProxiesBehind> {
        self.wake_nodes(self.edges.follow(&store.latest()));
        // The configuration has the version of its last change, which can be before or after that state.
        self.edges.wait_for(self.edges.version().min(version), store.watch(), timeout).await
    }

    /// Waits, for at most `timeout`, until the running proxies have the routes, certificates and backends of a committed state.
    /// Nodes without a session are skipped. Cancel safe.
    pub async fn proxies_catch_up(&self, state: &State, timeout: Duration) {
        let nodes = running_proxies(state);
        if nodes.is_empty() {
            return;
        }
        self.wake_nodes(self.edges.follow(state));
        // A session advances its node's version only when it is woken, even if it has nothing to send.
        self.wake_nodes(self.edges.behind(&nodes, state.version()));
        self.edges.catch_up(&nodes, state.version(), timeout).await;
    }

    /// Returns the proxies' configuration of a state or a later one, and wakes the session from now on when it changes.
    pub(super) fn edge_config(&self, state: &State, node: NodeId, number: u64) -> EdgeConfig {
        self.wake_nodes(self.edges.follow(state));
        self.edges.subscribe(node, number)
    }

    /// Returns the data path configuration of a state or a later one. The first caller to see changed peers wakes all sessions.
    pub(super) fn data_paths(&self, state: &State) -> DataPaths {
        let (paths, is_changed) = self.tunnels.follow(state);
        if is_changed {
            for session in self.nodes().values().filter_map(|known| known.session.as_ref()) {
                session.seat.wake.notify_one();
            }
        }
        paths
    }

    /// Waits until a node has come or gone, or is heard again after a silence.
    pub async fn changed(&self) {
        self.changed.notified().await;
    }

    /// What is known of each node but those that left.
    pub fn contacts(&self) -> Arc<BTreeMap<NodeId, Contact>> {
        let contact = |known: &Known| Contact {
            last_heard: Some(known.last_heard),
            connected: known.session.is_some(),
            goodbye: known.goodbye,
            disk_failed: known.disk_failed,
            period: known.period,
            via: known.via,
        };
        let nodes = self.nodes();
        let there = nodes.iter().filter(|(_, known)| !known.left);
        Arc::new(there.map(|(&node, known)| (node, contact(known))).collect())
    }

    /// The number of a node's session, and the way to say something in it; `None` if it has none.
    pub fn outbound(&self, node: NodeId) -> Option<(u64, Outbound)> {
        let nodes = self.nodes();
        let session = nodes.get(&node)?.session.as_ref()?;
        Some((session.number, session.outbound.clone()))
    }

    /// What nodes are to know of networks in a state. If nobody has asked for it yet, the sessions are
    /// woken in which something of it is news.
    pub fn tables(&self, state: &State, now: Timestamp) -> Arc<Tables> {
        let (tables, concerned) = self.tables.of(state, now);
        self.wake_nodes(concerned);
        tables
    }

    /// The newest state, and what nodes are to know of networks in it.
    pub fn newest(&self, store: &Store, now: Timestamp) -> (Arc<State>, Arc<Tables>) {
        let (state, tables, concerned) = self.tables.of_newest(|| store.latest(), now);
        self.wake_nodes(concerned);
        (state, tables)
    }

    /// Records the networks that a node has applied.
    pub fn carried_out(&self, node: NodeId, reached: &Reached) {
        self.edges.acknowledge_networks(node, reached.version);
        self.wake_nodes(self.tables.carried_out(node, reached));
    }

    /// The tasks of a node that must not be stopped yet, and when that is to be looked at again.
    pub fn held(&self, node: NodeId, now: Timestamp) -> (BTreeSet<TaskId>, Option<Timestamp>) {
        self.tables.held(node, now)
    }

    /// The nodes that still balance to a task of the first, though it drains.
    pub fn silent(&self, node: NodeId, task: TaskId) -> BTreeSet<NodeId> {
        self.tables.silent(node, task)
    }

    /// Wakes the sessions that changes of the state concern, until there are no more changes.
    pub async fn follow(self, store: Store, mut changes: broadcast::Receiver<Changes>, clock: Clock) {
        let mut audience = AffectedNodes::default();
        loop {
            let events = match changes.recv().await {
                Ok(events) => events,
                Err(RecvError::Lagged(_)) => None,
                Err(RecvError::Closed) => return,
            };
            // Who is woken looks at the newest state as well, and who calls later is told all there is. Most managers have nobody.
            if self.has_sessions() {
                self.wake(audience.of(&store.latest(), events.as_deref()));
            } else {
                audience = AffectedNodes::default();
            }
            self.forget_removed(events.as_deref().unwrap_or_default());
            // A change also concerns the other nodes of a network, the nodes with a proxy, and WireGuard peers.
            if self.has_sessions() {
                let (state, _) = self.newest(&store, clock.now());
                self.wake_nodes(self.edges.follow(&state));
                self.data_paths(&state);
            }
        }
    }

    fn wake(&self, concerned: Concerned) {
        let Concerned::Nodes(concerned) = concerned else { return self.wake_all() };
        let nodes = self.nodes();
        for (node, tasks) in concerned {
            if let Some(session) = nodes.get(&node).and_then(|known| known.session.as_ref()) {
                session.seat.lock_news().add(tasks);
                session.seat.wake.notify_one();
            }
        }
    }

    /// Forgets nodes that are no more. Their sessions were woken, and end by themselves.
    fn forget_removed(&self, events: &[Event]) {
        for event in events {
            if let (ObjectId::Node(node), EventKind::Deleted) = (event.object, event.kind) {
                self.nodes().remove(&node);
            }
        }
    }

    fn wake_nodes(&self, concerned: BTreeSet<NodeId>) {
        let nodes = self.nodes();
        for node in concerned {
            if let Some(session) = nodes.get(&node).and_then(|known| known.session.as_ref()) {
                session.seat.wake.notify_one();
            }
        }
    }

    fn has_sessions(&self) -> bool {
        self.nodes().values().any(|known| known.session.is_some())
    }

    fn wake_all(&self) {
        for session in self.nodes().values().filter_map(|known| known.session.as_ref()) {
            *session.seat.lock_news() = News::default();
            session.seat.wake.notify_one();
        }
    }

    fn nodes(&self) -> MutexGuard<'_, BTreeMap<NodeId, Known>> {
        // Nothing that panics is done under the lock.
        self.nodes.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
#[path = "hub_costs_tests.rs"]
mod costs;

#[cfg(test)]
#[path = "hub_tests.rs"]
mod tests;

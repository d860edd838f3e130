//! Starting and stopping a manager.
//!
//! A feature adds its shared state to `components`, its gRPC service to `services`, and its loop to `background`.

mod background;
mod components;
mod config;
mod listener;
mod services;

pub use config::ManagerConfig;

use crate::{
    alerts::{Heartbeats, ManagerView},
    clock::Clock,
    consensus::{
        elections::LeaderTransfer,
        leadership::{Leader, Leadership},
        raft::{Member, Raft, incarnation_of},
        store::Store,
    },
    dispatcher::{Hub, VolumeSizes},
    recovery::{
        backup::{self, Folder},
        bootstrap::founding,
        has_database,
        stale_generation::Successor,
        start_error::StartError,
    },
    rpc::auth_layer::{AuthLayer, NetworkAuthLayer},
};
use components::Components;
use futures::future::BoxFuture;
use listener::serve;
use proto::{
    feature_level::FEATURE_LEVEL,
    model::{Cluster, Node},
    wire::{JoinGroupRequest, membership_client::MembershipClient},
};
use std::{collections::BTreeMap, path::Path, time::Duration};
use tokio::{
    net::TcpListener,
    sync::{Mutex, oneshot, watch},
    task::JoinSet,
    time::timeout,
};
use tonic::{Status, transport::Channel};
use tracing::{Instrument, info, warn};

/// Time allowed for the first manager of a cluster to elect itself.
const FIRST_ELECTION_TIMEOUT: Duration = Duration::from_secs(10);
/// Time allowed for in-flight RPCs to finish at shutdown.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(2);
/// The leader counts as unreachable after this long without a heartbeat.
const LEADER_CONTACT_TIMEOUT: Duration = Duration::from_secs(3);
/// Time allowed for the leader to add this manager. It exceeds the leader's own timeouts.
const JOIN_TIMEOUT: Duration = Duration::from_secs(120);

/// A running manager.
pub struct Manager {
    raft: Raft,
    store: Store,
    leadership: Leadership,
    leader_transfer: LeaderTransfer,
    auth: NetworkAuthLayer,
    hub: Hub,
    heartbeats: Heartbeats,
    config: ManagerConfig,
    volume_sizes: VolumeSizes,
    running: Mutex<Running>,
    /// The newer generation of the cluster that excludes this manager, once it is detected.
    successor: watch::Receiver<Option<Successor>>,
}

/// The tasks that stop with the manager.
struct Running {
    /// The background loops.
    tasks: JoinSet<()>,
    /// Dropped to stop the gRPC server.
    stop: Option<oneshot::Sender<()>>,
    /// Set to close the leader's append stream, which would block the server's shutdown.
    closing: watch::Sender<bool>,
    /// The gRPC server.
    server: JoinSet<()>,
}

impl Manager {
    /// Starts a manager on a bound listener. It resumes from the Raft log in its directory; without one, it waits for
    /// [`Manager::bootstrap`] or [`Manager::join_group`].
    ///
    /// The future is boxed so that it is compiled in this crate, which is optimized for speed. Otherwise it would be
    /// compiled in the daemon's, which is optimized for size.
    pub fn start(
        config: ManagerConfig,
        listener: TcpListener,
    ) -> BoxFuture<'static, Result<Self, StartError>> {
        Box::pin(Self::begin(config, listener))
    }

    async fn begin(config: ManagerConfig, listener: TcpListener) -> Result<Self, StartError> {
        let components = Components::open(config).await?;
        let auth = components.services();
        let (successor_sender, successor) = watch::channel(None);
        let tasks = components.spawn_tasks(successor_sender);

        let Components { config, consensus, .. } = components;
        let (stop, stopped) = oneshot::channel();
        let mut server = JoinSet::new();
        let serve = serve(listener, config.credentials.clone(), auth.clone(), consensus.signs(), stopped);
        server.spawn(serve.in_current_span());
        info!(node = %config.node, raft_id = config.raft_id, addr = config.advertise_addr, "manager started");
        Ok(Self {
            raft: consensus.raft,
            store: components.store,
            leadership: components.leadership,
            leader_transfer: components.leader_transfer,
            auth,
            hub: components.hub,
            heartbeats: components.heartbeats,
            config,
            volume_sizes: components.volumes.sizes,
            running: Mutex::new(Running { tasks, stop: Some(stop), closing: consensus.closing, server }),
            successor,
        })
    }

    /// Makes this manager the first one of a new cluster.
    pub async fn bootstrap(&self, cluster: Cluster, node: Node) -> Result<(), StartError> {
        let member = Member { node: self.config.node, addr: self.config.advertise_addr.clone() };
        let members = BTreeMap::from([(self.config.raft_id, member)]);
        self.raft.initialize(members).await.map_err(|error| StartError::Group(error.to_string()))?;
        self.wait_for_leader(FIRST_ELECTION_TIMEOUT)
            .await
            .map_err(|status| StartError::Group(status.message().to_owned()))?;
        self.store.propose(founding(cluster, node)).await.map_err(StartError::Bootstrap)?;
        Ok(())
    }

    /// Asks the leader, through any manager, to add this one to the Raft membership. Idempotent.
    pub async fn join_group(&self, channel: Channel) -> Result<(), StartError> {
        let request = JoinGroupRequest {
            raft_id: self.config.raft_id,
            addr: self.config.advertise_addr.clone(),
            feature_level: FEATURE_LEVEL,
        };
        match timeout(JOIN_TIMEOUT, MembershipClient::new(channel).join_group(request)).await {
            Ok(joined) => joined.map(drop).map_err(StartError::Join),
            Err(_) => Err(StartError::Join(Status::deadline_exceeded(format!(
                "no response within {JOIN_TIMEOUT:?}"
            )))),
        }
    }

    /// Waits until the cluster has a leader.
    pub async fn wait_for_leader(&self, max_wait: Duration) -> Result<Leader, Status> {
        self.leadership.wait_for_leader(max_wait).await
    }

    /// Whether a directory holds the log of a manager.
    pub fn has_log(data_dir: &Path) -> bool {
        has_database(data_dir)
    }

    /// Returns the incarnation in its Raft ID: the configured one, or a later one from its database.
    pub fn incarnation(&self) -> u32 {
        incarnation_of(self.config.node, self.config.raft_id).expect("the Raft ID derives from the node ID")
    }

    /// Whether this manager has a Raft membership.
    pub fn takes_part(&self) -> bool {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow();
        metrics.membership_config.membership().nodes().next().is_some()
    }

    /// Whether Raft has stopped on a fatal error, such as a failed or full disk: a member must not acknowledge entries
    /// that it cannot persist.
    pub fn has_failed(&self) -> bool {
        let metrics = self.raft.metrics();
        // A panic closes the channel without reporting an error.
        metrics.has_changed().is_err() || metrics.borrow().running_state.is_err()
    }

    /// Returns the newer generation of the cluster that excludes this manager, if known. The manager has then stopped.
    pub fn successor(&self) -> Option<Successor> {
        self.successor.borrow().clone()
    }

    /// Writes a final backup if this manager's generation is older than its node's. Its state is about to be discarded,
    /// and may have changes that the new cluster lacks.
    pub async fn bequeath(&self, node_generation: u64) {
        let own = self.store.snapshot().cluster().map(|cluster| cluster.generation.number);
        if own.is_some_and(|own| own < node_generation) {
            let directory = Folder::new(self.config.backup_dir.clone());
            backup::write_last(self.store.snapshot(), Clock::wall(), directory).await;
        }
    }

    /// Whether it reaches a quorum of several managers, as their leader or through the leader.
    pub fn has_company(&self) -> bool {
        let (leader, managers) = {
            let metrics = self.raft.server_metrics();
            let metrics = metrics.borrow();
            (metrics.current_leader, metrics.membership_config.membership().voter_ids().count())
        };
        match leader {
            Some(leader) if leader == self.config.raft_id => {
                managers > 1 && self.leadership.reaches_majority()
            }
            // openraft names the last leader, dead or not.
            leader => leader.is_some() && self.leader_transfer.voter.signs.silence() < LEADER_CONTACT_TIMEOUT,
        }
    }

    /// Returns the input for one round of alerting.
    pub fn alerting_view(&self) -> BoxFuture<'_, ManagerView> {
        Box::pin(async move {
            let is_running = !self.has_failed();
            let term = self.leadership.my_term().filter(|_| is_running && self.leadership.reaches_majority());
            let has_quorum = term.is_some() || (is_running && self.has_company());
            let minority =
                if has_quorum { None } else { Some(self.leader_transfer.voter.responding().await) };
            let (store, heartbeats) = (self.store.clone(), self.heartbeats.clone());
            ManagerView { store, heartbeats, node: self.config.node, term, minority }
        })
    }

    /// Waits until Raft stops, and returns the reason.
    pub async fn failure(&self) -> String {
        // This channel closes when Raft stops. The full metrics have the reason, but change with every write.
        let mut server_metrics = self.raft.server_metrics();
        while server_metrics.changed().await.is_ok() {}
        match &self.raft.metrics().borrow().running_state {
            Err(reason) => reason.to_string(),
            Ok(()) => "Raft has stopped".to_owned(),
        }
    }

    /// Returns the auth layer for RPCs over the unix socket.
    pub fn gate(&self) -> AuthLayer {
        self.auth.gate.clone()
    }

    /// Returns the auth layer with the limits for remote callers.
    pub fn network_gate(&self) -> NetworkAuthLayer {
        self.auth.clone()
    }

    /// Returns the replicated store.
    pub fn store(&self) -> &Store {
        &self.store
    }

    /// Returns this manager's view of the leadership.
    pub fn leadership(&self) -> &Leadership {
        &self.leadership
    }

    /// Returns the volume sizes that nodes reported while this manager was the leader.
    pub fn volume_sizes(&self) -> &VolumeSizes {
        &self.volume_sizes
    }

    /// Transfers leadership, then stops the background tasks, the gRPC server and Raft, in that order. In-flight RPCs get a
    /// grace period.
    pub async fn stop(&self) {
        let mut running = self.running.lock().await;
        self.leader_transfer.hand_over("this manager is stopping").await;
        // Before the sessions end, which would look as if every node were down.
        running.tasks.shutdown().await;
        self.hub.shut_down();
        drop(running.stop.take());
        running.closing.send_replace(true);
        if timeout(DRAIN_TIMEOUT, running.server.join_next()).await.is_err() {
            info!("aborting in-flight RPCs");
            running.server.shutdown().await;
        }
        if let Err(error) = self.raft.shutdown().await {
            warn!(%error, "Raft did not shut down cleanly");
        }
        info!("manager stopped");
    }
}

//! Starting and stopping a manager.

use crate::{
    alerts::{Heartbeats, ManagerView},
    api::{
        alerts::AlertsService,
        ca::CaService,
        container_proxy::{ContainersService, Forwards},
        control::{ControlDeps, ControlService},
        dashboard_login::DashboardLoginService,
        event_log::EventLog,
        images::ClusterImagesService,
        ingress::IngressService,
        inventory::InventoryService,
        log_search::LogSearchService,
        monitoring::MonitoringService,
        trust::TrustService,
        users::UsersService,
        volume_backups::VolumeBackupsService,
    },
    clock::{Clock, new_secret},
    consensus::{
        Consensus,
        elections::{FailureDetector, LeaderTransfer},
        leadership::{Leader, Leadership},
        member_discovery,
        raft::{AddressBook, Member, Network, OlderProgram, Raft, RaftId, incarnation_of, settings},
        store::{ProposeError, Store},
    },
    dispatcher::{
        Containers, DispatcherService, Hub, LogBroker, NetworkQuestions, NodeQueries, VolumeRefresh,
        VolumeSizes,
    },
    images::{DistributionService, Images},
    leader::{LeaderLoop, image_watch::LookUp, membership::Membership},
    recovery::{
        autolock::{self, LocksService, Vault, VaultError},
        backup::{self, BackupsService, Folder},
        bootstrap::founding,
        force_new_cluster::number,
        stale_generation::{StaleGenerationCheck, Successor},
    },
    rpc::{
        auth_layer::{AuthLayer, NetworkAuthLayer},
        limits::Limits,
    },
    volume_backups::{
        Steps, VolumeBackups,
        bucket::{Bucket, BucketClient},
    },
};
use futures::{TryStreamExt, future::BoxFuture};
use manager_store::raft::{DiskThread, RaftStoreError};
use pki::{Credentials, Identity, NodeIdentity};
use proto::{
    model::{Cluster, Node, NodeId, Role, cluster::FEATURE_LEVEL},
    wire::{JoinGroupRequest, membership_client::MembershipClient},
};
use std::{
    collections::BTreeMap,
    fs::{self, Permissions},
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
    sync::Arc,
    time::{Duration, Instant},
};
use storage::{
    disk::{DiskError, SledDisk},
    sealed::{DataKey, SealError, Sealed},
};
use tokio::{
    net::TcpListener,
    sync::{Mutex, oneshot, watch},
    task::JoinSet,
    time::timeout,
};
use tonic::{
    Status,
    service::{Routes, RoutesBuilder},
    transport::{Channel, Server},
};
use tracing::{Instrument, info, warn};

/// The name of the database in a manager's directory.
pub(crate) const DATABASE: &str = "db";
/// How long a manager that was just made waits to become the leader of a group of one.
const FIRST_ELECTION_TIME_MAX: Duration = Duration::from_secs(10);
/// Connections are probed this often, so that none stays for ever whose other end is gone. That a node is cut off is noticed by its
/// silence, and long before that.
const KEEPALIVE_PERIOD: Duration = Duration::from_secs(10);
/// A probe not answered in this time ends the connection.
const KEEPALIVE_TIME_MAX: Duration = Duration::from_secs(20);
/// Calls under way on one connection. Another manager passes on all that its callers make over one, and the sessions of tens of
/// thousands of nodes last for hours.
const CALLS_MAX: u32 = 100_000;
/// How long calls under way may take to end when the manager stops.
const STOP_TIME_MAX: Duration = Duration::from_secs(2);
/// How long the database may be held by a manager that was stopped.
const FREE_TIME_MAX: Duration = Duration::from_secs(3);
/// How often that is looked at.
const LOOK_AGAIN: Duration = Duration::from_millis(20);
/// A leader that is there says so far more often.
const SILENCE_MAX: Duration = Duration::from_secs(3);
/// How long the leader may take to take this manager in; longer than all that it waits for itself.
const JOIN_TIME_MAX: Duration = Duration::from_secs(120);

/// What a manager needs to know.
#[derive(Clone)]
pub struct ManagerConfig {
    /// Where its log and snapshots are.
    pub data_dir: PathBuf,
    /// Where its backups are.
    pub backup_dir: PathBuf,
    /// Where the key is that its log and snapshots are encrypted with.
    pub vault: Vault,
    /// Its node.
    pub node: NodeId,
    /// Its number in the consensus group.
    pub raft_id: RaftId,
    /// `HOST:PORT` at which the other nodes reach it.
    pub advertise_addr: String,
    /// Where managers may be besides the addresses that they are known by, as `HOST:PORT`.
    pub further_addrs: Vec<String>,
    /// Its certificate.
    pub credentials: Credentials,
    /// Asks registries for images that services follow.
    pub registries: Arc<dyn LookUp>,
    /// Services that the daemon implements and the manager's listener serves, subject to the access table.
    pub node_services: Routes,
    /// Supplies the blobs for backups with images.
    pub blobs: Arc<dyn backup::BlobFiles>,
    /// Writes the cluster state to the bucket.
    pub bucket: Arc<dyn BucketClient>,
}

/// Says why a manager could not be started.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The folder can't be made.
    #[error("cannot create the manager's directory `{path}`")]
    Folder {
        /// The folder.
        path: PathBuf,
        /// Why.
        #[source]
        source: std::io::Error,
    },
    /// The database can't be opened.
    #[error("cannot open the manager's database")]
    Disk(#[source] DiskError),
    /// There is no data key, as long as this manager is locked.
    #[error(transparent)]
    Vault(#[from] VaultError),
    /// The database can't be read with the data key.
    #[error("cannot unlock the manager's database")]
    Seal(#[source] SealError),
    /// The log can't be read.
    #[error("cannot read the manager's Raft log")]
    Log(#[source] RaftStoreError),
    /// The snapshot can't be taken up.
    #[error("cannot read the manager's snapshot")]
    Snapshot(#[source] openraft::StorageError<RaftId>),
    /// The program is older than the cluster's state.
    #[error(transparent)]
    Older(#[from] OlderProgram),
    /// openraft does not start.
    #[error("cannot start Raft: {0}")]
    Group(String),
    /// The new cluster could not be written down.
    #[error("cannot store the new cluster")]
    Bootstrap(#[source] ProposeError),
    /// The leader did not take this manager in.
    #[error("the leader did not add this manager to the cluster: {}", .0.message())]
    Join(Status),
}

/// A running manager.
pub struct Manager {
    raft: Raft,
    store: Store,
    leadership: Leadership,
    succession: LeaderTransfer,
    gate: NetworkAuthLayer,
    hub: Hub,
    heartbeats: Heartbeats,
    config: ManagerConfig,
    volume_sizes: VolumeSizes,
    running: Mutex<Running>,
    /// The cluster that was founded anew without it, if there is one.
    successor: watch::Receiver<Option<Successor>>,
}

/// What ends when the manager stops.
struct Running {
    /// The loops.
    tasks: JoinSet<()>,
    /// Dropped to end the listener.
    stop: Option<oneshot::Sender<()>>,
    /// Set to end the leader's lasting call, for which the listener would wait.
    closing: watch::Sender<bool>,
    /// The listener.
    serving: JoinSet<()>,
}

impl Manager {
    /// Starts a manager on a listener that the caller has bound. If its folder holds a log it goes
    /// on from there; else it waits for [`Manager::bootstrap`] or [`Manager::join_group`].
    ///
    /// An async method, with all the generic code that it has run, is compiled in the crate that awaits it, and the daemon's is built
    /// small. In a box it is compiled here, for speed.
    pub fn start(
        config: ManagerConfig,
        listener: TcpListener,
    ) -> BoxFuture<'static, Result<Self, StartError>> {
        Box::pin(Self::begin(config, listener))
    }

    async fn begin(mut config: ManagerConfig, listener: TcpListener) -> Result<Self, StartError> {
        let disk = open_disk(config.data_dir.clone(), config.vault.clone()).await?;
        config.raft_id = number(&disk, config.node, config.raft_id).await.map_err(StartError::Log)?;
        let addresses = AddressBook::of(&config.advertise_addr);
        let network = Network::new(config.credentials.clone(), addresses.clone());
        let cluster = config.credentials.identity().cluster.to_string();
        let settings = settings(&cluster).map_err(|error| StartError::Group(error.to_string()))?;
        let consensus = Consensus::start(config.raft_id, settings, disk, network.clone()).await?;
        let (raft, store) = (consensus.raft.clone(), consensus.store.clone());

        let clock = Clock::start();
        let leadership = Leadership::new(raft.clone(), config.raft_id, &network);
        let hub = Hub::default();
        let logs = LogBroker::default();
        let questions = NetworkQuestions::default();
        let containers = Containers::default();
        let events = EventLog::default();
        let succession = LeaderTransfer {
            voter: consensus.voter.clone(),
            store: store.clone(),
            leadership: leadership.clone(),
        };
        let membership = Membership::new(succession.clone(), hub.clone(), clock);
        let images = Images::new(
            store.clone(),
            clock,
            config.credentials.clone(),
            config.node_services.clone(),
            &config.advertise_addr,
        );
        let queries = NodeQueries { hub: hub.clone(), containers: containers.clone() };
        let volume_sizes = VolumeSizes::default();
        let volumes = VolumeRefresh { store: store.clone(), sizes: volume_sizes.clone(), queries };
        let steps = Steps::new(store.clone(), config.credentials.clone(), images.clone());
        let volume_backups = VolumeBackups::new(volumes.clone(), steps, clock);
        let bucket = Bucket::new(clock, config.bucket.clone());
        let means = ControlDeps {
            volume_backups: volume_backups.clone(),
            volumes: volumes.clone(),
            registries: config.registries.clone(),
            images: images.clone(),
            leadership: leadership.clone(),
            hub: hub.clone(),
            logs: logs.clone(),
            questions: questions.clone(),
            events: events.clone(),
            clock,
            credentials: config.credentials.clone(),
        };
        let control = ControlService { store: store.clone(), means: Arc::new(means) };
        let log_search = LogSearchService {
            store: store.clone(),
            leadership: leadership.clone(),
            hub: hub.clone(),
            subscriptions: logs.searches.clone(),
            clock,
        };
        let dispatcher = DispatcherService {
            store: store.clone(),
            leadership: leadership.clone(),
            hub: hub.clone(),
            logs,
            questions,
            containers: containers.clone(),
            clock,
            numbers: Arc::default(),
        };
        let monitoring = MonitoringService::server(store.clone(), volumes.queries.clone());
        let inventory = InventoryService::server(store.clone(), volumes.clone());
        let containers = ContainersService {
            store: store.clone(),
            hub: hub.clone(),
            containers,
            forwards: Forwards::default(),
            volumes: volumes.clone(),
        };
        let credentials = config.credentials.clone();
        let trust = TrustService {
            store: store.clone(),
            leadership: leadership.clone(),
            clock,
            credentials: credentials.clone(),
        };
        let people = UsersService {
            store: store.clone(),
            leadership: leadership.clone(),
            clock,
            credentials: credentials.clone(),
        };
        let heartbeats = Heartbeats::default();
        let mut routes = RoutesBuilder::from(config.node_services.clone());
        routes
            .add_service(consensus.service())
            .add_service(membership.server())
            .add_service(CaService::server(store.clone(), clock, credentials))
            .add_service(control.server())
            .add_service(log_search.server())
            .add_service(containers.server())
            .add_service(BackupsService::server(store.clone(), clock, config.blobs.clone()))
            .add_service(LocksService::server(store.clone(), clock))
            .add_service(dispatcher.server())
            .add_service(DistributionService::server(images.clone()))
            .add_service(
                ClusterImagesService { store: store.clone(), clock, images: images.clone() }.server(),
            )
            .add_service(IngressService::server(store.clone(), hub.clone()))
            .add_service(inventory)
            .add_service(monitoring)
            .add_service(AlertsService::server(store.clone(), heartbeats.clone()))
            .add_service(
                VolumeBackupsService { backups: volume_backups.clone(), bucket: bucket.clone() }.server(),
            )
            .add_service(volume_backups.steps.grants.server())
            .add_service(people.server())
            .add_service(DashboardLoginService::server(store.clone()))
            .add_service(trust.server());
        let gate = AuthLayer::new(routes.routes(), leadership.clone(), store.clone(), clock, config.node);
        let gate = NetworkAuthLayer { gate, limits: Limits::default() };

        let mut tasks = JoinSet::new();
        tasks.spawn(follow_addresses(store.clone(), addresses.clone()));
        tasks.spawn(autolock::keep_always(store.clone(), config.vault.clone()));
        tasks.spawn(backup::write_always(store.clone(), Folder::new(config.backup_dir.clone())));
        let (found, successor) = watch::channel(None);
        let later_founding = StaleGenerationCheck {
            raft: raft.clone(),
            me: config.raft_id,
            store: store.clone(),
            leadership: leadership.clone(),
            addresses,
            credentials: config.credentials.clone(),
            folder: Folder::new(config.backup_dir.clone()),
            clock,
            further: config.further_addrs.clone(),
            found,
        };
        tasks.spawn(later_founding.watch());
        tasks.spawn(hub.clone().follow(store.clone(), store.changes(), clock));
        tasks.spawn(events.clone().follow(store.steps(), store.snapshot(), leadership.clone(), clock));
        tasks.spawn(member_discovery::look(consensus.voter.clone(), config.further_addrs.clone()));
        tasks.spawn(consensus.snapshots());
        tasks.spawn(consensus.elections());
        let leader = LeaderLoop {
            raft: raft.clone(),
            succession: succession.clone(),
            store: store.clone(),
            leadership: leadership.clone(),
            hub: hub.clone(),
            membership,
            clock,
            registries: config.registries.clone(),
            images,
            volumes,
            volume_backups,
            bucket,
        };
        tasks.spawn(leader.run());
        let (stop, stopped) = oneshot::channel();
        let mut serving = JoinSet::new();
        let signs = succession.voter.signs.clone();
        let serve = serve(listener, config.credentials.clone(), gate.clone(), signs, stopped);
        serving.spawn(serve.in_current_span());
        info!(node = %config.node, raft_id = config.raft_id, addr = config.advertise_addr, "manager started");
        let running =
            Mutex::new(Running { tasks, stop: Some(stop), closing: consensus.closing.clone(), serving });
        Ok(Self {
            raft,
            store,
            leadership,
            succession,
            gate,
            hub,
            heartbeats,
            config,
            volume_sizes,
            running,
            successor,
        })
    }

    /// Makes this manager the first one of a new cluster.
    pub async fn bootstrap(&self, cluster: Cluster, node: Node) -> Result<(), StartError> {
        let member = Member { node: self.config.node, addr: self.config.advertise_addr.clone() };
        let members = BTreeMap::from([(self.config.raft_id, member)]);
        self.raft.initialize(members).await.map_err(|error| StartError::Group(error.to_string()))?;
        self.wait_for_leader(FIRST_ELECTION_TIME_MAX)
            .await
            .map_err(|status| StartError::Group(status.message().to_owned()))?;
        self.store.propose(founding(cluster, node)).await.map_err(StartError::Bootstrap)?;
        Ok(())
    }

    /// Asks the leader, through any manager, to take this one into the group. Asking again does no harm.
    pub async fn join_group(&self, channel: Channel) -> Result<(), StartError> {
        let request = JoinGroupRequest {
            raft_id: self.config.raft_id,
            addr: self.config.advertise_addr.clone(),
            feature_level: FEATURE_LEVEL,
        };
        match timeout(JOIN_TIME_MAX, MembershipClient::new(channel).join_group(request)).await {
            Ok(joined) => joined.map(drop).map_err(StartError::Join),
            Err(_) => Err(StartError::Join(Status::deadline_exceeded(format!(
                "no response within {JOIN_TIME_MAX:?}"
            )))),
        }
    }

    /// Waits until the cluster has a leader.
    pub async fn wait_for_leader(&self, longest: Duration) -> Result<Leader, Status> {
        self.leadership.wait_for_leader(longest).await
    }

    /// Whether a folder holds the log of a manager.
    pub fn has_log(data_dir: &Path) -> bool {
        fs::read_dir(data_dir.join(DATABASE)).is_ok_and(|mut files| files.next().is_some())
    }

    /// Under which of its node's numbers it takes part: the one written down, or a later one that its database names.
    pub fn incarnation(&self) -> u32 {
        incarnation_of(self.config.node, self.config.raft_id).expect("its number is one of its node's")
    }

    /// Whether this manager knows the group it is a member of.
    pub fn takes_part(&self) -> bool {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow();
        metrics.membership_config.membership().nodes().next().is_some()
    }

    /// Whether it has stopped by itself, as it does when its disk fails or is full: what it can't write down it must not
    /// say.
    pub fn has_failed(&self) -> bool {
        let metrics = self.raft.metrics();
        // After a panic nobody is there who could say so.
        metrics.has_changed().is_err() || metrics.borrow().running_state.is_err()
    }

    /// The cluster that was founded anew without this manager, if that is known. It has stopped then.
    pub fn successor(&self) -> Option<Successor> {
        self.successor.borrow().clone()
    }

    /// Writes a backup if this manager is of an earlier generation than the one its node follows: what it has is thrown away,
    /// and the others may not know all of it.
    pub async fn bequeath(&self, followed: u64) {
        let own = self.store.snapshot().cluster().map(|cluster| cluster.generation.number);
        if own.is_some_and(|own| own < followed) {
            let folder = Folder::new(self.config.backup_dir.clone());
            backup::write_last(self.store.snapshot(), Clock::wall(), folder).await;
        }
    }

    /// Whether it reaches a majority of several managers, itself or by their leader.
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
            leader => leader.is_some() && self.succession.voter.signs.silence() < SILENCE_MAX,
        }
    }

    /// Returns the input for one round of alerting.
    pub fn alerting_view(&self) -> BoxFuture<'_, ManagerView> {
        Box::pin(async move {
            let is_running = !self.has_failed();
            let term = self.leadership.my_term().filter(|_| is_running && self.leadership.reaches_majority());
            let has_quorum = term.is_some() || (is_running && self.has_company());
            let minority = if has_quorum { None } else { Some(self.succession.voter.responding().await) };
            let (store, heartbeats) = (self.store.clone(), self.heartbeats.clone());
            ManagerView { store, heartbeats, node: self.config.node, term, minority }
        })
    }

    /// Waits until it stops by itself, and says why.
    pub async fn failure(&self) -> String {
        // Closed when the group ends. The metrics that have the reason change with every write.
        let mut ended = self.raft.server_metrics();
        while ended.changed().await.is_ok() {}
        match &self.raft.metrics().borrow().running_state {
            Err(reason) => reason.to_string(),
            Ok(()) => "Raft has stopped".to_owned(),
        }
    }

    /// The gate, for calls over the unix socket.
    pub fn gate(&self) -> AuthLayer {
        self.gate.gate.clone()
    }

    /// Returns the auth layer with the limits for remote callers.
    pub fn network_gate(&self) -> NetworkAuthLayer {
        self.gate.clone()
    }

    /// The state.
    pub fn store(&self) -> &Store {
        &self.store
    }

    /// Who leads.
    pub fn leadership(&self) -> &Leadership {
        &self.leadership
    }

    /// Returns the volume sizes that nodes reported while this manager was the leader.
    pub fn volume_sizes(&self) -> &VolumeSizes {
        &self.volume_sizes
    }

    /// Hands the lead over, then stops deciding, then serving, then the log. Calls under way get a moment to end.
    pub async fn stop(&self) {
        let mut running = self.running.lock().await;
        self.succession.hand_over("this manager is stopping").await;
        // Before the sessions end, which would look as if every node were down.
        running.tasks.shutdown().await;
        self.hub.shut_down();
        drop(running.stop.take());
        running.closing.send_replace(true);
        if timeout(STOP_TIME_MAX, running.serving.join_next()).await.is_err() {
            info!("aborting in-flight RPCs");
            running.serving.shutdown().await;
        }
        if let Err(error) = self.raft.shutdown().await {
            warn!(%error, "Raft did not shut down cleanly");
        }
        info!("manager stopped");
    }
}

/// A secret for each join token of a new cluster.
pub fn new_join_tokens() -> proto::model::JoinTokens {
    proto::model::JoinTokens { worker: new_secret(), manager: new_secret() }
}

/// What a manager keeps its log and snapshots on.
pub(crate) type ManagerDisk = Sealed<SledDisk>;

/// Opens the database in a manager's folder, or makes one. Nobody else may look into the folder.
pub(crate) async fn open_disk(dir: PathBuf, vault: Vault) -> Result<DiskThread<ManagerDisk>, StartError> {
    open_disk_with(dir, move |dir| autolock::database_key(dir, &vault)).await
}

/// The same for who knows the key of the folder's database without a vault.
pub(crate) async fn open_disk_with(
    dir: PathBuf,
    key: impl FnOnce(&Path) -> Result<DataKey, VaultError> + Send + 'static,
) -> Result<DiskThread<ManagerDisk>, StartError> {
    let open = move || {
        let folder =
            fs::create_dir_all(&dir).and_then(|()| fs::set_permissions(&dir, Permissions::from_mode(0o700)));
        folder.map_err(|source| StartError::Folder { path: dir.clone(), source })?;
        let key = key(&dir)?;
        let disk = open_when_free(&dir.join(DATABASE)).map_err(StartError::Disk)?;
        let sealed = Sealed::open(disk, &key).map_err(StartError::Seal)?;
        DiskThread::start(sealed).map_err(StartError::Disk)
    };
    tokio::task::spawn_blocking(open).await.map_err(|error| StartError::Group(error.to_string()))?
}

/// Opens a database. That of a manager which has just been stopped is let go a moment later.
fn open_when_free(path: &Path) -> Result<SledDisk, DiskError> {
    let until = Instant::now() + FREE_TIME_MAX;
    loop {
        match SledDisk::open(path) {
            Err(DiskError::InUse { .. }) if Instant::now() < until => std::thread::sleep(LOOK_AGAIN),
            opened => return opened,
        }
    }
}

/// Keeps the address book as the state has it.
async fn follow_addresses(store: Store, addresses: AddressBook) {
    let mut changes = store.cluster_changes();
    loop {
        changes.mark_unchanged();
        addresses.read_from(&store.snapshot());
        if changes.changed().await.is_err() {
            return;
        }
    }
}

async fn serve(
    listener: TcpListener,
    credentials: Credentials,
    gate: NetworkAuthLayer,
    signs: FailureDetector,
    stopped: oneshot::Receiver<()>,
) {
    // The gate holds the services itself, so what the server would put below it is empty.
    let layer = tower::layer::layer_fn(move |_: Routes| gate.clone());
    let incoming =
        pki::incoming(listener, credentials).map_ok(|connection| match connection.peer().identity {
            Some(Identity::Node(NodeIdentity { node, role: Role::Manager, .. })) => {
                connection.keeping(signs.called_by(node))
            }
            _ => connection,
        });
    let served = Server::builder()
        .http2_keepalive_interval(Some(KEEPALIVE_PERIOD))
        .http2_keepalive_timeout(Some(KEEPALIVE_TIME_MAX))
        .max_concurrent_streams(CALLS_MAX)
        .initial_stream_window_size(pki::STREAM_WINDOW)
        .initial_connection_window_size(pki::CONNECTION_WINDOW)
        .layer(layer)
        .add_routes(Routes::default())
        .serve_with_incoming_shutdown(incoming, async {
            // Sent never, dropped at the end.
            let _ = stopped.await;
        })
        .await;
    if let Err(error) = served {
        warn!(%error, "the manager's listener failed");
    }
}

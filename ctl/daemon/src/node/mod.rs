//! Node lifecycle: outside any cluster, initializing one, joining one, resuming after a restart, and leaving.
//!
//! ```text
//!              init, join                    leave
//!   inactive ------------> active (worker) ---------> inactive
//!                            ^   |
//!                    demoted |   | promoted
//!                            |   v
//!                          active (manager)
//! ```
//!
//! A restarted manager may be locked: it is then in its cluster, but does nothing until it has the key. In every other
//! state the node runs standalone containers.

pub(crate) mod agent;
pub(crate) mod at_work;
mod backup_keys;
mod bucket;
mod database_recovery;
mod engine;
mod error;
mod init;
mod join;
mod kept;
mod leave;
mod locked;
mod manager_channel;
pub(crate) mod manager_rediscovery;
mod moved;
mod offline;
mod refound;
pub(crate) mod replicas;
pub(crate) mod role_reconciler;
mod roles;
mod services;
mod shutdown;
mod takeover;
mod transition;

use crate::{
    build_cache::BuildCache,
    config::DaemonConfig,
    distribution::Distribution,
    identity::{IdentityStore, Membership, engine_id::EngineIdFile},
    managers::Managers,
    repositories::Repositories,
};
use agent::Agent;
use engine::Engine;
pub use error::NodeError;
pub use init::Initialized;
use leave::say_goodbye;
use manager::{Manager, ManagerConfig, consensus::raft::raft_id_of, recovery::autolock::Vault};
use pki::Credentials;
use proto::{
    error_chain::full_chain,
    model::{Problems, Role},
};
use refound::keep_number;
pub(crate) use services::Services;
use std::{
    io,
    net::SocketAddr,
    sync::{Arc, MutexGuard, PoisonError},
    time::Duration,
};
use tokio::{
    net::TcpListener,
    sync::Mutex,
    task::JoinHandle,
    time::{Instant, sleep, timeout},
};
use tracing::info;
use worker::BuiltinConnections;

/// Time allowed at shutdown for a membership change to finish.
const MEMBERSHIP_LOCK_TIMEOUT: Duration = Duration::from_secs(5);

/// Time that a request waits for a node that is joining, leaving or resuming.
const TRANSITION_TIMEOUT: Duration = Duration::from_secs(5);
/// Interval between checks during that wait.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// A node. Clones share it.
#[derive(Clone)]
pub struct Node {
    pub(crate) config: Arc<DaemonConfig>,
    /// The TCP addresses of the Docker API, the metrics endpoint and the registry.
    api_listeners: Arc<[SocketAddr]>,
    metrics_listener: Option<SocketAddr>,
    /// Takes the edge proxies' connections to the registry and the dashboard.
    builtin_connections: Option<BuiltinConnections>,
    services: Arc<dyn Services>,
    /// The node's part in image distribution.
    pub(crate) distribution: Distribution,
    /// The restic repositories that the node holds or uses.
    pub(crate) repositories: Repositories,
    /// The node's builder and its cache.
    pub(crate) build_cache: BuildCache,
    identity: IdentityStore,
    engine_id_file: EngineIdFile,
    engine: Arc<Engine>,
    /// Holds the key that encrypts the node's files.
    vault: Vault,
    /// Serializes joining, leaving and role changes.
    membership_lock: Arc<Mutex<()>>,
    /// Locked only briefly, so that the node can be inspected during a membership change.
    active: Arc<std::sync::Mutex<Option<Active>>>,
    /// The reason why the node cannot resume, or why its manager has stopped.
    trouble: Arc<std::sync::Mutex<Option<String>>>,
}

/// A node that is in a cluster.
struct Active {
    parts: Parts,
    manager: Option<Arc<Manager>>,
    /// Applies the role that the managers assign, and renews the node's certificate.
    reconciler: ReconcilerTask,
    /// Runs [`Services::background`].
    background: ReconcilerTask,
}

/// The components of an active node that outlive a role change.
#[derive(Clone)]
pub(crate) struct Parts {
    pub managers: Managers,
    pub credentials: Credentials,
    pub agent: Agent,
}

/// A task of an active node, which is aborted on drop.
struct ReconcilerTask(JoinHandle<()>);

impl ReconcilerTask {
    /// Aborts the task and waits for it.
    async fn stop(mut self) {
        self.0.abort();
        // A cancellation error is expected.
        let _ = (&mut self.0).await;
    }
}

impl Drop for ReconcilerTask {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// The state of a node's cluster membership.
pub enum Standing {
    /// Not in a cluster.
    Outside,
    /// Joining, leaving or resuming.
    Changing,
    /// In a cluster, and waiting for the unlock key that the message names.
    Locked(String),
    /// In a cluster, but unable to rejoin it for the given reason.
    Trouble(String),
    /// Active in a cluster.
    Active(Box<Snapshot>),
}

/// A point-in-time view of an active node.
pub struct Snapshot {
    /// Its membership.
    pub membership: Membership,
    /// Its manager, if it is one.
    pub manager: Option<Arc<Manager>>,
    /// Its agent.
    pub agent: Agent,
    /// The error that currently keeps it from performing its role.
    pub trouble: Option<String>,
    /// The reason why its manager is not a Raft member yet.
    pub left_out: Option<String>,
}

impl Node {
    /// Creates a node that is inactive until it resumes, initializes or joins a cluster.
    pub(crate) fn new(config: DaemonConfig, services: Arc<dyn Services>) -> Self {
        let vault = Vault::new(config.data_key());
        let identity = IdentityStore::new(config.identity_dir(), vault.clone());
        let distribution = Distribution::new(&config);
        Self {
            repositories: Repositories::new(&config, distribution.clone()),
            distribution,
            build_cache: BuildCache::new(&config),
            engine_id_file: EngineIdFile::new(&config.data_dir),
            engine: Arc::new(Engine::new()),
            config: Arc::new(config),
            api_listeners: Arc::default(),
            metrics_listener: None,
            builtin_connections: None,
            services,
            identity,
            vault,
            membership_lock: Arc::default(),
            active: Arc::default(),
            trouble: Arc::default(),
        }
    }

    /// Sets the TCP addresses at which the daemon serves its APIs, which are closed to containers.
    pub(crate) fn with_api_listeners(self, addresses: Vec<SocketAddr>, metrics: Option<SocketAddr>) -> Self {
        Self { api_listeners: addresses.into(), metrics_listener: metrics, ..self }
    }

    /// Sets the built-in servers that the node's edge proxies reach.
    pub(crate) fn with_builtin(self, connections: BuiltinConnections) -> Self {
        Self { builtin_connections: Some(connections), ..self }
    }

    /// Rejoins the cluster that the data directory records. Outside a cluster, recovers the standalone containers.
    pub async fn resume(&self) -> Result<(), NodeError> {
        let guard = self.membership_lock.lock().await;
        // The node may have joined or left a cluster meanwhile.
        if self.active().is_none()
            && let Some((stored, material)) = self.recover()?
        {
            let mut membership = self.readdressed(stored)?;
            if membership.role == Role::Manager
                && !membership.following.has_outlived_manager
                && let Some(incarnation) = self.replacement_incarnation(&membership)?
            {
                membership.incarnation = incarnation;
                self.identity.save(&membership, &material)?;
            }
            info!(node = %membership.node, role = %membership.role, "resuming");
            let credentials = Credentials::new(material)?;
            let manager = match membership.role {
                Role::Manager if !membership.following.has_outlived_manager => {
                    Some(self.resume_manager(&membership, &credentials).await?)
                }
                Role::Manager | Role::Worker => None,
            };
            self.activate(membership, credentials, manager).await?;
        }
        self.set_trouble(None);
        // Otherwise a node outside a cluster would be reported as pending while its agent starts.
        drop(guard);
        let _switch = self.engine.switch.lock().await;
        self.resume_standalone().await;
        Ok(())
    }

    /// Sets or clears the reason why the node cannot resume.
    pub fn set_trouble(&self, trouble: Option<String>) {
        *self.trouble.lock().unwrap_or_else(PoisonError::into_inner) = trouble;
    }

    fn trouble(&self) -> Option<String> {
        self.trouble.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Stops the node's agent and manager. Containers keep running, except the standalone ones without live restore.
    pub async fn stop(&self) {
        self.stopping().cancel();
        // The next daemon completes whatever is interrupted.
        let locks = async { (self.membership_lock.lock().await, self.engine.switch.lock().await) };
        let _locks = timeout(MEMBERSHIP_LOCK_TIMEOUT, locks).await;
        if !self.config.live_restore
            && let Some(agent) = self.running_engine()
        {
            info!("stopping standalone containers: live restore is off");
            agent.own().stop_all().await;
        }
        self.stop_components().await;
    }

    /// Stops the agent and manager before the node resumes again. Waits for any membership change: a node whose leave was
    /// interrupted would keep its containers and rejoin.
    pub(crate) async fn pause(&self) {
        let _guard = self.membership_lock.lock().await;
        let _switch = self.engine.switch.lock().await;
        self.stop_components().await;
    }

    async fn stop_components(&self) {
        self.stop_standalone().await;
        let taken = self.active().take();
        if let Some(Active { parts, manager, reconciler, background }) = taken {
            reconciler.stop().await;
            self.build_cache.stop().await;
            parts.agent.stop().await;
            background.stop().await;
            self.distribution.disconnect();
            if let Some(manager) = manager {
                manager.stop().await;
            }
        }
    }

    /// Returns the node's current state; `None` unless it is active in a cluster.
    pub fn snapshot(&self) -> Option<Snapshot> {
        self.active().as_ref().map(|active| Snapshot {
            membership: active.parts.managers.membership(),
            manager: active.manager.clone(),
            agent: active.parts.agent.clone(),
            trouble: self.trouble().or_else(|| active.parts.managers.trouble()),
            left_out: active.parts.managers.left_out(),
        })
    }

    /// Returns the node's known managers, credentials and agent; `None` unless it is active in a cluster.
    pub(crate) fn active_parts(&self) -> Option<Parts> {
        self.active().as_ref().map(|active| active.parts.clone())
    }

    /// Returns the node's certificate; `None` unless it is active in a cluster.
    pub(crate) fn certificate_pem(&self) -> Option<String> {
        self.active().as_ref().map(|active| active.parts.credentials.material().cert_pem.clone())
    }

    /// Returns the manager if it runs and the node is healthy. A cluster RPC then needs no further check of the node.
    pub fn answering_manager(&self) -> Option<Arc<Manager>> {
        if self.vault.locked().is_some() || self.trouble().is_some() {
            return None;
        }
        let active = self.active();
        let Active { parts, manager, .. } = active.as_ref()?;
        manager.clone().filter(|_| parts.managers.trouble().is_none())
    }

    /// Returns the current state of the node's membership.
    pub fn standing(&self) -> Standing {
        if let Some(locked) = self.vault.locked() {
            return Standing::Locked(locked.to_string());
        }
        match (self.snapshot(), self.trouble()) {
            (Some(snapshot), _) => Standing::Active(Box::new(snapshot)),
            (None, Some(trouble)) => Standing::Trouble(trouble),
            (None, None) if self.membership_lock.try_lock().is_err() => Standing::Changing,
            (None, None) => match self.membership() {
                Ok(None) => Standing::Outside,
                // The daemon has just started, and has not resumed yet.
                Ok(Some(_)) => Standing::Changing,
                Err(error) => Standing::Trouble(full_chain(&error)),
            },
        }
    }

    /// Like [`Self::standing`], but first waits a limited time for a change in progress.
    pub async fn settled(&self) -> Standing {
        let deadline = Instant::now() + TRANSITION_TIMEOUT;
        loop {
            match self.standing() {
                Standing::Changing if Instant::now() < deadline => sleep(POLL_INTERVAL).await,
                standing => return standing,
            }
        }
    }

    fn active(&self) -> MutexGuard<'_, Option<Active>> {
        // The value is replaced as a whole, so a panic cannot leave it inconsistent.
        self.active.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Fails if the node is in a cluster, whose state an init or join would overwrite.
    fn check_outside(&self) -> Result<(), NodeError> {
        if self.active().is_some() {
            return Err(NodeError::Active);
        }
        if let Some(locked) = self.vault.locked() {
            return Err(locked.into());
        }
        match self.membership() {
            Ok(None) => Ok(()),
            Ok(Some(_)) => Err(NodeError::Unresumed(
                self.trouble().unwrap_or_else(|| "the first attempt is pending".to_owned()),
            )),
            Err(error) => Err(NodeError::Unresumed(full_chain(&error))),
        }
    }

    async fn start_manager(
        &self,
        membership: &Membership,
        credentials: &Credentials,
        listener: TcpListener,
    ) -> Result<Arc<Manager>, NodeError> {
        membership.dial_self_locally(credentials);
        Ok(Arc::new(Manager::start(self.manager_config(membership, credentials), listener).await?))
    }

    fn manager_config(&self, membership: &Membership, credentials: &Credentials) -> ManagerConfig {
        ManagerConfig {
            data_dir: self.config.manager_dir(),
            backup_dir: self.config.backup_dir(),
            backup_keys: self.backup_keys(),
            vault: self.vault.clone(),
            node: membership.node,
            raft_id: raft_id_of(membership.node, membership.incarnation),
            advertise_addr: membership.advertise_addr.clone(),
            further_addrs: self.config.manager_addrs.clone(),
            credentials: credentials.clone(),
            registries: self.services.image_lookup(self),
            node_services: self.services.manager_routes(self),
            blobs: Arc::new(self.distribution.clone()),
            bucket: Arc::new(bucket::ClusterCopies::new(self)),
        }
    }

    /// Starts the agent and marks the node active. Stops the manager if the agent fails to start.
    async fn activate(
        &self,
        membership: Membership,
        credentials: Credentials,
        manager: Option<Arc<Manager>>,
    ) -> Result<(), NodeError> {
        match self.start_agent(membership, credentials).await {
            Ok(parts) => {
                self.set_active(parts, manager);
                Ok(())
            }
            Err(error) => {
                if let Some(manager) = manager {
                    manager.stop().await;
                }
                Err(error)
            }
        }
    }

    async fn start_agent(
        &self,
        membership: Membership,
        credentials: Credentials,
    ) -> Result<Parts, NodeError> {
        let engine_id = self.engine_id_file.read()?.unwrap_or(membership.node);
        membership.dial_self_locally(&credentials);
        let managers = Managers::new(
            membership,
            credentials.clone(),
            self.identity.clone(),
            self.config.manager_addrs.clone(),
        );
        self.distribution.connect(managers.clone(), credentials.clone());
        let agent = Agent::start(self, engine_id, Some(managers.clone())).await?;
        Ok(Parts { managers, credentials, agent })
    }

    fn set_active(&self, parts: Parts, manager: Option<Arc<Manager>>) {
        if let Some(manager) = &manager {
            keep_number(&parts.managers, manager);
        }
        let mut active = self.active();
        let reconciler = ReconcilerTask(tokio::spawn(role_reconciler::run(self.clone(), parts.clone())));
        let background = ReconcilerTask(tokio::spawn(self.services.background(self, &parts)));
        *active = Some(Active { parts, manager, reconciler, background });
    }
}

/// Returns the value if validation found no problems. A missing value implies a problem.
fn finish<T>(value: Option<T>, problems: Problems) -> Result<T, Problems> {
    match value {
        Some(value) => problems.finish(value),
        None => Err(problems),
    }
}

async fn listen(addr: &str) -> Result<TcpListener, NodeError> {
    pki::bind(addr).await.map_err(|error| NodeError::Listen {
        addr: addr.to_owned(),
        reason: match error.kind() {
            io::ErrorKind::AddrInUse => {
                "another process is using this port (find it with `ss -ltnp`); stop it, or choose another port with --listen-addr"
                    .to_owned()
            }
            io::ErrorKind::AddrNotAvailable => "this host has no such address".to_owned(),
            _ => error.to_string(),
        },
    })
}

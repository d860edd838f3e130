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
mod refound;
pub(crate) mod role_reconciler;
mod roles;
mod services;
#[cfg(test)]
mod testing;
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

/// How long the daemon, when it stops, waits for a change of the node's membership to end.
const TURN_TIME_MAX: Duration = Duration::from_secs(5);

/// How long a call waits for a node that takes up its place.
const SETTLED: Duration = Duration::from_secs(5);
/// How often it is looked at meanwhile.
const LOOK: Duration = Duration::from_millis(20);

/// A node. Clones share it.
#[derive(Clone)]
pub struct Node {
    pub(crate) config: Arc<DaemonConfig>,
    /// The TCP addresses of the Docker API, the metrics endpoint and the registry.
    api_listeners: Arc<[SocketAddr]>,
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
    /// Has the key that the node's files are encrypted with.
    vault: Vault,
    /// Held while the node comes into a cluster, leaves it or changes its role, so that these never mix.
    turn: Arc<Mutex<()>>,
    /// Locked for moments only, so that people can look at the node while its turn lasts.
    active: Arc<std::sync::Mutex<Option<Active>>>,
    /// Why it could not take up its membership, or why its manager has stopped.
    trouble: Arc<std::sync::Mutex<Option<String>>>,
}

/// A node that is in a cluster.
struct Active {
    parts: Parts,
    manager: Option<Arc<Manager>>,
    /// Follows what the managers want this node to be, and renews its certificate.
    follower: Follower,
}

/// What of an active node stays the same while its role changes.
#[derive(Clone)]
pub(crate) struct Parts {
    pub managers: Managers,
    pub credentials: Credentials,
    pub agent: Agent,
}

/// The task that follows the managers. It ends when this is dropped.
struct Follower(JoinHandle<()>);

impl Follower {
    /// Ends it, and returns when it does nothing any more.
    async fn end(mut self) {
        self.0.abort();
        // An error says that it was aborted, which it was to be.
        let _ = (&mut self.0).await;
    }
}

impl Drop for Follower {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// How a node stands to its cluster.
pub enum Standing {
    /// It is in none.
    Outside,
    /// It is on the way into one or out of one, or has just begun to take up its place.
    Changing,
    /// It is in one, and waits for the key to its own files; which.
    Locked(String),
    /// It is in one, and can't take up its place there; why.
    Trouble(String),
    /// It is in one.
    Active(Box<Snapshot>),
}

/// What a person sees of an active node.
pub struct Snapshot {
    /// Its membership.
    pub membership: Membership,
    /// Its manager, if it is one.
    pub manager: Option<Arc<Manager>>,
    /// Its agent.
    pub agent: Agent,
    /// Why it can't do what it is to do there just now.
    pub trouble: Option<String>,
    /// Why its manager is not in the managers' group yet.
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
            builtin_connections: None,
            services,
            identity,
            vault,
            turn: Arc::default(),
            active: Arc::default(),
            trouble: Arc::default(),
        }
    }

    /// Sets the TCP addresses at which the daemon serves its APIs, which are closed to containers.
    pub(crate) fn with_api_listeners(self, addresses: Vec<SocketAddr>) -> Self {
        Self { api_listeners: addresses.into(), ..self }
    }

    /// Sets the built-in servers that the node's edge proxies reach.
    pub(crate) fn with_builtin(self, connections: BuiltinConnections) -> Self {
        Self { builtin_connections: Some(connections), ..self }
    }

    /// Rejoins the cluster that the data directory records. Outside a cluster, recovers the standalone containers.
    pub async fn resume(&self) -> Result<(), NodeError> {
        let turn = self.turn.lock().await;
        // Somebody may have brought it into a cluster meanwhile, or out of the one it was in.
        if self.active().is_none()
            && let Some((kept, material)) = self.recover()?
        {
            let mut membership = self.readdressed(kept)?;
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
        drop(turn);
        let _switch = self.engine.switch.lock().await;
        self.resume_standalone().await;
        Ok(())
    }

    /// Notes why the membership could not be taken up.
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
        let locks = async { (self.turn.lock().await, self.engine.switch.lock().await) };
        let _locks = timeout(TURN_TIME_MAX, locks).await;
        if !self.config.live_restore
            && let Some(agent) = self.running_engine()
        {
            info!("stopping standalone containers: live restore is off");
            agent.own().stop_all().await;
        }
        self.end_work().await;
    }

    /// The same for a node that takes up its place anew. A change of its membership is waited for: one that leaves would keep its
    /// containers otherwise, and come back.
    pub(crate) async fn pause(&self) {
        let _turn = self.turn.lock().await;
        let _switch = self.engine.switch.lock().await;
        self.end_work().await;
    }

    async fn end_work(&self) {
        self.stop_standalone().await;
        let taken = self.active().take();
        if let Some(Active { parts, manager, follower }) = taken {
            follower.end().await;
            self.build_cache.stop().await;
            parts.agent.stop().await;
            self.distribution.disconnect();
            if let Some(manager) = manager {
                manager.stop().await;
            }
        }
    }

    /// The node as it is now; `None` if it has no place in a cluster.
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

    /// Its manager, if that runs and nothing is wrong: then a call to the cluster needs to know no more of the node.
    pub fn answering_manager(&self) -> Option<Arc<Manager>> {
        if self.vault.locked().is_some() || self.trouble().is_some() {
            return None;
        }
        let active = self.active();
        let Active { parts, manager, .. } = active.as_ref()?;
        manager.clone().filter(|_| parts.managers.trouble().is_none())
    }

    /// How the node stands to its cluster now.
    pub fn standing(&self) -> Standing {
        if let Some(locked) = self.vault.locked() {
            return Standing::Locked(locked.to_string());
        }
        match (self.snapshot(), self.trouble()) {
            (Some(snapshot), _) => Standing::Active(Box::new(snapshot)),
            (None, Some(trouble)) => Standing::Trouble(trouble),
            (None, None) if self.turn.try_lock().is_err() => Standing::Changing,
            (None, None) => match self.membership() {
                Ok(None) => Standing::Outside,
                // A daemon that has just been started has not taken up yet what it will.
                Ok(Some(_)) => Standing::Changing,
                Err(error) => Standing::Trouble(full_chain(&error)),
            },
        }
    }

    /// The same, after waiting a while for a change that is under way.
    pub async fn settled(&self) -> Standing {
        let until = Instant::now() + SETTLED;
        loop {
            match self.standing() {
                Standing::Changing if Instant::now() < until => sleep(LOOK).await,
                standing => return standing,
            }
        }
    }

    fn active(&self) -> MutexGuard<'_, Option<Active>> {
        // It is replaced whole, so a panic elsewhere can't have left it half changed.
        self.active.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether the node is in no cluster, so that it may enter one: nothing of another one is overwritten.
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

    /// Begins the node's work; if its agent does not start, its manager is stopped as well.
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
        let follower = Follower(tokio::spawn(role_reconciler::run(self.clone(), parts.clone())));
        *active = Some(Active { parts, manager, follower });
    }
}

/// The value, if nothing was wrong with the request; without a value something was.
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

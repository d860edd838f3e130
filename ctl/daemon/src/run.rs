//! Starting, running and stopping the daemon.

use crate::{
    alerts,
    api::{
        docker::{self, DockerError},
        docker_link::DockerLink,
        local_service::LocalService,
        manager_images::ManagerImagesService,
        socket::{self, Access, SocketError, Switch},
    },
    builds::{relay, service::BuildsService},
    config::DaemonConfig,
    dashboard::{self, DashboardHandler, tunnel::RelayService},
    images::lookup::ImageLookup,
    metrics::{self, MetricsError},
    node::{Node, NodeError, Parts, Services},
    registry::{self, server::ListenError},
    replication,
    sources::{self, service::SourcesService},
    systemd,
    volume_agent::VolumeAgent,
};
use docker_api::Listener;
use futures::future::{BoxFuture, LocalBoxFuture, join_all};
use manager::{leader::image_watch::LookUp, recovery::autolock::VaultError};
use nix::sys::{
    prctl,
    stat::{Mode, umask},
};
use proto::{
    aligned_timer::{self, nap},
    error_chain::full_chain,
};
use std::{
    fs::Permissions, io, net::SocketAddr, os::unix::fs::PermissionsExt, path::PathBuf, sync::Arc,
    time::Duration,
};
use tokio::{
    net::TcpListener,
    sync::mpsc,
    time::{Instant, timeout},
};
use tonic::service::Routes;
use tracing::{error, info, warn};
use worker::BuiltinConnections;
use worker_images::{ImageStore, StoreError};

/// The first delay of the backoff after a failed rejoin or a failed agent.
const RETRY_DELAY_MIN: Duration = Duration::from_secs(1);
/// The longest delay of that backoff.
const RETRY_DELAY_MAX: Duration = Duration::from_secs(30);

/// Interval between checks for a changed address or a failed agent.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// The mode of the data directory.
const DATA_DIR_MODE: u32 = 0o710;

/// Replaces the inherited umask, as in dockerd: containers must be able to read the files that the daemon generates for
/// them. Private files and directories are created with explicit modes.
const UMASK: Mode = Mode::from_bits_truncate(0o022);

/// Time allowed for in-flight requests to finish at shutdown.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(2);

/// Time allowed for the DNS servers to start before containers are stopped without them.
const DNS_START_TIMEOUT: Duration = Duration::from_secs(20);

/// A failure to run the daemon.
#[derive(Debug, thiserror::Error)]
pub enum DaemonError {
    /// Creating containers requires root.
    #[error("the daemon must run as root: start it with sudo or `systemctl start shoal`")]
    NotRoot,
    /// A directory cannot be created.
    #[error("cannot create `{path}`")]
    Folder {
        /// The directory.
        path: PathBuf,
        /// The cause.
        #[source]
        source: io::Error,
    },
    /// The image store cannot be opened.
    #[error("cannot open the image store in `{path}`")]
    Images {
        /// The directory.
        path: PathBuf,
        /// The cause.
        #[source]
        source: StoreError,
    },
    /// The unix socket cannot be bound.
    #[error(transparent)]
    Socket(#[from] SocketError),
    /// The Docker API cannot listen.
    #[error(transparent)]
    Docker(#[from] DockerError),
    /// The metrics endpoint cannot listen.
    #[error(transparent)]
    Metrics(#[from] MetricsError),
    /// The registry cannot listen.
    #[error(transparent)]
    Registry(#[from] ListenError),
    /// The server on the unix socket failed.
    #[error("the daemon's socket failed")]
    Serve(#[source] tonic::transport::Error),
}

/// Runs a daemon until `stop` is done. Its containers keep running. `handler` serves the hosted dashboard.
pub fn run(
    config: DaemonConfig,
    handler: DashboardHandler,
    stop: LocalBoxFuture<'_, ()>,
) -> LocalBoxFuture<'_, Result<(), DaemonError>> {
    Box::pin(run_until(config, handler, stop))
}

async fn run_until(
    config: DaemonConfig,
    handler: DashboardHandler,
    stop: LocalBoxFuture<'_, ()>,
) -> Result<(), DaemonError> {
    aligned_timer::together();
    if !nix::unistd::geteuid().is_root() {
        return Err(DaemonError::NotRoot);
    }
    umask(UMASK);
    // The daemon's memory holds keys and secrets. This flag is reset on exec, whereas containers would inherit
    // RLIMIT_CORE.
    if let Err(error) = prctl::set_dumpable(false) {
        warn!(%error, "cannot disable core dumps; a crash may write the daemon's keys to disk");
    }
    for path in [&config.data_dir, &config.run_dir] {
        std::fs::create_dir_all(path).map_err(|source| DaemonError::Folder { path: path.clone(), source })?;
    }
    // Denies other users access to the contents, whatever their modes are.
    let path = &config.data_dir;
    std::fs::set_permissions(path, Permissions::from_mode(DATA_DIR_MODE))
        .map_err(|source| DaemonError::Folder { path: path.clone(), source })?;
    let listener = socket::bind(&config.socket, Access::Root).await?;
    let docker_listeners = docker::bind(&config.docker).await?;
    let docker_link = DockerLink::of(&config);
    config.remount_sockets().await;
    let metrics_listener = match config.metrics_addr {
        Some(addr) => Some(metrics::bind(addr).await?),
        None => None,
    };
    let registry_listener = match &config.registry {
        Some(config) => Some(registry::server::bind(config).await?),
        None => None,
    };
    let store = ImageStore::open(&config.image_dir)
        .await
        .map_err(|source| DaemonError::Images { path: config.image_dir.clone(), source })?;
    let others = registry_listener.iter().map(|listener| &listener.tcp);
    let metrics_addr = metrics_listener.as_ref().and_then(|listener| listener.local_addr().ok());
    let ((registry, to_registry), (dashboard, to_dashboard)) = (mpsc::channel(1), mpsc::channel(1));
    let volume_agent = VolumeAgent::new(&config);
    let volume_sweeper = tokio::spawn(volume_agent.clone().sweep());
    let sources = sources::Shared::new();
    let services = NodeServices { dashboard: handler.clone(), sources: sources.clone(), volume_agent };
    let node = Node::new(config.clone(), Arc::new(services))
        .with_api_listeners(tcp_addresses(&docker_listeners, others), metrics_addr)
        .with_builtin(BuiltinConnections { registry, dashboard });
    // The node resumes in the background, so that the socket can report a failure to resume.
    let supervisor = tokio::spawn(supervise(node.clone()));
    info!(socket = %config.socket.display(), version = config.version, "daemon started");
    let metrics_server =
        metrics_listener.map(|listener| tokio::spawn(metrics::serve(listener, node.clone())));
    let registry_server = tokio::spawn(registry::server::serve(registry_listener, to_registry, node.clone()));
    let dashboard_server = tokio::spawn(dashboard::serve(to_dashboard, node.clone(), handler));
    let alert_loop = tokio::spawn(alerts::run(node.clone()));
    let source_loop = tokio::spawn(sources::run(node.clone(), sources));
    let switch = Switch::new(LocalService { node: node.clone(), store });
    let stopping = node.stopping().clone();
    let backend = docker::backend(node.clone(), switch.clone());
    let docker_servers = join_all(
        docker_listeners
            .into_iter()
            .map(|listener| docker_api::serve(listener, backend.clone(), stopping.cancelled())),
    );
    if let Err(error) = systemd::notify_ready() {
        warn!(%error, "cannot notify systemd of readiness");
    }
    let api_servers = async {
        let socket_server = socket::serve(listener, switch.clone(), stopping.cancelled());
        tokio::join!(socket_server, docker_servers).0
    };
    tokio::pin!(api_servers);
    let mut is_host_stopping = false;
    let stop = async {
        stop.await;
        is_host_stopping = systemd::is_host_stopping().await;
        if is_host_stopping {
            node.hand_over().await;
        }
    };
    let served = tokio::select! {
        served = &mut api_servers => served,
        () = stop => {
            // A run that the shutdown interrupts must be repeated, not recorded as failed.
            source_loop.abort();
            stopping.cancel();
            // A client that follows logs or waits for a leave would block the shutdown forever.
            timeout(DRAIN_TIMEOUT, api_servers).await.unwrap_or(Ok(()))
        }
    };
    drop(docker_link);
    supervisor.abort();
    volume_sweeper.abort();
    alert_loop.abort();
    source_loop.abort();
    for server in metrics_server.into_iter().chain([registry_server, dashboard_server]) {
        server.abort();
    }
    node.stop().await;
    if is_host_stopping {
        info!("daemon stopped; the host is shutting down");
    } else if config.live_restore {
        info!("daemon stopped; containers keep running");
    } else {
        info!("daemon stopped; service containers keep running");
    }
    served.map_err(DaemonError::Serve)
}

/// Runs `work` while the containers of a daemon that has exited can resolve names. If they cannot, `work` runs anyway.
pub async fn with_dns<T: Send + 'static>(
    config: DaemonConfig,
    work: impl FnOnce() -> T + Send + 'static,
) -> T {
    let node = Node::offline_with(config);
    let _servers = match timeout(DNS_START_TIMEOUT, Box::pin(node.serve_dns_only())).await {
        Ok(Ok(servers)) => servers,
        Ok(Err(error)) => {
            warn!(error = full_chain(&error), "containers cannot resolve names while they stop");
            None
        }
        Err(_) => {
            warn!("containers cannot resolve names while they stop: timed out starting the DNS servers");
            None
        }
    };
    proto::blocking(work).await
}

/// The services of the layers above `node`.
struct NodeServices {
    dashboard: DashboardHandler,
    sources: Arc<sources::Shared>,
    volume_agent: VolumeAgent,
}

impl Services for NodeServices {
    fn worker_routes(&self, node: &Node) -> Routes {
        let routes = self.volume_agent.add_to(node.distribution.routes(), node.clone());
        relay::server::add_to(node.repositories.add_to(routes), node.clone())
    }

    fn manager_routes(&self, node: &Node) -> Routes {
        self.worker_routes(node)
            .add_service(ManagerImagesService::server(node.clone()))
            .add_service(RelayService::server(node.clone(), self.dashboard.clone()))
            .add_service(BuildsService::for_cluster(node.clone()))
            .add_service(SourcesService::server(node.clone(), self.sources.clone()))
    }

    fn background(&self, node: &Node, parts: &Parts) -> BoxFuture<'static, ()> {
        Box::pin(replication::run(node.clone(), parts.clone()))
    }

    fn image_lookup(&self, node: &Node) -> Arc<dyn LookUp> {
        Arc::new(ImageLookup::new(node.clone()))
    }
}

/// Returns the addresses that the TCP listeners are bound to. Unlike the configured ones, they never have port 0.
fn tcp_addresses<'a>(
    docker: &'a [Listener],
    others: impl Iterator<Item = &'a TcpListener>,
) -> Vec<SocketAddr> {
    let docker = docker.iter().filter_map(|listener| match listener {
        Listener::Tcp(tcp) | Listener::Tls(tcp, _) => Some(tcp),
        Listener::Unix(_) => None,
    });
    docker.chain(others).filter_map(|tcp| tcp.local_addr().ok()).collect()
}

/// Resumes the node, and restarts it whenever its address has changed or its agent has failed.
async fn supervise(node: Node) {
    resume(node.clone()).await;
    let (mut resumed, mut delay) = (Instant::now(), RETRY_DELAY_MIN);
    loop {
        nap(CHECK_INTERVAL).await;
        let reason = if node.has_moved() {
            "this node's address has changed"
        } else if node.has_lost_agent()
            && let Some(next) = next_delay(delay, resumed.elapsed())
        {
            delay = next;
            "this node's agent has failed"
        } else {
            continue;
        };
        if node.snapshot().is_some() {
            warn!(reason, "rejoining the cluster; containers keep running");
        } else {
            warn!(reason, "restarting the agent; containers keep running");
        }
        node.pause().await;
        resume(node.clone()).await;
        resumed = Instant::now();
    }
}

/// Returns the restart delay of the next agent, or `None` until the `delay` of the failed one has passed. An agent that ran for
/// long resets the backoff.
fn next_delay(delay: Duration, since_start: Duration) -> Option<Duration> {
    let uptime = since_start.checked_sub(delay)?;
    Some(if uptime < RETRY_DELAY_MAX {
        proto::backoff::delay(delay, RETRY_DELAY_MAX, 1)
    } else {
        RETRY_DELAY_MIN
    })
}

/// Resumes the node, retrying until it succeeds: its address may be missing just after boot, or its disk may be full.
async fn resume(node: Node) {
    let mut backoff = proto::backoff::Backoff::new(RETRY_DELAY_MIN, RETRY_DELAY_MAX);
    loop {
        match node.resume().await {
            Ok(()) => return,
            Err(moved @ NodeError::MovedAside { .. }) => {
                warn!("{moved}");
                continue;
            }
            Err(NodeError::Vault(locked @ VaultError::Locked { .. })) => {
                warn!("{locked}");
                node.unlocked().await;
                continue;
            }
            Err(error) => {
                let reason = full_chain(&error);
                error!(error = reason, "cannot rejoin the cluster");
                node.set_trouble(Some(reason));
            }
        }
        tokio::time::sleep(backoff.next_delay()).await;
        warn!("retrying cluster rejoin");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_agent_that_fails_at_each_start_is_started_ever_later_until_one_works_for_a_while() {
        let (mut delay, mut delays) = (RETRY_DELAY_MIN, Vec::new());
        for _ in 0..7 {
            assert_eq!(next_delay(delay, delay / 2), None);
            delays.push(delay.as_secs());
            delay = next_delay(delay, delay).unwrap();
        }
        assert_eq!(delays, [1, 2, 4, 8, 16, 30, 30]);
        assert_eq!(next_delay(delay, delay + RETRY_DELAY_MAX), Some(RETRY_DELAY_MIN));
    }
}

//! Serves the Docker Engine API on dedicated sockets, for existing Docker clients.

use crate::{
    api::socket::{self, Access, SocketError, Switch},
    config::{
        DaemonConfig,
        docker_host::{DockerConfig, DockerHost, addr},
    },
    machine,
    node::{Node, Standing},
    systemd,
};
use docker_api::{Backend, Builds, ClusterMembership, Door, Listener, RegistryConfig, TlsError};
use nix::unistd::Group;
use proto::model::Role;
use std::{io, net::SocketAddr, sync::Arc};
use tokio::net::{TcpListener, UnixListener};
use tracing::warn;

/// Who is in this group may use docker's socket, as with Docker itself: as good as root.
const GROUP: &str = "docker";

/// Says why docker's clients can't be listened for.
#[derive(Debug, thiserror::Error)]
pub enum DockerError {
    /// A unix socket can't be made.
    #[error(transparent)]
    Socket(#[from] SocketError),
    /// There is no such group.
    #[error("group `{0}` for the Docker socket not found: create it with groupadd, or specify another group")]
    Group(String),
    /// A port can't be had.
    #[error("cannot listen for Docker clients on {addr}")]
    Port {
        /// The address.
        addr: SocketAddr,
        /// Why.
        #[source]
        source: io::Error,
    },
    /// TLS can't be spoken.
    #[error(transparent)]
    Tls(#[from] TlsError),
    /// What systemd hands over can't be used.
    #[error("cannot use the sockets passed by systemd: they must be Unix sockets")]
    Inherited(#[source] io::Error),
    /// Systemd hands nothing over.
    #[error(
        "fd:// requires systemd socket activation, but no socket was passed: start the service through its socket unit, or listen on unix:///run/docker.sock"
    )]
    NothingInherited,
}

/// Begins to listen at all places.
pub async fn bind(config: &DockerConfig) -> Result<Vec<Listener>, DockerError> {
    let access = access(config.group.as_deref())?;
    let tls = config.tls.as_ref().map(docker_api::acceptor).transpose()?;
    let mut listeners = Vec::new();
    for host in &config.hosts {
        match host {
            DockerHost::Unix(path) => listeners.push(Listener::Unix(socket::bind(path, access).await?)),
            DockerHost::Tcp { ip, port } => {
                let addr = addr(*ip, *port, tls.is_some());
                let listener =
                    TcpListener::bind(addr).await.map_err(|source| DockerError::Port { addr, source })?;
                listeners.push(match &tls {
                    Some(tls) => Listener::Tls(listener, tls.clone()),
                    None => {
                        let who = if ip.is_loopback() { "on this host" } else { "that can reach it" };
                        warn!(%addr, "Docker API port requires no client certificate: any process {who} can gain root access");
                        Listener::Tcp(listener)
                    }
                });
            }
            DockerHost::Inherited => {
                let sockets = systemd::sockets().map_err(DockerError::Inherited)?;
                if sockets.is_empty() {
                    return Err(DockerError::NothingInherited);
                }
                for socket in sockets {
                    let socket = UnixListener::from_std(socket).map_err(DockerError::Inherited)?;
                    listeners.push(Listener::Unix(socket));
                }
            }
        }
    }
    Ok(listeners)
}

/// Who may use the unix sockets. A group that was asked for has to be there.
fn access(group: Option<&str>) -> Result<Access, DockerError> {
    let name = group.unwrap_or(GROUP);
    match Group::from_name(name).ok().flatten().filter(|_| !name.is_empty()) {
        Some(found) => Ok(Access::Group(found.gid)),
        None if name.is_empty() || name == GROUP => Ok(Access::Root),
        None => Err(DockerError::Group(name.to_owned())),
    }
}

/// What the API stands on: the node, and the door that the daemon's own socket has too.
pub fn backend(node: Node, switch: Switch) -> Backend {
    let events = node.events().clone();
    Backend {
        pruned: Arc::new(move |kind, bytes| {
            events.emit(kind, "prune", "", [("reclaimed".to_owned(), bytes.to_string())].into());
        }),
        door: Door::new(switch),
        execs: Arc::default(),
        builds: Builds::new(node.config.data_dir.clone()),
        version: node.config.version.clone(),
        kernel_version: machine::kernel_version(),
        registries: registries(&node.config),
        log_driver: node.config.log.driver,
        cdi_spec_dirs: node.config.cdi_spec_dirs.iter().map(|dir| dir.display().to_string()).collect(),
        place: Arc::new(move || place(&node.standing())),
    }
}

fn registries(config: &DaemonConfig) -> RegistryConfig {
    let mirrors = config.registry_mirrors.iter();
    let mirrors = mirrors.map(|mirror| {
        (mirror.registry.clone(), format!("{}://{}{}", mirror.scheme, mirror.host, mirror.path))
    });
    RegistryConfig::new(&config.insecure_registries, &mirrors.collect::<Vec<_>>())
}

fn place(standing: &Standing) -> ClusterMembership {
    match standing {
        Standing::Outside => ClusterMembership::Outside,
        Standing::Changing => ClusterMembership::Changing,
        Standing::Locked(_) => ClusterMembership::Locked,
        Standing::Trouble(_) => ClusterMembership::Trouble,
        Standing::Active(snapshot) if snapshot.membership.role == Role::Worker => ClusterMembership::Worker,
        Standing::Active(snapshot) if snapshot.manager.is_some() && snapshot.trouble.is_none() => {
            ClusterMembership::Manager
        }
        // Its manager has stopped, or is about to start.
        Standing::Active(_) => ClusterMembership::Trouble,
    }
}

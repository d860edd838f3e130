//! Unix socket of the daemon, through which local root reaches the daemon and, via the daemon, the cluster.

use crate::{
    api::{backups::LocalBackups, local_service::LocalService},
    builds::service::BuildsService,
    node::{Node, Standing},
};
use docker_api::RemoteClient;
use http::{Request, Response};
use manager::{
    caller::{Caller, Shown},
    rpc::unix_server::{self, Answering},
};
use nix::unistd::{Gid, chown};
use proto::{
    model::Role,
    wire::{
        node_backups_server::NodeBackupsServer, node_engine_server::NodeEngineServer,
        node_local_server::NodeLocalServer, node_plugins_server::NodePluginsServer,
    },
};
use std::{
    convert::Infallible,
    fs, io,
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
    pin::Pin,
    task::{Context, Poll},
};
use tokio::net::{UnixListener, UnixStream};
use tonic::{Status, body::Body, service::Routes};
use tower::Service;

/// The largest piece of an archive taken in one message, in bytes.
const MESSAGE_BYTES_MAX: usize = 8 << 20;

/// The services that the node itself answers.
const OF_NODE: [&str; 5] = [
    "/shoal.v1.Builds/",
    "/shoal.v1.NodeLocal/",
    "/shoal.v1.NodeBackups/",
    "/shoal.v1.NodeEngine/",
    "/shoal.v1.NodePlugins/",
];

/// Says why the socket can't be used.
#[derive(Debug, thiserror::Error)]
pub enum SocketError {
    /// A daemon listens there.
    #[error("another daemon is listening on `{path}`: stop it, or choose another socket with --socket")]
    InUse {
        /// The socket.
        path: PathBuf,
    },
    /// The socket can't be made.
    #[error("cannot listen on `{path}`")]
    Bind {
        /// The socket.
        path: PathBuf,
        /// Why.
        #[source]
        source: io::Error,
    },
}

/// Who may use a socket.
#[derive(Debug, Clone, Copy)]
pub enum Access {
    /// Only root.
    Root,
    /// Root and a group.
    Group(Gid),
}

/// Binds a socket, replacing a dead one or an empty directory.
pub async fn bind(path: &Path, access: Access) -> Result<UnixListener, SocketError> {
    let failed = |source| SocketError::Bind { path: path.to_owned(), source };
    if let Some(dir) = path.parent() {
        fs::create_dir_all(dir).map_err(failed)?;
    }
    if UnixStream::connect(path).await.is_ok() {
        return Err(SocketError::InUse { path: path.to_owned() });
    }
    // Bound beside its place, so that nobody can connect before the permissions are set.
    let beside = path.with_extension("new");
    let _ = fs::remove_file(&beside);
    // A bind mount creates its missing source as a directory.
    for taken in [path, beside.as_path()] {
        let _ = fs::remove_dir(taken);
    }
    let listener = UnixListener::bind(&beside).map_err(failed)?;
    let mode = match access {
        Access::Root => 0o600,
        Access::Group(group) => {
            chown(&beside, None, Some(group)).map_err(|errno| failed(errno.into()))?;
            0o660
        }
    };
    fs::set_permissions(&beside, fs::Permissions::from_mode(mode)).map_err(failed)?;
    fs::rename(&beside, path).map_err(failed)?;
    Ok(listener)
}

/// Answers on the socket until `stop` is done.
pub async fn serve(
    listener: UnixListener,
    switch: Switch,
    stop: impl Future<Output = ()> + Send,
) -> Result<(), tonic::transport::Error> {
    unix_server::serve(listener, Answering::new(switch), Box::pin(stop)).await
}

/// Takes calls to the node itself here, and calls to the cluster through the manager's gate.
#[derive(Clone)]
pub struct Switch {
    local: Routes,
    node: Node,
}

impl Switch {
    /// Where calls to the node go to this service.
    pub fn new(local: LocalService) -> Self {
        let node = local.node.clone();
        let plugins = NodePluginsServer::new(local.clone());
        let engine = NodeEngineServer::new(local.clone()).max_decoding_message_size(MESSAGE_BYTES_MAX);
        let service = NodeLocalServer::new(local).max_decoding_message_size(MESSAGE_BYTES_MAX);
        let backups = NodeBackupsServer::new(LocalBackups { node: node.clone() });
        let builds = BuildsService::for_socket(node.clone());
        Switch {
            local: Routes::new(service)
                .add_service(engine)
                .add_service(backups)
                .add_service(plugins)
                .add_service(builds),
            node,
        }
    }
}

impl Service<Request<Body>> for Switch {
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = Pin<Box<dyn Future<Output = Result<Response<Body>, Infallible>> + Send>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, mut request: Request<Body>) -> Self::Future {
        let path = request.uri().path();
        if OF_NODE.iter().any(|service| path.starts_with(service)) {
            return Box::pin(self.local.call(request));
        }
        let node = self.node.clone();
        let mut caller = Caller::LOCAL;
        if let Some(RemoteClient { addr, certificate }) = request.extensions_mut().remove::<RemoteClient>() {
            caller.addr = Some(addr);
            if let Some(certificate) = certificate {
                request.extensions_mut().insert(Shown(certificate));
            }
        }
        Box::pin(async move {
            if let Some(manager) = node.answering_manager() {
                return Ok(manager.gate().call_as(caller, request).await);
            }
            let unavailable = |text: &str| Ok(Status::unavailable(text).into_http());
            let gate = match node.settled().await {
                Standing::Outside => return Ok(Status::failed_precondition(
                    "this node is not part of a cluster: run `shoal swarm init` to create one, or `shoal swarm join` to join one",
                )
                .into_http()),
                Standing::Changing => {
                    return unavailable("this node is joining or leaving a cluster: try again shortly");
                }
                Standing::Locked(reason) => return Ok(Status::failed_precondition(reason).into_http()),
                Standing::Trouble(reason) => {
                    return unavailable(&format!("this node cannot rejoin the cluster: {reason}"));
                }
                Standing::Active(snapshot) => {
                    if let Some(trouble) = &snapshot.trouble {
                        return unavailable(trouble);
                    }
                    if snapshot.manager.is_none() && snapshot.membership.role == Role::Manager {
                        return unavailable("this node's manager is starting: try again shortly");
                    }
                    snapshot.manager.map(|manager| manager.gate())
                }
            };
            Ok(match gate {
                Some(gate) => gate.call_as(caller, request).await,
                None => Status::failed_precondition(
                    "this node is a worker, and only managers have the cluster state: run this on a manager, or \
                     promote this node from a manager with `shoal node promote`",
                )
                .into_http(),
            })
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_socket_replaces_a_directory_only_if_it_is_empty() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("docker.sock");
        fs::create_dir_all(path.join("data")).unwrap();
        bind(&path, Access::Root).await.unwrap_err();
        fs::remove_dir(path.join("data")).unwrap();
        let _listener = bind(&path, Access::Root).await.unwrap();
        UnixStream::connect(&path).await.unwrap();
    }
}

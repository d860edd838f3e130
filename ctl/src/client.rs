//! Connects to a daemon, or through a context to a cluster.

pub use proto::client::Client;

use crate::{
    certify::{self, CertifyError},
    connect::{ConnectError, Stream, UserConnection, open, open_as_user},
    contexts::{Context, Contexts},
    host::Host,
};
use hyper_util::rt::TokioIo;
use proto::wire::{GetClusterRequest, InfoRequest, InfoResponse, ListManagersRequest, Role};
use proto::{
    feature_level::{OutdatedPeer, check_peer},
    h2_coalesce::CoalescingStream,
};
use std::{
    io,
    time::{Duration, SystemTime},
};
use tonic::transport::{Endpoint, Uri};

/// How often a silent connection over a network is probed, and how long it may take to answer.
const KEEPALIVE_PERIOD: Duration = Duration::from_secs(10);

/// The longest that a command waits for the list of managers, which needs a leader.
const DISCOVERY_TIMEOUT: Duration = Duration::from_secs(1);

/// Connects to a daemon.
pub async fn connect(host: &Host) -> Result<Client, ConnectError> {
    let Host::Cluster(context) = host else {
        let client = greet(host, open(host).await?).await?;
        check_daemon_level(&client).await?;
        return Ok(client);
    };
    let UserConnection { stream, addr, is_outdated } = open_as_user(context).await?;
    let client = greet(host, stream).await?;
    if is_outdated || context.is_due(SystemTime::now()) {
        match renew_certificate(&client, host).await {
            // Whose certificate managers do not take any more is hung up on when they say something.
            Err(CertifyError::Unreachable { .. }) if is_outdated => {
                return Err(ConnectError::LeftBehind { name: context.name.to_string() });
            }
            // There is time left: it is tried again with the next command.
            Ok(()) | Err(_) => {}
        }
    }
    tokio::join!(check_cluster_level(&client), discover_managers(&client, context, addr)).0?;
    Ok(client)
}

/// Rejects a daemon that would ignore parts of a request. The command's own RPC reports any other failure.
async fn check_daemon_level(client: &Client) -> Result<(), OutdatedPeer> {
    let info =
        tokio::time::timeout(DISCOVERY_TIMEOUT, client.node().info(InfoRequest { version_only: true })).await;
    info.ok()
        .and_then(Result::ok)
        .and_then(|info| info.into_inner().description)
        .map_or(Ok(()), |it| check_peer("the daemon", it.feature_level))
}

/// Like [`check_daemon_level`], for a context.
async fn check_cluster_level(client: &Client) -> Result<(), OutdatedPeer> {
    match tokio::time::timeout(DISCOVERY_TIMEOUT, client.control().get_cluster(GetClusterRequest {})).await {
        Ok(Ok(cluster)) => check_peer("the cluster", cluster.get_ref().feature_level),
        Ok(Err(_)) | Err(_) => Ok(()),
    }
}

/// Updates a context's managers. The command does not depend on it: there may be no leader, and the file may be read-only.
async fn discover_managers(client: &Client, context: &Context, addr: String) {
    let mut access = client.access();
    let listed = tokio::time::timeout(DISCOVERY_TIMEOUT, access.list_managers(ListManagersRequest {})).await;
    if let Ok(Ok(listed)) = listed {
        let _ = Contexts::usual().record_managers(context, listed.into_inner().manager_addrs, addr);
    }
}

/// Renews the certificate that this client shows, if it is a context's, and takes up the roots that managers are known by.
pub async fn renew_certificate(client: &Client, host: &Host) -> Result<(), CertifyError> {
    match host {
        Host::Cluster(context) => certify::renew(context, client.channel(), &Contexts::usual()).await,
        _ => Ok(()),
    }
}

/// Starts a client on an open connection.
pub async fn greet(host: &Host, stream: Box<dyn Stream>) -> Result<Client, ConnectError> {
    let mut stream = Some(CoalescingStream::new(stream));
    let once = move |_: Uri| {
        let stream = stream.take().ok_or_else(|| io::Error::from(io::ErrorKind::NotConnected));
        async move { stream.map(TokioIo::new) }
    };
    // The name is not looked up; HTTP/2 wants one.
    let mut endpoint = Endpoint::from_static("http://shoal.invalid");
    if host.is_cluster() {
        // Nothing else tells that the other machine is gone.
        endpoint = endpoint.http2_keep_alive_interval(KEEPALIVE_PERIOD).keep_alive_timeout(KEEPALIVE_PERIOD);
    }
    let connected = endpoint.connect_with_connector(tower::service_fn(once)).await;
    let channel = connected.map_err(|source| ConnectError::Greeting { host: host.clone(), source })?;
    Ok(if host.is_cluster() { Client::for_cluster(channel) } else { Client::for_node(channel) })
}

/// Why this node can't speak for the cluster; `None` if it can.
pub fn why_not_here(info: &InfoResponse) -> Option<String> {
    match (info.state.as_str(), info.role()) {
        ("inactive", _) => Some(
            "this node is not part of a cluster: run 'shoal swarm init' to create one, or 'shoal swarm join' to join one".into(),
        ),
        ("pending", _) => Some("this node is still joining its cluster: try again shortly".into()),
        ("locked", _) => Some(info.error.clone()),
        ("error", _) => Some(format!("this node cannot rejoin its cluster: {}", info.error)),
        _ if !info.error.is_empty() => Some(info.error.clone()),
        (_, Role::Worker) => {
            let managers = info.managers.iter().map(|manager| manager.addr.as_str()).collect::<Vec<_>>().join(", ");
            let at = if managers.is_empty() { String::new() } else { format!(" ({managers})") };
            Some(format!("this node is a worker: run this on a manager{at}"))
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_daemon_that_is_not_running_is_named_with_what_to_do() {
        let folder = tempfile::tempdir().unwrap();
        let host = Host::Unix(folder.path().join("shoal.sock"));
        let error = connect(&host).await.unwrap_err().to_string();
        assert!(
            error.contains(folder.path().to_str().unwrap()) && error.contains("systemctl start shoal"),
            "{error}"
        );
    }
}

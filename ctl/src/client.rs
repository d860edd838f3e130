//! The calls that a daemon answers.

use crate::{
    certify::{self, CertifyError},
    connect::{ConnectError, Stream, UserConnection, open, open_as_user},
    contexts::{Context, Contexts},
    host::Host,
};
use hyper_util::rt::TokioIo;
use proto::wire::{
    GetClusterRequest, InfoRequest, InfoResponse, ListManagersRequest, Role, access_client::AccessClient,
    alerts_client::AlertsClient, backups_client::BackupsClient, builds_client::BuildsClient,
    cluster_images_client::ClusterImagesClient, containers_client::ContainersClient,
    control_client::ControlClient, ingress_client::IngressClient, inventory_client::InventoryClient,
    locks_client::LocksClient, log_search_client::LogSearchClient,
    manager_images_client::ManagerImagesClient, monitoring_client::MonitoringClient,
    node_backups_client::NodeBackupsClient, node_engine_client::NodeEngineClient,
    node_local_client::NodeLocalClient, node_plugins_client::NodePluginsClient,
    replication_client::ReplicationClient, stack_sources_client::StackSourcesClient,
    trust_client::TrustClient, volume_backups_client::VolumeBackupsClient,
};
use proto::{
    feature_level::{OutdatedPeer, check_peer},
    h2_coalesce::CoalescingStream,
};
use std::{
    io,
    time::{Duration, SystemTime},
};
use tonic::transport::{Channel, Endpoint, Uri};

/// Answers may be as large as a list of every task of a large cluster.
const ANSWER_BYTES_MAX: usize = 1 << 30;

/// How often a silent connection over a network is probed, and how long it may take to answer.
const KEEPALIVE_PERIOD: Duration = Duration::from_secs(10);

/// The longest that a command waits for the list of managers, which needs a leader.
const DISCOVERY_TIMEOUT: Duration = Duration::from_secs(1);

/// A connection to one daemon.
#[derive(Debug, Clone)]
pub struct Client {
    channel: Channel,
    is_context: bool,
}

impl Client {
    /// Connects to a daemon.
    pub async fn connect(host: &Host) -> Result<Client, ConnectError> {
        let Host::Cluster(context) = host else {
            let client = greet(host, open(host).await?).await?;
            client.check_daemon_level().await?;
            return Ok(client);
        };
        let UserConnection { stream, addr, is_outdated } = open_as_user(context).await?;
        let client = greet(host, stream).await?;
        if is_outdated || context.is_due(SystemTime::now()) {
            match client.renew_certificate(host).await {
                // Whose certificate managers do not take any more is hung up on when they say something.
                Err(CertifyError::Unreachable { .. }) if is_outdated => {
                    return Err(ConnectError::LeftBehind { name: context.name.to_string() });
                }
                // There is time left: it is tried again with the next command.
                Ok(()) | Err(_) => {}
            }
        }
        tokio::join!(client.check_cluster_level(), client.discover_managers(context, addr)).0?;
        Ok(client)
    }

    /// Rejects a daemon that would ignore parts of a request. The command's own RPC reports any other failure.
    async fn check_daemon_level(&self) -> Result<(), OutdatedPeer> {
        let info = self.node().info(InfoRequest { version_only: true }).await;
        info.ok()
            .and_then(|info| info.into_inner().description)
            .map_or(Ok(()), |it| check_peer("the daemon", it.feature_level))
    }

    /// Like [`Self::check_daemon_level`], for a context.
    async fn check_cluster_level(&self) -> Result<(), OutdatedPeer> {
        match tokio::time::timeout(DISCOVERY_TIMEOUT, self.control().get_cluster(GetClusterRequest {})).await
        {
            Ok(Ok(cluster)) => check_peer("the cluster", cluster.get_ref().feature_level),
            Ok(Err(_)) | Err(_) => Ok(()),
        }
    }

    /// Updates a context's managers. The command does not depend on it: there may be no leader, and the file may be read-only.
    async fn discover_managers(&self, context: &Context, addr: String) {
        let mut access = self.access();
        let listed =
            tokio::time::timeout(DISCOVERY_TIMEOUT, access.list_managers(ListManagersRequest {})).await;
        if let Ok(Ok(listed)) = listed {
            let _ = Contexts::usual().record_managers(context, listed.into_inner().manager_addrs, addr);
        }
    }

    /// Wraps a channel to a manager. Like a context, the client resolves images without the node's own API.
    pub fn for_cluster(channel: Channel) -> Client {
        Client { channel, is_context: true }
    }

    /// Returns the connection.
    pub fn channel(&self) -> Channel {
        self.channel.clone()
    }

    /// Renews the certificate that this client shows, if it is a context's, and takes up the roots that managers are known by.
    pub async fn renew_certificate(&self, host: &Host) -> Result<(), CertifyError> {
        match host {
            Host::Cluster(context) => certify::renew(context, self.channel.clone(), &Contexts::usual()).await,
            _ => Ok(()),
        }
    }

    /// The calls about users and what they did.
    pub fn access(&self) -> AccessClient<Channel> {
        AccessClient::new(self.channel.clone())
    }

    /// Returns the client for alerts, their channels and silences.
    pub fn alerts(&self) -> AlertsClient<Channel> {
        AlertsClient::new(self.channel.clone()).max_decoding_message_size(ANSWER_BYTES_MAX)
    }

    /// The calls about the cluster.
    pub fn control(&self) -> ControlClient<Channel> {
        ControlClient::new(self.channel.clone()).max_decoding_message_size(ANSWER_BYTES_MAX)
    }

    /// Returns the client for routes and their certificates.
    pub fn ingress(&self) -> IngressClient<Channel> {
        IngressClient::new(self.channel.clone()).max_decoding_message_size(ANSWER_BYTES_MAX)
    }

    /// Returns the client for the volumes and counters of all nodes.
    pub fn inventory(&self) -> InventoryClient<Channel> {
        InventoryClient::new(self.channel.clone()).max_decoding_message_size(ANSWER_BYTES_MAX)
    }

    /// Returns the client for health signals and load history.
    pub fn monitoring(&self) -> MonitoringClient<Channel> {
        MonitoringClient::new(self.channel.clone()).max_decoding_message_size(ANSWER_BYTES_MAX)
    }

    /// Returns the client for searches in logs.
    pub fn log_search(&self) -> LogSearchClient<Channel> {
        LogSearchClient::new(self.channel.clone()).max_decoding_message_size(ANSWER_BYTES_MAX)
    }

    /// Returns the client for snapshots, restores and moves of volumes.
    pub fn volume_backups(&self) -> VolumeBackupsClient<Channel> {
        VolumeBackupsClient::new(self.channel.clone()).max_decoding_message_size(ANSWER_BYTES_MAX)
    }

    /// Returns the client for replicated volumes.
    pub fn replication(&self) -> ReplicationClient<Channel> {
        ReplicationClient::new(self.channel.clone()).max_decoding_message_size(ANSWER_BYTES_MAX)
    }

    /// Returns the client for the repositories, stored files and variables of stacks.
    pub fn sources(&self) -> StackSourcesClient<Channel> {
        StackSourcesClient::new(self.channel.clone()).max_decoding_message_size(ANSWER_BYTES_MAX)
    }

    /// The calls about who is let into the cluster.
    pub fn trust(&self) -> TrustClient<Channel> {
        TrustClient::new(self.channel.clone())
    }

    /// The calls about containers on any node.
    pub fn containers(&self) -> ContainersClient<Channel> {
        ContainersClient::new(self.channel.clone())
    }

    /// Returns the client for the images that the cluster stores.
    pub fn cluster_images(&self) -> ClusterImagesClient<Channel> {
        ClusterImagesClient::new(self.channel.clone()).max_decoding_message_size(ANSWER_BYTES_MAX)
    }

    /// Whether this is a connection to a cluster through a context.
    pub fn is_context(&self) -> bool {
        self.is_context
    }

    /// Returns the client for the manager's image store if this is a context, which cannot use [`Client::node`].
    pub fn manager_images(&self) -> Option<ManagerImagesClient<Channel>> {
        self.is_context.then(|| ManagerImagesClient::new(self.channel.clone()))
    }

    /// Returns the client for image builds.
    pub fn builds(&self) -> BuildsClient<Channel> {
        BuildsClient::new(self.channel.clone()).max_decoding_message_size(ANSWER_BYTES_MAX)
    }

    /// The calls about backups.
    pub fn backups(&self) -> BackupsClient<Channel> {
        BackupsClient::new(self.channel.clone())
    }

    /// The calls about backups of this one node.
    pub fn node_backups(&self) -> NodeBackupsClient<Channel> {
        NodeBackupsClient::new(self.channel.clone())
    }

    /// The calls about plugins of this one node.
    pub fn plugins(&self) -> NodePluginsClient<Channel> {
        NodePluginsClient::new(self.channel.clone())
    }

    /// The calls about the key that managers ask for after a restart.
    pub fn locks(&self) -> LocksClient<Channel> {
        LocksClient::new(self.channel.clone())
    }

    /// Returns the client for this node's container engine.
    pub fn engine(&self) -> NodeEngineClient<Channel> {
        NodeEngineClient::new(self.channel.clone()).max_decoding_message_size(ANSWER_BYTES_MAX)
    }

    /// The calls about this one node.
    pub fn node(&self) -> NodeLocalClient<Channel> {
        NodeLocalClient::new(self.channel.clone()).max_decoding_message_size(ANSWER_BYTES_MAX)
    }
}

async fn greet(host: &Host, stream: Box<dyn Stream>) -> Result<Client, ConnectError> {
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
    Ok(Client { channel, is_context: host.is_cluster() })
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
        let error = Client::connect(&host).await.unwrap_err().to_string();
        assert!(
            error.contains(folder.path().to_str().unwrap()) && error.contains("systemctl start shoal"),
            "{error}"
        );
    }
}

//! The gRPC clients of all services on one connection.

use crate::wire::{
    access_client::AccessClient, alerts_client::AlertsClient, backups_client::BackupsClient,
    builds_client::BuildsClient, cluster_images_client::ClusterImagesClient,
    containers_client::ContainersClient, control_client::ControlClient, ingress_client::IngressClient,
    inventory_client::InventoryClient, locks_client::LocksClient, log_search_client::LogSearchClient,
    manager_images_client::ManagerImagesClient, monitoring_client::MonitoringClient,
    node_backups_client::NodeBackupsClient, node_engine_client::NodeEngineClient,
    node_local_client::NodeLocalClient, node_plugins_client::NodePluginsClient,
    replication_client::ReplicationClient, stack_sources_client::StackSourcesClient,
    trust_client::TrustClient, volume_backups_client::VolumeBackupsClient,
};
use tonic::transport::Channel;

/// Answers may be as large as a list of every task of a large cluster.
const ANSWER_BYTES_MAX: usize = 1 << 30;

/// A connection to one daemon.
#[derive(Debug, Clone)]
pub struct Client {
    channel: Channel,
    is_context: bool,
}

impl Client {
    /// Wraps a channel to a node's own socket.
    pub fn for_node(channel: Channel) -> Client {
        Client { channel, is_context: false }
    }

    /// Wraps a channel to a manager. Like a context, the client resolves images without the node's own API.
    pub fn for_cluster(channel: Channel) -> Client {
        Client { channel, is_context: true }
    }

    /// Returns the connection.
    pub fn channel(&self) -> Channel {
        self.channel.clone()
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

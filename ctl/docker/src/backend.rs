//! What the API stands on: the daemon's own door to the node and the cluster, called without a socket.

use crate::{ApiError, Builds, RemoteClient, execs::Execs, remote_clients::RemoteClients};
use docker_core::registry_config::RegistryConfig;
use http::{Request, Response, StatusCode};
use proto::{
    model::log::LogDriver,
    wire::{
        builds_client::BuildsClient, control_client::ControlClient, locks_client::LocksClient,
        node_engine_client::NodeEngineClient, node_local_client::NodeLocalClient,
        node_plugins_client::NodePluginsClient, trust_client::TrustClient,
    },
};
use std::{convert::Infallible, sync::Arc, time::Duration};
use tonic::{Code, Status};
use tower::{ServiceExt, util::BoxCloneSyncService};

/// What answers the daemon's own socket.
pub type Door = BoxCloneSyncService<Request<tonic::body::Body>, Response<tonic::body::Body>, Infallible>;

/// Takes the type of the pruned objects and the reclaimed bytes.
type PruneEvent = dyn Fn(&str, u64) + Send + Sync;

/// The largest answer taken from the cluster, in bytes: many thousand tasks.
const ANSWER_BYTES_MAX: usize = 1 << 30;

/// How long a response that is useful without the cluster's part waits for that part. It outlasts most elections.
pub(crate) const BRIEF_WAIT: Duration = Duration::from_secs(3);

/// How long a request waits for the cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Wait {
    /// For [`BRIEF_WAIT`]. The request then continues without the cluster.
    Briefly,
    /// As long as the manager waits for a leader. The request then fails.
    ForLeader,
}

/// What clients are told of a node that is locked.
pub(crate) const LOCKED: &str = "Swarm is encrypted and needs to be unlocked before it can be used. Please use \"docker swarm unlock\" to unlock it.";

/// How this node stands to its cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ClusterMembership {
    /// It is in none.
    Outside,
    /// It is on the way into one or out of one.
    Changing,
    /// It is in one, and waits for the unlock key.
    Locked,
    /// It is in one, and can't take up its place there.
    Trouble,
    /// It is a worker.
    Worker,
    /// It is a manager.
    Manager,
}

/// The daemon behind the API. Clones share it.
#[derive(Clone)]
pub struct Backend {
    /// Its door.
    pub door: Door,
    /// Tells how the node stands to its cluster, at once.
    pub place: Arc<dyn Fn() -> ClusterMembership + Send + Sync>,
    /// Emits the event of a prune that this API does itself.
    pub pruned: Arc<PruneEvent>,
    /// Programs that clients run in containers.
    pub execs: Arc<Execs>,
    /// The sessions and solves of running builds.
    pub builds: Builds,
    /// The daemon's version.
    pub version: String,
    /// The release of the machine's kernel.
    pub kernel_version: String,
    /// How the node speaks to registries.
    pub registries: RegistryConfig,
    /// What becomes of output where nobody says it.
    pub log_driver: LogDriver,
    /// The directories of CDI specs.
    pub cdi_spec_dirs: Arc<[String]>,
}

impl Backend {
    /// Returns the backend for a remote client. Each request to the daemon carries the [`RemoteClient`] as an extension.
    pub(crate) fn called_by(self, guest: RemoteClient, clients: RemoteClients) -> Self {
        let builds =
            self.builds.clone().of_remote(guest.certificate.as_deref()).rate_limited(clients, guest.clone());
        let named = move |mut request: Request<tonic::body::Body>| {
            request.extensions_mut().insert(guest.clone());
            request
        };
        Self { door: Door::new(self.door.clone().map_request(named)), builds, ..self }
    }

    /// Calls to the cluster; refused unless this node is a manager.
    pub fn control(&self) -> Result<ControlClient<Door>, ApiError> {
        self.check_manager()?;
        Ok(ControlClient::new(self.door.clone()).max_decoding_message_size(ANSWER_BYTES_MAX))
    }

    /// Makes an RPC to the cluster. Returns `None` if this node is no manager, or with [`Wait::Briefly`] if there is no quorum.
    pub(crate) async fn ask_cluster<T, F>(
        &self,
        wait: Wait,
        rpc: impl FnOnce(ControlClient<Door>) -> F,
    ) -> Option<Result<T, Status>>
    where
        F: Future<Output = Result<tonic::Response<T>, Status>>,
    {
        let response = rpc(self.control().ok()?);
        let response = match wait {
            Wait::ForLeader => response.await,
            Wait::Briefly => match tokio::time::timeout(BRIEF_WAIT, response).await.ok()? {
                Err(status) if status.code() == Code::Unavailable => return None,
                response => response,
            },
        };
        Some(response.map(tonic::Response::into_inner))
    }

    /// Whether the node is locked or cannot rejoin its cluster, so that its containers may be unknown.
    pub(crate) fn is_out_of_service(&self) -> bool {
        matches!((self.place)(), ClusterMembership::Locked | ClusterMembership::Trouble)
    }

    /// Calls about the unlock key; refused unless this node is a manager.
    pub fn locks(&self) -> Result<LocksClient<Door>, ApiError> {
        self.check_manager()?;
        Ok(LocksClient::new(self.door.clone()))
    }

    /// Calls about the root certificate; refused unless this node is a manager.
    pub fn trust(&self) -> Result<TrustClient<Door>, ApiError> {
        self.check_manager()?;
        Ok(TrustClient::new(self.door.clone()))
    }

    fn check_manager(&self) -> Result<(), ApiError> {
        let unavailable = |message: &str| Err(ApiError::new(StatusCode::SERVICE_UNAVAILABLE, message));
        match (self.place)() {
            ClusterMembership::Manager => Ok(()),
            ClusterMembership::Worker => unavailable(
                "This node is not a swarm manager. Worker nodes can't be used to view or modify cluster state. Please run this command on a manager node or promote the current node to a manager.",
            ),
            ClusterMembership::Outside => unavailable(
                "This node is not a swarm manager. Use \"docker swarm init\" or \"docker swarm join\" to connect this node to swarm and try again.",
            ),
            ClusterMembership::Changing => {
                unavailable("This node is joining or leaving a swarm. Try again shortly.")
            }
            ClusterMembership::Locked => unavailable(LOCKED),
            ClusterMembership::Trouble => {
                unavailable("This node cannot rejoin the swarm. Run \"docker info\" for the cause.")
            }
        }
    }

    /// Returns a client of the node's builder.
    pub fn builder(&self) -> BuildsClient<Door> {
        BuildsClient::new(self.door.clone()).max_decoding_message_size(ANSWER_BYTES_MAX)
    }

    /// Calls about the node's plugins.
    pub fn plugins(&self) -> NodePluginsClient<Door> {
        NodePluginsClient::new(self.door.clone())
    }

    /// Returns a client of the node's container engine.
    pub fn engine(&self) -> NodeEngineClient<Door> {
        NodeEngineClient::new(self.door.clone()).max_decoding_message_size(ANSWER_BYTES_MAX)
    }

    /// Calls to the node itself.
    pub fn node(&self) -> NodeLocalClient<Door> {
        NodeLocalClient::new(self.door.clone()).max_decoding_message_size(ANSWER_BYTES_MAX)
    }
}

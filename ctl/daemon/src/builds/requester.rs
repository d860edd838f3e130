//! The identity behind a request, its entitlements, and its audit record.

use crate::{
    distribution::catalog::Actor,
    node::{Node, Snapshot, Standing},
};
use docker_api::RemoteClient;
use manager::caller::Caller;
use manager_core::{
    builds::{
        access::{self, BuildDenied, NETWORK_HOST},
        placement,
    },
    state::State,
};
use proto::{
    model::{Name, NodeId, User},
    wire::{BuildOptions, RecordBuildRequest},
};
use tonic::Status;
use tracing::warn;

/// The way in which a request arrived.
pub(super) enum Origin {
    /// The Unix socket or the Docker API, both of which grant root's rights.
    Socket(Option<RemoteClient>),
    /// A manager's cluster port.
    Cluster(Caller),
}

/// An authenticated caller.
pub(super) struct Requester {
    /// `None` for root.
    pub user: Option<User>,
    pub actor: Actor,
    /// The certificate of a Docker client.
    certificate: String,
    /// The receiving node.
    pub snapshot: Snapshot,
    /// The current state, if the request is for the cluster rather than for the receiving node.
    state: Option<State>,
}

/// A node other than the receiving one.
pub(super) struct RemoteBuilder {
    pub id: NodeId,
    pub hostname: String,
}

impl Requester {
    /// Authorizes the RPC at `path`. A request on the cluster port is always for the cluster, so that users cannot bypass
    /// the build constraints.
    pub(super) async fn authenticate(node: &Node, origin: Origin, path: &str) -> Result<Self, Status> {
        let snapshot = active(node).await?;
        let mut this =
            Self { user: None, actor: Actor::default(), certificate: String::new(), snapshot, state: None };
        match origin {
            Origin::Socket(None) => {}
            Origin::Socket(Some(client)) => {
                this.actor.addr = Some(client.addr);
                this.certificate = client.certificate.unwrap_or_default();
            }
            Origin::Cluster(caller) => {
                this.use_cluster(node).await?;
                let manager = this.snapshot.manager.as_ref().ok_or_else(not_a_manager)?;
                this.user = manager.gate().authorize(&caller, path)?;
                this.actor = Actor { user: this.user.as_ref().map(|user| user.id), addr: caller.addr };
            }
        }
        Ok(this)
    }

    /// Makes this a request for the cluster, to which the build constraints apply.
    pub(super) async fn use_cluster(&mut self, node: &Node) -> Result<(), Status> {
        if self.state.is_none() {
            let manager = self.snapshot.manager.clone().ok_or_else(not_a_manager)?;
            self.state = Some(node.distribution.current_state(&manager).await?);
        }
        Ok(())
    }

    /// Returns the stack that the request is for, or an empty string.
    pub(super) fn stack(&self, requested: &str) -> Result<String, Status> {
        let requested = Some(requested).filter(|name| !name.is_empty()).map(str::parse::<Name>).transpose();
        let requested =
            requested.map_err(|error| Status::invalid_argument(format!("invalid stack: {error}")))?;
        let stack = access::stack_for(self.user.as_ref(), requested).map_err(denied)?;
        Ok(stack.map(String::from).unwrap_or_default())
    }

    /// Returns the node that builds for a stack, or `None` for the receiving node.
    pub(super) fn builder_for(&self, stack: &str) -> Result<Option<RemoteBuilder>, Status> {
        let Some(state) = &self.state else { return Ok(None) };
        let receiver = self.snapshot.membership.node;
        let id = placement::select(state, receiver, stack)
            .map_err(|error| Status::failed_precondition(error.to_string()))?;
        let other = state.node(id).filter(|_| id != receiver);
        Ok(other.map(|node| RemoteBuilder { id, hostname: placement::hostname(node) }))
    }

    /// Checks the requested entitlements, after adding the one that `--network host` implies.
    pub(super) async fn check_entitlements(
        &self,
        node: &Node,
        options: &mut BuildOptions,
    ) -> Result<(), Status> {
        if options.network == "host" {
            options.entitlements.push(NETWORK_HOST.to_owned());
        }
        options.entitlements.sort_unstable();
        options.entitlements.dedup();
        if options.entitlements.is_empty() {
            return Ok(());
        }
        let allowed = node.distribution.allowed_permissions().await?;
        for entitlement in &options.entitlements {
            access::check_entitlement(self.user.as_ref(), &allowed, entitlement).map_err(denied)?;
        }
        Ok(())
    }

    /// Records a build or a prune in the audit log. A request for the cluster fails if that fails. Root's request for this
    /// node does not wait, so that it works without a quorum. Workers cannot write to the log.
    pub(super) async fn audit(
        &self,
        node: &Node,
        is_prune: bool,
        objects: Vec<String>,
    ) -> Result<(), Status> {
        let request = RecordBuildRequest {
            user_id: self.actor.user.map(|user| user.to_string()).unwrap_or_default(),
            client_addr: self.actor.addr.map(|addr| addr.to_string()).unwrap_or_default(),
            client_certificate: self.certificate.clone(),
            is_prune,
            objects,
        };
        if self.state.is_some() {
            return node.distribution.record_build(request).await;
        }
        if self.snapshot.manager.is_some() {
            let distribution = node.distribution.clone();
            tokio::spawn(async move {
                if let Err(status) = distribution.record_build(request).await {
                    warn!(error = status.message(), "cannot record a local build in the audit log");
                }
            });
        }
        Ok(())
    }
}

/// Returns the node's current state. Steps run on the agent, which exists only in a cluster.
pub(super) async fn active(node: &Node) -> Result<Snapshot, Status> {
    match node.settled().await {
        Standing::Active(snapshot) => Ok(*snapshot),
        Standing::Outside => Err(Status::failed_precondition(
            "this node is not part of a cluster: run `shoal swarm init` to create one, or `shoal swarm join` to join one",
        )),
        Standing::Changing => {
            Err(Status::unavailable("this node is joining or leaving a cluster: try again shortly"))
        }
        Standing::Locked(reason) => Err(Status::failed_precondition(reason)),
        Standing::Trouble(reason) => {
            Err(Status::unavailable(format!("this node cannot rejoin the cluster: {reason}")))
        }
    }
}

fn not_a_manager() -> Status {
    Status::failed_precondition(
        "this node is not a manager, so it cannot build for the cluster: run this on a manager",
    )
}

fn denied(denied: BuildDenied) -> Status {
    match denied {
        BuildDenied::NoStack { .. } | BuildDenied::UnknownEntitlement(_) => {
            Status::invalid_argument(denied.to_string())
        }
        _ => Status::permission_denied(denied.to_string()),
    }
}

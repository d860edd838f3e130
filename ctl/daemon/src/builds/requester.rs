//! The identity behind a request, its entitlements, and its audit record.

use crate::{distribution::catalog::Actor, node::Node};
use docker_api::RemoteClient;
use manager::{Manager, caller::Caller};
use manager_core::{
    builds::{
        access::{self, BuildDenied, NETWORK_HOST},
        placement,
    },
    state::State,
};
use proto::{
    model::{Name, NodeId, Permission, User},
    wire::{BuildOptions, RecordBuildRequest},
};
use std::{collections::BTreeSet, sync::Arc};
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
    /// The receiving node; `None` outside a cluster.
    receiver: Option<NodeId>,
    /// The receiving node's manager.
    pub manager: Option<Arc<Manager>>,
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
        // Waits while the node enters or leaves a cluster, and fails if it is locked.
        node.existing_engine().await?;
        let snapshot = node.snapshot();
        let mut this = Self {
            user: None,
            actor: Actor::default(),
            certificate: String::new(),
            receiver: snapshot.as_ref().map(|snapshot| snapshot.membership.node),
            manager: snapshot.and_then(|snapshot| snapshot.manager),
            state: None,
        };
        match origin {
            Origin::Socket(None) => {}
            Origin::Socket(Some(client)) => {
                this.actor.addr = Some(client.addr);
                this.certificate = client.certificate.unwrap_or_default();
            }
            Origin::Cluster(caller) => {
                this.use_cluster(node).await?;
                let manager = this.manager.as_ref().ok_or_else(not_a_manager)?;
                this.user = manager.gate().authorize(&caller, path)?;
                this.actor = Actor { user: this.user.as_ref().map(|user| user.id), addr: caller.addr };
            }
        }
        Ok(this)
    }

    /// Makes this a request for the cluster, to which the build constraints apply.
    pub(super) async fn use_cluster(&mut self, node: &Node) -> Result<(), Status> {
        if self.state.is_none() {
            let manager = self.manager.clone().ok_or_else(not_a_manager)?;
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

    /// Returns the node that builds for a stack, or `None` for the receiving node. `platform` may be empty.
    pub(super) fn builder_for(&self, stack: &str, platform: &str) -> Result<Option<RemoteBuilder>, Status> {
        let (Some(state), Some(receiver)) = (&self.state, self.receiver) else { return Ok(None) };
        let id = placement::select(state, receiver, stack, platform)
            .map_err(|error| Status::failed_precondition(error.to_string()))?;
        let other = state.node(id).filter(|_| id != receiver);
        Ok(other.map(|node| RemoteBuilder { id, hostname: placement::hostname(node) }))
    }

    /// Checks the options that reach the node, and the requested entitlements, after adding the one that `--network host` implies.
    pub(super) async fn check_entitlements(
        &self,
        node: &Node,
        options: &mut BuildOptions,
    ) -> Result<(), Status> {
        if let Some(user) = &self.user {
            let cluster = self.state.as_ref().and_then(|state| state.cluster());
            access::restrict(user, cluster.is_some_and(|it| it.spec.node_access), options).map_err(denied)?;
        }
        if options.network == "host" {
            options.entitlements.push(NETWORK_HOST.to_owned());
        }
        options.entitlements.sort_unstable();
        options.entitlements.dedup();
        if options.entitlements.is_empty() {
            return Ok(());
        }
        let allowed = self.allowed_permissions(node).await?;
        for entitlement in &options.entitlements {
            access::check_entitlement(self.user.as_ref(), &allowed, entitlement).map_err(denied)?;
        }
        Ok(())
    }

    /// Returns the permissions that the cluster allows. Outside a cluster, no policy restricts root.
    async fn allowed_permissions(&self, node: &Node) -> Result<BTreeSet<Permission>, Status> {
        if self.receiver.is_none() {
            return Ok([Permission::HostNamespaces, Permission::Privileged].into());
        }
        // Root's request for this node works without a quorum.
        if let (Some(manager), None) = (&self.manager, &self.state)
            && let Some(cluster) = manager.store().snapshot().cluster()
        {
            return Ok(cluster.spec.allowed.iter().copied().collect());
        }
        node.distribution.allowed_permissions().await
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
        if self.manager.is_some() {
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

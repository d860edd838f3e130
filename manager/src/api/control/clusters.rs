//! The cluster's settings and its join tokens.

use super::ControlService;
use crate::{
    api::pending_root,
    clock::new_secret,
    recovery::autolock::UnlockKey,
    rpc::status::{of_problems, of_propose, of_signers},
};
use manager_core::{
    cluster::{autolock, root_rotation, signers},
    state::{Change, Expect, ObjectId, State, Transaction},
};
use pki::{JoinToken, imported_root::settle_roots};
use proto::{
    model::{
        Cluster,
        cluster::{check_build_constraints, check_node_access},
    },
    wire::{
        self, GetClusterRequest, GetJoinTokensRequest, JoinTokensResponse, RotateJoinTokenRequest,
        UpdateClusterRequest,
    },
};
use std::sync::Arc;
use tonic::{Request, Status};
use tracing::info;

impl ControlService {
    pub(super) async fn get_cluster(&self, _: Request<GetClusterRequest>) -> Result<wire::Cluster, Status> {
        described(&self.state().await?)
    }

    pub(super) async fn update_cluster(
        &self,
        request: Request<UpdateClusterRequest>,
    ) -> Result<wire::Cluster, Status> {
        let UpdateClusterRequest { version, spec } = request.into_inner();
        let spec = spec.ok_or_else(|| Status::invalid_argument("the request has no settings"))?;
        let cluster = cluster_of(&self.state().await?)?;
        let mut spec = spec.read_over(&cluster.spec).map_err(of_problems)?;
        check_node_access(spec.node_access, cluster.feature_level)
            .map_err(|error| Status::failed_precondition(format!("--node-access: {error}")))?;
        check_build_constraints(spec.build_constraints.len(), cluster.feature_level)
            .map_err(|error| Status::failed_precondition(format!("--build-constraint: {error}")))?;
        settle_roots(&mut spec.external_cas, Some(cluster.signing_root())).map_err(of_problems)?;
        if spec.external_cas != cluster.spec.external_cas {
            signers::check(&cluster, &spec).map_err(of_signers)?;
            let with_them = Cluster { spec: spec.clone(), ..Cluster::clone(&cluster) };
            pending_root::try_out(&with_them, &self.credentials).await?;
        }
        let changed = autolock::with_settings(&cluster, spec, UnlockKey::new_secret);
        self.put_cluster(version, changed).await?;
        described(&self.store.snapshot())
    }

    pub(super) async fn get_join_tokens(
        &self,
        _: Request<GetJoinTokensRequest>,
    ) -> Result<JoinTokensResponse, Status> {
        self.tokens(&self.state().await?)
    }

    pub(super) async fn rotate_join_token(
        &self,
        request: Request<RotateJoinTokenRequest>,
    ) -> Result<JoinTokensResponse, Status> {
        let cluster = cluster_of(&self.state().await?)?;
        let mut changed = Cluster::clone(&cluster);
        match request.into_inner().role() {
            wire::Role::Worker => changed.join_tokens.worker = new_secret(),
            wire::Role::Manager => changed.join_tokens.manager = new_secret(),
            wire::Role::Unspecified => {
                return Err(Status::invalid_argument("the token to rotate is required: worker or manager"));
            }
        }
        self.put_cluster(cluster.version, changed).await?;
        info!("join token rotated");
        self.tokens(&self.store.snapshot())
    }

    async fn put_cluster(&self, version: u64, mut cluster: Cluster) -> Result<(), Status> {
        cluster.updated_at = self.clock.now();
        let transaction = Transaction {
            expect: vec![Expect { object: ObjectId::Cluster, version }],
            changes: vec![Change::PutCluster(Box::new(cluster))],
        };
        self.store.propose(transaction).await.map_err(of_propose)?;
        Ok(())
    }

    /// The tokens, and where to use them.
    fn tokens(&self, state: &State) -> Result<JoinTokensResponse, Status> {
        let cluster = cluster_of(state)?;
        let token = |secret: &str| JoinToken::new(&cluster.root_ca.cert_pem, secret).to_string();
        Ok(JoinTokensResponse {
            worker: token(&cluster.join_tokens.worker),
            manager: token(&cluster.join_tokens.manager),
            manager_addrs: self.leadership.manager_addrs(state),
        })
    }
}

/// The cluster as people see it, and how far a rotation of its root certificate is.
fn described(state: &State) -> Result<wire::Cluster, Status> {
    let cluster = cluster_of(state)?;
    let mut described = wire::Cluster::from(&*cluster);
    described.root_identifier = pki::key_id(&cluster.root_ca.cert_pem);
    if let (Some(rotation), Some(progress)) = (&mut described.root_rotation, root_rotation::progress(state)) {
        rotation.renewed = u32::try_from(progress.renewed).unwrap_or(u32::MAX);
        (rotation.waiting, rotation.down) = (progress.waiting, progress.down);
    }
    Ok(described)
}

fn cluster_of(state: &State) -> Result<Arc<Cluster>, Status> {
    state.cluster().cloned().ok_or_else(|| Status::unavailable("the cluster is initializing; try again"))
}

//! The cluster's settings and its join tokens.

use super::ControlService;
use crate::{
    api::pending_root,
    clock::new_secret,
    consensus::store::ProposeError,
    dispatcher::Hub,
    recovery::autolock::UnlockKey,
    rpc::status::{of_problems, of_propose, of_settings, of_signers},
};
use manager_core::{
    cluster::{autolock, root_rotation, signers},
    requests,
    state::{ObjectId, Refusal, State, Transaction},
};
use pki::{JoinToken, imported_root::settle_roots};
use proto::{
    model::Cluster,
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
        described(&self.state().await?, &self.hub)
    }

    pub(super) async fn update_cluster(
        &self,
        request: Request<UpdateClusterRequest>,
    ) -> Result<wire::Cluster, Status> {
        let UpdateClusterRequest { version, spec } = request.into_inner();
        let spec = spec.ok_or_else(|| Status::invalid_argument("the request has no settings"))?;
        let cluster = cluster_of(&self.state().await?)?;
        let mut spec = spec.read_over(&cluster.spec).map_err(of_problems)?;
        settle_roots(&mut spec.external_cas, Some(cluster.signing_root())).map_err(of_problems)?;
        if spec.external_cas != cluster.spec.external_cas {
            signers::check(&cluster, &spec).map_err(of_signers)?;
            let with_them = Cluster { spec: spec.clone(), ..Cluster::clone(&cluster) };
            pending_root::try_out(&with_them, &self.credentials).await?;
        }
        if let Some(pem) = &spec.edge.acme.ca_pem
            && spec.edge.acme.ca_pem != cluster.spec.edge.acme.ca_pem
        {
            acme::check_ca_pem(pem)
                .map_err(|error| Status::invalid_argument(format!("--acme-ca: {error}")))?;
        }
        let changed = Cluster { version, ..autolock::with_settings(&cluster, spec, UnlockKey::new_secret) };
        loop {
            let state = self.state().await?;
            let transaction =
                requests::cluster::update(&state, changed.clone(), self.clock.now()).map_err(of_settings)?;
            self.check_route_secrets(&state, &transaction)?;
            match self.store.propose(transaction).await {
                Ok(_) => return described(&self.store.snapshot(), &self.hub),
                // A service whose labels are translated has changed meanwhile.
                Err(ProposeError::Refused(Refusal::Stale { object: ObjectId::Service(_), .. })) => {}
                // An encrypted network was created meanwhile. The next attempt fails with its name.
                Err(ProposeError::Refused(Refusal::InUse(ObjectId::Network(_)))) => {}
                Err(error) => return Err(of_propose(error)),
            }
        }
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
        self.store.propose(Transaction::of_cluster(changed, self.clock.now())).await.map_err(of_propose)?;
        info!("join token rotated");
        self.tokens(&self.store.snapshot())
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

/// Returns the cluster as users see it, with the progress of a root rotation and of encryption.
fn described(state: &State, hub: &Hub) -> Result<wire::Cluster, Status> {
    let cluster = cluster_of(state)?;
    let mut described = wire::Cluster::from(&*cluster);
    described.needs_encryption_choice = manager_core::encryption::needs_choice(state);
    described.root_identifier = pki::key_id(&cluster.root_ca.cert_pem);
    described.encryption = hub.encryption_status(state);
    if let (Some(rotation), Some(progress)) = (&mut described.root_rotation, root_rotation::progress(state)) {
        rotation.renewed = u32::try_from(progress.renewed).unwrap_or(u32::MAX);
        (rotation.waiting, rotation.down) = (progress.waiting, progress.down);
    }
    Ok(described)
}

fn cluster_of(state: &State) -> Result<Arc<Cluster>, Status> {
    state.cluster().cloned().ok_or_else(|| Status::unavailable("the cluster is initializing; try again"))
}

//! RPCs for join tokens and the root CA: who may join the cluster, and the root certificate by which its
//! nodes authenticate each other.

use crate::{
    api::pending_root,
    clock::{Clock, new_secret},
    consensus::{
        leadership::Leadership,
        store::{ProposeError, Store},
    },
    rpc::status::{author_of, of_grant, of_problems, of_propose, of_root_rotation},
};
use manager_core::{
    cluster::{
        join_tokens,
        root_rotation::{self, PATIENCE},
        signers,
    },
    requests::grant,
    state::{Refusal, State, Transaction},
};
use pki::{Credentials, JoinToken};
use proto::{
    model::{Cluster, LimitedJoinToken, Problems, Role},
    wire::{
        self, CreateJoinTokenRequest, CreateJoinTokenResponse, ListJoinTokensRequest, ListJoinTokensResponse,
        RevokeJoinTokenRequest, RevokeJoinTokenResponse, RotateRootRequest, RotateRootResponse, trust_server,
    },
};
use std::{sync::Arc, time::Duration};
use tonic::{Request, Response, Status};
use tracing::info;

/// Answers admins.
pub struct TrustService {
    /// The state.
    pub store: Store,
    /// Who leads.
    pub leadership: Leadership,
    /// The leader's clock.
    pub clock: Clock,
    /// By which those know this manager that sign in its place.
    pub credentials: Credentials,
}

impl TrustService {
    /// The service for a listener.
    pub fn server(self) -> trust_server::TrustServer<Self> {
        trust_server::TrustServer::new(self)
    }

    async fn state(&self) -> Result<(State, Arc<Cluster>), Status> {
        let state = self.store.current().await.map_err(of_propose)?;
        let cluster = state.cluster().cloned();
        let cluster = cluster.ok_or_else(|| Status::unavailable("the cluster is initializing; try again"))?;
        Ok((state, cluster))
    }
}

#[proto::rpc_service]
impl trust_server::Trust for TrustService {
    async fn create_join_token(
        &self,
        request: Request<CreateJoinTokenRequest>,
    ) -> Result<Response<CreateJoinTokenResponse>, Status> {
        let store = self.store.by(author_of(&request)?);
        let (role, life, uses_left) = read(request.into_inner()).map_err(of_problems)?;
        loop {
            let (state, cluster) = self.state().await?;
            let (secret, now) = (new_secret(), self.clock.now());
            let expires_at = life.map(|life| now + life);
            let made = LimitedJoinToken {
                role,
                token: join_tokens::digest(&secret),
                created_at: now,
                expires_at,
                uses_left,
            };
            let transaction = grant::add(&state, made.clone(), now).map_err(of_grant)?;
            match store.propose(transaction).await {
                Ok(_) => {
                    info!(token = made.id(), %role, "join token created");
                    return Ok(Response::new(CreateJoinTokenResponse {
                        grant: Some((&made).into()),
                        token: JoinToken::new(&cluster.root_ca.cert_pem, &secret).to_string(),
                        manager_addrs: self.leadership.manager_addrs(&state),
                    }));
                }
                Err(ProposeError::Refused(Refusal::Stale { .. })) => {}
                Err(error) => return Err(of_propose(error)),
            }
        }
    }

    async fn list_join_tokens(
        &self,
        _: Request<ListJoinTokensRequest>,
    ) -> Result<Response<ListJoinTokensResponse>, Status> {
        let (_, cluster) = self.state().await?;
        let now = self.clock.now();
        let good = cluster.grants.iter().filter(|grant| !grant.has_expired(now));
        Ok(Response::new(ListJoinTokensResponse { grants: good.map(Into::into).collect() }))
    }

    async fn revoke_join_token(
        &self,
        request: Request<RevokeJoinTokenRequest>,
    ) -> Result<Response<RevokeJoinTokenResponse>, Status> {
        let store = self.store.by(author_of(&request)?);
        let id = request.into_inner().id;
        loop {
            let (state, _) = self.state().await?;
            let transaction = grant::revoke(&state, &id, self.clock.now()).map_err(of_grant)?;
            match store.propose(transaction).await {
                Ok(_) => {
                    info!(token = id, "join token revoked");
                    return Ok(Response::new(RevokeJoinTokenResponse {}));
                }
                Err(ProposeError::Refused(Refusal::Stale { .. })) => {}
                Err(error) => return Err(of_propose(error)),
            }
        }
    }

    async fn rotate_root(
        &self,
        request: Request<RotateRootRequest>,
    ) -> Result<Response<RotateRootResponse>, Status> {
        let store = self.store.by(author_of(&request)?);
        let request = request.into_inner();
        let brought = pending_root::brought(&request).map_err(of_problems)?;
        let patience = request.patience_ms.map(Duration::from_millis);
        loop {
            let (state, cluster) = self.state().await?;
            let now = self.clock.now();
            let deadline = now + patience.unwrap_or(PATIENCE);
            let kept = match &brought {
                Some(root) => pending_root::kept(&cluster, root, &self.credentials).await?,
                None => None,
            };
            let called_off = kept.as_ref().is_some_and(|kept| signers::calls_rotation_off(&cluster, kept));
            let transaction = match kept {
                Some(kept) => Some(Transaction::of_cluster(kept, now)),
                // One that is under way keeps its deadline, unless another one is asked for.
                None if brought.is_none() && cluster.root_rotation.is_some() => {
                    patience.and_then(|_| root_rotation::set_deadline(&state, now, deadline))
                }
                None => {
                    let times = [now, deadline];
                    let rotation =
                        pending_root::rotation(&cluster, brought.as_ref(), &self.credentials, times).await?;
                    root_rotation::begin(&state, rotation, brought.is_some()).map_err(of_root_rotation)?
                }
            };
            let answer = Response::new(RotateRootResponse { called_off });
            let Some(transaction) = transaction else { return Ok(answer) };
            match store.propose(transaction).await {
                Ok(_) if called_off => {
                    info!("root CA rotation canceled");
                    return Ok(answer);
                }
                Ok(_) => {
                    info!(is_brought = brought.is_some(), deadline = deadline.0, "root CA rotation started");
                    return Ok(answer);
                }
                Err(ProposeError::Refused(Refusal::Stale { .. })) => {}
                Err(error) => return Err(of_propose(error)),
            }
        }
    }
}

/// What a new token is to be good for.
fn read(request: CreateJoinTokenRequest) -> Result<(Role, Option<Duration>, Option<u32>), Problems> {
    let mut problems = Problems::default();
    let role = match request.role() {
        wire::Role::Worker => Role::Worker,
        wire::Role::Manager => Role::Manager,
        wire::Role::Unspecified => {
            problems.add("ROLE", "is required: use worker or manager");
            Role::Worker
        }
    };
    if request.life_ms == Some(0) {
        problems.add("--expires", "0 is not valid: no node could join with the token");
    }
    if request.uses == Some(0) {
        problems.add("--uses", "0 is not valid: no node could join with the token");
    }
    problems.finish((role, request.life_ms.map(Duration::from_millis), request.uses))
}

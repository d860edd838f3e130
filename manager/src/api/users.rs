//! RPCs for user management and the audit log.

use crate::{
    clock::{Clock, new_id, new_secret},
    consensus::{
        leadership::Leadership,
        store::{ProposeError, Store},
    },
    rpc::status::{author_of, of_person, of_problems, of_propose, of_sign},
};
use futures::stream::{self, BoxStream, StreamExt};
use manager_core::{
    requests::person,
    state::{AuditRecord, Refusal, State},
};
use pki::{ApiToken, Credentials, IssueToPerson, signer};
use proto::{
    model::{Cluster, User, user::TokenExpiry},
    wire::{
        self, AuditRecords, CertifyRequest, CertifyResponse, CreateUserRequest, CreateUserResponse,
        ListManagersRequest, ListManagersResponse, ListUsersRequest, ListUsersResponse, ReadAuditRequest,
        RemoveUserRequest, RemoveUserResponse, RotateUserTokenRequest, access_server,
    },
};
use std::{sync::Arc, time::SystemTime};
use tonic::{Request, Response, Status};
use tracing::info;

/// Records in one message: it stays far below what a message may have.
const RECORDS_MAX: usize = 500;

/// Answers people about themselves.
pub struct UsersService {
    /// The state.
    pub store: Store,
    /// Who leads.
    pub leadership: Leadership,
    /// The leader's clock.
    pub clock: Clock,
    /// By which those know this manager that sign in its place.
    pub credentials: Credentials,
}

impl UsersService {
    /// The service for a listener.
    pub fn server(self) -> access_server::AccessServer<Self> {
        access_server::AccessServer::new(self)
    }

    async fn state(&self) -> Result<(State, Arc<Cluster>), Status> {
        let state = self.store.current().await.map_err(of_propose)?;
        let cluster = state.cluster().cloned();
        let cluster = cluster.ok_or_else(|| Status::unavailable("the cluster is initializing; try again"))?;
        Ok((state, cluster))
    }
}

#[proto::rpc_service]
impl access_server::Access for UsersService {
    type ReadAuditStream = BoxStream<'static, Result<AuditRecords, Status>>;

    async fn certify(&self, request: Request<CertifyRequest>) -> Result<Response<CertifyResponse>, Status> {
        let author = author_of(&request)?;
        let nobody = || {
            Status::failed_precondition(
                "only users can request a certificate: authenticate with a user token",
            )
        };
        let person = author.person.as_ref().ok_or_else(nobody)?;
        let (state, cluster) = self.state().await?;
        let manager_addrs = self.leadership.manager_addrs(&state);
        let life = cluster.spec.cert_expiry;
        let issue = IssueToPerson { person: person.id, cluster: cluster.id, life, now: SystemTime::now() };
        let (request, own) = (request.into_inner(), self.credentials.material());
        let signed = signer::sign(&cluster, &request.csr_pem, issue, Some(&own)).await;
        let certificate_pem = signed.map_err(of_sign)?;
        info!(user = %person.name, from = author.from, "user certificate issued");
        let roots_pem = cluster.trusted_roots();
        Ok(Response::new(CertifyResponse {
            certificate_pem,
            user: Some(person.into()),
            roots_pem,
            manager_addrs,
        }))
    }

    async fn list_managers(
        &self,
        _: Request<ListManagersRequest>,
    ) -> Result<Response<ListManagersResponse>, Status> {
        Ok(Response::new(ListManagersResponse {
            manager_addrs: self.leadership.manager_addrs(&self.store.latest()),
        }))
    }

    async fn create_user(
        &self,
        request: Request<CreateUserRequest>,
    ) -> Result<Response<CreateUserResponse>, Status> {
        let store = self.store.by(author_of(&request)?);
        let CreateUserRequest { spec, lifetime_ms } = request.into_inner();
        let spec = spec.unwrap_or_default();
        let stack_prefixes = spec.stack_prefixes();
        let (name, level, stacks) = spec.read().map_err(of_problems)?;
        loop {
            let (state, cluster) = self.state().await?;
            let token = ApiToken::new(&cluster.root_ca.cert_pem, &new_secret());
            let now = self.clock.now();
            let (name, stacks) = (name.clone(), stacks.clone());
            let added = User {
                id: new_id(),
                name,
                level,
                stacks,
                token: token.digest(),
                created_at: now,
                stack_prefixes: stack_prefixes.clone(),
                expiry: TokenExpiry::after(lifetime_ms, now),
            };
            let transaction = person::add(&state, added.clone(), now).map_err(of_person)?;
            match store.propose(transaction).await {
                Ok(_) => {
                    info!(user = %added.name, role = %added.level, "user added");
                    let manager_addrs = self.leadership.manager_addrs(&state);
                    let (user, token) = (Some((&added).into()), token.to_string());
                    return Ok(Response::new(CreateUserResponse { user, token, manager_addrs }));
                }
                Err(ProposeError::Refused(Refusal::Stale { .. })) => {}
                Err(error) => return Err(of_propose(error)),
            }
        }
    }

    async fn rotate_user_token(
        &self,
        request: Request<RotateUserTokenRequest>,
    ) -> Result<Response<CreateUserResponse>, Status> {
        let store = self.store.by(author_of(&request)?);
        let RotateUserTokenRequest { user, lifetime_ms } = request.into_inner();
        loop {
            let (state, cluster) = self.state().await?;
            let token = ApiToken::new(&cluster.root_ca.cert_pem, &new_secret());
            let (rotated, transaction) =
                person::rotate(&state, &user, new_id(), token.digest(), lifetime_ms, self.clock.now())
                    .map_err(of_person)?;
            match store.propose(transaction).await {
                Ok(_) => {
                    info!(user = %rotated.name, "user token rotated");
                    let manager_addrs = self.leadership.manager_addrs(&state);
                    let (user, token) = (Some((&rotated).into()), token.to_string());
                    return Ok(Response::new(CreateUserResponse { user, token, manager_addrs }));
                }
                Err(ProposeError::Refused(Refusal::Stale { .. })) => {}
                Err(error) => return Err(of_propose(error)),
            }
        }
    }

    async fn list_users(&self, _: Request<ListUsersRequest>) -> Result<Response<ListUsersResponse>, Status> {
        let (_, cluster) = self.state().await?;
        let mut people: Vec<&User> = cluster.people.values().collect();
        people.sort_by_key(|person| &person.name);
        Ok(Response::new(ListUsersResponse { users: people.into_iter().map(Into::into).collect() }))
    }

    async fn remove_user(
        &self,
        request: Request<RemoveUserRequest>,
    ) -> Result<Response<RemoveUserResponse>, Status> {
        let store = self.store.by(author_of(&request)?);
        let user = request.into_inner().user;
        loop {
            let (state, _) = self.state().await?;
            let (id, transaction) = person::remove(&state, &user, self.clock.now()).map_err(of_person)?;
            match store.propose(transaction).await {
                Ok(_) => {
                    info!(user = %id, "user removed");
                    return Ok(Response::new(RemoveUserResponse { id: id.to_string() }));
                }
                Err(ProposeError::Refused(Refusal::Stale { .. })) => {}
                Err(error) => return Err(of_propose(error)),
            }
        }
    }

    async fn read_audit(
        &self,
        request: Request<ReadAuditRequest>,
    ) -> Result<Response<Self::ReadAuditStream>, Status> {
        let since = request.into_inner().since.unwrap_or(i64::MIN);
        let (state, _) = self.state().await?;
        let parts = stream::unfold((state, 0), move |(state, from)| async move {
            let records: Vec<_> = state.audit(from).take(RECORDS_MAX).cloned().collect();
            let next = records.last()?.number + 1;
            let wanted = records.iter().filter(|record| record.deed.at.0 >= since);
            Some((Ok(AuditRecords { records: wanted.map(|record| shown(record)).collect() }), (state, next)))
        });
        Ok(Response::new(parts.boxed()))
    }
}

fn shown(record: &AuditRecord) -> wire::AuditRecord {
    let AuditRecord { number, deed, digest } = record.clone();
    wire::AuditRecord {
        number,
        at: deed.at.0,
        who: deed.who,
        from: deed.from,
        call: deed.call,
        objects: deed.objects,
        digest,
    }
}

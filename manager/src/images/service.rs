//! The `Distribution` service, which nodes call on the leader.

use super::Images;
use crate::{
    caller::caller_node,
    consensus::{author::Author, store::ProposeError},
    rpc::status::of_propose,
};
use futures::{
    StreamExt,
    stream::{self, BoxStream},
};
use manager_core::{
    authz::{self, Proof},
    images::{
        access,
        replication::{self, REPLICAS_BEFORE_ACK},
        tracker::{self, Scope},
    },
    state::{
        ObjectId, Refusal, State,
        records::{catalog::ImageName, catalog_change::CatalogChange, project_archives},
    },
};
use proto::{
    content_digest::ContentDigest,
    model::{NodeId, RegistryLogin},
    wire::{self, distribution_server},
};
use std::{collections::BTreeSet, fmt::Display, str::FromStr, time::Duration};
use tokio::time::{Instant, timeout};
use tonic::{Request, Response, Status};

/// The longest wait of one `AwaitReplicas` call.
const AWAIT_MAX: Duration = Duration::from_secs(20);
/// How long a push waits for a second node to respond at all. Longer than a connection attempt.
const CONTACT_TIMEOUT: Duration = Duration::from_secs(7);

/// Serves `shoal.v1.Distribution`.
pub(crate) struct DistributionService(pub Images);

impl DistributionService {
    pub(crate) fn server(images: Images) -> distribution_server::DistributionServer<Self> {
        distribution_server::DistributionServer::new(Self(images))
    }

    fn state(&self) -> State {
        self.0.0.store.snapshot()
    }

    /// Authorizes a download, and returns the scope in which its sources are found.
    fn scope(
        &self,
        state: &State,
        node: NodeId,
        digest: &ContentDigest,
        request: &wire::AssignSourceRequest,
    ) -> Option<Scope> {
        let repository = &request.repository;
        if !request.in_catalog {
            return access::external_scope(
                state,
                node,
                repository,
                request.registry_login.clone().map(RegistryLogin::from),
            );
        }
        let is_allowed = if repository.is_empty() {
            access::is_manager(state, node)
                || self.0.hints().replicating.get(&node).is_some_and(|blobs| blobs.contains(digest))
        } else {
            self.0.may_read(state, node, repository) && state.catalog().blob_in(repository, digest).is_some()
        };
        is_allowed.then_some(Scope::Catalog)
    }
}

impl Images {
    /// Returns the author of a request that the manager `via` makes for a user or, if `user_id` is empty, for its root.
    pub(crate) fn author(
        &self,
        via: NodeId,
        call: &'static str,
        user_id: &str,
        client_addr: &str,
    ) -> Result<Author, Status> {
        let (state, mut person) = (self.0.store.snapshot(), None);
        if !user_id.is_empty() {
            let user = authz::find(&state, Proof::Certificate(parse(user_id)?));
            person = Some(user.cloned().ok_or_else(|| Status::unauthenticated("the user has been removed"))?);
        }
        let node = || state.words(ObjectId::Node(via)).unwrap_or_default();
        Ok(Author {
            who: person.as_ref().map_or_else(|| "root".to_owned(), |user| user.name.to_string()),
            from: if client_addr.is_empty() { node() } else { client_addr.to_owned() },
            via,
            call,
            reads: false,
            person,
            clock: self.0.clock,
        })
    }
}

/// Ends a download in the tracker when the node closes its stream.
struct DownloadGuard(Images, u64);

impl Drop for DownloadGuard {
    fn drop(&mut self) {
        self.0.hints().tracker.end(self.1);
    }
}

#[proto::rpc_service]
impl distribution_server::Distribution for DistributionService {
    type AssignSourceStream = BoxStream<'static, Result<wire::SourceAssignment, Status>>;

    async fn find_image(
        &self,
        request: Request<wire::FindImageRequest>,
    ) -> Result<Response<wire::FindImageResponse>, Status> {
        let (node, state) = (caller_node(&request)?, self.state());
        let wire::FindImageRequest { reference, project_stack } = request.into_inner();
        let name = match project_stack.as_str() {
            "" => ImageName::parse(&reference)
                .ok_or_else(|| Status::invalid_argument("the reference has an invalid digest"))?,
            stack => project_archives::name(stack, parse(&reference)?),
        };
        if !self.0.may_read(&state, node, &name.repository) {
            return Err(Status::permission_denied(format!(
                "a worker gets {reference} only for a task: create a service, or run the command on a manager"
            )));
        }
        let catalog = state.catalog();
        let found = catalog.resolve(&name).and_then(|(digest, stored)| {
            let manifest = wire::BlobDescriptor {
                digest: digest.to_string(),
                size_bytes: catalog.blobs.get(digest)?.size,
            };
            let image_id = stored.manifest.blobs.first().map(ToString::to_string).unwrap_or_default();
            Some(wire::FindImageResponse { manifest: Some(manifest), image_id })
        });
        Ok(Response::new(found.unwrap_or_default()))
    }

    async fn assign_source(
        &self,
        request: Request<wire::AssignSourceRequest>,
    ) -> Result<Response<Self::AssignSourceStream>, Status> {
        let (node, state, request) = (caller_node(&request)?, self.state(), request.into_inner());
        let digest: ContentDigest = parse(&request.digest)?;
        let scope = self.scope(&state, node, &digest, &request).ok_or_else(|| {
            Status::permission_denied(format!(
                "node {node} has no task that needs blob {digest}, or the image was removed"
            ))
        })?;
        let excluded =
            request.excluded_nodes.iter().map(|id| parse(id)).collect::<Result<BTreeSet<NodeId>, _>>()?;
        let replicas = match &scope {
            Scope::Catalog => {
                state.catalog().blobs.get(&digest).map(|blob| blob.replicas.clone()).unwrap_or_default()
            }
            Scope::External { repository, login } => {
                access::nodes_with_image(&state, node, repository, login.as_ref())
            }
        };
        let is_usable = |source: NodeId| {
            !excluded.contains(&source)
                && replication::is_up(&state, source)
                && (!request.managers_only || access::is_manager(&state, source))
        };
        self.0.record_port(node, request.port);
        let assignment = {
            let mut hints = self.0.hints();
            // Nodes do not keep the archives of project files.
            let relays =
                !request.repository.is_empty() && project_archives::owner(&request.repository).is_none();
            hints
                .tracker
                .start(tracker::Request { node, digest, scope, replicas: &replicas, relays }, is_usable)
        };
        let assignment =
            assignment.ok_or_else(|| Status::resource_exhausted("this node has too many downloads"))?;
        let guard = DownloadGuard(self.0.clone(), assignment.id);
        let mut message = wire::SourceAssignment { download_id: assignment.id, ..Default::default() };
        if let Some(source) = assignment.source {
            message.node_id = source.to_string();
            message.addr = self.0.addr_of(&state, source).unwrap_or_default();
            message.is_manager = access::is_manager(&state, source);
        }
        let messages = stream::iter([message]).chain(stream::pending()).map(move |message| {
            let _guard = &guard;
            Ok(message)
        });
        Ok(Response::new(messages.boxed()))
    }

    async fn complete_download(
        &self,
        request: Request<wire::CompleteDownloadRequest>,
    ) -> Result<Response<wire::CompleteDownloadResponse>, Status> {
        let node = caller_node(&request)?;
        self.0.hints().tracker.complete(node, request.into_inner().download_id);
        Ok(Response::new(wire::CompleteDownloadResponse {}))
    }

    async fn authorize_peer(
        &self,
        request: Request<wire::AuthorizePeerRequest>,
    ) -> Result<Response<wire::AuthorizePeerResponse>, Status> {
        let (source, request) = (caller_node(&request)?, request.into_inner());
        let peer: NodeId = parse(&request.node_id)?;
        let mut repository = None;
        if request.digest.is_empty() && request.any_manager {
            if !access::is_manager(&self.state(), peer) {
                return Err(Status::permission_denied(format!("node {peer} is not a manager")));
            }
        } else if request.digest.is_empty() {
            if peer != self.0.0.credentials.identity().node {
                return Err(Status::permission_denied(format!("node {peer} is not the leader")));
            }
        } else {
            let digest = parse(&request.digest)?;
            let tracker = &self.0.hints().tracker;
            repository = tracker.unconfirmed_repository(peer, source, &digest).map(str::to_owned);
            if !tracker.is_assigned(peer, source, &digest) {
                return Err(Status::permission_denied(format!(
                    "node {peer} was not assigned this source for {digest}"
                )));
            }
        }
        Ok(Response::new(wire::AuthorizePeerResponse { repository: repository.unwrap_or_default() }))
    }

    async fn read_catalog_version(
        &self,
        _: Request<wire::ReadCatalogVersionRequest>,
    ) -> Result<Response<wire::ReadCatalogVersionResponse>, Status> {
        let version = self.0.0.store.current().await.map_err(of_propose)?.version();
        Ok(Response::new(wire::ReadCatalogVersionResponse { version }))
    }

    async fn change_catalog(
        &self,
        request: Request<wire::ChangeCatalogRequest>,
    ) -> Result<Response<wire::ChangeCatalogResponse>, Status> {
        let (via, request) = (caller_node(&request)?, request.into_inner());
        let changes: Vec<CatalogChange> = rmp_serde::from_slice(&request.changes)
            .map_err(|error| Status::invalid_argument(format!("invalid catalog changes: {error}")))?;
        if changes.iter().any(|change| change.repository().is_none()) {
            return Err(Status::invalid_argument("only the leader changes replicas"));
        }
        let author = self.0.author(via, "ChangeCatalog", &request.user_id, &request.client_addr)?;
        if let Some(user) = &author.person {
            let checked = changes.iter().try_for_each(|change| access::check_change(user, change));
            checked.map_err(|denied| Status::permission_denied(denied.to_string()))?;
        }
        match self.0.change(&author, changes).await {
            Ok(version) => Ok(Response::new(wire::ChangeCatalogResponse { version, error: Vec::new() })),
            Err(ProposeError::Refused(Refusal::Catalog(error))) => {
                let error =
                    rmp_serde::to_vec_named(&error).map_err(|error| Status::internal(error.to_string()))?;
                Ok(Response::new(wire::ChangeCatalogResponse { version: 0, error }))
            }
            Err(error) => Err(of_propose(error)),
        }
    }

    async fn record_build(
        &self,
        request: Request<wire::RecordBuildRequest>,
    ) -> Result<Response<wire::RecordBuildResponse>, Status> {
        let (via, request) = (caller_node(&request)?, request.into_inner());
        let call = if request.is_prune { "PruneBuildCache" } else { "Build" };
        let mut author = self.0.author(via, call, &request.user_id, &request.client_addr)?;
        if !request.client_certificate.is_empty() {
            author.who = format!("root by {}", request.client_certificate);
        }
        author.note(&self.0.0.store, request.objects).await.map_err(of_propose)?;
        Ok(Response::new(wire::RecordBuildResponse {}))
    }

    async fn locate_node(
        &self,
        request: Request<wire::LocateNodeRequest>,
    ) -> Result<Response<wire::LocateNodeResponse>, Status> {
        let node: NodeId = parse(&request.get_ref().node_id)?;
        let addr = self.0.addr_of(&self.state(), node);
        let addr = addr.ok_or_else(|| Status::unavailable(format!("node {node} has no address")))?;
        Ok(Response::new(wire::LocateNodeResponse { addr }))
    }

    async fn read_permissions(
        &self,
        _: Request<wire::ReadPermissionsRequest>,
    ) -> Result<Response<wire::ReadPermissionsResponse>, Status> {
        let state = self.state();
        let allowed = state.cluster().into_iter().flat_map(|cluster| &cluster.spec.allowed);
        Ok(Response::new(wire::ReadPermissionsResponse {
            allowed: allowed.map(ToString::to_string).collect(),
        }))
    }

    async fn await_replicas(
        &self,
        request: Request<wire::AwaitReplicasRequest>,
    ) -> Result<Response<wire::AwaitReplicasResponse>, Status> {
        let wire::AwaitReplicasRequest { repository, digest } = request.into_inner();
        let digest: ContentDigest = parse(&digest)?;
        let (started, mut states) = (Instant::now(), self.0.0.store.watch());
        loop {
            let state = states.borrow_and_update().clone();
            let content = state.catalog().content(&repository, &digest);
            if content.is_empty() {
                return Err(Status::not_found(format!("image {repository}@{digest} has been removed")));
            }
            let copies = replication::copies(&state, &content);
            let is_up = |node: &NodeId| replication::is_up(&state, *node);
            let candidates = if started.elapsed() < CONTACT_TIMEOUT {
                state.nodes().map(|node| node.id).filter(is_up).take(REPLICAS_BEFORE_ACK).count()
            } else {
                self.0.hints().responsive.iter().copied().filter(is_up).count()
            };
            // Without any copy there is no source to wait for.
            let in_progress = (1..REPLICAS_BEFORE_ACK).contains(&copies) && candidates >= REPLICAS_BEFORE_ACK;
            if !in_progress || started.elapsed() >= AWAIT_MAX {
                let copies = u32::try_from(copies).unwrap_or(u32::MAX);
                return Ok(Response::new(wire::AwaitReplicasResponse { copies, in_progress }));
            }
            drop(content);
            drop(state);
            if matches!(timeout(Duration::from_secs(1), states.changed()).await, Ok(Err(_))) {
                return Err(Status::unavailable("the manager is stopping"));
            }
        }
    }
}

fn parse<T: FromStr<Err: Display>>(text: &str) -> Result<T, Status> {
    text.parse().map_err(|error: T::Err| Status::invalid_argument(error.to_string()))
}

//! The `ManagerImages` service: a manager's image store for users who connect through a context.
//!
//! These RPCs are not forwarded to the leader, so the handlers look up the user themselves.

use super::disk_usage;
use crate::{
    distribution::catalog::Actor,
    images::{self, catalog_lookup, cluster_push, exposed_ports, resolve},
    node::Node,
};
use manager::caller::{Caller, caller_of};
use manager_core::{
    images::access,
    state::records::{catalog::is_internal, project_archives},
};
use proto::{
    model::{Name, User, UserRole},
    wire::{self, manager_images_server},
};
use tokio::runtime::Handle;
use tonic::{Request, Response, Status, Streaming};
use worker_images::{LoadCheck, Loaded, Reference};

/// Serves `shoal.v1.ManagerImages`.
pub(crate) struct ManagerImagesService(Node);

impl ManagerImagesService {
    pub(crate) fn server(node: Node) -> manager_images_server::ManagerImagesServer<Self> {
        manager_images_server::ManagerImagesServer::new(Self(node))
    }

    /// Checks the caller against the current state and the access table. Returns `None` for root and for managers.
    async fn authorize(&self, caller: Caller, path: &str) -> Result<Option<User>, Status> {
        let manager = self.0.snapshot().and_then(|snapshot| snapshot.manager);
        let manager = manager
            .ok_or_else(|| Status::unavailable("this node's manager is starting: try again shortly"))?;
        self.0.distribution.current_state(&manager).await?;
        manager.gate().authorize(&caller, path)
    }
}

#[proto::rpc_service]
impl manager_images_server::ManagerImages for ManagerImagesService {
    async fn load_image(
        &self,
        request: Request<Streaming<wire::LoadImageRequest>>,
    ) -> Result<Response<wire::LoadImageResponse>, Status> {
        let (caller, chunks) = (caller_of(&request)?, request.into_inner());
        let user = self.authorize(caller, "/shoal.v1.ManagerImages/LoadImage").await?;
        let actor = Actor { user: user.map(|user| user.id), addr: caller.addr };
        let store = self.0.distribution.images().await?;
        let (distribution, runtime) = (self.0.distribution.clone(), Handle::current());
        // The store calls this on a blocking thread.
        let check: LoadCheck = Box::new(move |images: &[Loaded]| {
            runtime.block_on(distribution.authorize_load(actor, images)).map_err(Into::into)
        });
        let loaded = images::load(&self.0, store, chunks, Some(check)).await?;
        for name in loaded.iter().flat_map(|image| &image.references) {
            if is_internal(&name.name()) && name.digest().is_none() {
                cluster_push::push(&self.0, store, actor, name).await?;
            }
        }
        Ok(Response::new(images::load_response(&loaded)))
    }

    async fn send_project_files(
        &self,
        request: Request<Streaming<wire::SendProjectFilesRequest>>,
    ) -> Result<Response<wire::SendProjectFilesResponse>, Status> {
        let (caller, mut chunks) = (caller_of(&request)?, request.into_inner());
        let user = self.authorize(caller, "/shoal.v1.ManagerImages/SendProjectFiles").await?;
        let first = chunks.message().await?.unwrap_or_default();
        first.stack.parse::<Name>().map_err(|error| Status::invalid_argument(error.to_string()))?;
        let repository = project_archives::repository(&first.stack);
        if user.as_ref().is_some_and(|user| access::check_write(user, &repository).is_err()) {
            return Err(Status::permission_denied(format!("stack {} is outside your stacks", first.stack)));
        }
        let actor = Actor { user: user.map(|user| user.id), addr: caller.addr };
        self.0.distribution.store_project_files(actor, first, chunks).await?;
        Ok(Response::new(wire::SendProjectFilesResponse {}))
    }

    async fn get_disk_usage(
        &self,
        request: Request<wire::GetDiskUsageRequest>,
    ) -> Result<Response<wire::GetDiskUsageResponse>, Status> {
        let caller = caller_of(&request)?;
        self.authorize(caller, "/shoal.v1.ManagerImages/GetDiskUsage").await?;
        let store = self.0.distribution.images().await?;
        disk_usage::measure(&self.0, store).await.map(Response::new)
    }

    async fn resolve_image(
        &self,
        request: Request<wire::ResolveImageRequest>,
    ) -> Result<Response<wire::ResolveImageResponse>, Status> {
        let (caller, request) = (caller_of(&request)?, request.into_inner());
        let asked = request.reference.clone();
        let user = self.authorize(caller, "/shoal.v1.ManagerImages/ResolveImage").await?;
        // An image ID needs no digest, and the leader rejects an invalid name.
        let Ok(reference) = asked.parse::<Reference>() else {
            return Ok(Response::new(wire::ResolveImageResponse { reference: asked, ..Default::default() }));
        };
        let repository = reference.name();
        // An operator can already make managers query a registry, with --follow-image.
        let may_query = user.as_ref().is_none_or(|user| user.level >= UserRole::Operator);
        let denied = user.and_then(|user| access::check_read(&user, &repository).err());
        if let Some(denied) = denied.as_ref().filter(|_| is_internal(&repository)) {
            return Err(Status::permission_denied(denied.to_string()));
        }
        let store = self.0.distribution.images().await?;
        if request.ports_only {
            let request =
                wire::ResolveImageRequest { cluster_only: request.cluster_only || !may_query, ..request };
            return exposed_ports::read(&self.0, store, request, &reference).await.map(Response::new);
        }
        // A user of a stack cannot replace an image that other stacks may use.
        let resolved = match catalog_lookup::resolve(&self.0, store, &request, &reference, denied.is_none())
            .await?
        {
            Some(resolved) => resolved,
            None if request.pin_all && may_query => {
                resolve::at_registry(&self.0, store, request, &reference).await?
            }
            None => {
                return Err(Status::not_found(
                    "through a context, registries are queried only for an operator: add a digest, or use --host ssh://MANAGER",
                ));
            }
        };
        Ok(Response::new(resolved))
    }
}

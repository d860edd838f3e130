//! Reads the ports and volumes that an image declares, from this node, the cluster or its registry.

use super::{
    catalog_lookup::{catalog_state, read_document},
    of_store,
    registries::Registries,
    resolve::RESOLVE_TIMEOUT,
};
use crate::node::Node;
use manager_core::state::{State, records::catalog::ImageName};
use proto::{
    content_digest::ContentDigest,
    error_chain::full_chain,
    wire::{ResolveImageRequest, ResolveImageResponse},
};
use tokio::time::timeout;
use tonic::Status;
use worker_images::{ImageStore, Reference, declared_config};

/// Responds to a request with `ports_only`.
pub(crate) async fn read(
    node: &Node,
    store: &ImageStore,
    request: ResolveImageRequest,
    reference: &Reference,
) -> Result<ResolveImageResponse, Status> {
    let local = store.resolve(&reference.to_string()).await.map_err(|error| of_store(&error))?;
    let config = if let Some(image) = local {
        image.config
    } else if let Some(state) = catalog_state(node).await
        && let Some(config) = config_in(&state, reference)
    {
        declared_config(&read_document(node, &state, &config).await.map_err(Status::unavailable)?)
    } else if request.cluster_only {
        return Err(Status::not_found(format!("image {} is not in the cluster", request.reference)));
    } else {
        let options = Registries::of(node).options(reference, request.registry_login);
        timeout(RESOLVE_TIMEOUT, Box::pin(store.look_up_config(reference, &options)))
            .await
            .map_err(|_| Status::deadline_exceeded(format!("registry {} timed out", reference.registry())))?
            .map_err(|error| Status::failed_precondition(full_chain(&error)))?
    };
    let exposed_ports = config.exposed_ports.into_iter().collect();
    let volumes = config.volumes.into_iter().collect();
    Ok(ResolveImageResponse { reference: request.reference, exposed_ports, volumes, ..Default::default() })
}

/// Returns the config of an image in the catalog; for an index, that of its first image.
fn config_in(state: &State, reference: &Reference) -> Option<ContentDigest> {
    let find = |name: String| Some(&state.catalog().resolve(&ImageName::parse(&name)?)?.1.manifest);
    let mut manifest = find(reference.to_string())?;
    if let Some(child) = manifest.children.first() {
        manifest = find(format!("{}@{child}", reference.name()))?;
    }
    manifest.blobs.first().cloned()
}

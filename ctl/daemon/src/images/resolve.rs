//! Registry queries: resolves an image reference to its current digest, so that all nodes run the same image,
//! and verifies credentials.

use crate::{
    images::{catalog_lookup, exposed_ports, lookup::platforms_of, of_store, registries::Registries},
    node::Node,
};
use proto::{
    error_chain::full_chain,
    wire::{CheckLoginRequest, CheckLoginResponse, ResolveImageRequest, ResolveImageResponse},
};
use std::time::Duration;
use tokio::time::timeout;
use tonic::Status;
use worker_images::{BasicAuth, ImageStore, PullError, Reference, RemoteImage, log_in};

/// Timeout for resolving a tag, which takes up to five requests over several new TLS connections.
pub(super) const RESOLVE_TIMEOUT: Duration = Duration::from_secs(15);
/// Timeout for verifying credentials.
const LOGIN_PATIENCE: Duration = Duration::from_secs(30);

/// Resolves an image in the cluster's catalog or, unless it is local or published, at its registry.
pub async fn resolve(
    node: &Node,
    store: &ImageStore,
    request: ResolveImageRequest,
) -> Result<ResolveImageResponse, Status> {
    let asked = request.reference.clone();
    // An image ID needs no digest, and the leader rejects an invalid name.
    let Ok(reference) = asked.parse::<Reference>() else {
        return Ok(ResolveImageResponse { reference: asked, ..Default::default() });
    };
    if request.ports_only {
        return exposed_ports::read(node, store, request, &reference).await;
    }
    match catalog_lookup::resolve(node, store, &request, &reference, true).await? {
        Some(resolved) => Ok(resolved),
        None => at_registry(node, store, request, &reference).await,
    }
}

/// Resolves an external image. A failure of the registry is a warning.
pub(crate) async fn at_registry(
    node: &Node,
    store: &ImageStore,
    request: ResolveImageRequest,
    reference: &Reference,
) -> Result<ResolveImageResponse, Status> {
    let asked = request.reference;
    if request.cluster_only {
        return Ok(ResolveImageResponse { reference: asked, ..Default::default() });
    }
    let pulled = store.registry_digest(reference).await.map_err(|error| of_store(&error))?;
    let options = Registries::of(node).options(reference, request.registry_login);
    let reason = match timeout(RESOLVE_TIMEOUT, Box::pin(store.look_up(reference, &options))).await {
        Ok(Ok(found)) => {
            let has_moved = pulled.map(|pulled| found.pinned.digest() != Some(pulled));
            return Ok(ResolveImageResponse { has_moved, ..pinned_response(&found) });
        }
        Ok(Err(error)) => full_chain(&error),
        Err(_) => {
            format!("registry {} timed out after {} s", reference.registry(), RESOLVE_TIMEOUT.as_secs())
        }
    };
    let warning = format!(
        "cannot resolve image {asked} to a digest, so nodes may run different versions of it: each uses its local image or pulls that name ({reason})"
    );
    Ok(ResolveImageResponse { reference: asked, warning, ..Default::default() })
}

/// Asks a registry whether it takes a login.
pub async fn check_login(
    registries: &Registries,
    request: CheckLoginRequest,
) -> Result<CheckLoginResponse, Status> {
    let login = request.registry_login.unwrap_or_default();
    let registry = login.registry;
    let auth = Some(BasicAuth { username: login.username, password: login.password });
    let options = registries.options_as(auth);
    match timeout(LOGIN_PATIENCE, log_in(&registry, &options)).await {
        Ok(Ok(())) => Ok(CheckLoginResponse {}),
        Ok(Err(error)) => Err(match error {
            PullError::Denied { .. } => Status::unauthenticated(full_chain(&error)),
            _ => Status::failed_precondition(full_chain(&error)),
        }),
        Err(_) => {
            let message = format!("registry {registry} timed out after {} s", LOGIN_PATIENCE.as_secs());
            Err(Status::deadline_exceeded(message))
        }
    }
}

/// Returns the response for an image whose digest is known.
pub(super) fn pinned_response(found: &RemoteImage) -> ResolveImageResponse {
    ResolveImageResponse {
        reference: found.pinned.familiar(),
        platforms: platforms_of(found).iter().map(ToString::to_string).collect(),
        warning: String::new(),
        media_type: found.media_type.clone(),
        size_bytes: found.size,
        ..Default::default()
    }
}

//! Registry queries: resolves an image reference to its current digest, so that all nodes run the same image,
//! and verifies credentials.

use crate::images::{lookup::platforms_of, of_store, registries::Registries};
use proto::{
    error_chain::full_chain,
    wire::{CheckLoginRequest, CheckLoginResponse, ResolveImageRequest, ResolveImageResponse},
};
use std::time::Duration;
use tokio::time::timeout;
use tonic::Status;
use worker_images::{BasicAuth, ImageStore, PullError, Reference, RemoteImage, log_in, look_up};

/// Timeout for resolving a tag, which takes up to five requests over several new TLS connections.
const RESOLVE_TIMEOUT: Duration = Duration::from_secs(15);
/// Timeout for verifying credentials.
const LOGIN_PATIENCE: Duration = Duration::from_secs(30);

/// Asks the image's registry, unless the image was never in one.
pub async fn resolve(
    store: &ImageStore,
    registries: &Registries,
    request: ResolveImageRequest,
) -> Result<ResolveImageResponse, Status> {
    let asked = request.reference;
    // An id stands for itself; whatever else is wrong with a name, the managers say.
    let Ok(reference) = asked.parse::<Reference>() else {
        return Ok(ResolveImageResponse { reference: asked, ..Default::default() });
    };
    if store.is_local_tag(&reference).await.map_err(|error| of_store(&error))? {
        let warning = format!(
            "image {asked} was loaded from an archive or tagged locally, not pulled: each node that runs it must have it under that name"
        );
        return Ok(ResolveImageResponse { reference: asked, warning, ..Default::default() });
    }
    let options = registries.options(&reference, request.registry_login);
    let reason = match timeout(RESOLVE_TIMEOUT, look_up(&reference, &options)).await {
        Ok(Ok(found)) => return Ok(answer(&found)),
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

fn answer(found: &RemoteImage) -> ResolveImageResponse {
    ResolveImageResponse {
        reference: found.pinned.familiar(),
        platforms: platforms_of(found).iter().map(ToString::to_string).collect(),
        warning: String::new(),
        media_type: found.media_type.clone(),
        size_bytes: found.size,
        replaces_published: false,
    }
}

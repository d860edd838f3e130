//! Resolves the names that the cluster itself answers for, so that they never reach an external registry.

use super::{lookup::for_scheduler, of_store, resolve::pinned_response};
use crate::{distribution::blocking, node::Node};
use manager_core::{
    queries::placement::runs_platform,
    state::{
        State,
        records::catalog::{ImageName, is_internal},
    },
};
use proto::{
    content_digest::ContentDigest,
    model::Platform,
    wire::{ResolveImageRequest, ResolveImageResponse},
};
use tonic::Status;
use worker_images::{Digest, ImageStore, Reference, RemoteImage, declared_platforms};

/// The maximum size of a manifest or config that is read for its platforms or ports, in bytes.
const DOCUMENT_BYTES_MAX: u64 = 4 << 20;

/// Returns the cluster's state if this node is a manager . Without a leader it may be stale.
pub(crate) async fn catalog_state(node: &Node) -> Option<State> {
    let manager = node.snapshot()?.manager?;
    let state = manager.store().snapshot();
    if manager.leadership().leads() {
        return Some(state);
    }
    Some(node.distribution.current_state(&manager).await.unwrap_or(state))
}

/// Resolves a local tag, a published name or a name in `shoal.internal`. Returns `None` for any other.
///
/// Without `may_replace`, a published image takes precedence over a local one.
pub(crate) async fn resolve(
    node: &Node,
    store: &ImageStore,
    request: &ResolveImageRequest,
    reference: &Reference,
    may_replace: bool,
) -> Result<Option<ResolveImageResponse>, Status> {
    let asked = request.reference.as_str();
    let unpinned = ResolveImageResponse { reference: asked.to_owned(), ..Default::default() };
    let warn = |warning| Ok(Some(ResolveImageResponse { warning, ..unpinned.clone() }));
    let local = store.local_manifest(reference).await.map_err(|error| of_store(&error))?;
    let is_internal = is_internal(&reference.name());
    let Some(state) = catalog_state(node).await else {
        return match local {
            Some(_) => warn(format!(
                "image {asked} was loaded from an archive or tagged locally, not pulled: each node that runs it must have it under that name"
            )),
            None if is_internal => {
                warn(format!("cannot resolve image {asked} to a digest: run this on a manager"))
            }
            None => Ok(None),
        };
    };
    let published = digest_in(&state, reference);
    if local.is_some() || (published.is_some() && !is_internal) {
        let local = local.filter(|_| may_replace || published.is_none());
        let published = published.and_then(|digest| digest.as_str().parse::<Digest>().ok());
        let replaces_published = local.zip(published).is_some_and(|(local, published)| local != published);
        let pinned = local
            .or(published)
            .map(|digest| reference.pinned(digest).familiar())
            .filter(|_| request.pin_all && reference.digest().is_none());
        // Without a pin, each node may have an image of its own under the tag.
        let mut platforms = Vec::new();
        // An internal name also has them without a local copy, which therefore must not change the spec.
        if pinned.is_some() && (is_internal || is_mixed(&state)) {
            let declared = match local {
                Some(_) => store
                    .resolve(asked)
                    .await
                    .map_err(|error| of_store(&error))?
                    .map(|it| [it.platform].into()),
                None => describe(node, &state, reference).await.ok().map(|image| image.platforms),
            };
            platforms = runnable(&state, for_scheduler(&declared.unwrap_or_default()));
        }
        return Ok(Some(ResolveImageResponse {
            platforms,
            reference: pinned.unwrap_or_else(|| asked.to_owned()),
            is_published: true,
            replaces_published,
            has_moved: Some(replaces_published),
            ..Default::default()
        }));
    }
    if !is_internal {
        return Ok(None);
    }
    match describe(node, &state, reference).await {
        Ok(image) => Ok(Some(pinned_response(&image))),
        Err(reason) => warn(format!("cannot resolve image {asked} to a digest: {reason}")),
    }
}

/// Returns whether the nodes have several architectures. Otherwise a platform excludes none, and would only change the spec.
fn is_mixed(state: &State) -> bool {
    let mut architectures = state.nodes().filter_map(|node| node.description.as_ref()).map(|it| &it.arch);
    architectures.next().is_some_and(|first| architectures.any(|other| other != first))
}

/// Returns the platforms that any node runs. An image that has none is left unrestricted, because it may run under emulation.
fn runnable(state: &State, platforms: Vec<Platform>) -> Vec<String> {
    let runs = |platform: &&Platform| state.nodes().any(|node| runs_platform(node, platform));
    platforms.iter().filter(runs).map(ToString::to_string).collect()
}

/// Returns the manifest that a name has in the catalog.
pub(crate) fn digest_in(state: &State, reference: &Reference) -> Option<ContentDigest> {
    let name = ImageName::parse(&reference.to_string())?;
    state.catalog().resolve(&name).map(|(digest, _)| digest.clone())
}

/// Describes an image of the catalog, or returns the reason why that fails.
pub(crate) async fn describe(
    node: &Node,
    state: &State,
    reference: &Reference,
) -> Result<RemoteImage, String> {
    let name = ImageName::parse(&reference.to_string());
    let (digest, stored) = name
        .and_then(|name| state.catalog().resolve(&name))
        .ok_or("it is not in the cluster; push it, or list the images with `shoal image ls --cluster`")?;
    let pinned = digest.as_str().parse().map_err(|_| "only an image with SHA-256 digests can run")?;
    let manifest = read_document(node, state, digest).await?;
    let config = match stored.manifest.blobs.first() {
        Some(config) => read_document(node, state, config).await?,
        None => Vec::new(),
    };
    Ok(RemoteImage {
        pinned: reference.pinned(pinned),
        platforms: declared_platforms(&manifest, &config),
        media_type: stored.manifest.media_type.clone(),
        size: manifest.len() as u64,
    })
}

/// Reads a manifest or config, from another node if necessary.
pub(super) async fn read_document(
    node: &Node,
    state: &State,
    digest: &ContentDigest,
) -> Result<Vec<u8>, String> {
    let size = state.catalog().blobs.get(digest).map_or(0, |blob| blob.size);
    if size > DOCUMENT_BYTES_MAX {
        return Err(format!("its manifest or config {digest} is larger than 4 MiB"));
    }
    let message = |status: Status| status.message().to_owned();
    let path = node.distribution.replicate(digest, size).await.map_err(message)?;
    blocking(move || std::fs::read(path)).await.map_err(message)
}

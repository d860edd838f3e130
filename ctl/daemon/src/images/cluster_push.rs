//! Pushes an image of a manager's store to the cluster's own registry.

use super::of_store;
use crate::{
    distribution::catalog::{Actor, ChangeError},
    node::Node,
};
use manager_core::state::records::{catalog::Manifest, catalog_change::CatalogChange};
use proto::{content_digest::ContentDigest, wire::PullProgress};
use tonic::Status;
use worker_images::{ImageStore, Reference, StoreError};

/// Adds an image to the catalog, and waits for its second copy. Returns a progress message for each blob, and the result.
pub(crate) async fn push(
    node: &Node,
    store: &ImageStore,
    actor: Actor,
    reference: &Reference,
) -> Result<Vec<PullProgress>, Status> {
    if reference.digest().is_some() {
        return Err(cannot_push(reference, "only a tag can be pushed; remove the digest"));
    }
    push_image(node, store, actor, &reference.to_string(), reference).await
}

/// As [`push`], for the image with the name or ID `source`. If `reference` has no tag, only services keep the image.
pub(crate) async fn push_image(
    node: &Node,
    store: &ImageStore,
    actor: Actor,
    source: &str,
    reference: &Reference,
) -> Result<Vec<PullProgress>, Status> {
    let Some((manager, id)) = node.snapshot().and_then(|now| Some((now.manager?, now.membership.node)))
    else {
        return Err(cannot_push(
            reference,
            "this node is not a manager; load and push the image on a manager",
        ));
    };
    let replicas = node.distribution.replicas().await?;
    let image = store.export(source, &replicas).await.map_err(|error| match error {
        StoreError::NotFound { .. } => Status::not_found(format!("no such image: {reference}")),
        error => of_store(&error),
    })?;
    let repository = reference.name();
    let mut steps: Vec<PullProgress> = {
        let state = manager.store().snapshot();
        let step = |(digest, size): &(ContentDigest, u64)| {
            let exists = state.catalog().blob_in(&repository, digest).is_some();
            PullProgress {
                layer: digest.to_string(),
                status: if exists { "exists" } else { "pushed" }.to_owned(),
                done_bytes: *size,
                total_bytes: *size,
                ..PullProgress::default()
            }
        };
        image.blobs.iter().map(step).collect()
    };
    let (digest, size) = image.manifest.clone();
    let add = |(digest, size): &(ContentDigest, u64)| CatalogChange::AddBlob {
        repository: repository.clone(),
        digest: digest.clone(),
        size: *size,
        node: id,
    };
    let mut changes: Vec<CatalogChange> = image.blobs.iter().chain([&image.manifest]).map(add).collect();
    changes.push(CatalogChange::PutManifest {
        repository: repository.clone(),
        digest: digest.clone(),
        manifest: Manifest {
            media_type: image.media_type.clone(),
            blobs: image.blobs.iter().map(|(digest, _)| digest.clone()).collect(),
            ..Manifest::default()
        },
        tag: reference.tag().map(str::to_owned),
    });
    node.distribution.change_catalog(actor, &changes).await.map_err(|error| match error {
        ChangeError::Rejected(error) => Status::failed_precondition(error.to_string()),
        ChangeError::Rpc(status) => status,
    })?;
    store.record_cluster_push(reference, &image).await.map_err(|error| of_store(&error))?;
    let copies = node.distribution.await_replicas(&repository, &digest).await?;
    steps.push(PullProgress {
        status: format!("stored on {copies} node{}", if copies == 1 { "" } else { "s" }),
        image_id: image.blobs.first().map(|(config, _)| config.to_string()).unwrap_or_default(),
        digest: digest.into(),
        total_bytes: size,
        ..PullProgress::default()
    });
    Ok(steps)
}

fn cannot_push(reference: &Reference, reason: &str) -> Status {
    Status::failed_precondition(format!("cannot push {reference}: {reason}"))
}

//! Publishes the images that were loaded or tagged on a manager, when a request through that manager names them.

use super::Images;
use crate::{
    consensus::{author::Author, store::ProposeError},
    rpc::status::of_propose,
};
use manager_core::{
    images::{CatalogChange, ImageName, Manifest, Target, access, collection::PUBLISH_GRACE, is_internal},
    state::Transaction,
};
use proto::{
    content_digest::ContentDigest,
    model::NodeId,
    wire::{BlobDescriptor, ExportImageRequest, ExportImageResponse},
};
use std::collections::BTreeSet;
use tonic::{Code, Status};
use tracing::{info, warn};

impl Images {
    /// Publishes those of `images` that are local tags on the manager that received the request.
    pub(crate) async fn publish(&self, author: &Author, images: BTreeSet<String>) -> Result<(), Status> {
        for image in images {
            let state = self.0.store.snapshot();
            let Some(name) = ImageName::parse(&image).filter(|_| access::is_enabled(&state)) else {
                continue;
            };
            let Target::Tag(tag) = &name.target else { continue };
            let known = state.catalog().resolve(&name);
            // A user who is limited to stacks must not change the image of another stack's service.
            let may_replace =
                author.person.as_ref().is_none_or(|user| access::check_write(user, &name.repository).is_ok());
            if !may_replace && (known.is_some() || is_internal(&name.repository)) {
                continue;
            }
            // An unused image is published again, so that it is not collected before the service is committed.
            let is_used = || state.services().any(|service| service.spec.task.container.image == image);
            let known = known.filter(|(_, stored)| {
                self.0.clock.now().since(stored.pushed_at) < PUBLISH_GRACE / 2 || is_used()
            });
            let known_digest = known.map(|(digest, _)| digest.to_string());
            let request = ExportImageRequest {
                reference: image.clone(),
                known_digest: known_digest.unwrap_or_default(),
            };
            let exported = match async { self.blobs_of(&state, author.via)?.export_image(request).await }
                .await
            {
                Ok(exported) => exported.into_inner(),
                // The node has the image and cannot share it.
                Err(status) if status.code() == Code::FailedPrecondition => return Err(status),
                Err(status) => {
                    warn!(%image, node = %author.via, error = status.message(), "cannot check for a local image to publish");
                    continue;
                }
            };
            let Some(changes) = changes_for(exported, &name.repository, tag, author.via) else { continue };
            self.change(author, changes).await.map_err(of_propose)?;
            info!(%image, node = %author.via, "image published");
        }
        Ok(())
    }

    /// Commits a user's changes to the catalog together with their audit record.
    pub(crate) async fn change(
        &self,
        author: &Author,
        changes: Vec<CatalogChange>,
    ) -> Result<u64, ProposeError> {
        let objects: Vec<String> = changes.iter().filter_map(CatalogChange::audited_object).collect();
        let mut transaction = Transaction::of_catalog(changes, self.0.clock.now());
        if !objects.is_empty() {
            transaction.changes.extend(author.deed(&self.0.store.latest(), objects));
        }
        let version = self.0.store.propose(transaction).await;
        self.0.changed.notify_one();
        version
    }
}

/// Returns the changes that add an exported image, or `None` if nothing was exported.
fn changes_for(
    image: ExportImageResponse,
    repository: &str,
    tag: &str,
    node: NodeId,
) -> Option<Vec<CatalogChange>> {
    let parse = |blob: &BlobDescriptor| Some((blob.digest.parse::<ContentDigest>().ok()?, blob.size_bytes));
    let own = parse(image.manifest.as_ref()?)?;
    let blobs: Vec<_> = image.blobs.iter().map(parse).collect::<Option<_>>()?;
    let manifest = Manifest {
        media_type: image.media_type,
        blobs: blobs.iter().map(|(digest, _)| digest.clone()).collect(),
        ..Manifest::default()
    };
    let put = CatalogChange::PutManifest {
        repository: repository.to_owned(),
        digest: own.0.clone(),
        manifest,
        tag: Some(tag.to_owned()),
    };
    let add =
        |(digest, size)| CatalogChange::AddBlob { repository: repository.to_owned(), digest, size, node };
    Some(blobs.into_iter().chain([own]).map(add).chain([put]).collect())
}

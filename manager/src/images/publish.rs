//! Publishes the images that were loaded or tagged on a manager, when a request through that manager names them.

use super::Images;
use crate::{
    consensus::{author::Author, store::ProposeError},
    rpc::status::of_propose,
};
use manager_core::{
    images::access,
    state::{
        Transaction,
        records::{
            catalog::{ImageName, Manifest, Target, is_internal},
            catalog_change::CatalogChange,
            catalog_collection::PUBLISH_GRACE,
        },
    },
};
use pki::{Identity, Known, PeerInfo};
use proto::{
    content_digest::ContentDigest,
    image_reference::Parts,
    model::NodeId,
    wire::{BlobDescriptor, ExportImageRequest, ExportImageResponse, blobs_client::BlobsClient},
};
use std::{collections::BTreeSet, net::Ipv4Addr, time::Duration};
use tokio::time::{Instant, sleep};
use tonic::{Code, Request, Response, Status};
use tracing::info;

/// How long a failed export is retried. This covers a stale connection, and a manager that is catching up.
const EXPORT_RETRY_PERIOD: Duration = Duration::from_secs(5);
/// The delay between those attempts.
const EXPORT_RETRY_DELAY: Duration = Duration::from_millis(100);

impl Images {
    /// Publishes those of `images` that are local tags on the manager that received the request.
    /// A pinned tag is published only if the local image has that digest.
    pub(crate) async fn publish(&self, author: &Author, images: BTreeSet<String>) -> Result<(), Status> {
        for image in images {
            let state = self.0.store.snapshot();
            let Parts { tag, digest: pinned, .. } = Parts::split(&image);
            if pinned.is_some() && tag.is_none() {
                continue;
            }
            let tagged = image.split('@').next().unwrap_or_default();
            let Some(name) = ImageName::parse(tagged) else {
                continue;
            };
            let Target::Tag(tag) = &name.target else { continue };
            let known = state.catalog().resolve(&name);
            let is_used = || state.services().any(|service| service.spec.task.container.image == image);
            // A deployed image of an external registry needs no RPC.
            if pinned.is_some() && known.is_none() && is_used() {
                continue;
            }
            // A user who is limited to stacks must not change the image of another stack's service.
            let may_replace =
                author.person.as_ref().is_none_or(|user| access::check_write(user, &name.repository).is_ok());
            if !may_replace && (known.is_some() || is_internal(&name.repository)) {
                continue;
            }
            // An unused image is published again, so that it is not collected before the service is committed.
            let known = known.filter(|(_, stored)| {
                self.0.clock.now().since(stored.pushed_at) < PUBLISH_GRACE / 2 || is_used()
            });
            let known_digest = known.map(|(digest, _)| digest.to_string());
            let request = ExportImageRequest {
                reference: tagged.to_owned(),
                known_digest: known_digest.unwrap_or_default(),
            };
            let exported =
                export_with_retries(&image, EXPORT_RETRY_PERIOD, || self.export(author.via, request.clone()))
                    .await?;
            if pinned.zip(exported.manifest.as_ref()).is_some_and(|(pinned, local)| local.digest != pinned) {
                continue;
            }
            let Some(changes) = changes_for(exported, &name.repository, tag, author.via) else { continue };
            self.change(author, changes).await.map_err(of_propose)?;
            info!(%image, node = %author.via, "image published");
        }
        Ok(())
    }

    /// Asks a manager to export an image. This manager is called in process: behind NAT it may not reach its own address.
    async fn export(&self, via: NodeId, request: ExportImageRequest) -> Result<ExportImageResponse, Status> {
        let (identity, mut request) = (self.0.credentials.identity(), Request::new(request));
        let response = if via == identity.node {
            request.extensions_mut().insert(PeerInfo {
                addr: (Ipv4Addr::LOCALHOST, 0).into(),
                identity: Some(Identity::Node(identity)),
                known: Known::default(),
            });
            BlobsClient::new(self.0.node_services.clone()).export_image(request).await
        } else {
            let mut client = self.blobs_of(&self.0.store.latest(), via)?;
            client.export_image(request).await
        };
        response.map(Response::into_inner)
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

/// Repeats an export that got no response. If none comes, the request must fail: with the image unpublished, nodes would
/// pull an unrelated one of that name from an external registry.
async fn export_with_retries<F>(
    image: &str,
    period: Duration,
    export: impl Fn() -> F,
) -> Result<ExportImageResponse, Status>
where
    F: Future<Output = Result<ExportImageResponse, Status>>,
{
    let deadline = Instant::now() + period;
    loop {
        match export().await {
            Ok(exported) => return Ok(exported),
            // The node has the image and cannot share it.
            Err(status) if status.code() == Code::FailedPrecondition => return Err(status),
            Err(_) if Instant::now() < deadline => sleep(EXPORT_RETRY_DELAY).await,
            Err(status) => {
                return Err(Status::unavailable(format!(
                    "this node did not report to the leader whether {image} is a local image: {}; try again, or use another manager",
                    status.message()
                )));
            }
        }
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

#[cfg(test)]
mod tests {
    use super::*;
    use std::cell::Cell;

    #[tokio::test]
    async fn a_failed_export_is_retried_and_then_fails_the_request() {
        let failures = Cell::new(2);
        let export = || async {
            match failures.replace(failures.get() - 1) {
                0 => Ok(ExportImageResponse::default()),
                _ => Err(Status::unknown("connection reset")),
            }
        };
        export_with_retries("app:1", Duration::from_secs(600), export).await.unwrap();

        failures.set(i32::MAX);
        let error = export_with_retries("app:1", Duration::ZERO, export).await.unwrap_err();
        assert_eq!(error.code(), Code::Unavailable);
        assert!(error.message().contains("app:1 is a local image: connection reset"), "{error}");
    }
}

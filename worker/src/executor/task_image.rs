//! Finds the image of a task: the local one, a newer one under the same tag, or one that has to be pulled.

use super::prepare::{Preparation, PrepareError};
use proto::{
    error_chain::Chain,
    image_reference::CLUSTER_REGISTRY,
    model::{PULLING_IMAGE, TaskReason},
};
use std::{sync::Arc, time::Duration};
use tracing::warn;
use worker_core::own_task::is_own;
use worker_images::{
    CatalogEntry, ClusterError, Image, LayerState, Platform, PullOptions, PullProgress, Reference, StoreError,
};

/// The delay between attempts to reach the cluster's catalog.
const CATALOG_RETRY_DELAY: Duration = Duration::from_secs(1);
/// Transfers between nodes are reported in steps of this many percent. Each report is a Raft entry.
const PERCENT_STEP: u64 = 20;
/// Smaller transfers are reported by layer only.
const PERCENT_BYTES_MIN: u64 = 16 << 20;

impl<P: Fn(String, Option<TaskReason>) + Send + Sync> Preparation<'_, P> {
    /// Returns the task's image, and pulls it if it is missing.
    ///
    /// A service's task uses a tag that was loaded on this node, else the cluster's catalog, else the registry. A tag is
    /// checked before each task, with the local image as the fallback. A standalone container uses the local image, as with
    /// Docker's `--pull missing`.
    pub(super) async fn image(&self) -> Result<Image, PrepareError> {
        let image = &self.task.spec.task.container.image;
        let local = self.node.images.resolve(image).await.map_err(|source| self.store_failed(source))?;
        match (local, image.parse::<Reference>()) {
            (Some(local), Ok(tag)) if !is_own(self.task) && tag.digest().is_none() => {
                self.update(&tag, local).await
            }
            (Some(local), Ok(pinned)) if !is_own(self.task) => self.for_this_node(&pinned, local).await,
            (Some(local), _) => Ok(local),
            (None, Ok(reference)) if is_own(self.task) => self.pull(&reference, None).await,
            (None, Ok(reference)) => {
                let pulled = self.pull(&reference, self.await_catalog(&reference).await?).await?;
                self.for_this_node(&reference, pulled).await
            }
            (None, Err(source)) => Err(PrepareError::Reference { image: image.clone(), source }),
        }
    }

    /// Replaces a pinned image of another architecture with the one that was loaded on this node under its tag, because a
    /// published image has only the manager's.
    async fn for_this_node(&self, pinned: &Reference, image: Image) -> Result<Image, PrepareError> {
        let (images, node) = (&self.node.images, Platform::of_this_node());
        let is_native = |image: &Image| image.platform.normalized().architecture == node.architecture;
        let Some(tag) = pinned.unpinned().filter(|_| !is_native(&image)) else { return Ok(image) };
        if !images.is_local_tag(&tag).await.map_err(|source| self.store_failed(source))? {
            return Ok(image);
        }
        let local = images.resolve(&tag.to_string()).await.map_err(|source| self.store_failed(source))?;
        Ok(local.filter(is_native).unwrap_or(image))
    }

    /// Returns the current image of a tag that this node has.
    async fn update(&self, tag: &Reference, local: Image) -> Result<Image, PrepareError> {
        let images = &self.node.images;
        let Some(cluster) = &self.node.pull.cluster else {
            return Ok(self.refresh(tag).await?.unwrap_or(local));
        };
        if images.is_local_tag(tag).await.map_err(|source| self.store_failed(source))? {
            cluster.compare(tag, local.id);
            return Ok(local);
        }
        // An abbreviated image ID parses as a name too.
        if !local.references.contains(tag) {
            return Ok(local);
        }
        let known = images.catalog_digest(tag).await.map_err(|source| self.store_failed(source))?;
        let entry = match (self.unless_cancelled(cluster.find(tag)).await?, known) {
            (Ok(Some(entry)), known) if known == Some(entry.digest) => return Ok(local),
            (Ok(Some(entry)), _) => Some(entry),
            (Ok(None) | Err(_), None) => return Ok(self.refresh(tag).await?.unwrap_or(local)),
            // The tag is no longer published, so it means the registry's image again.
            (Ok(None), Some(_)) => None,
            (Err(error), Some(_)) => return Ok(self.fall_back(local, &error)),
        };
        match self.pull(tag, entry).await {
            Err(error @ PrepareError::Pull { .. }) => Ok(self.fall_back(local, &error)),
            pulled => pulled,
        }
    }

    /// Looks up a missing image in the catalog. For a tag this waits for a leader, because the registry may have somebody
    /// else's image under a published name.
    async fn await_catalog(&self, reference: &Reference) -> Result<Option<CatalogEntry>, PrepareError> {
        let Some(cluster) = &self.node.pull.cluster else { return Ok(None) };
        let is_unambiguous = reference.digest().is_some() && reference.registry() != CLUSTER_REGISTRY;
        loop {
            match self.unless_cancelled(cluster.find(reference)).await? {
                Ok(entry) => return Ok(entry),
                Err(_) if is_unambiguous => return Ok(None),
                Err(ClusterError::Unavailable(_)) => {
                    self.unless_cancelled(tokio::time::sleep(CATALOG_RETRY_DELAY)).await?
                }
                Err(error) => {
                    let image = self.task.spec.task.container.image.clone();
                    return Err(PrepareError::Pull { image, source: Arc::new(error.into()) });
                }
            }
        }
    }

    /// Returns the new image of a tag that has moved in its registry.
    async fn refresh(&self, tag: &Reference) -> Result<Option<Image>, PrepareError> {
        let options = self.pull_options(tag);
        let refresh = self.node.images.refresh(tag, &options, self.progress_reporter());
        Ok(self.unless_cancelled(refresh).await?.unwrap_or_else(|error| self.fall_back(None, &error)))
    }

    fn fall_back<T>(&self, local: T, error: &(dyn std::error::Error + 'static)) -> T {
        let image = &self.task.spec.task.container.image;
        warn!(task = %self.task.id, %image, error = %Chain(error), "cannot update tag; using the local image");
        local
    }

    async fn pull(
        &self,
        reference: &Reference,
        catalog_entry: Option<CatalogEntry>,
    ) -> Result<Image, PrepareError> {
        let image = &self.task.spec.task.container.image;
        (self.progress)(format!("{PULLING_IMAGE} {image}"), Some(TaskReason::PullingImage));
        let options = PullOptions { catalog_entry, ..self.pull_options(reference) };
        let pull = self.node.images.pull(reference, &options, self.progress_reporter());
        self.unless_cancelled(pull)
            .await?
            .map_err(|source| PrepareError::Pull { image: image.clone(), source })
    }

    fn pull_options(&self, reference: &Reference) -> PullOptions {
        // The leader assigns peers for external images by task, and knows nothing of standalone containers.
        let uses_cluster = !is_own(self.task) || reference.registry() == CLUSTER_REGISTRY;
        PullOptions {
            auth: self.node.registry_logins.of(self.task.id, reference),
            cluster: self.node.pull.cluster.clone().filter(|_| uses_cluster),
            ..self.node.pull.clone()
        }
    }

    fn store_failed(&self, source: StoreError) -> PrepareError {
        PrepareError::Resolve { image: self.task.spec.task.container.image.clone(), source }
    }

    /// Returns a callback that updates the task's status message whenever the summary of the progress changes.
    fn progress_reporter(&self) -> impl FnMut(&PullProgress) + Send {
        let image = &self.task.spec.task.container.image;
        let mut reported = String::new();
        move |progress: &PullProgress| {
            if let Some(summary) = summary(progress).filter(|summary| *summary != reported) {
                (self.progress)(
                    format!("{PULLING_IMAGE} {image}: {summary}"),
                    Some(TaskReason::PullingImage),
                );
                reported = summary;
            }
        }
    }
}

fn summary(progress: &PullProgress) -> Option<String> {
    let (mut done, mut received, mut size) = (0, 0u64, 0u64);
    for layer in &progress.layers {
        done += usize::from(layer.state == LayerState::Done);
        size = size.saturating_add(layer.size);
        received = received.saturating_add(match layer.state {
            LayerState::Waiting => 0,
            LayerState::Downloading { received } => received,
            LayerState::Unpacking | LayerState::Done => layer.size,
        });
    }
    let source = match progress.from_peer {
        true if size >= PERCENT_BYTES_MIN => {
            format!(" from other nodes, {}%", received / (size / 100) / PERCENT_STEP * PERCENT_STEP)
        }
        true => " from other nodes".to_owned(),
        false => String::new(),
    };
    (!progress.layers.is_empty()).then(|| format!("{done} of {} layers{source}", progress.layers.len()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use worker_images::{Digest, LayerProgress};

    #[test]
    fn a_transfer_between_nodes_is_reported_in_coarse_steps() {
        let layer = |state| LayerProgress { digest: Digest::of(b""), size: 50 << 20, state };
        let layers = vec![layer(LayerState::Done), layer(LayerState::Downloading { received: 25 << 20 })];
        let text = |from_peer| summary(&PullProgress { layers: layers.clone(), from_peer }).unwrap();
        assert_eq!([text(false), text(true)], ["1 of 2 layers", "1 of 2 layers from other nodes, 60%"]);
    }
}

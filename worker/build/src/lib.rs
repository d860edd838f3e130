//! The image builder. It executes the plans of `build-core`, with a cache of overlayfs layers.
//!
//! `solve` schedules the stages, `steps` performs each instruction, and `export` puts the result into the image store.
//! [`container`] and [`import`] use the same layer writer for containers and for archives.

mod cache;
mod client;
pub mod container;
mod error;
mod export;
mod export_files;
pub mod fetch;
pub mod files;
pub mod import;
mod new_image;
mod planning;
mod solve;
mod source_key;
mod steps;
mod uploads;

pub use client::{Client, Progress};
pub use error::BuildError;

use build_core::{cache::Record, plan::ImageRequest};
use cache::Cache;
use futures::future::BoxFuture;
use proto::{blocking, wire};
use std::{error::Error, path::Path, sync::Arc};
use tokio::sync::RwLock;
use tracing::warn;
use worker::BuildRunner;
use worker_images::{Digest, Image, ImageId, ImageStore};

/// Provides the images that a Dockerfile names.
pub trait BaseImages: Send + Sync {
    /// Checks that the user may read an image, and pulls it if necessary.
    fn resolve<'a>(
        &'a self,
        request: &'a ImageRequest,
        progress: &'a Progress,
    ) -> BoxFuture<'a, Result<Image, Box<dyn Error + Send + Sync>>>;
}

/// One build, whose options the caller has authorized.
pub struct Job {
    /// The client's request.
    pub options: wire::BuildOptions,
    /// The client.
    pub client: Client,
    /// Has the base images, and receives the result.
    pub store: ImageStore,
    /// Runs the commands.
    pub runner: BuildRunner,
    /// Resolves the base images.
    pub images: Arc<dyn BaseImages>,
}

/// A built image, which is in the store without a name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Built {
    /// The digest of the config.
    pub id: ImageId,
    /// The digest of the manifest.
    pub manifest: Digest,
    /// The hash of the build's inputs.
    pub source_key: String,
}

/// The builder of a node. Clones share the cache.
#[derive(Clone)]
pub struct Builder {
    cache: Arc<Cache>,
    /// Each build holds a read lock from its end until its records are saved.
    saving: Arc<RwLock<()>>,
}

impl Builder {
    /// Opens the cache in a directory, and deletes the leftovers of a crash.
    pub async fn open(directory: &Path, limit_bytes: u64) -> Result<Self, BuildError> {
        let directory = directory.to_owned();
        let cache =
            blocking(move || Cache::open(&directory, limit_bytes).map_err(BuildError::at(&directory)));
        Ok(Self { cache: Arc::new(cache.await?), saving: Arc::default() })
    }

    /// Releases the base images that builds of a crashed daemon still hold.
    pub async fn release_stale_holds(&self, store: &ImageStore) -> Result<(), BuildError> {
        for hold in store.holds().await.map_err(BuildError::other)? {
            if self.cache.is_stale_hold(&hold.owner) {
                store.release(&hold.owner).await.map_err(BuildError::other)?;
            }
        }
        Ok(())
    }

    /// Runs a build. It ends when the client goes away, and must not be dropped before.
    /// A build that exports files creates an image only if it has a name for it.
    pub async fn build(&self, job: Job) -> Result<Option<Built>, BuildError> {
        let built = Box::pin(solve::build(self.cache.clone(), job)).await;
        let (builder, saving) = (self.clone(), self.saving.clone().read_owned().await);
        // The steps that succeeded are kept even if the build failed.
        tokio::spawn(async move {
            let cache = builder.cache.clone();
            let save = move || {
                cache.remove_replaced();
                cache.save().map_err(BuildError::other)
            };
            if let Err(error) = blocking(save).await {
                warn!(%error, "cannot save the build cache; retrying after the next build");
            }
            builder.reclaim(builder.size(None).saturating_sub(builder.cache.limit_bytes)).await;
            drop(saving);
        });
        built
    }

    /// Waits until the records of the builds that have ended are saved.
    pub async fn flush(&self) {
        drop(self.saving.write().await);
    }

    /// Returns the size above which records are evicted.
    pub fn limit_bytes(&self) -> u64 {
        self.cache.limit_bytes
    }

    /// Lists the records of a stack, or all.
    pub async fn records(&self, stack: Option<&str>) -> Vec<wire::BuildCacheRecord> {
        self.cache.list(|record| belongs_to(record, stack))
    }

    /// Removes the unused records of a stack, or of all, that the request selects.
    pub async fn prune(
        &self,
        stack: Option<&str>,
        request: &wire::PruneBuildCacheRequest,
    ) -> Vec<wire::BuildCacheRecord> {
        self.flush().await;
        let bytes = if request.keep_bytes == 0 {
            u64::MAX
        } else {
            self.size(stack).saturating_sub(request.keep_bytes)
        };
        let before = jiff::Timestamp::now().as_millisecond().saturating_sub_unsigned(request.unused_for_ms);
        let (stack, kind) = (stack.map(str::to_owned), request.r#type.clone());
        self.evict(bytes, move |record| {
            belongs_to(record, stack.as_deref())
                && record.last_used_at <= before
                && (kind.is_empty() || kind == record.kind.name())
        })
        .await
    }

    /// Frees at least `bytes` if it can, and returns the number of bytes freed.
    pub async fn reclaim(&self, bytes: u64) -> u64 {
        self.evict(bytes, |_| true).await.iter().map(|record| record.size_bytes).sum()
    }

    fn size(&self, stack: Option<&str>) -> u64 {
        self.cache.list(|record| belongs_to(record, stack)).iter().map(|record| record.size_bytes).sum()
    }

    async fn evict(
        &self,
        bytes: u64,
        matches: impl Fn(&Record) -> bool + Send + 'static,
    ) -> Vec<wire::BuildCacheRecord> {
        let cache = self.cache.clone();
        blocking(move || cache.evict(bytes, matches)).await
    }
}

fn belongs_to(record: &Record, stack: Option<&str>) -> bool {
    stack.is_none_or(|stack| record.stack == stack)
}

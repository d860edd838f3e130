//! The node's builder, which is opened on first use, and the builds that are running.

mod grants;

use crate::config::DaemonConfig;
use builder::Builder;
use futures::FutureExt;
use grants::Grants;
use proto::wire::{
    BuildCacheRecord, ListBuildCacheResponse, PruneBuildCacheRequest, PruneBuildCacheResponse,
};
use std::{
    path::PathBuf,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};
use tokio::{
    sync::{OwnedRwLockReadGuard, RwLock},
    time::timeout,
};
use tokio_util::sync::CancellationToken;
use tonic::Status;
use tracing::warn;
use worker::CacheReclaimer;
use worker_images::ImageStore;

/// How long canceled builds may take to remove their containers.
const STOP_TIMEOUT: Duration = Duration::from_secs(5);

/// The node's build cache. Clones share it.
#[derive(Clone)]
pub(crate) struct BuildCache(Arc<Shared>);

struct Shared {
    directory: PathBuf,
    limit_bytes: u64,
    builder: tokio::sync::Mutex<Option<Builder>>,
    /// Cancels the builds that have started so far.
    stop: Mutex<CancellationToken>,
    /// Each running build holds a read lock.
    running: Arc<RwLock<()>>,
    grants: Grants,
}

/// Registers a running build until it is dropped.
pub(crate) struct RunningBuild {
    /// Canceled when the node stops or leaves its cluster.
    pub stop: CancellationToken,
    _running: OwnedRwLockReadGuard<()>,
}

impl BuildCache {
    pub(crate) fn new(config: &DaemonConfig) -> Self {
        Self(Arc::new(Shared {
            directory: config.builder_dir(),
            limit_bytes: config.build_cache_bytes,
            builder: tokio::sync::Mutex::default(),
            stop: Mutex::default(),
            running: Arc::default(),
            grants: Grants::default(),
        }))
    }

    /// Opens an existing cache in the background, which removes the leftovers of a crash.
    pub(crate) fn recover(&self, images: ImageStore) {
        let this = self.clone();
        tokio::spawn(async move {
            let recover = async {
                if let Some(builder) = this.existing().await? {
                    builder.release_stale_holds(&images).await?;
                }
                Ok::<_, Status>(())
            };
            if let Err(status) = recover.await {
                warn!(error = status.message(), "cannot open the build cache");
            }
        });
    }

    /// Cancels the running builds, and waits until they have ended and the cache is saved.
    pub(crate) async fn stop(&self) {
        let stop = std::mem::take(&mut *self.0.stop.lock().unwrap_or_else(PoisonError::into_inner));
        stop.cancel();
        let ended = async {
            drop(self.0.running.write().await);
            let builder = self.0.builder.lock().await.clone();
            if let Some(builder) = builder {
                builder.flush().await;
            }
        };
        if timeout(STOP_TIMEOUT, ended).await.is_err() {
            warn!("canceled builds are still running");
        }
    }

    /// Closes the builder, so that its directory can be removed.
    pub(crate) async fn close(&self) {
        *self.0.builder.lock().await = None;
        self.0.grants.clear();
    }

    /// Returns the function with which the agent frees disk space.
    pub(crate) fn reclaimer(&self) -> CacheReclaimer {
        let this = self.clone();
        Arc::new(move |bytes| {
            let this = this.clone();
            async move {
                match this.existing().await {
                    Ok(Some(builder)) => builder.reclaim(bytes).await,
                    _ => 0,
                }
            }
            .boxed()
        })
    }

    /// Lists the records of a stack, or all records if `stack` is empty.
    pub(crate) async fn records(&self, stack: &str) -> Result<Vec<BuildCacheRecord>, Status> {
        Ok(match self.existing().await? {
            Some(builder) => builder.records(selected(stack)).await,
            None => Vec::new(),
        })
    }

    pub(crate) async fn list(&self, stack: &str) -> Result<ListBuildCacheResponse, Status> {
        Ok(ListBuildCacheResponse { records: self.records(stack).await?, limit_bytes: self.0.limit_bytes })
    }

    pub(crate) async fn prune(
        &self,
        request: &PruneBuildCacheRequest,
    ) -> Result<PruneBuildCacheResponse, Status> {
        let removed = match self.existing().await? {
            Some(builder) => builder.prune(selected(&request.stack), request).await,
            None => Vec::new(),
        };
        Ok(PruneBuildCacheResponse { removed })
    }

    pub(crate) async fn register(&self) -> RunningBuild {
        let running = self.0.running.clone().read_owned().await;
        let stop = self.0.stop.lock().unwrap_or_else(PoisonError::into_inner).clone();
        RunningBuild { stop, _running: running }
    }

    pub(crate) fn grants(&self) -> &Grants {
        &self.0.grants
    }

    pub(crate) async fn builder(&self) -> Result<Builder, Status> {
        let mut slot = self.0.builder.lock().await;
        if let Some(builder) = slot.as_ref() {
            return Ok(builder.clone());
        }
        let builder = Builder::open(&self.0.directory, self.0.limit_bytes).await?;
        Ok(slot.insert(builder).clone())
    }

    /// Returns the builder unless this node has never built.
    async fn existing(&self) -> Result<Option<Builder>, Status> {
        if self.0.directory.exists() { self.builder().await.map(Some) } else { Ok(None) }
    }
}

fn selected(stack: &str) -> Option<&str> {
    Some(stack).filter(|stack| !stack.is_empty())
}

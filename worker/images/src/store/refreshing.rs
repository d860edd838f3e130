//! Keeps tags that came from a registry current.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::Duration;

use tokio::sync::OnceCell;
use tokio::time::timeout;

use super::core::Core;
use super::image::Image;
use super::{ImageStore, StoreError};
use crate::pull::lookup::{look_up, look_up_news};
use crate::pull::progress::PullProgress;
use crate::pull::{PullError, PullOptions};
use crate::rules::digest::Digest;
use crate::rules::index::{Index, TagOrigin};
use crate::rules::reference::Reference;

/// How long a registry may take to resolve a tag. An unresponsive registry delays a task by this much.
const CHECK_TIMEOUT: Duration = Duration::from_secs(15);

/// A failure to update a tag. The tag keeps its image.
#[derive(Debug, Clone, thiserror::Error)]
pub enum RefreshError {
    /// The registry did not respond in time.
    #[error("registry {registry} timed out after {} s", CHECK_TIMEOUT.as_secs())]
    Timeout {
        /// Host and port.
        registry: String,
    },
    /// The lookup or the pull failed.
    #[error(transparent)]
    Pull(#[from] Arc<PullError>),
}

impl From<StoreError> for RefreshError {
    fn from(error: StoreError) -> Self {
        Self::Pull(Arc::new(error.into()))
    }
}

type Check = OnceCell<Result<Digest, RefreshError>>;

/// The tag lookups in progress. Only callers with the same credentials share one.
#[derive(Default)]
pub(super) struct TagChecks(Mutex<BTreeMap<(Reference, PullOptions), Weak<Check>>>);

impl TagChecks {
    /// Returns the lookup in progress, or a new one.
    fn join(&self, tag: &Reference, options: &PullOptions) -> Arc<Check> {
        let mut checks = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        checks.retain(|_, check| check.upgrade().is_some_and(|check| !check.initialized()));
        let entry = checks.entry((tag.clone(), options.clone())).or_default();
        let check = entry.upgrade().unwrap_or_default();
        *entry = Arc::downgrade(&check);
        check
    }
}

impl ImageStore {
    /// Whether `name` is a tag that was loaded or set on this node, and not pushed since.
    pub async fn is_local_tag(&self, name: &Reference) -> Result<bool, StoreError> {
        Ok(self.origin(name).await? == Some(TagOrigin::Local))
    }

    /// Updates a tag that came from a registry, and returns its image if the registry has a new digest for it.
    ///
    /// An unchanged tag costs one `HEAD` request, which concurrent callers share. A digest reference, a local tag and a
    /// name that is not in the store cause no request.
    pub async fn refresh(
        &self,
        tag: &Reference,
        options: &PullOptions,
        progress: impl FnMut(&PullProgress) + Send,
    ) -> Result<Option<Image>, RefreshError> {
        let Some(TagOrigin::Registry(known)) = self.origin(tag).await? else { return Ok(None) };
        let check = self.tag_checks.join(tag, options);
        let current = check.get_or_init(|| current_digest(tag, known, options)).await.clone()?;
        if current == known {
            return Ok(None);
        }
        // By digest, because a mirror may still have the previous image under the tag.
        let pinned = tag.at(current);
        if self.resolve(&pinned.to_string()).await?.is_none() {
            self.pull(&pinned, options, progress).await?;
        }
        let tag = tag.clone();
        Ok(self.run(move |core| core.move_tag(&tag, current)).await?)
    }

    pub(super) async fn origin(&self, name: &Reference) -> Result<Option<TagOrigin>, StoreError> {
        let name = name.clone();
        self.run(move |core| Ok(core.catalog.read()?.origin(&name))).await
    }
}

/// Resolves a tag at its registry, or at a mirror if the registry fails.
async fn current_digest(
    tag: &Reference,
    known: Digest,
    options: &PullOptions,
) -> Result<Digest, RefreshError> {
    let mut found = timeout(CHECK_TIMEOUT, look_up_news(tag, Some(known), options)).await;
    if !matches!(found, Ok(Ok(_))) && options.mirrors.iter().any(|mirror| mirror.registry == tag.registry()) {
        found = timeout(CHECK_TIMEOUT, look_up(tag, options)).await.map(|found| found.map(Some));
    }
    let found = found.map_err(|_| RefreshError::Timeout { registry: tag.registry().to_owned() })?;
    Ok(found.map_err(Arc::new)?.and_then(|image| image.pinned.digest()).unwrap_or(known))
}

impl Core {
    /// Points a tag at the image that was pulled by `digest`, unless the tag has become local during the pull.
    /// Returns the image that the tag has now.
    fn move_tag(&self, tag: &Reference, digest: Digest) -> Result<Option<Image>, StoreError> {
        let lock = self.lock()?;
        let index = self.catalog.read()?;
        if matches!(index.origin(tag), Some(TagOrigin::Registry(known)) if known != digest) {
            let pinned = tag.at(digest);
            let (manifest, record) =
                index.named(&pinned).ok_or_else(|| StoreError::NotFound { query: pinned.to_string() })?;
            let mut changed = Index::clone(&index);
            changed.add(manifest, record.clone(), std::slice::from_ref(tag));
            changed.set_origin(tag, TagOrigin::Registry(digest));
            self.catalog.replace(&lock, &self.scratch(&lock)?, &changed)?;
        }
        drop(lock);
        self.resolve(&tag.to_string())
    }
}

//! Resolves references at their registries with `HEAD` where possible, because pull limits count only `GET`.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use super::{ImageStore, StoreError};
use crate::ImageConfig;
use crate::pull::lookup::{RemoteImage, look_up, look_up_config, look_up_news};
use crate::pull::{PullError, PullOptions};
use crate::rules::digest::Digest;
use crate::rules::index::TagOrigin;
use crate::rules::reference::Reference;

/// The maximum number of cached lookups.
const ENTRIES_MAX: usize = 1024;

/// The last results of lookups. The registry must confirm one for the caller's credentials before it is used.
#[derive(Default)]
pub(super) struct LookupCache {
    images: Cache<RemoteImage>,
    /// Only by references with a digest.
    configs: Cache<ImageConfig>,
}

struct Cache<T>(Mutex<BTreeMap<Reference, T>>);

impl<T> Default for Cache<T> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<T: Clone> Cache<T> {
    fn entries(&self) -> MutexGuard<'_, BTreeMap<Reference, T>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn insert(&self, reference: &Reference, value: &T) {
        let mut entries = self.entries();
        if entries.len() >= ENTRIES_MAX {
            entries.clear();
        }
        entries.insert(reference.clone(), value.clone());
    }
}

impl ImageStore {
    /// Resolves a reference at its registry. If it is unchanged since the last call, that takes one `HEAD` request.
    pub async fn look_up(
        &self,
        reference: &Reference,
        options: &PullOptions,
    ) -> Result<RemoteImage, PullError> {
        // The check bypasses mirrors, which may be the only route to the image.
        let has_mirror = options.mirrors.iter().any(|mirror| mirror.registry == reference.registry());
        let cached = self.lookups.images.entries().get(reference).filter(|_| !has_mirror).cloned();
        let mut checked = None;
        if let Some(cached) = cached {
            let newer = look_up_news(reference, cached.pinned.digest(), options).await;
            checked = newer.ok().map(|newer| newer.unwrap_or(cached));
        }
        let image = match checked {
            Some(image) => image,
            // Also after a failed `HEAD`, whose response has no error message.
            None => look_up(reference, options).await?,
        };
        self.lookups.images.insert(reference, &image);
        Ok(image)
    }

    /// Returns the config of an image in a registry. For a digest that was read before, that takes one `HEAD` request.
    pub async fn look_up_config(
        &self,
        reference: &Reference,
        options: &PullOptions,
    ) -> Result<ImageConfig, PullError> {
        let cached = self.lookups.configs.entries().get(reference).cloned();
        if let Some(config) = cached
            && matches!(look_up_news(reference, reference.digest(), options).await, Ok(None))
        {
            return Ok(config);
        }
        let config = look_up_config(reference, options).await?;
        if reference.digest().is_some() {
            self.lookups.configs.insert(reference, &config);
        }
        Ok(config)
    }

    /// Returns the digest that a tag had in its registry when this node last pulled or pushed it.
    pub async fn registry_digest(&self, tag: &Reference) -> Result<Option<Digest>, StoreError> {
        Ok(match self.origin(tag).await? {
            Some(TagOrigin::Registry(digest)) => Some(digest),
            _ => None,
        })
    }
}

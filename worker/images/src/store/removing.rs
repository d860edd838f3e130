//! Removing images, and collecting what nothing needs any more.

use std::time::SystemTime;

use tracing::{debug, info};

use super::StoreError;
use super::core::Core;
use crate::disk::fs::size_on_disk;
use crate::disk::partial;
use crate::disk::reserve;
use crate::disk::scratch::{StoreLock, sweep};
use crate::rules::config::ImageConfig;
use crate::rules::digest::{DiffId, Digest, ImageId};
use crate::rules::index::Index;
use crate::rules::reference::Reference;
use crate::rules::removal::{self, ImageUse, Refusal};

/// Tells what a removal took away.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Removed {
    /// The image that had the names.
    pub id: ImageId,
    /// The names that are gone.
    pub untagged: Vec<Reference>,
    /// The image, if it is gone as well.
    pub deleted: Option<ImageId>,
    /// What its content took on disk, in bytes; zero while something still needs it.
    pub freed: u64,
}

/// Tells what pruning took away.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Pruned {
    /// The images that are gone, and the names they had.
    pub images: Vec<(Vec<Reference>, ImageId)>,
    /// What their content took on disk, in bytes.
    pub freed: u64,
}

/// Says why an image was not removed.
#[derive(Debug, thiserror::Error)]
pub enum RemoveError {
    /// There is no such image.
    #[error("image `{query}` not found: list the images to see their names and ids")]
    NotFound {
        /// What was asked for.
        query: String,
    },
    /// It is used, or the request is not precise enough.
    #[error(transparent)]
    Refused(#[from] Refusal),
    /// The store failed.
    #[error(transparent)]
    Store(#[from] StoreError),
}

impl Core {
    pub(crate) fn remove(
        &self,
        query: &str,
        force: bool,
        in_use: &dyn Fn(ImageId) -> ImageUse,
    ) -> Result<Removed, RemoveError> {
        let lock = self.lock().map_err(StoreError::from)?;
        let mut index = Index::clone(&*self.catalog.read().map_err(StoreError::from)?);
        let Some(target) = self.find(&index, query)? else {
            return Err(RemoveError::NotFound { query: query.to_owned() });
        };
        let usage = self.usage(&lock, target.id(), in_use)?;
        let plan = removal::decide(&index, &target, &usage, force)?;
        for name in &plan.untagged {
            index.forget_name(name);
        }
        if let Some(id) = plan.deleted {
            index.forget_image(id);
        }
        self.replace_index(&lock, &index)?;
        let freed = self.collect(lock)?;
        info!(%query, deleted = plan.deleted.is_some(), freed, "image removed");
        Ok(Removed { id: target.id(), untagged: plan.untagged, deleted: plan.deleted, freed })
    }

    /// Removes the unused images that match: those without a tag, or all of them.
    pub(crate) fn prune(
        &self,
        all: bool,
        matches: &dyn Fn(&ImageConfig) -> bool,
        in_use: &dyn Fn(ImageId) -> ImageUse,
    ) -> Result<Pruned, StoreError> {
        let lock = self.lock()?;
        let index = Index::clone(&*self.catalog.read()?);
        let mut unused = Vec::new();
        for id in index.ids() {
            let is_dangling = index.names_of(id).iter().all(|name| name.digest().is_some());
            if !all && !is_dangling {
                continue;
            }
            // An image with a corrupt config must stay removable.
            let config = self.config(id).ok().flatten().map(|(parsed, _)| parsed.config).unwrap_or_default();
            if matches(&config) && self.usage(&lock, id, in_use)? == ImageUse::Unused {
                unused.push(id);
            }
        }
        self.forget(lock, index, unused)
    }

    /// Removes images from the index, and what only they needed.
    pub(super) fn forget(
        &self,
        lock: StoreLock,
        mut index: Index,
        ids: Vec<ImageId>,
    ) -> Result<Pruned, StoreError> {
        let images: Vec<_> = ids.into_iter().map(|id| (index.names_of(id), id)).collect();
        images.iter().for_each(|(_, id)| index.forget_image(*id));
        self.replace_index(&lock, &index)?;
        let freed = self.collect(lock)?;
        info!(images = images.len(), freed, "unused images removed");
        Ok(Pruned { images, freed })
    }

    /// What uses an image, on this daemon's node or on another's.
    fn usage(
        &self,
        lock: &StoreLock,
        id: ImageId,
        in_use: &dyn Fn(ImageId) -> ImageUse,
    ) -> Result<ImageUse, StoreError> {
        Ok(match in_use(id) {
            // A container that this daemon does not know is another daemon's; its hold guards the layers.
            ImageUse::Unused => match self.holder_of(lock, id)? {
                Some(owner) => ImageUse::Stopped(format!("container {owner}")),
                None => ImageUse::Unused,
            },
            used => used,
        })
    }

    fn replace_index(&self, lock: &StoreLock, index: &Index) -> Result<(), StoreError> {
        // It is kept again once images are gone.
        reserve::give(&self.root);
        let scratch = self.scratch(lock)?;
        Ok(self.catalog.replace(lock, &scratch, index)?)
    }

    /// Removes every blob and layer that no image, no hold and no running load or pull needs.
    pub(crate) fn collect(&self, lock: StoreLock) -> Result<u64, StoreError> {
        let index = self.catalog.read()?;
        let mut needs = index.needs();
        needs.layers.extend(index.fixups());
        needs.merge(sweep(&self.root, &lock)?);
        needs.merge(self.held_content(&lock)?);
        let (mut blobs, mut layers) = (self.blobs.all()?, self.layers.all()?);
        blobs.retain(|blob| !needs.blobs.contains(blob));
        layers.retain(|layer| !needs.layers.contains(layer));
        let freed = self.discard(lock, blobs, layers)?;
        let swept = partial::sweep(&self.root, partial::KEPT, SystemTime::now())?;
        reserve::keep(&self.root);
        Ok(freed + swept)
    }

    /// Under the lock garbage is only moved aside; deleting it may take long and happens after.
    fn discard(&self, lock: StoreLock, blobs: Vec<Digest>, layers: Vec<DiffId>) -> Result<u64, StoreError> {
        if blobs.is_empty() && layers.is_empty() {
            return Ok(0);
        }
        let trash = self.scratch(&lock).or_else(|_| {
            // It comes back with the room that is made.
            reserve::give(&self.root);
            self.scratch(&lock)
        })?;
        let mut freed = 0;
        for blob in blobs {
            freed += self.blobs.discard(blob, &trash.fresh_path())?;
            debug!(%blob, "blob collected");
        }
        let mut moved = Vec::new();
        for layer in layers {
            let path = trash.fresh_path();
            self.layers.discard(layer, &path)?;
            moved.push(path);
            debug!(%layer, "layer collected");
        }
        drop(lock);
        for layer in &moved {
            freed += size_on_disk(layer)?;
        }
        Ok(freed)
    }
}

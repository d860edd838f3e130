//! Caches the image of each container, because every Docker request lists all containers.

use super::pinned_image::PinnedImage;
use proto::{error_chain::Chain, model::TaskId};
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};
use tracing::debug;
use worker_images::{HeldImage, ImageStore};

/// The image that a container was created from.
#[derive(Debug)]
pub(crate) struct ContainerImage {
    pub pinned: PinnedImage,
    /// The image's `config` object.
    pub config_json: String,
}

/// The images of the node's containers. A container's image never changes.
#[derive(Debug, Default)]
pub(crate) struct ImageCache(Mutex<BTreeMap<TaskId, Arc<ContainerImage>>>);

impl ImageCache {
    /// Returns a container's image, or `None` if it holds none yet or the image cannot be read.
    pub(crate) async fn get(&self, images: &ImageStore, id: TaskId) -> Option<Arc<ContainerImage>> {
        let cached = self.lock().get(&id).cloned();
        if cached.is_some() {
            return cached;
        }
        let held = images.held(&id.to_string()).await;
        let held = held
            .inspect_err(|error| debug!(task = %id, error = %Chain(error), "cannot read container's image"));
        let HeldImage { hold, config, raw_config } = held.ok().flatten()?;
        let whole: serde_json::Value = serde_json::from_str(&raw_config).unwrap_or_default();
        let config_json = whole
            .get("config")
            .filter(|config| config.is_object())
            .map(ToString::to_string)
            .unwrap_or_default();
        let image = Arc::new(ContainerImage { pinned: PinnedImage::new(hold, config), config_json });
        self.lock().insert(id, image.clone());
        Some(image)
    }

    /// Forgets a removed container.
    pub(super) fn remove(&self, id: TaskId) {
        self.lock().remove(&id);
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<TaskId, Arc<ContainerImage>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

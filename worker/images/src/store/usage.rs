//! The disk space of all images, and the part of it that containers use.

use super::{ImageStore, StoreError};

/// Totals over the images of a store. Sizes are in bytes, and count each layer once, both compressed and unpacked.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ImageTotals {
    /// The number of images.
    pub count: usize,
    /// The number of images that have a container.
    pub in_use: usize,
    /// The size of all images.
    pub size: u64,
    /// The size of the layers that no image with a container has.
    pub reclaimable: u64,
}

impl ImageStore {
    /// Returns the totals. Containers of all daemons that share the store count.
    pub async fn totals(&self) -> Result<ImageTotals, StoreError> {
        self.run(|core| {
            let lock = core.lock()?;
            let (index, held) = (core.catalog.read()?, core.held_images(&lock)?);
            let (ids, size) = (index.ids(), index.total_size(|_| true));
            Ok(ImageTotals {
                count: ids.len(),
                in_use: ids.intersection(&held).count(),
                size,
                reclaimable: size.saturating_sub(index.total_size(|id| held.contains(&id))),
            })
        })
        .await
    }
}

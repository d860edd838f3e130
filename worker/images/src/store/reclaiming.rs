//! Making room on a disk that fills up, and remembering what was of use when.

use std::collections::BTreeSet;
use std::time::{Duration, SystemTime};

use tracing::debug;

use super::StoreError;
use super::core::Core;
use super::removing::Pruned;
use crate::disk::partial;
use crate::disk::scratch::sweep;
use crate::rules::digest::ImageId;
use crate::rules::index::Index;
use crate::rules::reclaim::{self, Unused};

impl Core {
    /// Removes what no image needs, and then images that nothing uses, until so many bytes are free or none is left that may go.
    pub(crate) fn make_room(&self, wanted: u64, now: SystemTime) -> Result<Pruned, StoreError> {
        // What is left of pulls that were interrupted, or found no room, can be had again.
        let left = partial::sweep(&self.root, Duration::ZERO, now)? + self.collect(self.lock()?)?;
        let lock = self.lock()?;
        let index = Index::clone(&*self.catalog.read()?);
        let held: BTreeSet<ImageId> = self.held_images(&lock)?;
        // What is being pulled or loaded again may be there already.
        let coming = sweep(&self.root, &lock)?.blobs;
        let is_idle = |id: &ImageId| !held.contains(id) && !coming.contains(&id.0);
        let unused = index.ids().into_iter().filter(is_idle);
        let unused = unused.filter_map(|id| Some(Unused { id, used_at: self.blobs.touched_at(id.0)? }));
        let chosen = reclaim::choose(&index, unused.collect(), wanted.saturating_sub(left), now);
        if chosen.is_empty() {
            return Ok(Pruned { images: Vec::new(), freed: left });
        }
        let pruned = self.forget(lock, index, chosen)?;
        Ok(Pruned { freed: pruned.freed + left, ..pruned })
    }

    /// Notes that an image is of use now. Its config's file has the time, which every daemon of the host sees.
    pub(crate) fn note_use(&self, id: ImageId) {
        // Only the order depends on it in which images go.
        if let Err(error) = self.blobs.touch(id.0) {
            debug!(%id, %error, "cannot record image use");
        }
    }
}

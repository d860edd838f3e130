//! Remembers which base images a registry has served for which credentials.

use std::{
    collections::BTreeMap,
    sync::{Mutex, MutexGuard, PoisonError},
};
use worker_images::{Digest, ImageId};

/// The maximum number of remembered pulls.
const GRANTS_MAX: usize = 4096;

/// The images that registries have served, by the digest of the reference, the platform and the credentials. They let an
/// unchanged build skip the registry where the store's tag cannot be used.
#[derive(Default)]
pub(crate) struct Grants(Mutex<BTreeMap<Digest, ImageId>>);

impl Grants {
    pub(super) fn clear(&self) {
        self.lock().clear();
    }

    pub(crate) fn get(&self, key: Digest) -> Option<ImageId> {
        self.lock().get(&key).copied()
    }

    pub(crate) fn insert(&self, key: Digest, image: ImageId) {
        let mut grants = self.lock();
        if grants.len() >= GRANTS_MAX {
            grants.pop_first();
        }
        grants.insert(key, image);
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<Digest, ImageId>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

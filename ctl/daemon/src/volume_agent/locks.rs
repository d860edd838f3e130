//! Serializes the steps that use the same files, so that a repeated step waits for its cancelled predecessor.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, PoisonError},
};
use tokio::sync::{Mutex, OwnedMutexGuard};

/// The object of a lock.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Resource {
    /// The commands, staging directories and dumps of an operation.
    Operation(String),
    /// The data and the capture of a volume.
    Volume(String),
}

/// The locks of a node. Clones share them.
#[derive(Clone, Default)]
pub(super) struct Locks(Arc<std::sync::Mutex<BTreeMap<Resource, Arc<Mutex<()>>>>>);

impl Locks {
    /// Locks resources in their order, which prevents deadlocks.
    pub(super) async fn lock(&self, resources: BTreeSet<Resource>) -> Vec<OwnedMutexGuard<()>> {
        let mut guards = Vec::new();
        for resource in resources {
            guards.push(self.mutex(resource).lock_owned().await);
        }
        guards
    }

    /// Locks a resource unless a step uses it.
    pub(super) fn try_lock(&self, resource: Resource) -> Option<OwnedMutexGuard<()>> {
        self.mutex(resource).try_lock_owned().ok()
    }

    fn mutex(&self, resource: Resource) -> Arc<Mutex<()>> {
        let mut mutexes = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        mutexes.retain(|_, mutex| Arc::strong_count(mutex) > 1);
        mutexes.entry(resource).or_default().clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;

    #[test]
    fn a_step_waits_only_for_those_of_its_operation_or_volume() {
        let locks = Locks::default();
        let lock = |operation: &str, volume: &str| {
            locks
                .lock([Resource::Operation(operation.into()), Resource::Volume(volume.into())].into())
                .now_or_never()
        };
        let predecessor = lock("1", "db");
        assert!(lock("1", "uploads").is_none() && lock("2", "db").is_none());
        assert!(lock("2", "uploads").is_some());
        drop(predecessor);
        assert!(lock("1", "db").is_some());
    }
}

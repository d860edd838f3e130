//! Serializes the Mount and Unmount requests of one task, which its runner and the retry loop may send at the same time.

use std::{
    collections::BTreeSet,
    path::{Path, PathBuf},
    sync::{Condvar, Mutex, PoisonError},
};

/// The locked records. Process-wide, because a request may outlive the agent that sent it.
static LOCKED: Mutex<BTreeSet<PathBuf>> = Mutex::new(BTreeSet::new());
static UNLOCKED: Condvar = Condvar::new();

/// Exclusive use of a task's records, until it is dropped.
pub(super) struct RecordLock(PathBuf);

impl RecordLock {
    /// Waits for the lock on a record, which also covers the records that differ in their extension.
    pub fn acquire(record: &Path) -> Self {
        let key = record.with_extension("");
        let locked = LOCKED.lock().unwrap_or_else(PoisonError::into_inner);
        let waited = UNLOCKED.wait_while(locked, |locked| locked.contains(&key));
        waited.unwrap_or_else(PoisonError::into_inner).insert(key.clone());
        Self(key)
    }
}

impl Drop for RecordLock {
    fn drop(&mut self) {
        LOCKED.lock().unwrap_or_else(PoisonError::into_inner).remove(&self.0);
        UNLOCKED.notify_all();
    }
}

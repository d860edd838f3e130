//! Opens and closes the database of the [`Ledger`], and removes a cluster's rows from it.

use crate::{
    error::WorkerError,
    ledger::{Ledger, LedgerError},
};
use proto::error_chain::Chain;
use std::{
    path::{Path, PathBuf},
    sync::{Arc, Mutex, PoisonError, RwLock, Weak},
};
use storage::{
    disk::{Disk, DiskError, KeyRange, KeyValue, Op, SledDisk, Table, Visitor},
    sealed::{DataKey, SealError, Sealed},
};
use tracing::warn;
use worker_core::agent::LedgerChange;

/// Returns the directory of the task store.
pub fn ledger_dir(data_dir: &Path) -> PathBuf {
    data_dir.join("ledger.sealed")
}

/// Closes a task store while clones of its ledger still exist, such as those of a client's log stream. Otherwise they would
/// keep the next worker from locking the database.
#[derive(Clone)]
pub(crate) struct StoreCloser {
    /// The database as last opened; `None` once the store is closed.
    current: Arc<Mutex<Option<Weak<Database>>>>,
}

impl StoreCloser {
    /// Closes the database. Every later access through its ledger fails. Blocking.
    pub(crate) fn close(&self) {
        let current = self.current.lock().unwrap_or_else(PoisonError::into_inner).take();
        if let Some(database) = current.and_then(|database| database.upgrade()) {
            *database.0.write().unwrap_or_else(PoisonError::into_inner) = None;
        }
    }

    fn open(&self, dir: &Path, key: &DataKey) -> Result<Arc<dyn Disk>, SealError> {
        let mut current = self.current.lock().unwrap_or_else(PoisonError::into_inner);
        let current = current.as_mut().ok_or(DiskError::Stopped)?;
        let database = Arc::new(Database(RwLock::new(Some(Sealed::open(SledDisk::open(dir)?, key)?))));
        *current = Arc::downgrade(&database);
        Ok(database)
    }
}

/// Opens or creates the task store.  Blocking.
pub(crate) fn open(data_dir: &Path, key: &DataKey) -> Result<(Ledger, StoreCloser), WorkerError> {
    let (dir, key) = (ledger_dir(data_dir), key.clone());
    let closer = StoreCloser { current: Arc::new(Mutex::new(Some(Weak::new()))) };
    let disk = closer.open(&dir, &key).map_err(|error| match error {
        SealError::Disk(error) => WorkerError::Disk(error),
        error => WorkerError::Seal(error),
    })?;
    let opener = closer.clone();
    let reopen = move || {
        opener.open(&dir, &key).map_err(|error| match error {
            SealError::Disk(error) => error,
            error => {
                warn!(error = %Chain(&error), "cannot decrypt the task store");
                DiskError::Stopped
            }
        })
    };
    Ok((Ledger::open_in(data_dir.to_owned(), disk, reopen)?, closer))
}

/// Removes the service tasks, network tables, data path and ingress ports of a cluster. Idempotent. Blocking.
pub(crate) fn remove_cluster_rows(ledger: &Ledger) -> Result<(), LedgerError> {
    let standalone = ledger.own()?;
    let tasks = ledger.tasks()?.into_iter().filter(|task| !standalone.contains_key(&task.id));
    ledger.apply(&tasks.map(|task| LedgerChange::Remove(task.id)).collect::<Vec<_>>())?;
    ledger.forget_networks()?;
    // After the tables, which must never be applied without their data path.
    ledger.forget_data_path()?;
    ledger.keep_answered_ports(None)
}

/// The encrypted database; `None` once it is closed.
struct Database(RwLock<Option<Sealed<SledDisk>>>);

impl Database {
    fn with<T>(
        &self,
        access: impl FnOnce(&Sealed<SledDisk>) -> Result<T, DiskError>,
    ) -> Result<T, DiskError> {
        let disk = self.0.read().unwrap_or_else(PoisonError::into_inner);
        access(disk.as_ref().ok_or(DiskError::Stopped)?)
    }
}

impl Disk for Database {
    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Vec<u8>>, DiskError> {
        self.with(|disk| disk.get(table, key))
    }

    fn range(&self, table: Table, keys: &KeyRange, visit: &mut Visitor<'_>) -> Result<(), DiskError> {
        self.with(|disk| disk.range(table, keys, visit))
    }

    fn last(&self, table: Table) -> Result<Option<KeyValue>, DiskError> {
        self.with(|disk| disk.last(table))
    }

    fn batch(&self, ops: Vec<Op>) -> Result<(), DiskError> {
        self.with(|disk| disk.batch(ops))
    }

    fn waits(&self) -> bool {
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ledger::OwnTask;
    use proto::{
        model::{Task, TaskId},
        testing,
    };
    use worker_core::tables::Tables;

    fn key() -> DataKey {
        DataKey::from_bytes([1; 32])
    }

    fn put(id: TaskId) -> LedgerChange {
        LedgerChange::Put(Box::new(Task { id, ..testing::sample(testing::task()) }))
    }

    #[test]
    fn a_closed_store_can_be_reopened_while_its_old_ledger_exists() {
        let dir = tempfile::tempdir().unwrap();
        let (old, closer) = open(dir.path(), &key()).unwrap();
        old.apply(&[put(TaskId::from_bits(1))]).unwrap();
        closer.close();
        assert!(old.apply(&[put(TaskId::from_bits(2))]).is_err());
        let (new, _) = open(dir.path(), &key()).unwrap();
        assert_eq!(new.tasks().unwrap().len(), 1);
    }

    #[test]
    fn only_standalone_tasks_outlast_the_cluster() {
        let dir = tempfile::tempdir().unwrap();
        let (ledger, _) = open(dir.path(), &key()).unwrap();
        let [standalone, of_service] = [1, 2].map(TaskId::from_bits);
        ledger.make_own(standalone, OwnTask::default());
        ledger.apply(&[put(standalone), put(of_service)]).unwrap();
        ledger.keep_networks([], &Tables::default()).unwrap();
        remove_cluster_rows(&ledger).unwrap();
        let left: Vec<TaskId> = ledger.tasks().unwrap().iter().map(|task| task.id).collect();
        assert_eq!(left, [standalone]);
        assert_eq!(ledger.networks().unwrap(), None);
    }
}

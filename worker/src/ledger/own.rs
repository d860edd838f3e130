//! Which tasks are the node's own: people on it had them made, and no manager ends them.

use super::{Ledger, LedgerError, decode, encode, key};
use proto::model::{TaskId, TaskState};
use serde::{Deserialize, Serialize};
use std::{
    collections::BTreeMap,
    sync::{MutexGuard, PoisonError},
};
use storage::disk::{Op, Table};
use worker_runtime::Stdin;

pub(super) const OWN: Table = Table::new("ledger.own");

/// What is known of a task that is the node's own, beside the task.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct OwnTask {
    /// Whether everything of it is removed once its container has ended.
    pub remove_when_ended: bool,
    /// What its main process has to read.
    #[serde(default)]
    pub stdin: Stdin,
}

impl Ledger {
    /// The node's own tasks.
    pub fn own(&self) -> Result<BTreeMap<TaskId, OwnTask>, LedgerError> {
        self.rows(OWN)
    }

    /// The state of a task, if it is one of them and is removed once it has ended.
    pub(super) fn passing(&self, task: TaskId) -> Result<Option<TaskState>, LedgerError> {
        let row = self.disk.get(OWN, &key(task)).map_err(LedgerError::Read)?;
        let own = row.map(|row| decode::<OwnTask>(OWN, &key(task), &row)).transpose()?;
        if !own.is_some_and(|(_, own)| own.remove_when_ended) {
            return Ok(None);
        }
        Ok(self.task(task)?.map(|task| task.status.state))
    }

    /// Has a task be the node's own: that is recorded together with the task, once it comes, and goes with it.
    pub fn make_own(&self, task: TaskId, own: OwnTask) {
        self.coming().insert(task, own);
    }

    /// What is to be written beside a task that comes.
    pub(super) fn come(&self, task: TaskId) -> Option<Op> {
        self.coming().remove(&task).map(|own| Op::put(OWN, key(task), encode(&own)))
    }

    fn coming(&self) -> MutexGuard<'_, BTreeMap<TaskId, OwnTask>> {
        self.coming.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records that there are no such tasks.
    pub fn forget_own(&self, tasks: impl Iterator<Item = TaskId>) -> Result<(), LedgerError> {
        self.write(tasks.map(|task| Op::remove(OWN, key(task))).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::{model::Task, testing};
    use std::sync::Arc;
    use storage::disk::{Disk, MemDisk};
    use worker_core::agent::LedgerChange;

    #[test]
    fn a_task_is_the_nodes_own_from_when_it_comes_until_it_is_removed() {
        let disk = MemDisk::new();
        let open = || Ledger::open(Arc::new(disk.clone())).unwrap();
        let own = OwnTask { remove_when_ended: true, stdin: Stdin::Once };
        let task = Task { id: TaskId::from_bits(7), ..testing::sample(testing::task()) };
        let (id, ledger) = (task.id, open());
        ledger.make_own(id, own);
        assert_eq!(ledger.own().unwrap(), BTreeMap::new());
        ledger.apply(&[LedgerChange::Put(Box::new(task))]).unwrap();
        assert_eq!(open().own().unwrap(), BTreeMap::from([(id, own)]));
        open().apply(&[LedgerChange::Remove(id)]).unwrap();
        assert_eq!(open().own().unwrap(), BTreeMap::new());
    }

    #[test]
    fn what_an_earlier_version_named_before_its_task_came_can_be_forgotten() {
        let disk = MemDisk::new();
        let id = TaskId::from_bits(8);
        disk.batch(vec![Op::put(OWN, key(id), encode(&OwnTask::default()))]).unwrap();
        let ledger = Ledger::open(Arc::new(disk)).unwrap();
        assert!(ledger.own().unwrap().contains_key(&id));
        ledger.forget_own([id].into_iter()).unwrap();
        assert_eq!(ledger.own().unwrap(), BTreeMap::new());
    }
}

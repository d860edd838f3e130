//! The rows of standalone containers.

use super::{Ledger, LedgerError, decode, encode, key};
use proto::model::{PublishedPort, Task, TaskId, TaskState, standalone::ContainerOptions};
use serde::{Deserialize, Serialize};
use std::{
    collections::BTreeMap,
    sync::{MutexGuard, PoisonError},
};
use storage::disk::{Op, Table};
use worker_core::{lifecycle::Lifecycle, network::EndpointConfig};
use worker_runtime::Stdin;

pub(super) const OWN: Table = Table::new("ledger.own");

/// The stored data of a standalone container, in addition to its task.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct OwnTask {
    /// Whether it is removed when it exits.
    pub remove_when_ended: bool,
    /// The stdin mode of its main process.
    #[serde(default)]
    pub stdin: Stdin,
    /// The options that services do not have.
    #[serde(default)]
    pub options: ContainerOptions,
    /// The networks that it joins at each start.
    #[serde(default)]
    pub endpoints: Vec<EndpointConfig>,
    /// Its ports as requested. The task's spec has those of the last run. `None` in format 1, which assigned them only once.
    #[serde(default)]
    pub ports: Option<Vec<PublishedPort>>,
    /// The state that outlasts a run.
    #[serde(default)]
    pub lifecycle: Lifecycle,
}

impl OwnTask {
    /// Returns the ports to publish at each start. Ephemeral ones have no published port.
    pub fn requested_ports<'a>(&'a self, task: &'a Task) -> &'a [PublishedPort] {
        self.ports.as_deref().unwrap_or(&task.spec.ports)
    }
}

impl Ledger {
    /// Returns the rows of all standalone containers.
    pub fn own(&self) -> Result<BTreeMap<TaskId, OwnTask>, LedgerError> {
        self.rows(OWN)
    }

    /// Returns the row of one standalone container.
    pub fn own_task(&self, id: TaskId) -> Result<Option<OwnTask>, LedgerError> {
        let row = self.disk.get(OWN, &key(id)).map_err(LedgerError::Read)?;
        row.map(|row| decode(OWN, &key(id), &row).map(|(_, own)| own)).transpose()
    }

    /// Changes the row of a standalone container atomically and durably. Does nothing if there is no such row.
    pub fn update_own(&self, id: TaskId, change: impl FnOnce(&mut OwnTask)) -> Result<(), LedgerError> {
        self.note_own(id, change)?;
        self.apply(&[])
    }

    /// Like [`Ledger::update_own`], but the change becomes durable only with the next write.
    pub fn note_own(&self, id: TaskId, change: impl FnOnce(&mut OwnTask)) -> Result<(), LedgerError> {
        let _updating = self.updating.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(mut own) = self.own_task(id)? {
            change(&mut own);
            self.disk.with_next(put(id, &own));
        }
        Ok(())
    }

    /// The state of a task, if it is one of them and is removed once it has ended.
    pub(super) fn passing(&self, task: TaskId) -> Result<Option<TaskState>, LedgerError> {
        if !self.own_task(task)?.is_some_and(|own| own.remove_when_ended) {
            return Ok(None);
        }
        Ok(self.task(task)?.map(|task| task.status.state))
    }

    /// Has a task be the node's own: that is recorded together with the task, once it comes, and goes with it.
    pub fn make_own(&self, task: TaskId, own: OwnTask) {
        self.coming().insert(task, own);
    }

    /// What is to be written beside a task that comes.
    pub(super) fn come(&self, task: TaskId) -> Vec<Op> {
        self.coming().remove(&task).map(|own| put(task, &own)).unwrap_or_default()
    }

    fn coming(&self) -> MutexGuard<'_, BTreeMap<TaskId, OwnTask>> {
        self.coming.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records that there are no such tasks.
    pub fn forget_own(&self, tasks: impl Iterator<Item = TaskId>) -> Result<(), LedgerError> {
        self.write(tasks.map(|task| Op::remove(OWN, key(task))).collect())
    }
}

fn put(id: TaskId, own: &OwnTask) -> Vec<Op> {
    vec![Op::put(OWN, key(id), encode(own))]
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::testing;
    use std::sync::Arc;
    use storage::disk::{Disk, MemDisk};
    use worker_core::agent::LedgerChange;

    #[test]
    fn a_task_is_the_nodes_own_from_when_it_comes_until_it_is_removed() {
        let disk = MemDisk::new();
        let open = || Ledger::open(Arc::new(disk.clone())).unwrap();
        let own = OwnTask { remove_when_ended: true, stdin: Stdin::Once, ..OwnTask::default() };
        let task = Task { id: TaskId::from_bits(7), ..testing::sample(testing::task()) };
        let (id, ledger) = (task.id, open());
        ledger.make_own(id, own.clone());
        assert_eq!(ledger.own().unwrap(), BTreeMap::new());
        ledger.apply(&[LedgerChange::Put(Box::new(task))]).unwrap();
        assert_eq!(open().own().unwrap(), BTreeMap::from([(id, own)]));
        ledger.update_own(id, |own| own.lifecycle.restart_count = 3).unwrap();
        assert_eq!(open().own_task(id).unwrap().unwrap().lifecycle.restart_count, 3);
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

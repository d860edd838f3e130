//! What must survive a restart of the daemon: the tasks of this node with how far each has come, and
//! what their containers hold.
//!
//! ```text
//! ledger.format   format          -> a number
//! ledger.tasks    a task's id     -> the task, with the status observed here
//! ledger.holdings a task's id     -> what its container holds on the node, or has held
//! ledger.own      a task's id     -> the options and the lifecycle record of a standalone container
//! ledger.ports-of-every-node answered -> the published ports that the node answers for
//! ledger.data-path: see [`data_path`]
//! ledger.networks, ledger.network-peers, ledger.network-services, ledger.local-networks: see [`networks`]
//! ```
//!
//! On a disk that is full it is kept in memory meanwhile: see [`patient_disk`].

mod data_path;
#[cfg(test)]
mod golden_tests;
mod networks;
mod own;
mod patient_disk;
mod ports;
#[cfg(test)]
mod tests;

pub use own::OwnTask;
pub use ports::AnsweredPorts;

use patient_disk::{PatientDisk, has_room};
use proto::model::{Task, TaskId};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use std::{
    collections::BTreeMap,
    path::PathBuf,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};
use storage::disk::{Disk, DiskError, KeyValue, Op, Table};
use worker_core::{
    agent::LedgerChange,
    cdi::HeldDevice,
    network::{Attachment, HostPort},
};

/// The format that this version writes. Each older one is a subset of it.
pub const LEDGER_FORMAT: u32 = 4;

const FORMAT: Table = Table::new("ledger.format");
const TASKS: Table = Table::new("ledger.tasks");
const HOLDINGS: Table = Table::new("ledger.holdings");
const FORMAT_KEY: &[u8] = b"format";

/// What a container holds on its node, so that a restarted daemon can take it over or give it back.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Holding {
    /// Its network namespace and addresses, if it has its own.
    pub attachment: Option<Attachment>,
    /// The ports of the host that lead to it.
    pub ports: Vec<HostPort>,
    /// The devices that are its own.
    #[serde(default)]
    pub devices: Vec<HeldDevice>,
}

/// What is left for the ledger's next write.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Noted {
    /// Nothing that it would notice.
    Little,
    /// A removal, which is best written before somebody waits for that write.
    Removal,
}

/// Says what could not be done with the ledger.
#[derive(Debug, thiserror::Error)]
pub enum LedgerError {
    /// It can't be read.
    #[error("cannot read this node's task store")]
    Read(#[source] DiskError),
    /// It can't be written.
    #[error("cannot write this node's task store")]
    Write(#[source] DiskError),
    /// It waits for room.
    #[error(
        "the disk of this node's data directory is full: running containers continue, but none can start until space is freed"
    )]
    Behind,
    /// A newer program wrote it.
    #[error(
        "this node's task store has format {found}, but this version supports {LEDGER_FORMAT}; run the newer version again"
    )]
    Newer {
        /// The format found.
        found: u32,
    },
    /// A row is not what this program writes.
    #[error(
        "row `{key}` of task store table `{table}` is corrupt; move `ledger.sealed` out of this node's \
         data directory: the node then creates a new store and removes its containers, with all data \
         outside named volumes"
    )]
    Damaged {
        /// The table.
        table: &'static str,
        /// The row.
        key: String,
        /// What is wrong with it.
        #[source]
        source: Box<dyn std::error::Error + Send + Sync>,
    },
}

/// The ledger of one node, on any disk.
#[derive(Clone)]
pub struct Ledger {
    disk: Arc<PatientDisk>,
    /// A write-through cache of the tasks, which many requests scan. `None` before the first scan, and after a failed write.
    cache: Arc<Mutex<Option<BTreeMap<TaskId, Task>>>>,
    /// Tasks that will be the node's own, and are not here yet.
    coming: Arc<Mutex<BTreeMap<TaskId, OwnTask>>>,
    /// Held while the row of a standalone container is read and written back.
    updating: Arc<Mutex<()>>,
}

impl Ledger {
    /// Opens the ledger on a disk, or begins one there.
    pub fn open(disk: Arc<dyn Disk>) -> Result<Self, LedgerError> {
        let same = disk.clone();
        Self::open_on(PatientDisk::new(disk, Box::new(move || Ok(same.clone())), Box::new(|| true)))
    }

    /// The same on a disk that has its files in this folder, and may be full. Nobody else has it: after a write that has failed it
    /// is closed, and opened anew.
    pub fn open_in(
        folder: PathBuf,
        disk: Arc<dyn Disk>,
        reopen: impl Fn() -> Result<Arc<dyn Disk>, DiskError> + Send + Sync + 'static,
    ) -> Result<Self, LedgerError> {
        Self::open_on(PatientDisk::new(disk, Box::new(reopen), Box::new(move || has_room(&folder))))
    }

    fn open_on(disk: PatientDisk) -> Result<Self, LedgerError> {
        let ledger = Self {
            disk: Arc::new(disk),
            cache: Arc::default(),
            coming: Arc::default(),
            updating: Arc::default(),
        };
        let parse = |bytes: Vec<u8>| <[u8; 4]>::try_from(bytes.as_slice()).map(u32::from_be_bytes);
        let found = ledger.disk.get(FORMAT, FORMAT_KEY).map_err(LedgerError::Read)?.map(parse).transpose();
        match found.map_err(|error| damaged(FORMAT, FORMAT_KEY, error))? {
            Some(LEDGER_FORMAT) => {}
            Some(found) if found > LEDGER_FORMAT => return Err(LedgerError::Newer { found }),
            _ => ledger.write(vec![Op::put(FORMAT, FORMAT_KEY, LEDGER_FORMAT.to_be_bytes())])?,
        }
        Ok(ledger)
    }

    /// Every task, with the status that was last recorded.
    pub fn tasks(&self) -> Result<Vec<Task>, LedgerError> {
        let mut cache = self.cache();
        // The cache of a closed store may be outdated.
        self.disk.get(FORMAT, FORMAT_KEY).map_err(LedgerError::Read)?;
        let tasks = match cache.take() {
            Some(tasks) => tasks,
            None => self.rows(TASKS)?,
        };
        Ok(cache.insert(tasks).values().cloned().collect())
    }

    /// One task, with the status that was last recorded.
    pub fn task(&self, id: TaskId) -> Result<Option<Task>, LedgerError> {
        let row = self.disk.get(TASKS, &key(id)).map_err(LedgerError::Read)?;
        row.map(|row| decode(TASKS, &key(id), &row).map(|(_, task)| task)).transpose()
    }

    /// What each container holds, of those that hold anything.
    pub fn holdings(&self) -> Result<BTreeMap<TaskId, Holding>, LedgerError> {
        let mut holdings: BTreeMap<TaskId, Holding> = self.rows(HOLDINGS)?;
        holdings.retain(|_, holding| *holding != Holding::default());
        Ok(holdings)
    }

    /// Whether everything is durable. It is not while the disk is full: [`apply`](Self::apply) makes up for that later.
    pub fn check_durable(&self) -> Result<(), LedgerError> {
        if self.disk.is_behind() { Err(LedgerError::Behind) } else { Ok(()) }
    }

    /// Makes changes durable, all or none, and what was only noted before them.
    pub fn apply(&self, changes: &[LedgerChange]) -> Result<(), LedgerError> {
        self.write_through(changes, |ops| self.write(ops))
    }

    /// The same, but changes that a restarted daemon would come to by itself are only noted: nobody has to wait for the disk
    /// then. Says whether a removal is among these, which takes the next write several times as long.
    pub fn apply_or_note(&self, changes: &[LedgerChange]) -> Result<Noted, LedgerError> {
        let mut may_wait = !self.disk.is_behind();
        for change in changes {
            may_wait = may_wait && change.may_wait(self.passing(change.task())?);
        }
        if !may_wait {
            return self.apply(changes).map(|()| Noted::Little);
        }
        self.write_through(changes, |ops| {
            self.disk.with_next(ops);
            Ok(())
        })?;
        let removes = changes.iter().any(|change| matches!(change, LedgerChange::Remove(_)));
        Ok(if removes { Noted::Removal } else { Noted::Little })
    }

    /// Passes changes to `write`, and applies them to the cache.
    fn write_through(
        &self,
        changes: &[LedgerChange],
        write: impl FnOnce(Vec<Op>) -> Result<(), LedgerError>,
    ) -> Result<(), LedgerError> {
        let mut cache = self.cache();
        let cached = cache.take();
        write(self.ops(changes))?;
        let Some(mut tasks) = cached else { return Ok(()) };
        for change in changes {
            match change {
                LedgerChange::Put(task) => tasks.insert(task.id, Task::clone(task)),
                LedgerChange::Remove(task) => tasks.remove(task),
            };
        }
        *cache = Some(tasks);
        Ok(())
    }

    fn cache(&self) -> MutexGuard<'_, Option<BTreeMap<TaskId, Task>>> {
        self.cache.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn ops(&self, changes: &[LedgerChange]) -> Vec<Op> {
        let ops = |change: &LedgerChange| match change {
            LedgerChange::Put(task) => {
                let put = Op::put(TASKS, key(task.id), encode(task.as_ref()));
                [put].into_iter().chain(self.come(task.id)).collect::<Vec<_>>()
            }
            LedgerChange::Remove(task) => {
                [TASKS, own::OWN, HOLDINGS].map(|table| Op::remove(table, key(*task))).into()
            }
        };
        changes.iter().flat_map(ops).collect()
    }

    /// Notes what a container holds that is not started yet. It is durable together with that it is about to be.
    pub fn hold(&self, task: TaskId, holding: &Holding) {
        self.disk.with_next(vec![Op::put(HOLDINGS, key(task), encode(holding))]);
    }

    /// Notes that a container holds nothing any more, which a restarted daemon sees by itself. The row is removed with the
    /// task's own: that takes several times as long as to write it.
    pub fn release(&self, task: TaskId) -> Result<(), LedgerError> {
        let (nothing, row) = (Holding::default(), self.disk.get(HOLDINGS, &key(task)));
        if row.map_err(LedgerError::Read)?.is_some_and(|row| row != encode(&nothing)) {
            self.hold(task, &nothing);
        }
        Ok(())
    }

    fn write(&self, ops: Vec<Op>) -> Result<(), LedgerError> {
        self.disk.batch(ops).map_err(LedgerError::Write)
    }

    fn rows<T: DeserializeOwned>(&self, table: Table) -> Result<BTreeMap<TaskId, T>, LedgerError> {
        self.raw(table)?.iter().map(|(key, value)| decode(table, key, value)).collect()
    }

    /// The rows of a table, in order.
    fn raw(&self, table: Table) -> Result<Vec<KeyValue>, LedgerError> {
        Ok(self.disk.rows(table).map_err(LedgerError::Read)?.into_iter().collect())
    }
}

fn key(task: TaskId) -> Vec<u8> {
    task.to_string().into_bytes()
}

fn encode(row: &impl Serialize) -> Vec<u8> {
    serde_json::to_vec(row).expect("model types have text keys and fail no serializer")
}

fn decode<T: DeserializeOwned>(table: Table, key: &[u8], value: &[u8]) -> Result<(TaskId, T), LedgerError> {
    let id = String::from_utf8_lossy(key).parse().map_err(|error| damaged(table, key, error))?;
    let row = serde_json::from_slice(value).map_err(|error| damaged(table, key, error))?;
    Ok((id, row))
}

fn damaged(table: Table, key: &[u8], error: impl std::error::Error + Send + Sync + 'static) -> LedgerError {
    let key = String::from_utf8_lossy(key).into_owned();
    LedgerError::Damaged { table: table.name(), key, source: Box::new(error) }
}

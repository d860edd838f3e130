//! A manager's disk: it may be full or break, and outlives the manager.

use crate::{chance::Dice, trace::Trace};
use std::{
    io,
    path::PathBuf,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};
use storage::{
    disk::{Disk, DiskError, KeyRange, KeyValue, MemDisk, Op, Table, Visitor},
    sabotage::Sabotage,
};

/// The table with the log's entries, each under its index.
const LOG: &str = "raft-log";
/// How long each write takes on a disk that hardly works any more.
const SLOW: Duration = Duration::from_secs(4);

/// A disk in memory with faults. Clones are the same disk.
#[derive(Clone)]
pub struct FaultyDisk(Arc<Mutex<Inner>>);

struct Inner {
    disk: MemDisk,
    trace: Trace,
    dice: Dice,
    /// The next batch fails.
    breaks: bool,
    /// Writes take very long.
    slow: bool,
    /// A batch has failed: nothing more until the disk is opened again.
    stopped: bool,
    /// All batches, if the disk is one that loses the last ones.
    journal: Option<Vec<Vec<Op>>>,
    changed: Option<Changed>,
}

/// What is different on a disk.
#[derive(Debug, Clone, Copy)]
pub struct Changed {
    /// The first index from which on the log is to be read again; `u64::MAX` if it is as it was.
    pub log_from: u64,
}

impl FaultyDisk {
    /// An empty disk.
    pub fn new(trace: Trace, dice: Dice) -> Self {
        let journal = Sabotage::UnsyncedWrites.is_on().then(Vec::new);
        let inner = Inner {
            disk: MemDisk::new(),
            trace,
            dice,
            breaks: false,
            slow: false,
            stopped: false,
            journal,
            changed: None,
        };
        Self(Arc::new(Mutex::new(inner)))
    }

    fn inner(&self) -> MutexGuard<'_, Inner> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Makes it full, or makes room.
    pub fn set_full(&self, full: bool) {
        self.inner().disk.set_full(full);
    }

    /// Has writes take very long, or as long as they should.
    pub fn set_slow(&self, slow: bool) {
        self.inner().slow = slow;
    }

    /// Puts an older copy in the place of what is there. The machine has to be off.
    pub fn set_back(&self, older: MemDisk) {
        let mut inner = self.inner();
        inner.disk = older;
        inner.changed = Some(Changed { log_from: 0 });
    }

    /// Has the next batch fail. Whether it is there afterwards nobody knows before.
    pub fn break_next(&self) {
        self.inner().breaks = true;
    }

    /// What a new process does first.
    pub fn open(&self) {
        self.inner().stopped = false;
    }

    /// The machine goes off. What was acknowledged is still there, unless the disk lies.
    pub fn cut_power(&self) {
        let mut inner = self.inner();
        let lost = 1 + inner.dice.below(3) as usize;
        let Some(journal) = &mut inner.journal else { return };
        journal.truncate(journal.len().saturating_sub(lost));
        let disk = MemDisk::new();
        for batch in journal.iter() {
            disk.batch(batch.clone()).expect("it has taken this batch before");
        }
        inner.disk = disk;
        inner.changed = Some(Changed { log_from: 0 });
    }

    /// What is on the platters, for someone who only looks.
    pub fn platters(&self) -> MemDisk {
        self.inner().disk.clone()
    }

    /// What has changed since this was last asked.
    pub fn take_changed(&self) -> Option<Changed> {
        self.inner().changed.take()
    }
}

impl Inner {
    fn write(&mut self, ops: Vec<Op>) -> Result<(), DiskError> {
        let mut log_from = self.changed.map_or(u64::MAX, |changed| changed.log_from);
        for op in &ops {
            log_from = log_from.min(first_changed(op));
            if let Op::Put { key, value, .. } = op {
                self.trace.count_in(key);
                self.trace.count_in(value);
            }
        }
        let copy = self.journal.is_some().then(|| ops.clone());
        self.disk.batch(ops)?;
        if let Some(journal) = &mut self.journal {
            journal.extend(copy);
        }
        self.changed = Some(Changed { log_from });
        Ok(())
    }
}

/// The first entry of the log that an operation writes or cuts off.
fn first_changed(op: &Op) -> u64 {
    let key = match op {
        Op::Put { table, key, .. } if table.name() == LOG => key,
        // What begins at the log's beginning is only purged.
        Op::RemoveRange { table, keys } if table.name() == LOG && !keys.from.is_empty() => &keys.from,
        _ => return u64::MAX,
    };
    key.as_slice().try_into().map_or(0, u64::from_be_bytes)
}

impl Disk for FaultyDisk {
    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Vec<u8>>, DiskError> {
        self.platters().get(table, key)
    }

    fn range(&self, table: Table, keys: &KeyRange, visit: &mut Visitor<'_>) -> Result<(), DiskError> {
        self.platters().range(table, keys, visit)
    }

    fn last(&self, table: Table) -> Result<Option<KeyValue>, DiskError> {
        self.platters().last(table)
    }

    fn batch(&self, ops: Vec<Op>) -> Result<(), DiskError> {
        let mut inner = self.inner();
        if inner.stopped {
            return Err(DiskError::Stopped);
        }
        let breaks = std::mem::take(&mut inner.breaks);
        let written = if breaks && inner.dice.percent(50) { Ok(()) } else { inner.write(ops) };
        inner.stopped = breaks || written.is_err();
        match breaks {
            true => {
                let source = io::Error::other("a sector can't be written").into();
                Err(DiskError::Write { path: PathBuf::from("memory"), source })
            }
            false => written,
        }
    }

    fn waits(&self) -> bool {
        false
    }

    fn latency(&self) -> Option<Duration> {
        let mut inner = self.inner();
        // A sync mostly takes as long as a message, and at times much longer.
        let late = inner.dice.percent(3);
        let usual = inner.dice.millis(0, if late { 150 } else { 4 });
        Some(if inner.slow { SLOW } else { usual })
    }
}

//! The real disk: sled, tamed so that what it acknowledges survives a power cut.
//!
//! As it comes, sled 0.34 calls `sync_file_range` where it should sync, and its `flush` lost
//! acknowledged writes in nearly every power cut tried. Here every batch is flushed and then synced
//! with `fdatasync` before it is acknowledged, rows are short enough that sled keeps them all in its
//! log, and what it creates or renames while it opens is synced too (see `files.rs`).
//!
//! It also opens without a word when its log is damaged, and something is missing: `integrity.rs` tells.
//!
//! Small batches are first written to a journal, which takes one sync (see `wal.rs`), and reach the database together.
//!
//! sled writes new data over segments of its log that it has freed. A batch holds back the mark up to which
//! sled takes its log for stable, and only that mark frees segments. Nothing holds it back for what sled
//! writes as it reads, so the file system is told to sync each write to the log (see `files.rs`).
//!
//! The log does not grow without end: it stayed below six times the most that was alive at once, plus
//! 8 MiB (see `tests/integration/bounds.rs`), so there is nothing to compact.

use std::{
    fs::File,
    io,
    path::Path,
    sync::{PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard},
};

use super::{
    Disk, DiskError, EngineError, KeyRange, KeyValue, Op, Table, Visitor,
    commit::{commit, write_failed},
    error::show,
    files::Files,
    guarded::{GuardedDb, guarded},
    integrity::IntegrityMarker,
    layout::Stem,
    op,
    opening::{open_journal, open_sled},
    recent::Recent,
    rows::{self, Fault},
    wal::{JOURNAL_BYTES, Puts, Wal, payload},
};
use tracing::warn;

/// The newest layout of rows that this program reads, and the one it writes.
pub const DISK_FORMAT: u32 = 2;

/// Batches of so many bytes go to the database at once, and take the journal's along, as the parts of a snapshot do. What hundreds
/// of clients change at the same time is smaller.
const JOURNALED_BYTES_END: usize = 1 << 20;

/// Keeps tables in a sled database in a directory of its own.
#[derive(Debug)]
pub struct SledDisk {
    db: GuardedDb,
    /// A second handle on sled's log, which sled itself does not sync.
    log: File,
    files: Files,
    state: RwLock<State>,
    /// Released last, when sled has closed its files.
    _lock: File,
}

#[derive(Debug)]
struct State {
    /// Set when a write has failed: what is in memory may then not be what is on disk.
    stopped: bool,
    journal: Wal,
    /// What the journal holds.
    recent: Recent,
    /// Of the database without the journal.
    reach: IntegrityMarker,
}

impl SledDisk {
    /// Opens the database in `dir`, or creates one there; waits up to five seconds for this process
    /// to finish closing it.
    ///
    /// # Errors
    ///
    /// [`DiskError::InUse`], [`DiskError::Damaged`], [`DiskError::Newer`], [`DiskError::Full`],
    /// [`DiskError::Spilled`] or [`DiskError::Prepare`].
    pub fn open(dir: &Path) -> Result<Self, DiskError> {
        let files = Files::create(dir)?;
        let lock = files.lock()?;
        files.recover()?;
        let db = GuardedDb::new(open_sled(&files)?);
        let reach = files.open_reach()?;
        let log = files.settle()?;
        if files.spilled().map_err(|source| DiskError::Prepare { path: files.blobs(), source })? {
            return Err(DiskError::Spilled { path: files.blobs() });
        }
        let (journal, puts, reach) = open_journal(&db, &log, &files, reach)?;
        let mut recent = Recent::default();
        recent.add(puts);
        let state = RwLock::new(State { stopped: false, journal, recent, reach });
        Ok(Self { db, log, files, state, _lock: lock })
    }

    /// Returns the length of sled's log, in bytes.
    pub fn size(&self) -> Result<u64, DiskError> {
        Ok(self.log.metadata().map_err(|source| self.read_failed(source.into()))?.len())
    }

    /// Writes operations to the database, after all that the journal holds, and begins that anew.
    fn settle(&self, state: &mut State, ops: Vec<Op>) -> Result<(), DiskError> {
        let epoch = new_epoch().map_err(|source| write_failed(&self.files, source))?;
        self.write(state, ops, |reach, rows| reach.begin_epoch(Some(epoch), rows))?;
        state.journal.begin(epoch);
        Ok(())
    }

    /// Writes everything to the database, which needs no journal then.
    fn close(&self) -> Result<(), DiskError> {
        let Ok(mut state) = self.writing() else { return Ok(()) };
        self.write(&mut state, Vec::new(), |reach, rows| reach.begin_epoch(None, rows))
    }

    fn write(
        &self,
        state: &mut State,
        ops: Vec<Op>,
        mark: impl FnOnce(&mut IntegrityMarker, &mut sled::Batch),
    ) -> Result<(), DiskError> {
        let State { recent, reach, .. } = state;
        let before = recent.take();
        let rows = guarded(|| rows::plan(&self.db, before, ops, reach));
        let mut rows = rows.map_err(|source| self.read_failed(source))?;
        mark(reach, &mut rows);
        commit(&self.db, &self.log, &self.files, reach, rows)
    }

    /// Makes one call to sled that reads from a table.
    fn read<T>(&self, table: Table, read: impl FnOnce() -> Result<T, Fault>) -> Result<T, DiskError> {
        guarded(read).map_err(|fault| match fault {
            Fault::Engine(source) => self.read_failed(source),
            Fault::Incomplete(key) => DiskError::Incomplete { table: table.name(), key: show(&key) },
        })
    }

    fn read_failed(&self, source: EngineError) -> DiskError {
        DiskError::Read { path: self.files.dir().to_owned(), source }
    }

    /// Keeps writers out, and refuses if a write has failed.
    fn reading(&self) -> Result<RwLockReadGuard<'_, State>, DiskError> {
        let state = self.state.read().unwrap_or_else(PoisonError::into_inner);
        if state.stopped { Err(DiskError::Stopped) } else { Ok(state) }
    }

    fn writing(&self) -> Result<RwLockWriteGuard<'_, State>, DiskError> {
        let state = self.state.write().unwrap_or_else(PoisonError::into_inner);
        if state.stopped { Err(DiskError::Stopped) } else { Ok(state) }
    }
}

impl Drop for SledDisk {
    fn drop(&mut self) {
        if let Err(error) = self.close() {
            warn!(%error, "cannot flush the write-ahead log to the database; the next start replays it");
        }
    }
}

impl Disk for SledDisk {
    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Vec<u8>>, DiskError> {
        let state = self.reading()?;
        match state.recent.get(table, key) {
            Some(value) => Ok(Some(value.clone())),
            None => self.read(table, || rows::get(&self.db, table, key)),
        }
    }

    fn range(&self, table: Table, keys: &KeyRange, visit: &mut Visitor<'_>) -> Result<(), DiskError> {
        let state = self.reading()?;
        let Some(mut range) = rows::range(&self.db, table, keys) else { return Ok(()) };
        state.recent.visit(table, keys, visit, || self.read(table, || rows::next(&mut range, table)))
    }

    fn last(&self, table: Table) -> Result<Option<KeyValue>, DiskError> {
        let state = self.reading()?;
        let (older, put) = (self.read(table, || rows::last(&self.db, table))?, state.recent.last(table));
        // Of the same key, what was put is newer.
        Ok(match (older, put) {
            (Some(older), Some(put)) if older.0 > put.0 => Some(older),
            (older, put) => put.or(older),
        })
    }

    fn batch(&self, ops: Vec<Op>) -> Result<(), DiskError> {
        op::check(&ops)?;
        let mut state = self.writing()?;
        // Stays so unless all goes well.
        state.stopped = true;
        match journaled(ops) {
            Ok((puts, payload)) if state.journal.has_room(&payload) => {
                let written = state.journal.append(&payload);
                written.map_err(|source| write_failed(&self.files, source.into()))?;
                state.recent.add(puts);
            }
            Ok((puts, _)) => {
                state.recent.add(puts);
                self.settle(&mut state, Vec::new())?;
            }
            Err(ops) => self.settle(&mut state, ops)?,
        }
        state.stopped = false;
        Ok(())
    }

    fn waits(&self) -> bool {
        true
    }
}

/// A batch as the journal takes it; one that removes something, or is large, is given back.
fn journaled(ops: Vec<Op>) -> Result<(Puts, Vec<u8>), Vec<Op>> {
    let size = |op: &Op| match op {
        Op::Put { value, .. } => value.len(),
        Op::Remove { .. } | Op::RemoveRange { .. } => JOURNAL_BYTES,
    };
    if ops.iter().map(size).sum::<usize>() >= JOURNALED_BYTES_END {
        return Err(ops);
    }
    let put = |op| match op {
        Op::Put { table, key, value } => Some((Stem::new(table, &key), value)),
        Op::Remove { .. } | Op::RemoveRange { .. } => None,
    };
    let puts: Puts = ops.into_iter().filter_map(put).collect();
    let payload = payload(&puts);
    Ok((puts, payload))
}

/// A number that no journal had before: what an earlier one has left in the file is never taken for this one's.
pub(super) fn new_epoch() -> Result<u64, EngineError> {
    let mut epoch = [0; 8];
    getrandom::fill(&mut epoch).map_err(io::Error::from)?;
    Ok(u64::from_be_bytes(epoch))
}

//! Integrity check: detects a database that has lost acknowledged batches.
//!
//! sled takes damage in its log for a write that a power cut tore. It opens without a word, and without what came later in all of
//! the log or in one of its segments. So each batch has a row that says how many there were, and what the first rows of all values
//! sum up to. A file says how many of them are durable in any case. It is written after the batch, and nobody waits for it: a power
//! cut leaves it behind, never ahead.
//!
//! ```text
//! row  = batches | sum | epoch          (u64 each, big endian; the journal's epoch, if it has one)
//! file = batches | crc32 of these       (u64 and u32, big endian)
//! ```
//!
//! The other rows of a long value are not in the sum. Whoever reads such a value can tell: by its length if rows are missing, and
//! by its seal if they are older than the first. They are walked through all the same, as who reads a range does: a leaf of sled's
//! tree that has lost its split still takes itself for the last one, and ends that walk early, while a search finds all behind it.
//!
//! The row that names the journal's epoch may be lost by itself, and with it all that the journal holds. So this one names it too.
//!
//! Earlier programs know neither, and remove the file (see `files.rs`). Without a whole one nothing is compared.

use super::{EngineError, layout::Stem};
use std::{fs::File, os::unix::fs::FileExt};

/// No table begins with a NUL, so this row is nobody's.
const REACH_ROW: &[u8] = b"\0reach";

/// The epoch of the journal whose records are not in the database yet.
const EPOCH_ROW: &[u8] = b"\0epoch";

/// How far a database has come.
#[derive(Debug)]
pub(super) struct IntegrityMarker {
    file: File,
    batches: u64,
    sum: u64,
    epoch: Option<u64>,
}

impl IntegrityMarker {
    /// Walks through all rows, and refuses a database that has less than it had.
    pub fn open(file: File, db: &sled::Db) -> Result<Self, EngineError> {
        let noted = noted(&file);
        let (batches, known, named) = db.get(REACH_ROW)?.and_then(|row| numbers(&row)).unwrap_or_default();
        let epoch = match db.get(EPOCH_ROW)? {
            Some(row) => Some(number(&row).ok_or(EngineError::Foreign("its epoch record is not a number"))?),
            None => None,
        };
        let mut reach = Self { file, batches, sum: 0, epoch };
        // Behind the rows that begin with a NUL.
        for row in db.range([1u8]..) {
            let (key, value) = row?;
            if let Some((_, 0)) = Stem::split(&key) {
                reach.add(&key, &value);
            }
        }
        // Earlier programs did not name it there.
        let is_epoch_lost = named.is_some() && named != epoch;
        if noted.is_some_and(|noted| batches < noted || known != reach.sum || is_epoch_lost) {
            return Err(EngineError::Forgotten);
        }
        Ok(reach)
    }

    /// Takes the first row of a value into the sum.
    pub fn add(&mut self, key: &[u8], row: &[u8]) {
        self.sum = self.sum.wrapping_add(weight(key, row));
    }

    /// Takes the first row of a value out of the sum.
    pub fn remove(&mut self, key: &[u8], row: &[u8]) {
        self.sum = self.sum.wrapping_sub(weight(key, row));
    }

    /// The journal's epoch; `None` if the database needs no journal.
    pub fn epoch(&self) -> Option<u64> {
        self.epoch
    }

    /// Has the next batch begin the journal's next epoch, or end the last one.
    pub fn begin_epoch(&mut self, epoch: Option<u64>, rows: &mut sled::Batch) {
        self.epoch = epoch;
        match epoch {
            Some(epoch) => rows.insert(EPOCH_ROW, &epoch.to_be_bytes()),
            None => rows.remove(EPOCH_ROW),
        }
    }

    /// Has the next batch say how far it reaches.
    pub fn advance(&mut self, rows: &mut sled::Batch) {
        self.batches += 1;
        let numbers = [self.batches, self.sum].into_iter().chain(self.epoch);
        rows.insert(REACH_ROW, numbers.flat_map(u64::to_be_bytes).collect::<Vec<_>>());
    }

    /// Notes that the last batch is durable.
    pub fn note(&self) {
        let batches = self.batches.to_be_bytes();
        let note = [&batches[..], &crc32fast::hash(&batches).to_be_bytes()].concat();
        // One that is not written is behind, as after a power cut.
        let _ = self.file.write_all_at(&note, 0);
    }
}

/// How many batches are durable in any case; `None` if the file is new, or not whole.
fn noted(file: &File) -> Option<u64> {
    let mut note = [0; 12];
    file.read_exact_at(&mut note, 0).ok()?;
    let (batches, sum) = note.split_first_chunk::<8>()?;
    (sum == crc32fast::hash(batches).to_be_bytes()).then_some(u64::from_be_bytes(*batches))
}

/// The batches, the sum, and the epoch if there is one.
fn numbers(row: &[u8]) -> Option<(u64, u64, Option<u64>)> {
    match row.as_chunks::<8>() {
        ([batches, sum, epoch @ ..], []) if epoch.len() <= 1 => Some((
            u64::from_be_bytes(*batches),
            u64::from_be_bytes(*sum),
            epoch.first().copied().map(u64::from_be_bytes),
        )),
        _ => None,
    }
}

fn number(row: &[u8]) -> Option<u64> {
    row.try_into().ok().map(u64::from_be_bytes)
}

/// What a row adds to the sum. Squared, as checksums of rows that change in the same way could make up for each other.
fn weight(key: &[u8], row: &[u8]) -> u64 {
    let mut sum = crc32fast::Hasher::new();
    sum.update(key);
    sum.update(row);
    u64::from(sum.finalize()).pow(2)
}

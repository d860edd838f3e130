//! Writes to sled that are on the device when they return.

use super::{DiskError, EngineError, files::Files, guarded::guarded, integrity::IntegrityMarker};
use crate::sabotage::Sabotage;
use std::fs::File;

/// Writes rows, all or none, and waits until they are on the device.
pub(super) fn commit(
    db: &sled::Db,
    log: &File,
    files: &Files,
    reach: &mut IntegrityMarker,
    mut rows: sled::Batch,
) -> Result<(), DiskError> {
    reach.advance(&mut rows);
    let written: Result<bool, EngineError> = guarded(|| {
        db.apply_batch(rows)?;
        if Sabotage::UnsyncedWrites.is_on() {
            return Ok(false);
        }
        db.flush()?;
        log.sync_data()?;
        if files.spilled()? {
            return Ok(true);
        }
        // Any earlier, a database from which a power cut takes the batch would look damaged.
        reach.note();
        Ok(false)
    });
    match written {
        Ok(false) => Ok(()),
        Ok(true) => Err(DiskError::Spilled { path: files.blobs() }),
        Err(source) => Err(write_failed(files, source)),
    }
}

pub(super) fn write_failed(files: &Files, source: EngineError) -> DiskError {
    let path = files.dir().to_owned();
    if source.is_full() { DiskError::Full { path, source } } else { DiskError::Write { path, source } }
}

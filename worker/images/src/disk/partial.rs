//! Blobs that have come in part: a later pull goes on with them at the byte, also after a crash.
//!
//! Each has a file by the name of its digest, flocked by whoever is receiving it. What a power cut did to one is found out by
//! its digest at the end.

use std::fs::{self, File, TryLockError};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use tracing::debug;

use super::fs::{FsError, create_private_folder, names_in};
use crate::rules::digest::Digest;

const FOLDER: &str = "partial";
/// How long one stays that no pull goes on with.
pub(crate) const KEPT: Duration = Duration::from_secs(24 * 3600);

pub(crate) fn prepare(root: &Path) -> Result<(), FsError> {
    create_private_folder(&root.join(FOLDER))
}

/// Returns the file of a partial blob.
pub(crate) fn path(root: &Path, blob: Digest) -> PathBuf {
    root.join(FOLDER).join(blob.hex())
}

/// Opens what there is of a blob, which may be nothing; `None` if another daemon is receiving it right now.
pub(crate) fn open(root: &Path, blob: Digest) -> Result<Option<(File, PathBuf)>, FsError> {
    let path = path(root, blob);
    loop {
        let file = File::options().read(true).write(true).create(true).truncate(false).open(&path);
        let file = file.map_err(FsError::at("open", &path))?;
        match file.try_lock() {
            // Whoever had it may have finished it meanwhile, and then the file is a blob that must not change any more.
            Ok(()) if is_at(&file, &path) => return Ok(Some((file, path))),
            Ok(()) => {}
            Err(TryLockError::WouldBlock) => return Ok(None),
            Err(TryLockError::Error(error)) => return Err(FsError::new("lock", &path, error)),
        }
    }
}

/// Removes those that nobody is receiving and that have not grown for so long; returns their size in bytes.
pub(crate) fn sweep(root: &Path, unused_for: Duration, now: SystemTime) -> Result<u64, FsError> {
    let mut freed = 0;
    for name in names_in(&root.join(FOLDER))? {
        let path = root.join(FOLDER).join(name);
        // One that is gone was finished, or removed by another daemon.
        let Ok(file) = File::open(&path) else { continue };
        let Ok(found) = file.metadata() else { continue };
        let is_old =
            found.modified().is_ok_and(|at| now.duration_since(at).unwrap_or_default() >= unused_for);
        if is_old && file.try_lock().is_ok() && is_at(&file, &path) {
            fs::remove_file(&path).map_err(FsError::at("remove", &path))?;
            debug!(path = %path.display(), "stale partial blob removed");
            freed += found.blocks() * 512;
        }
    }
    Ok(freed)
}

/// Whether a path still means this very file.
fn is_at(file: &File, path: &Path) -> bool {
    let inode = |found: fs::Metadata| (found.dev(), found.ino());
    let named = fs::metadata(path).map(inode);
    named.is_ok_and(|named| file.metadata().is_ok_and(|found| inode(found) == named))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::Write;

    #[test]
    fn a_part_is_one_receivers_at_a_time_and_stays_until_it_is_old() {
        let folder = tempfile::tempdir().unwrap();
        let (root, blob, now) = (folder.path(), Digest::of(b"blob"), SystemTime::now());
        prepare(root).unwrap();
        let (mut file, path) = open(root, blob).unwrap().unwrap();
        file.write_all(b"bl").unwrap();
        assert!(open(root, blob).unwrap().is_none());
        sweep(root, Duration::ZERO, now + KEPT).unwrap();
        assert!(path.exists(), "somebody is receiving it");
        drop(file);
        sweep(root, KEPT, now).unwrap();
        assert_eq!(open(root, blob).unwrap().unwrap().0.metadata().unwrap().len(), 2);
        sweep(root, KEPT, now + 2 * KEPT).unwrap();
        assert!(!path.exists());
    }

    #[test]
    fn a_part_that_became_a_blob_is_not_written_to_again() {
        let folder = tempfile::tempdir().unwrap();
        let (root, blob) = (folder.path(), Digest::of(b"blob"));
        prepare(root).unwrap();
        let (file, path) = open(root, blob).unwrap().unwrap();
        fs::rename(&path, root.join("finished")).unwrap();
        drop(file);
        let (again, _) = open(root, blob).unwrap().unwrap();
        assert!(!is_at(&again, &root.join("finished")));
    }
}

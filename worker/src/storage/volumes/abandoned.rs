//! Copies into a shared volume that nobody is at any more: their node has died, or could not remove them. Where there is a quota
//! they may take all the room, and no other copy would ever be whole.

use std::{
    fs::{self, File},
    io,
    os::unix::fs::{FileExt, MetadataExt},
    path::{Path, PathBuf},
    time::SystemTime,
};
use worker_files::{last_change, remove_tree};

/// Nobody is at a copy that has not changed for so many seconds: what a node writes is with the server a minute later at most.
pub(super) const UNCHANGED_SECONDS: i64 = 600;

/// Notes in a volume's lock file which copy its node begins, and returns the one before: who has the lock knows that nobody is at
/// that.
pub(super) fn note(lock: &File, copy: u128) -> Option<u128> {
    let mut earlier = 0u128.to_be_bytes();
    let read = lock.read_exact_at(&mut earlier, 0);
    // One that is not noted is given up as those of other nodes are.
    let _ = lock.write_all_at(&copy.to_be_bytes(), 0).and_then(|()| lock.sync_data());
    read.ok().map(|()| u128::from_be_bytes(earlier))
}

/// Removes what is in a copy that nobody is at, if it is there, and makes its folder one's own.
pub(super) fn take_over(copy: &Path, own: &Path) -> io::Result<()> {
    remove_tree(own)?;
    // First, so that a node which is at it after all fails, and does not take the rest for the whole.
    match fs::rename(copy, own) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        renamed => renamed?,
    }
    remove_tree(own)?;
    fs::create_dir(own)
}

/// Does so with every copy that has not changed for some time; `false` if there is none.
pub(super) fn take_over_unchanged(filling: &Path, own: &Path, seconds: i64) -> io::Result<bool> {
    // Has the server say what time it is.
    File::open(filling)?.set_modified(SystemTime::now())?;
    let now = fs::metadata(filling)?.ctime();
    let copies: io::Result<Vec<PathBuf>> = fs::read_dir(filling)?.map(|entry| Ok(entry?.path())).collect();
    let mut copies = copies?;
    copies.retain(|copy| copy != own && last_change(copy).is_ok_and(|last| last + seconds <= now));
    copies.iter().try_for_each(|copy| take_over(copy, own))?;
    Ok(!copies.is_empty())
}

//! Giving back the memory that holds parts of the program which are no longer run.
//!
//! The kernel maps 64 KiB around each place of the program that is needed once, and keeps that mapped until memory is short. So a
//! daemon that waits for work would be as large as all that its start and its last work ever touched. What is needed again
//! comes from the page cache, without a look at the disk.

// The kernel is told by address what is not needed.
#![allow(unsafe_code)]

use nix::{errno::Errno, libc};
use procfs::{
    ProcError,
    process::{MMPermissions, MMapPath, MemoryMap, Process},
};
use proto::nap::nap;
use std::{io, time::Duration};
use tokio::task::spawn_blocking;
use tracing::debug;

/// A daemon has started by then.
const FIRST_AFTER: Duration = Duration::from_secs(20);
/// How often it is done afterwards. Each time costs a daemon without work a millisecond.
const PERIOD: Duration = Duration::from_secs(60);

/// Gives back what is not needed, again and again.
pub async fn keep_few() {
    let mut pause = FIRST_AFTER;
    loop {
        nap(pause).await;
        // Whoever has much memory takes long to look at it.
        if let Ok(Err(error)) = spawn_blocking(give_back).await {
            debug!(%error, "can't give back memory that holds unused parts of the program");
        }
        pause = PERIOD;
    }
}

/// Unmaps all parts of programs and libraries; the kernel maps anew what is run or read after that.
fn give_back() -> io::Result<()> {
    let maps = Process::myself().and_then(|me| me.smaps()).map_err(|error| match error {
        ProcError::Io(error, _) => error,
        error => io::Error::other(error),
    })?;
    for map in maps.0.iter().filter(|map| is_as_in_its_file(map)) {
        let (Ok(begin), Ok(end)) = (usize::try_from(map.address.0), usize::try_from(map.address.1)) else {
            continue;
        };
        // SAFETY: nothing can be written to these pages, and nothing was: the kernel reads the same from the file again.
        let done = unsafe {
            libc::madvise(std::ptr::with_exposed_provenance_mut(begin), end - begin, libc::MADV_DONTNEED)
        };
        Errno::result(done)?;
    }
    Ok(())
}

/// Whether these pages have what their file has. Pointers that the loader has set can't be written any more either, but are
/// memory of the process's own.
fn is_as_in_its_file(map: &MemoryMap) -> bool {
    matches!(map.pathname, MMapPath::Path(_))
        && map.perms.contains(MMPermissions::PRIVATE)
        && !map.perms.contains(MMPermissions::WRITE)
        && map.extension.map.get("Anonymous") == Some(&0)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of_files() -> u64 {
        Process::myself().unwrap().status().unwrap().rssfile.unwrap()
    }

    #[test]
    fn a_program_goes_on_with_less_memory_for_its_code() {
        let before = of_files();
        give_back().unwrap();
        let after = of_files();
        assert!(after < before * 3 / 4, "{before} KiB of files are mapped before, and {after} KiB after");
        // Through a table of functions, which the loader has filled in.
        let shown: &dyn std::fmt::Display = &after;
        assert_eq!(shown.to_string().parse(), Ok(after));
    }
}

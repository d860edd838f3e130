//! Huge pages for a daemon that is large and grows, such as a manager to which a million tasks come.
//!
//! It looks at memory all over, and with pages of 4 KiB the processor has to find out nearly each time where that is. Small daemons have
//! none, as each would make them 2 MiB larger; and one that has stopped growing gets no more, or the kernel would fill in what the allocator
//! gives back (the kernel's admin-guide/mm/transhuge, `max_ptes_none`).

// The kernel is told by address what is wanted.
#![allow(unsafe_code)]

use nix::libc;
use procfs::{
    ProcResult,
    process::{MMPermissions, MMapPath, MemoryMap, Process},
};
use proto::nap::nap;
use std::{ffi::c_int, time::Duration};
use tracing::debug;

/// A daemon is large that has so many bytes of its own.
const LARGE: u64 = 128 << 20;
/// It grows if it has so many more than at the last look.
const GROWTH: u64 = 4 << 20;
/// How often a large one is looked at, and a small one.
const PERIOD: Duration = Duration::from_secs(1);
const PERIOD_SMALL: Duration = Duration::from_secs(10);
/// It has stopped if so many looks bring less than so many bytes. The kernel by itself fills in up to 48 MiB in that time.
const PATIENCE: u32 = 30;
const GROWTH_LASTING: u64 = 64 << 20;
/// Smaller mappings are the stacks of threads.
const MAPPING_MIN: u64 = 4 << 20;

/// Asks for them whenever the daemon grows.
pub async fn follow_growth() {
    let mut growth = Growth::default();
    loop {
        nap(if growth.bytes < LARGE { PERIOD_SMALL } else { PERIOD }).await;
        let advised = own_bytes().and_then(|bytes| growth.advice(bytes).map_or(Ok(()), advise));
        if let Err(error) = advised {
            debug!(%error, "can't look at this daemon's memory: it goes without huge pages");
            return;
        }
    }
}

#[derive(Default)]
struct Growth {
    /// At the last look.
    bytes: u64,
    /// How many looks are left until it has stopped.
    left: u32,
    /// When these began.
    bytes_then: u64,
}

impl Growth {
    /// What the kernel is to be told. Growth may have brought new mappings, so that is told each time.
    fn advice(&mut self, bytes: u64) -> Option<c_int> {
        let before = std::mem::replace(&mut self.bytes, bytes);
        let grows = bytes >= LARGE.max(before + GROWTH);
        if grows && (self.left == 0 || bytes >= self.bytes_then + GROWTH_LASTING) {
            (self.left, self.bytes_then) = (PATIENCE, bytes);
        }
        self.left = self.left.checked_sub(1)?;
        match self.left {
            0 => Some(libc::MADV_NOHUGEPAGE),
            _ => grows.then_some(libc::MADV_HUGEPAGE),
        }
    }
}

fn own_bytes() -> ProcResult<u64> {
    let pages = Process::myself()?.statm()?;
    Ok(pages.resident.saturating_sub(pages.shared) * procfs::page_size())
}

fn advise(advice: c_int) -> ProcResult<()> {
    for map in Process::myself()?.maps()?.0.iter().filter(|map| is_allocated(map)) {
        let (Ok(begin), Ok(end)) = (usize::try_from(map.address.0), usize::try_from(map.address.1)) else {
            continue;
        };
        // SAFETY: neither advice changes what is in memory, whoever has these addresses by now. It fails if nobody has, or if the
        // kernel has no huge pages, and nothing is lost by that.
        unsafe { libc::madvise(std::ptr::with_exposed_provenance_mut(begin), end - begin, advice) };
    }
    Ok(())
}

fn is_allocated(map: &MemoryMap) -> bool {
    map.pathname == MMapPath::Anonymous
        && map.perms.contains(MMPermissions::WRITE)
        && map.address.1 - map.address.0 >= MAPPING_MIN
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_large_daemon_gets_them_and_only_while_it_grows() {
        let mut growth = Growth::default();
        let mut advice = |mebibytes: u64| growth.advice(mebibytes << 20);
        let huge = Some(libc::MADV_HUGEPAGE);
        assert_eq!([20, 100, 200, 201, 300].map(&mut advice), [None, None, huge, None, huge]);
        // The kernel fills in what it can, for as long as it is asked to.
        let at_rest: Vec<_> =
            (1..u64::from(PATIENCE)).filter_map(|look| advice(300 + look / 10 * 16)).collect();
        assert_eq!(at_rest.last(), Some(&libc::MADV_NOHUGEPAGE));
        assert_eq!(advice(332), None);
    }
}

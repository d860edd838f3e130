//! Decides which logs a node archives, and which archived files it evicts.

use proto::model::log::{LogConfig, LogDriver, LogRetention};
use std::{
    cmp::Reverse,
    collections::{BTreeMap, BinaryHeap},
};

/// Bounds the inodes and the index of an archive of small files, such as those of a crash loop.
const FILES_MAX: u64 = 10_000;

/// Disk pressure leaves this much: it would free little, and may explain why the disk is full.
const RESERVED_BYTES: u64 = 64 << 20;

/// A file in the archive.
#[derive(Debug, Clone, Copy)]
pub struct ArchivedFile<'a> {
    /// The name of its service.
    pub service: &'a str,
    /// The time of its last line.
    pub last_ms: i64,
    /// Its size.
    pub bytes: u64,
}

/// Returns whether a log is archived. A user who changes `max-file` has chosen how much is kept.
pub fn is_archived(log: &LogConfig) -> bool {
    log.driver != LogDriver::None && log.max_files == LogConfig::default().max_files
}

/// Returns the size limit that frees `wanted` of the archive's `used` bytes, or `None` if it cannot shrink.
pub fn limit_under_pressure(used: u64, wanted: u64) -> Option<u64> {
    Some(used.saturating_sub(wanted).max(RESERVED_BYTES)).filter(|limit| *limit < used)
}

/// Returns the indexes of the files to evict: the expired ones, and then the oldest of the largest service, so that a flood
/// evicts its own logs.
pub fn to_evict(files: &[ArchivedFile<'_>], retention: LogRetention, now_ms: i64) -> Vec<usize> {
    let oldest_ms = now_ms.saturating_sub_unsigned(retention.max_age_ms);
    let (mut evicted, mut kept): (Vec<usize>, Vec<usize>) =
        (0..files.len()).partition(|index| retention.is_off() || files[*index].last_ms < oldest_ms);
    kept.sort_unstable_by_key(|index| Reverse((files[*index].last_ms, *index)));

    let weight = |index: usize| u128::from(files[index].bytes.max(retention.max_bytes / FILES_MAX));
    let mut services: BTreeMap<&str, (u128, Vec<usize>)> = BTreeMap::new();
    let mut total = 0;
    for index in kept {
        let (size, newest_first) = services.entry(files[index].service).or_default();
        *size += weight(index);
        total += weight(index);
        newest_first.push(index);
    }
    let mut largest: BinaryHeap<_> = services.into_values().collect();
    while total > u128::from(retention.max_bytes)
        && let Some((size, mut newest_first)) = largest.pop()
        && let Some(index) = newest_first.pop()
    {
        evicted.push(index);
        total -= weight(index);
        largest.push((size - weight(index), newest_first));
    }
    evicted
}

#[cfg(test)]
mod tests {
    use super::*;

    fn evicted(files: &[(&str, i64, u64)], max_age_ms: u64, max_bytes: u64) -> Vec<usize> {
        let files: Vec<_> =
            files.iter().map(|&(service, last_ms, bytes)| ArchivedFile { service, last_ms, bytes }).collect();
        to_evict(&files, LogRetention { max_age_ms, max_bytes }, 100)
    }

    #[test]
    fn a_flood_evicts_its_own_oldest_files() {
        let files = [("quiet", 1, 10), ("flood", 4, 50), ("flood", 2, 50), ("flood", 3, 50)];
        assert_eq!(evicted(&files, 1000, 100), [2, 3]);
        assert!(evicted(&files, 1000, 160).is_empty());
    }

    #[test]
    fn expired_files_are_evicted_whatever_their_size() {
        let files = [("web", 89, 1), ("web", 100, 1)];
        assert_eq!(evicted(&files, 10, u64::MAX), [0]);
        assert_eq!(evicted(&files, 0, u64::MAX), [0, 1]);
    }

    #[test]
    fn the_number_of_small_files_is_bounded() {
        let files = vec![("crashing", 100, 1); 10_002];
        assert_eq!(evicted(&files, u64::MAX, 2 << 30), [0, 1]);
    }

    #[test]
    fn disk_pressure_leaves_the_reserve() {
        assert_eq!(limit_under_pressure(1 << 30, 1 << 29), Some(1 << 29));
        assert_eq!(limit_under_pressure(1 << 30, u64::MAX), Some(RESERVED_BYTES));
        assert_eq!(limit_under_pressure(1 << 20, u64::MAX), None);
    }

    #[test]
    fn another_number_of_files_opts_out() {
        assert!(is_archived(&LogConfig { max_size_bytes: 1024, ..LogConfig::default() }));
        assert!(!is_archived(&LogConfig { max_files: 2, ..LogConfig::default() }));
    }
}

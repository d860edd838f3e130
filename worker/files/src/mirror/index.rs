//! Remembers what the previous pass copied, and decides which files count as unchanged.
//!
//! A file is unchanged if its *stamp* (inode, size, mtime and ctime, taken before reading) is the recorded one. A stamp is only
//! recorded if any later write must change it:
//!
//! * The file system is ext4, XFS or btrfs.
//! * The pass is live, and so syncs the file before reading it. Writeback write-protects mapped pages, so the next store to one
//!   updates the ctime. A store to a page that is still dirty does not.
//! * The ctime is at least two seconds old. That covers coarse timestamps, and writes in flight, which set it when they start.
//!
//! A clock step discards all stamps. The index is never stored, so a daemon restart does too.

use rustix::fs::Statx;
use std::{
    ffi::CStr,
    hash::{BuildHasher, RandomState},
    num::{NonZeroU32, NonZeroU64},
    time::{Duration, Instant, SystemTime, UNIX_EPOCH},
};

const SETTLE_TIME: Duration = Duration::from_secs(2);
/// A smaller step cannot bring back a ctime that has settled.
const CLOCK_STEP_MIN: Duration = Duration::from_millis(500);
/// Small sorted vectors need half the memory of a hash table, and never a second copy while they grow.
const BUCKETS: usize = 4096;

/// A keyed hash of a path. A record is identified by 76 of its bits.
#[derive(Debug, Clone, Copy, Hash)]
pub(super) struct Key(u64, u64);

impl Key {
    /// The root of the tree.
    pub const ROOT: Key = Key(0, 0);
    /// The parent of the inodes that have several names.
    pub const LINKS: Key = Key(0, 1);

    fn bucket(self) -> usize {
        self.0 as usize % BUCKETS
    }
}

/// What is known about one file of the copy.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Record {
    key: u64,
    pub stamp: Option<NonZeroU64>,
    /// The position of its block hashes at a sender.
    pub hashes: Option<NonZeroU32>,
    /// Whether the current pass has visited it.
    pub is_visited: bool,
}

/// The records of a tree.
#[derive(Debug)]
pub(super) struct Index {
    hasher: RandomState,
    buckets: Vec<Vec<Record>>,
    /// The start of the latest pass, by both clocks.
    began: (Instant, SystemTime),
    /// The age from which a ctime is trusted.
    pub settle_time: Duration,
    /// Identifies the last complete pass.
    pub pass: Option<NonZeroU64>,
}

impl Default for Index {
    fn default() -> Self {
        Self {
            hasher: RandomState::new(),
            buckets: vec![Vec::new(); BUCKETS],
            began: (Instant::now(), SystemTime::now()),
            settle_time: SETTLE_TIME,
            pass: None,
        }
    }
}

impl Index {
    /// Starts a pass and returns its ID. Forgets everything unless the previous pass was completed.
    pub fn begin(&mut self, now: Instant, wall_clock: SystemTime) -> NonZeroU64 {
        if self.pass.take().is_none() {
            self.buckets.fill(Vec::new());
        }
        let expected = self.began.1 + now.duration_since(self.began.0);
        let step = wall_clock.duration_since(expected).unwrap_or_else(|behind| behind.duration());
        if step >= CLOCK_STEP_MIN {
            self.buckets.iter_mut().flatten().for_each(|record| record.stamp = None);
        }
        self.began = (now, wall_clock);
        NonZeroU64::MIN | RandomState::new().hash_one(now)
    }

    /// Completes a pass. The files that it did not visit are no longer in the copy.
    pub fn complete(&mut self, pass: NonZeroU64) {
        for bucket in &mut self.buckets {
            bucket.retain_mut(|record| std::mem::take(&mut record.is_visited));
        }
        self.pass = Some(pass);
    }

    pub fn key(&self, parent: Key, name: &CStr) -> Key {
        Key(self.hasher.hash_one((0u8, parent, name)), self.hasher.hash_one((1u8, parent, name)))
    }

    /// Returns a file's record, which is empty if the file is new.
    pub fn get(&self, key: Key) -> Record {
        let bucket = &self.buckets[key.bucket()];
        bucket.binary_search_by_key(&key.1, |record| record.key).map(|at| bucket[at]).unwrap_or_default()
    }

    /// Records that the copy has a file.
    pub fn visit(&mut self, key: Key, stamp: Option<NonZeroU64>, hashes: Option<NonZeroU32>) {
        let record = Record { key: key.1, stamp, hashes, is_visited: true };
        let bucket = &mut self.buckets[key.bucket()];
        match bucket.binary_search_by_key(&key.1, |record| record.key) {
            Ok(at) => bucket[at] = record,
            Err(at) => {
                if bucket.len() == bucket.capacity() {
                    bucket.reserve_exact(bucket.len() / 4 + 1);
                }
                bucket.insert(at, record);
            }
        }
    }

    pub fn stamp(&self, stat: &Statx) -> NonZeroU64 {
        let inode = (stat.stx_dev_major, stat.stx_dev_minor, stat.stx_ino);
        let mtime = (stat.stx_mtime.tv_sec, stat.stx_mtime.tv_nsec);
        NonZeroU64::MIN | self.hasher.hash_one((inode, stat.stx_size, mtime, ctime(stat)))
    }

    /// Whether a ctime is old enough to be trusted. `now` must have been read before it.
    pub fn has_settled(&self, (seconds, nanoseconds): (i64, u32), now: SystemTime) -> bool {
        let (Ok(seconds), Ok(now)) = (u64::try_from(seconds), now.duration_since(UNIX_EPOCH)) else {
            return false;
        };
        Duration::new(seconds, nanoseconds) + self.settle_time <= now
    }
}

pub(super) fn ctime(stat: &Statx) -> (i64, u32) {
    (stat.stx_ctime.tv_sec, stat.stx_ctime.tv_nsec)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_ctime_settles_after_two_seconds() {
        let (index, now) = (Index::default(), UNIX_EPOCH + Duration::from_secs(100));
        let settled = [(98, 0), (98, 1), (200, 0)].map(|ctime| index.has_settled(ctime, now));
        assert_eq!(settled, [true, false, false]);
    }

    #[test]
    fn a_clock_step_discards_stamps_and_keeps_block_hashes() {
        for (wall_seconds, is_trusted) in [(60, true), (59, false), (61, false)] {
            let (mut index, now) = (Index::default(), Instant::now());
            let pass = index.begin(now, UNIX_EPOCH);
            index.visit(Key::ROOT, Some(NonZeroU64::MIN), Some(NonZeroU32::MIN));
            index.complete(pass);
            index.begin(now + Duration::from_secs(60), UNIX_EPOCH + Duration::from_secs(wall_seconds));
            let record = index.get(Key::ROOT);
            assert_eq!((record.stamp.is_some(), record.hashes.is_some()), (is_trusted, true));
        }
    }

    #[test]
    fn a_million_records_take_under_32_mib() {
        let mut index = Index::default();
        (0..1_000_000).for_each(|number| index.visit(Key(number, number), None, None));
        let capacity: usize = index.buckets.iter().map(Vec::capacity).sum();
        assert!(capacity * size_of::<Record>() < 32 << 20, "{capacity}");
    }
}

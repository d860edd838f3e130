//! Gives purged entries' room back, a few entries at a time.
//!
//! openraft waits for a purge, and new entries wait for openraft. To remove thousands at once took half a second, on all managers at
//! the same time. So a purge only notes how far it went; what it leaves is removed between other writes. If the manager ends
//! before, the next purge goes on with it.
//!
//! However few are removed, what the journal holds goes to the database with them, and a write that comes meanwhile waits for that.
//! So small entries go by the hundred: of a few at a time, one write in a hundred would be held up.

use super::{
    RaftStoreError,
    disk_thread::{DiskThread, WeakDiskThread},
    log_reader::{LOG, first_index},
};
use std::time::Duration;
use storage::disk::{Disk, DiskError, KeyRange, Op};
use tokio::{sync::oneshot, task::JoinHandle, time::Instant};
use tracing::warn;

/// So many entries are removed at once in the beginning, when nobody knows how large they are.
const STEP: u64 = 16;
/// And so many at most.
const STEP_MAX: u64 = 1024;
/// How long that may take, as other writes wait for it.
const STEP_TIME: Duration = Duration::from_millis(40);

/// Removes entries in the background until it is dropped.
pub(super) struct Clearing<D> {
    /// Closing the disk does not wait for this.
    disk: WeakDiskThread<D>,
    task: Option<JoinHandle<()>>,
}

impl<D: Disk> Clearing<D> {
    /// Removes nothing yet.
    pub fn new(disk: &DiskThread<D>) -> Self {
        Self { disk: disk.downgrade(), task: None }
    }

    /// Begins to remove everything up to and including an entry.
    pub fn clear(&mut self, upto: u64) {
        self.stop();
        let disk = self.disk.clone();
        self.task = Some(tokio::spawn(async move {
            let mut step = STEP;
            loop {
                let begun = Instant::now();
                let (done, removed) = oneshot::channel();
                let remove = move |disk: &D| {
                    // Nobody waits any more: the next purge sees to it.
                    let _ = done.send(remove_some(disk, upto, step));
                    Ok::<_, DiskError>(())
                };
                if disk.upgrade().is_none_or(|disk| disk.begin(remove).is_err()) {
                    return;
                }
                match removed.await {
                    Ok(Ok(true)) => step = next_step(step, begun.elapsed()),
                    Ok(Ok(false)) | Err(_) => return,
                    // Whoever writes next has to deal with it.
                    Ok(Err(error)) => return warn!(%error, "cannot remove purged Raft log entries"),
                }
            }
        }));
    }
}

/// How many entries to remove after so many, which took so long.
fn next_step(step: u64, took: Duration) -> u64 {
    if took > STEP_TIME {
        (step / 2).max(1)
    } else if took <= STEP_TIME / 2 {
        (step * 2).min(STEP_MAX)
    } else {
        step
    }
}

/// Removes the first entries, if they are not beyond `upto`; says whether there were any.
fn remove_some<D: Disk>(disk: &D, upto: u64, step: u64) -> Result<bool, RaftStoreError> {
    let Some(first) = first_index(disk)?.filter(|&first| first <= upto) else { return Ok(false) };
    let end = upto.saturating_add(1).min(first.saturating_add(step));
    let keys = KeyRange::between(first.to_be_bytes(), end.to_be_bytes());
    disk.batch(vec![Op::remove_range(LOG, keys)])?;
    Ok(true)
}

impl<D> Clearing<D> {
    fn stop(&mut self) {
        if let Some(task) = self.task.take() {
            task.abort();
        }
    }
}

impl<D> Drop for Clearing<D> {
    fn drop(&mut self) {
        self.stop();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// How often other writes wait while so many entries go, of which each takes so long besides what any removal takes.
    fn steps(entries: u64, each: Duration) -> usize {
        let (mut left, mut step, mut steps) = (entries, STEP, 0);
        while left > 0 {
            let took = Duration::from_millis(5) + each * u32::try_from(step.min(left)).unwrap();
            (left, step) = (left.saturating_sub(step), next_step(step, took));
            steps += 1;
        }
        steps
    }

    #[test]
    fn small_entries_go_many_at_a_time_and_large_ones_do_not_hold_others_up() {
        assert!(steps(10_000, Duration::from_micros(20)) < 30);
        let large = Duration::from_millis(10);
        let last = (0..10).fold(STEP, |step, _| next_step(step, large * u32::try_from(step).unwrap()));
        assert!(large * u32::try_from(last).unwrap() <= STEP_TIME, "{last} at once");
    }
}

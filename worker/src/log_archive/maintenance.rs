//! Compresses the spool, and evicts what exceeds the retention limits.

use super::{LogArchive, create_private, if_exists, segment::Segment};
use jiff::Timestamp;
use proto::whole_file;
use proto::{
    aligned_timer::nap,
    blocking,
    model::{TaskId, log::LogRetention},
};
use std::{
    fs::{self, File},
    io,
    os::unix::fs::MetadataExt,
    sync::{Arc, PoisonError},
    time::{Duration, Instant},
};
use tokio_util::sync::CancellationToken;
use tracing::warn;
use worker_core::log_retention::{ArchivedFile, limit_under_pressure, to_evict};
use worker_files::remove_tree;
use worker_runtime::logs::{file_numbers, file_path};

const SPOOL_INTERVAL: Duration = Duration::from_secs(1);
const EXPIRY_INTERVAL: Duration = Duration::from_secs(60);

/// Holds the last retention from the managers, so that a restarted daemon does not evict by the default.
const RETENTION_FILE: &str = "retention.json";

impl LogArchive {
    /// Compresses and evicts files until `stop` is cancelled.
    pub(crate) async fn maintain(self: Arc<Self>, stop: CancellationToken) {
        let (mut applied, mut evicted_at) = (None, Instant::now());
        // Only the pause is cancelled, so that no write outlasts the worker.
        while stop.run_until_cancelled(nap(SPOOL_INTERVAL)).await.is_some() {
            let retention = self.retention();
            let is_due = applied != Some(retention) || evicted_at.elapsed() >= EXPIRY_INTERVAL;
            if is_due {
                (applied, evicted_at) = (Some(retention), Instant::now());
            }
            let (archive, stop) = (self.clone(), stop.clone());
            blocking(move || {
                if archive.compress_spool(&stop) || is_due {
                    archive.evict(retention);
                }
                if is_due && let Err(error) = archive.store_retention(retention) {
                    warn!(%error, "cannot store the log retention; retrying later");
                }
            })
            .await;
        }
    }

    /// Evicts files to free `wanted` bytes, and returns the bytes that it freed.
    pub(crate) fn reclaim(&self, wanted: u64) -> u64 {
        // The spool goes first, or a flood's backlog would displace the archived logs of other services.
        let freed = self.reclaim_spool(wanted);
        let used = self.index().tasks.values().flat_map(|log| &log.segments).map(|file| file.bytes).sum();
        let limit = limit_under_pressure(used, wanted.saturating_sub(freed));
        freed + limit.map_or(0, |max_bytes| self.evict(LogRetention { max_bytes, ..self.retention() }))
    }

    /// Drops spooled files by the archive's rules. Like a shim, it needs no lock for that.
    fn reclaim_spool(&self, wanted: u64) -> u64 {
        let mut spooled = Vec::new();
        for (task, number) in self.directory.list_spool().unwrap_or_default() {
            let path = self.directory.spooled(task, number);
            if let (Some(source), Ok(metadata)) = (self.source(task), fs::metadata(&path)) {
                spooled.push((path, source, metadata));
            }
        }
        let files: Vec<ArchivedFile<'_>> = spooled
            .iter()
            .map(|(_, source, metadata)| ArchivedFile {
                service: &source.service,
                last_ms: metadata.mtime().saturating_mul(1000),
                bytes: metadata.len(),
            })
            .collect();
        let used = files.iter().map(|file| file.bytes).sum();
        let Some(max_bytes) = limit_under_pressure(used, wanted) else { return 0 };
        let retention = LogRetention { max_bytes, ..self.retention() };
        let mut freed = 0;
        for at in to_evict(&files, retention, Timestamp::now().as_millisecond()) {
            // It may have been compressed meanwhile.
            if fs::remove_file(&spooled[at].0).is_ok() {
                freed += files[at].bytes;
            }
        }
        freed
    }

    /// Returns whether the spool had files.
    pub(super) fn compress_spool(&self, stop: &CancellationToken) -> bool {
        self.spool_for_shims();
        // The next eviction logs an unreadable spool.
        let spooled = self.directory.list_spool().unwrap_or_default();
        for &(task, number) in spooled.iter().take_while(|_| !stop.is_cancelled()) {
            let _maintaining = self.maintaining.lock().unwrap_or_else(PoisonError::into_inner);
            let compressed = self.compress(task, number);
            // Also after an error: on a full disk, the space is worth more than the file.
            let removed = if_exists(fs::remove_file(self.directory.spooled(task, number)));
            if let Err(error) = compressed.and(removed) {
                warn!(%task, number, %error, "cannot archive log file");
            }
        }
        !spooled.is_empty()
    }

    /// Links finished files into the spool before a shim deletes them. Shims of 0.2 and earlier do not spool, and neither do
    /// those with remapped users.
    fn spool_for_shims(&self) {
        let polled = self.index().polled.clone();
        for (task, spooled) in polled {
            let logs = self.live_directory(task);
            let mut finished = file_numbers(&logs).unwrap_or_default();
            finished.pop();
            // Checked second, because a shim creates the marker before its first rotation.
            if self.directory.shim_marker(task).exists() {
                self.index().polled.remove(&task);
                continue;
            }
            for number in finished.into_iter().filter(|number| *number > spooled) {
                // A failure is retried for as long as the file exists.
                if fs::hard_link(file_path(&logs, number), self.directory.spooled(task, number)).is_err() {
                    break;
                }
                self.index().polled.entry(task).and_modify(|last| *last = number);
            }
        }
    }

    fn compress(&self, task: TaskId, number: u64) -> io::Result<()> {
        let Some(source) = self.source(task).filter(|_| !self.retention().is_off()) else { return Ok(()) };
        // The shim may have dropped it.
        let Some(plain) = if_exists(File::open(self.directory.spooled(task, number)))? else { return Ok(()) };
        self.save(&source)?;
        let segment = Segment::write(&plain, number, &self.directory.task(task))?;
        if let Some(log) = self.index().tasks.get_mut(&task) {
            // A linked file is spooled again with its removed task, and a crash can leave a compressed file in the spool.
            log.segments.retain(|other| other.number != number);
            log.segments.extend(segment);
        }
        Ok(())
    }

    /// Returns the bytes that it freed.
    fn evict(&self, retention: LogRetention) -> u64 {
        let _maintaining = self.maintaining.lock().unwrap_or_else(PoisonError::into_inner);
        let mut freed = 0;
        for (task, segment) in self.take_evicted(retention) {
            match if_exists(fs::remove_file(self.directory.task(task).join(segment.name()))) {
                Ok(_) => freed += segment.bytes,
                Err(error) => warn!(%task, %error, "cannot evict archived log file"),
            }
        }
        if let Err(error) = self.remove_empty_tasks() {
            warn!(%error, "cannot clean up the log archive");
        }
        freed
    }

    fn take_evicted(&self, retention: LogRetention) -> Vec<(TaskId, Segment)> {
        let mut index = self.index();
        let (mut segments, mut files) = (Vec::new(), Vec::new());
        for (task, log) in &index.tasks {
            for segment in &log.segments {
                segments.push((*task, *segment));
                let last_ms = segment.last_ns / 1_000_000;
                files.push(ArchivedFile { service: &log.source.service, last_ms, bytes: segment.bytes });
            }
        }
        let evicted = to_evict(&files, retention, Timestamp::now().as_millisecond());
        let evicted: Vec<(TaskId, Segment)> = evicted.into_iter().map(|at| segments[at]).collect();
        for (task, segment) in &evicted {
            if let Some(log) = index.tasks.get_mut(task) {
                log.segments.retain(|other| other != segment);
            }
        }
        evicted
    }

    fn remove_empty_tasks(&self) -> io::Result<()> {
        let empty: Vec<TaskId> = {
            let index = self.index();
            let logs = index.tasks.values().filter(|log| log.live.is_none() && log.segments.is_empty());
            logs.map(|log| log.source.task).collect()
        };
        // Listed second, because a task's files are spooled before it stops being live.
        let spooled = self.directory.list_spool()?;
        for task in empty.into_iter().filter(|task| spooled.iter().all(|(other, _)| other != task)) {
            self.index().tasks.remove(&task);
            remove_tree(&self.directory.task(task))?;
        }
        Ok(())
    }

    pub(super) fn stored_retention(&self) -> LogRetention {
        let stored = fs::read(self.directory.path().join(RETENTION_FILE)).unwrap_or_default();
        serde_json::from_slice(&stored).unwrap_or_default()
    }

    fn store_retention(&self, retention: LogRetention) -> io::Result<()> {
        if retention == self.stored_retention() {
            return Ok(());
        }
        create_private(self.directory.path())?;
        whole_file::write(&self.directory.path().join(RETENTION_FILE), &serde_json::to_vec(&retention)?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log_archive::testing::TestNode;

    #[test]
    fn a_tasks_directory_is_removed_with_its_last_file() {
        let node = TestNode::create();
        let (removed, running) = (node.start(1, "shop"), node.start(2, "shop"));
        node.write(removed, 1, &[(1, "expired")]);
        node.archive.reap(removed);
        assert_eq!(node.archive.evict(LogRetention::default()), 0);
        node.compress();
        assert!(node.archive.evict(LogRetention::default()) > 0);
        assert_eq!([removed, running].map(|task| node.archive.directory.task(task).exists()), [false, true]);
    }

    #[test]
    fn finished_files_are_archived_once_for_a_shim_that_does_not_spool() {
        let node = TestNode::create();
        let task = node.start(1, "shop");
        fs::remove_file(node.archive.directory.shim_marker(task)).unwrap();
        (1..=3).for_each(|number| node.write(task, number, &[(1, "line")]));
        let segments = || node.archive.index().tasks[&task].segments.len();
        node.compress();
        assert_eq!(segments(), 2);
        assert!(!node.archive.compress_spool(&CancellationToken::new()));
        node.archive.reap(task);
        node.compress();
        assert_eq!(segments(), 3);
    }

    #[test]
    fn disk_pressure_drops_the_oldest_spooled_files() {
        let node = TestNode::create();
        let task = node.start(1, "shop");
        for number in 1..=4 {
            File::create(node.archive.directory.spooled(task, number)).unwrap().set_len(32 << 20).unwrap();
        }
        assert_eq!(node.archive.reclaim(u64::MAX), 64 << 20);
        assert_eq!(node.archive.directory.list_spool().unwrap(), [(task, 3), (task, 4)]);
    }

    #[test]
    fn the_retention_survives_a_restart() {
        let (mut node, retention) = (TestNode::create(), LogRetention { max_age_ms: 1, max_bytes: 2 });
        node.archive.store_retention(retention).unwrap();
        let stored = fs::read_to_string(node.archive.directory.path().join(RETENTION_FILE)).unwrap();
        assert_eq!(stored, include_str!("golden/retention-1.json").trim_end());
        node.restart();
        assert_eq!(node.archive.retention(), retention);
    }
}

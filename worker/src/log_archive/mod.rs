//! The node's log archive: rotated log files and the logs of removed tasks, within the cluster's retention limits.
//!
//! ```text
//! containers/<task>/logs  --rotation or removal-->  log-archive/spool  --compression-->  log-archive/<task>
//! ```
//!
//! A file keeps its number and its offsets, and appears in the next place before it leaves the previous one. A reader that
//! looks in this order therefore finds it without locking out shims or the daemon. All methods but `maintain` block.

mod maintenance;
mod segment;
mod source;
mod spans;
#[cfg(test)]
pub(crate) mod testing;

pub(crate) use segment::{Buffers, LogFile};
pub(crate) use source::Source;
pub(crate) use spans::Span;

use proto::model::{
    Task, TaskId,
    log::{LogConfig, LogDriver, LogRetention},
};
use segment::Segment;
use std::{
    collections::BTreeMap,
    fs, io,
    os::unix::fs::DirBuilderExt,
    path::{Path, PathBuf},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};
use tracing::warn;
use worker_core::{log_retention, own_task::is_own};
use worker_files::remove_tree;
use worker_runtime::{
    ContainerDir,
    logs::{ArchiveDir, file_numbers, file_path},
};

/// The logs of the node's current and past service tasks.
#[derive(Debug)]
pub(crate) struct LogArchive {
    directory: ArchiveDir,
    containers: PathBuf,
    index: Mutex<Index>,
    /// Held during compression and eviction.
    maintaining: Mutex<()>,
    /// Held while a [`Source`] is written.
    saving: Mutex<()>,
}

#[derive(Debug, Default)]
struct Index {
    tasks: BTreeMap<TaskId, TaskLog>,
    /// The sequence number of the newest task.
    sequence: u64,
    /// The archived tasks whose shims are not known to spool, each with the last file that the daemon spooled instead.
    polled: BTreeMap<TaskId, u64>,
    retention: LogRetention,
}

#[derive(Debug)]
struct TaskLog {
    source: Arc<Source>,
    sequence: u64,
    /// `None` once the container has been removed.
    live: Option<Keeping>,
    segments: Vec<Segment>,
}

/// What happens to a container's output.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Keeping {
    Discarded,
    WithContainer,
    Archived,
}

impl Index {
    fn add(&mut self, source: Source) -> &mut TaskLog {
        self.sequence += 1;
        let sequence = self.sequence;
        let entry = self.tasks.entry(source.task);
        entry.or_insert_with(|| TaskLog {
            source: Arc::new(source),
            sequence,
            live: None,
            segments: Vec::new(),
        })
    }
}

impl LogArchive {
    /// Returns an empty archive, which [`load`](Self::load) fills.
    pub(crate) fn new(data_dir: &Path) -> Self {
        Self {
            directory: ArchiveDir::new(data_dir),
            containers: data_dir.join("containers"),
            index: Mutex::default(),
            maintaining: Mutex::default(),
            saving: Mutex::default(),
        }
    }

    /// Reads what earlier runs of the daemon archived. Existing containers must have been registered.
    pub(crate) fn load(&self) {
        self.set_retention(self.stored_retention());
        for entry in fs::read_dir(self.directory.path()).into_iter().flatten().flatten() {
            let Ok(task) = entry.file_name().to_string_lossy().parse::<TaskId>() else { continue };
            if let Err(error) = self.load_task(task) {
                warn!(path = %entry.path().display(), %error, "skipping unreadable archived log");
            }
        }
    }

    fn load_task(&self, task: TaskId) -> io::Result<()> {
        let directory = self.directory.task(task);
        let Some(source) = if_exists(Source::read(&directory))? else {
            return if self.keeping(task).is_some() { Ok(()) } else { remove_tree(&directory) };
        };
        let mut segments = Vec::new();
        for entry in fs::read_dir(directory)? {
            let entry = entry?;
            let name = entry.file_name().to_string_lossy().into_owned();
            segments.extend(Segment::parse(&name, entry.metadata()?.len()));
            if name.starts_with(segment::TEMPORARY) {
                fs::remove_file(entry.path())?;
            }
        }
        segments.sort_unstable_by_key(|segment| segment.number);
        self.index().add(source).segments = segments;
        Ok(())
    }

    /// Makes a service task's log searchable, and lets its shim archive it. `defaults` is the node's log configuration.
    pub(crate) fn register(&self, task: &Task, defaults: &LogConfig) {
        if is_own(task) {
            return;
        }
        let log = task.spec.task.log.or_of_node(defaults);
        let keeping = match log.driver {
            LogDriver::None => Keeping::Discarded,
            // The output of a one-off task may be a shell session or a database dump.
            _ if log_retention::is_archived(&log) && !task.spec.is_one_off() => Keeping::Archived,
            _ => Keeping::WithContainer,
        };
        self.add_live(Source::of(task), keeping);
    }

    fn add_live(&self, source: Source, keeping: Keeping) {
        let task = source.task;
        self.index().add(source).live = Some(keeping);
        if keeping != Keeping::Archived {
            return;
        }
        self.index().polled.insert(task, 0);
        if let Err(error) = self.create_directories(task) {
            warn!(%task, %error, "cannot archive the task's rotated log files");
        }
    }

    /// Takes over the log of a container that is about to be removed.
    pub(crate) fn reap(&self, task: TaskId) {
        let Some(source) = self.source(task) else { return };
        self.index().polled.remove(&task);
        // An orphaned container is not registered, and is known only if its log is archived.
        if self.keeping(task).is_none_or(|keeping| keeping == Keeping::Archived)
            && let Err(error) = self.spool_all(&source)
        {
            warn!(%task, %error, "cannot archive the removed task's log");
        }
        if let Some(log) = self.index().tasks.get_mut(&task) {
            log.live = None;
        }
    }

    fn spool_all(&self, source: &Source) -> io::Result<()> {
        let logs = self.live_directory(source.task);
        for number in if_exists(file_numbers(&logs))?.unwrap_or_default() {
            let path = file_path(&logs, number);
            if fs::metadata(&path)?.len() > 0 {
                self.save(source)?;
                fs::rename(path, self.directory.spooled(source.task, number))?;
            }
        }
        Ok(())
    }

    /// Returns the tasks that were added after `sequence`, and advances it. Zero returns all.
    pub(crate) fn sources_after(&self, sequence: &mut u64) -> Vec<Arc<Source>> {
        let index = self.index();
        let seen = std::mem::replace(sequence, index.sequence);
        if seen == index.sequence {
            return Vec::new();
        }
        index.tasks.values().filter(|log| log.sequence > seen).map(|log| log.source.clone()).collect()
    }

    /// Returns what happens to a task's output, or `None` if its container has been removed.
    pub(crate) fn keeping(&self, task: TaskId) -> Option<Keeping> {
        self.index().tasks.get(&task)?.live
    }

    /// Sets the limits, which [`maintain`](Self::maintain) stores and applies. It does no I/O.
    pub(crate) fn set_retention(&self, retention: LogRetention) {
        self.index().retention = retention;
    }

    fn retention(&self) -> LogRetention {
        self.index().retention
    }

    fn source(&self, task: TaskId) -> Option<Arc<Source>> {
        self.index().tasks.get(&task).map(|log| log.source.clone())
    }

    /// Stores a source with its first archived file, so that the start of a task waits for no sync.
    fn save(&self, source: &Source) -> io::Result<()> {
        let _saving = self.saving.lock().unwrap_or_else(PoisonError::into_inner);
        self.create_directories(source.task)?;
        source.write(&self.directory.task(source.task))
    }

    fn create_directories(&self, task: TaskId) -> io::Result<()> {
        create_private(&self.directory.spool())?;
        create_private(&self.directory.task(task))
    }

    fn live_directory(&self, task: TaskId) -> PathBuf {
        ContainerDir::new(&self.containers, task).logs()
    }

    fn index(&self) -> MutexGuard<'_, Index> {
        self.index.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn create_private(directory: &Path) -> io::Result<()> {
    fs::DirBuilder::new().recursive(true).mode(0o700).create(directory)
}

fn if_exists<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}

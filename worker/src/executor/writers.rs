//! Tracks which containers can write to which directories, from before their start until their exit.

use proto::model::TaskId;
use std::{
    collections::BTreeMap,
    path::PathBuf,
    sync::{Arc, OnceLock, Weak},
};

/// The writable mounts of the node's containers.
#[derive(Debug, Default)]
pub(super) struct Writers {
    mounts: BTreeMap<TaskId, Vec<PathBuf>>,
    watches: Vec<Weak<Watch>>,
    /// Whether the containers that ran before the daemon started have been added.
    pub is_complete: bool,
}

/// The writers of some directories.
#[derive(Debug)]
pub(super) struct Watch {
    directories: Vec<PathBuf>,
    /// Those that were starting or running when the watch began.
    pub writers: Vec<TaskId>,
    /// The first that has started since, even if it has exited again.
    pub started: OnceLock<TaskId>,
}

impl Writers {
    /// Records a container with the sources of its writable mounts.
    pub fn add(&mut self, id: TaskId, mounts: Vec<PathBuf>) {
        for watch in self.watches.iter().filter_map(Weak::upgrade) {
            if writes_to(&mounts, &watch.directories) {
                watch.started.get_or_init(|| id);
            }
        }
        self.mounts.insert(id, mounts);
    }

    pub fn remove(&mut self, id: TaskId) {
        self.mounts.remove(&id);
    }

    /// Watches directories until the result is dropped; `None` while some containers are unknown.
    pub fn watch(&mut self, directories: Vec<PathBuf>) -> Option<Arc<Watch>> {
        let writers = self.mounts.iter().filter(|(_, mounts)| writes_to(mounts, &directories));
        let writers = writers.map(|(id, _)| *id).collect();
        let watch = Arc::new(Watch { directories, writers, started: OnceLock::new() });
        self.watches.retain(|watch| watch.strong_count() > 0);
        self.watches.push(Arc::downgrade(&watch));
        self.is_complete.then_some(watch)
    }
}

/// A mount of an ancestor does not count: a monitoring agent that mounts `/` would prevent every move.
fn writes_to(mounts: &[PathBuf], directories: &[PathBuf]) -> bool {
    mounts.iter().any(|mount| directories.iter().any(|directory| mount.starts_with(directory)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_watch_finds_current_writers_and_remembers_a_short_lived_one() {
        let [database, other, job] = [1, 2, 3].map(TaskId::from_bits);
        let mut writers = Writers::default();
        writers.add(database, vec!["/volumes/db".into()]);
        assert!(writers.watch(vec!["/volumes/db".into()]).is_none());
        writers.is_complete = true;
        let watch = writers.watch(vec!["/volumes/db".into()]).unwrap();
        writers.add(other, vec!["/".into(), "/volumes/db2".into()]);
        writers.add(job, vec!["/volumes/db/part".into()]);
        writers.remove(job);
        assert_eq!(watch.writers, [database]);
        assert_eq!(watch.started.get(), Some(&job));
    }
}

//! How much of the disk containers take with what they have written, found out while somebody wants to know.

use super::Containers;
use proto::model::TaskId;
use std::{
    collections::BTreeMap,
    sync::{Mutex, PoisonError},
    thread,
    time::{Duration, Instant},
};
use worker_files::disk_usage;

/// How long what was found is told again.
const PERIOD: Duration = Duration::from_secs(60);
/// So many times as long as the look took it lasts at least: to go through millions of files keeps a disk busy.
const REST: u32 = 20;

/// What was found last.
pub(super) struct Sizes(Mutex<CachedSizes>);

struct CachedSizes {
    sizes: BTreeMap<TaskId, u64>,
    /// When to look again; `None` while somebody does.
    next: Option<Instant>,
}

impl Default for Sizes {
    fn default() -> Self {
        Self(Mutex::new(CachedSizes { sizes: BTreeMap::new(), next: Some(Instant::now()) }))
    }
}

impl Containers {
    /// What files and logs of each container take of the disk, in bytes, as it was a while ago. The first answer is empty: nobody
    /// waits until all are counted.
    pub fn sizes(&self) -> BTreeMap<TaskId, u64> {
        let mut found = self.0.sizes.0.lock().unwrap_or_else(PoisonError::into_inner);
        if found.next.take_if(|next| *next <= Instant::now()).is_some() {
            let containers = self.clone();
            // The daemon would not end before one of its runtime's threads is done.
            thread::spawn(move || containers.count());
        }
        found.sizes.clone()
    }

    fn count(&self) {
        let begun = Instant::now();
        let runtime = &self.0.node.runtime;
        let size = |task: TaskId| -> (TaskId, u64) {
            let container = runtime.dir(task);
            let folders = [container.upper(), container.logs()];
            (task, folders.iter().filter_map(|folder| disk_usage(folder).ok()).sum())
        };
        let sizes = runtime.list().unwrap_or_default().into_iter().map(size).collect();
        let next = Some(Instant::now() + PERIOD.max(begun.elapsed() * REST));
        *self.0.sizes.0.lock().unwrap_or_else(PoisonError::into_inner) = CachedSizes { sizes, next };
    }
}

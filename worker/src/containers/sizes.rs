//! The disk usage of containers and volumes, measured in the background while it is requested.

use super::Containers;
use proto::model::TaskId;
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, PoisonError},
    thread,
    time::{Duration, Instant},
};
use worker_files::disk_usage;

/// A measurement this short does not delay the next.
const NEGLIGIBLE: Duration = Duration::from_millis(100);

/// The results of the last measurements.
pub(super) struct Sizes {
    containers: Arc<Cache<TaskId>>,
    volumes: Arc<Cache<String>>,
}

impl Default for Sizes {
    fn default() -> Self {
        // The leader requests the volumes' sizes even from an idle node, so they get a smaller share of the time.
        Self {
            containers: Cache::new(Duration::from_secs(60), 20),
            volumes: Cache::new(Duration::ZERO, 1000),
        }
    }
}

struct Cache<K> {
    lifetime_min: Duration,
    /// A result lasts this many times as long as it took to measure, since millions of files keep a disk busy.
    lifetime_factor: u32,
    measured: Mutex<Measured<K>>,
}

struct Measured<K> {
    sizes: BTreeMap<K, u64>,
    /// `None` during a measurement.
    expires: Option<Instant>,
}

impl<K: Clone + Send + 'static> Cache<K> {
    fn new(lifetime_min: Duration, lifetime_factor: u32) -> Arc<Self> {
        let measured = Mutex::new(Measured { sizes: BTreeMap::new(), expires: Some(Instant::now()) });
        Arc::new(Self { lifetime_min, lifetime_factor, measured })
    }

    /// Returns the last result without waiting, and starts a measurement if it has expired.
    fn get(
        self: &Arc<Self>,
        measure: impl FnOnce() -> BTreeMap<K, u64> + Send + 'static,
    ) -> BTreeMap<K, u64> {
        let mut measured = self.measured.lock().unwrap_or_else(PoisonError::into_inner);
        if measured.expires.take_if(|expires| *expires <= Instant::now()).is_some() {
            let cache = self.clone();
            // A thread of the runtime would delay the daemon's exit.
            thread::spawn(move || {
                let started = Instant::now();
                let sizes = measure();
                let cost = started.elapsed().saturating_sub(NEGLIGIBLE);
                let lifetime = cache.lifetime_min.max(cost * cache.lifetime_factor);
                let expires = Some(Instant::now() + lifetime);
                *cache.measured.lock().unwrap_or_else(PoisonError::into_inner) = Measured { sizes, expires };
            });
        }
        measured.sizes.clone()
    }
}

impl Containers {
    /// Returns the last measured bytes of each container's files and logs. The first result is empty.
    pub fn sizes(&self) -> BTreeMap<TaskId, u64> {
        let node = self.0.node.clone();
        self.0.sizes.containers.get(move || {
            let size = |task: TaskId| -> (TaskId, u64) {
                let container = node.runtime.dir(task);
                let directories = [container.upper(), container.logs()];
                (task, directories.iter().filter_map(|directory| disk_usage(directory).ok()).sum())
            };
            node.runtime.list().unwrap_or_default().into_iter().map(size).collect()
        })
    }

    /// Returns the last measured bytes of each plain local volume. The first result is empty.
    pub(super) fn volume_sizes(&self) -> BTreeMap<String, u64> {
        let volumes = self.0.node.volumes.clone();
        self.0.sizes.volumes.get(move || volumes.sizes())
    }
}

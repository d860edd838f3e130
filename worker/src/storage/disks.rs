//! Disk and memory pressure: removes unused images to keep the node's disks from filling up, and rejects new
//! tasks while a disk or memory is nearly full.
//!
//! What is decided is in [`worker_core::disk`] and [`worker_core::memory`]. What runs is left alone.

use crate::{
    config::{CacheReclaimer, WorkerConfig},
    log_archive::LogArchive,
};
use nix::sys::statvfs::statvfs;
use procfs::{Current, Meminfo};
use proto::{
    aligned_timer::nap,
    blocking,
    error_chain::Chain,
    model::{DiskCondition, Reclaimed, Timestamp},
};
use std::{
    error::Error,
    io,
    path::{Path, PathBuf},
    sync::Arc,
    time::{Duration, SystemTime},
};
use tokio::{sync::watch, time::Instant};
use tracing::{debug, info, warn};
use worker_core::{
    disk::{self, Disk, DiskMarks, DiskSpace},
    memory,
};
use worker_images::{ImageId, ImageStore, Pruned, Reference};

/// How often disks are looked at, which costs next to nothing.
const PERIOD: Duration = Duration::from_secs(5);
/// How long images are left alone once they could not be removed, so that the log does not fill the disk as well.
const PAUSE: Duration = Duration::from_secs(60);
/// The most images that managers are told by name.
const NAMES_MAX: usize = 10;

/// Removes the layers of ended tasks, and returns the bytes freed. Blocking.
pub(crate) type LayerPruner = Arc<dyn Fn() -> Result<u64, Box<dyn Error + Send + Sync>> + Send + Sync>;

/// Watches the disks of the node's tasks and images.
pub(crate) struct Disks {
    marks: DiskMarks,
    /// One on each disk that matters; several may be on one.
    folders: [PathBuf; 2],
    images: ImageStore,
    condition: watch::Sender<DiskCondition>,
}

impl Disks {
    pub(crate) fn new(config: &WorkerConfig, images: ImageStore) -> Self {
        let folders = [config.data_dir.clone(), images.root().to_owned()];
        Self { marks: config.disk_marks, folders, images, condition: watch::Sender::default() }
    }

    /// How they are, as the managers are to know.
    pub(crate) fn condition(&self) -> watch::Receiver<DiskCondition> {
        self.condition.subscribe()
    }

    /// Returns whether the disk of the data directory is too full for new tasks. Blocking.
    pub(crate) fn is_data_disk_full(&self) -> bool {
        look_at(&self.folders[0]).is_some_and(|found| disk::pressure("", "", found, self.marks).is_some())
    }

    /// Why no new task is taken, if none is.
    pub(crate) fn refusal(&self) -> Option<String> {
        Some(self.condition.borrow().pressure.clone()).filter(|pressure| !pressure.is_empty())
    }

    /// Frees disk space whenever it is low: first the build cache, then the layers of ended tasks, archived logs and unused
    /// images. Never returns.
    pub(crate) async fn watch(
        self: Arc<Self>,
        build_cache: Option<CacheReclaimer>,
        logs: Arc<LogArchive>,
        layers: LayerPruner,
    ) {
        let mut rests_until = Instant::now();
        loop {
            if let Some(reclaim) = &build_cache {
                self.reclaim_build_cache(reclaim).await;
            }
            self.reclaim_layers(layers.clone()).await;
            self.reclaim_logs(logs.clone()).await;
            if Instant::now() >= rests_until && !self.make_room().await {
                rests_until = Instant::now() + PAUSE;
            }
            self.look().await;
            nap(PERIOD).await;
        }
    }

    /// Finds out whether there is room for new tasks.
    pub(crate) async fn look(self: &Arc<Self>) {
        let this = self.clone();
        let before = self.condition.borrow().pressure.clone();
        let was = before.clone();
        let pressure = blocking(move || this.pressure(&was)).await;
        if pressure == before {
            return;
        }
        match pressure.as_str() {
            "" => info!("resource pressure cleared; accepting new tasks"),
            _ => warn!(reason = pressure, "not accepting new tasks; running tasks continue"),
        }
        self.condition.send_modify(|condition| condition.pressure = pressure);
    }

    /// What speaks against new tasks, given what did; empty if nothing does.
    fn pressure(&self, before: &str) -> String {
        let of_disk = |folder: &PathBuf| {
            disk::pressure(before, &folder.display().to_string(), look_at(folder)?, self.marks)
        };
        let of_memory =
            || memory::pressure(before, Meminfo::current().ok()?.mem_available?).map(str::to_owned);
        self.folders.iter().find_map(of_disk).or_else(of_memory).unwrap_or_default()
    }

    /// Shrinks the build cache if the disk of the data directory is too full.
    async fn reclaim_build_cache(&self, reclaim: &CacheReclaimer) {
        let [data_dir, _] = self.folders.clone();
        let disk = blocking(move || look_at(&data_dir)).await;
        let wanted = disk.map_or(0, |disk| disk::to_collect(disk, self.marks));
        let freed = if wanted > 0 { reclaim(wanted).await } else { 0 };
        if freed > 0 {
            info!(freed, wanted, "disk space low; pruned the build cache");
        }
    }

    /// Removes the layers of ended tasks if the disk of the data directory is too full.
    async fn reclaim_layers(&self, prune: LayerPruner) {
        let ([data_dir, _], marks) = (self.folders.clone(), self.marks);
        let is_low = move || look_at(&data_dir).is_some_and(|disk| disk::to_collect(disk, marks) > 0);
        match blocking(move || if is_low() { prune() } else { Ok(0) }).await {
            Ok(0) => {}
            Ok(freed) => info!(freed, "disk space low; removed the layers of ended tasks"),
            Err(error) => debug!(error = %Chain(&*error), "layers of ended tasks remain"),
        }
    }

    /// Shrinks the log archive if the disk of the data directory is too full.
    async fn reclaim_logs(&self, logs: Arc<LogArchive>) {
        let ([data_dir, _], marks) = (self.folders.clone(), self.marks);
        let freed = blocking(move || {
            let wanted = look_at(&data_dir).map_or(0, |disk| disk::to_collect(disk, marks));
            if wanted > 0 { logs.reclaim(wanted) } else { 0 }
        })
        .await;
        if freed > 0 {
            info!(freed, "disk space low; evicted archived logs");
        }
    }

    /// Removes images if their disk is too full; says whether nothing failed.
    async fn make_room(&self) -> bool {
        let folder = self.images.root().to_owned();
        let Some(disk) = blocking(move || look_at(&folder)).await else { return true };
        let wanted = disk::to_collect(disk, self.marks);
        if wanted == 0 {
            return true;
        }
        match self.images.make_room(wanted, SystemTime::now()).await {
            Ok(pruned) if pruned.images.is_empty() => {
                debug!(wanted, freed = pruned.freed, "disk space low; no removable images");
                true
            }
            Ok(pruned) => {
                let images = names(&pruned);
                info!(images, freed = pruned.freed, wanted, "disk space low; removed unused images");
                let reclaimed = Reclaimed { at: now(), bytes: pruned.freed, images };
                self.condition.send_modify(|condition| condition.reclaimed = Some(reclaimed));
                true
            }
            Err(error) => {
                warn!(error = %Chain(&error), "disk space low; cannot remove images");
                false
            }
        }
    }
}

/// How full the file system of a folder is; `None` if it does not say.
fn look_at(folder: &Path) -> Option<Disk> {
    read_disk(folder)
        .inspect_err(|error| debug!(folder = %folder.display(), %error, "cannot determine free space"))
        .ok()
}

/// Returns the usage of a directory's file system. Blocking.
pub(crate) fn read_disk(dir: &Path) -> io::Result<Disk> {
    let found = statvfs(dir)?;
    let bytes = |blocks: u64| blocks.saturating_mul(found.fragment_size());
    let used = bytes(found.blocks().saturating_sub(found.blocks_free()));
    let files = found.files().saturating_sub(found.files_free());
    Ok(Disk {
        bytes: DiskSpace { used, available: bytes(found.blocks_available()) },
        files: DiskSpace { used: files, available: found.files_available() },
    })
}

/// Images as people call them, by one name each.
fn names(pruned: &Pruned) -> String {
    let name = |(names, id): &(Vec<Reference>, ImageId)| {
        let tagged = names.iter().find(|name| name.digest().is_none());
        tagged.or(names.first()).map_or_else(|| id.to_string(), Reference::familiar)
    };
    let named: Vec<String> = pruned.images.iter().take(NAMES_MAX).map(name).collect();
    match pruned.images.len() - named.len() {
        0 => named.join(", "),
        more => format!("{} and {more} more", named.join(", ")),
    }
}

fn now() -> Timestamp {
    Timestamp(jiff::Timestamp::now().as_millisecond())
}

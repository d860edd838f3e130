//! The copies of volumes that snapshots, restores and moves make on a node. All functions block.
//!
//! ```text
//! <data>/volumes/<name>/.capture/_data                the volume at its last snapshot
//! <data>/volumes/<name>/commit.json                   the last operation that replaced its data
//! <data>/volumes/.staging/<operation>/<name>/_data    restored or received data; becomes the volume's `_data`
//! <data>/volumes/.staging/<operation>/<name>/complete present once that is consistent and synced
//! <data>/volumes/.staging/<operation>/<name>/dump     the output of a dump command that succeeded
//! ```
//!
//! The caller runs one step at a time for each operation, and for each volume's capture.

mod capture;
mod commit;
mod dump;
mod error;
mod export;
#[cfg(test)]
mod host_tests;
mod in_place;
pub(super) mod single_file;
mod space;
mod staging;
mod stream;
#[cfg(test)]
mod tests;
mod tracked_files;

pub(super) use commit::{clear, initialize};
pub use error::VolumeStepError;
pub(crate) use export::ExportCopy;

use super::{
    CAPTURE, DATA, Volumes, disk_mark,
    host_directories::{HIDDEN_PREFIX, MOVED_FROM_LABEL},
    import_mark::ImportMark,
    link, named,
    record::Record,
};
use crate::{
    OwnEvents,
    storage::{disks::read_disk, usage},
};
use capture::Capture;
use error::disk_error;
use proto::{
    model::{VolumeOptions, host_path::is_host_path, stack::STACK_LABEL},
    wire::ProbedVolume,
};
use std::{
    collections::BTreeMap,
    fs::{self, DirBuilder, File},
    io,
    os::unix::fs::{DirBuilderExt, MetadataExt},
    path::{Path, PathBuf},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};
use tokio_util::sync::CancellationToken;
use worker_files::mirror::Sender;

/// The mirror's state directory, next to the `_data` of a copy.
pub(super) const MIRROR_STATE: &str = "mirror";

type Result<T> = std::result::Result<T, VolumeStepError>;

/// A node's captures, dumps and staging directories. Clones share them.
#[derive(Clone)]
pub struct VolumeCopies {
    volumes: Volumes,
    mirrors: Arc<Mutex<Mirrors>>,
}

/// The state that makes the next pass incremental. A pass removes its entry, and only returns it on success.
#[derive(Default)]
struct Mirrors {
    /// By volume.
    captures: BTreeMap<String, Capture>,
    /// By operation and volume.
    senders: BTreeMap<(String, String), Sender>,
}

/// The context of a running step.
#[derive(Clone)]
pub struct StepContext {
    /// The ID of its operation.
    pub operation: String,
    /// Cancels the step.
    pub cancel: CancellationToken,
    /// Receives the bytes processed so far, and their total or 0. It must not block.
    pub progress: Arc<dyn Fn(u64, u64) + Send + Sync>,
}

impl VolumeCopies {
    /// Returns those in a daemon's data directory.
    pub fn new(data_dir: &Path) -> Self {
        Self { volumes: Volumes::new(data_dir), mirrors: Arc::default() }
    }

    /// Emits the events of the volumes to a log.
    pub fn with_events(self, events: OwnEvents) -> Self {
        Self { volumes: self.volumes.with_events(events), mirrors: self.mirrors }
    }

    /// Returns the directory to copy a local volume from, with symlinks resolved.
    pub fn data(&self, name: &str) -> Result<PathBuf> {
        let (path, dir) = (self.locate(name)?, self.dir(name)?);
        // Snapshots of a bare mount point would evict the good ones.
        disk_mark::check(&dir).map_err(disk_error(&dir))?;
        self.volumes.check_directory(name).map_err(|error| VolumeStepError::Directory(error.into()))?;
        if !path.is_file() {
            return Ok(path);
        }
        let wrapper = self.dir(name)?.join(CAPTURE).join("file");
        create_dir(&self.dir(name)?.join(CAPTURE), 0o700)?;
        single_file::wrap(&path, &wrapper).map_err(disk_error(&path))?;
        Ok(wrapper)
    }

    /// Returns the directory or single file of an existing local volume, with symlinks resolved.
    pub(super) fn locate(&self, name: &str) -> Result<PathBuf> {
        let resolve = |path: &Path| {
            fs::canonicalize(path).map_err(|error| match error.kind() {
                io::ErrorKind::NotFound => VolumeStepError::NotFound(name.to_owned()),
                _ => disk_error(path)(error),
            })
        };
        let data = self.local_dir(name)?.join(DATA);
        let Some(path) = self.volumes.host_directory(name) else { return resolve(&data) };
        create_dir(&self.volumes.named, 0o711)?;
        let path = resolve(&path)?;
        if resolve(&self.volumes.named)?.starts_with(&path) {
            return Err(VolumeStepError::HasDataDirectory(name.to_owned()));
        }
        Ok(path)
    }

    /// Returns the size and the labels of a volume, if it exists.
    pub(crate) fn probe(&self, name: &str) -> Result<Option<ProbedVolume>> {
        let data = match self.locate(name) {
            Err(VolumeStepError::NotFound(_)) => return Ok(None),
            data => data?,
        };
        let dir = self.dir(name)?;
        Ok(Some(ProbedVolume {
            size_bytes: size(&data)?,
            device: fs::metadata(&data).map_err(disk_error(&data))?.dev(),
            free_bytes: Some(read_disk(&data).map_err(disk_error(&data))?.bytes.available),
            labels: labels_with_owner(&dir).map_err(disk_error(&dir))?.into_iter().collect(),
            ..Default::default()
        }))
    }

    /// Returns the directory of a volume, which may not exist. A host path is also found by that directory's name.
    pub(super) fn dir(&self, name: &str) -> Result<PathBuf> {
        if !is_host_path(name) {
            let visible = name.strip_prefix('.').filter(|_| name.starts_with(HIDDEN_PREFIX));
            named::check(visible.unwrap_or(name), &VolumeOptions::default())?;
        }
        Ok(self.volumes.directory_of(name))
    }

    /// Like [`Self::dir`], but fails for the volume of a plugin, or of a device other than a host directory.
    fn local_dir(&self, name: &str) -> Result<PathBuf> {
        let dir = self.dir(name)?;
        link::check_mounted(&dir.join(DATA)).map_err(|_| VolumeStepError::Unmounted(name.to_owned()))?;
        let kind = if dir.join(DATA).is_dir() {
            let record = Record::read(&dir).map_err(disk_error(&dir))?;
            (record.device.is_some() && record.host_directory().is_none() || record.plugin.is_some())
                .then(|| record.shown())
        } else if is_host_path(name) {
            None
        } else {
            self.volumes.plugins.owners(name).pop().map(|plugin| format!("a volume of plugin {plugin}"))
        };
        kind.map_or(Ok(dir), |kind| Err(VolumeStepError::NotLocal(name.to_owned(), kind)))
    }

    fn mirrors(&self) -> MutexGuard<'_, Mirrors> {
        self.mirrors.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Returns the labels for a copy of the volume in `dir`. An import's owner becomes a label, because the cluster would prefer a
/// copy with an import mark to others.
pub(super) fn labels_with_owner(dir: &Path) -> io::Result<BTreeMap<String, String>> {
    let record = Record::read(dir)?;
    let mut labels = record.labels.clone();
    labels.extend(record.host_directory().map(|path| (MOVED_FROM_LABEL.to_owned(), path.to_owned())));
    if let Some(stack) = ImportMark::read(dir).and_then(|mark| mark.stack) {
        labels.insert(STACK_LABEL.to_owned(), stack);
    }
    Ok(labels)
}

/// Measures a directory or a single file.
fn size(path: &Path) -> Result<u64> {
    if path.is_file() { fs::metadata(path).map(|file| file.len()) } else { usage::size(path) }
        .map_err(disk_error(path))
}

pub(super) fn create_dir(dir: &Path, mode: u32) -> Result<()> {
    DirBuilder::new().recursive(true).mode(mode).create(dir).map_err(disk_error(dir))
}

/// Returns the names in a directory; none if it is unreadable.
pub(super) fn entries(dir: &Path) -> Vec<String> {
    let entries = fs::read_dir(dir).into_iter().flatten().flatten();
    entries.filter_map(|entry| entry.file_name().into_string().ok()).collect()
}

/// Makes the creation or removal of a directory entry durable.
pub(super) fn sync_entry(path: &Path) -> io::Result<()> {
    File::open(path.parent().unwrap_or(path))?.sync_all()
}

pub(super) fn rename_durably(from: &Path, to: &Path) -> io::Result<()> {
    fs::rename(from, to).and_then(|()| sync_entry(to)).and_then(|()| sync_entry(from))
}

/// Removes a file, if it exists.
pub(super) fn remove_durably(file: &Path) -> io::Result<()> {
    match fs::remove_file(file) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed.and_then(|()| sync_entry(file)),
    }
}

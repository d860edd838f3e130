//! Detects whether a kept anonymous volume still has only the files of its image. In doubt, it has data. Checks block.
//!
//! The mark `<volume>/.unwritten` has a fingerprint of the files' metadata, so a check reads no contents. Directories, owners and
//! modes do not count, because nested mounts and entrypoints change them.

use super::{
    DATA, Origin,
    image_root::{self, by_descriptor},
    link, local,
    record::Record,
};
use nix::fcntl::{OFlag, OpenHow, ResolveFlag, openat2};
use proto::{
    model::anonymous_volumes::KEPT_LABEL,
    wire::{DataContents, VolumeReport},
};
use serde::{Deserialize, Serialize};
use std::{
    fs::{self, File},
    os::unix::{ffi::OsStrExt, fs::MetadataExt},
    path::{Path, PathBuf},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::{Duration, Instant},
};
use tracing::warn;
use worker_files::TreeWatch;

pub(super) const FILE: &str = ".unwritten";
/// The time for all checks of one report, which is half of the report's timeout.
const REPORT_BUDGET: Duration = Duration::from_secs(1);

/// Sums over the files and symlinks of a tree. This is a stored format.
#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Fingerprint {
    count: u64,
    /// Of the hashes of path and size.
    sizes: u64,
    /// Of the hashes of path and modification time.
    times: u64,
}

/// Marks a volume that was just filled, unless a running container has made it differ from the image meanwhile.
pub(super) fn mark(volume: &Path, origin: Origin) {
    let read = |dir: &Path| fingerprint(dir, u64::MAX, None, &mut |_| ());
    let Ok(image) = image_root::within(origin.layers, origin.target, read) else { return };
    let image = image.flatten().unwrap_or_default();
    if let Some(own) = read(&volume.join(DATA)).filter(|own| own.sizes == image.sizes)
        && let Err(error) = fs::write(volume.join(FILE), serde_json::to_vec(&own).unwrap_or_default())
    {
        warn!(path = %volume.display(), %error, "cannot mark volume as unwritten");
    }
}

/// Returns whether a volume has the files that it had when it was marked; without a mark, whether it has none.
pub(super) fn is_unwritten(volume: &Path) -> bool {
    matches_mark(volume, None, &mut |_| ())
}

fn matches_mark(volume: &Path, deadline: Option<Instant>, visit: &mut dyn FnMut(&Path)) -> bool {
    let bytes = fs::read(volume.join(FILE)).unwrap_or_default();
    let marked: Fingerprint = serde_json::from_slice(&bytes).unwrap_or_default();
    fingerprint(&volume.join(DATA), marked.count, deadline, visit) == Some(marked)
}

/// Watches the volumes that were last reported as unwritten. Clones share it.
#[derive(Debug, Clone, Default)]
pub(super) struct Watch(Arc<Mutex<TreeWatch>>);

impl Watch {
    /// Reports the unwritten volumes as empty, so that they hold no task, and watches them. `dir` contains all named volumes.
    pub(super) fn check(&self, dir: &Path, mut reports: Vec<VolumeReport>) -> Vec<VolumeReport> {
        // Closing waits for the kernel, so it must not hold the lock that heartbeats take.
        let previous = std::mem::take(&mut *self.lock());
        drop(previous);
        let (mut watch, deadline) = (TreeWatch::default(), Instant::now() + REPORT_BUDGET);
        for report in reports.iter_mut().filter(|it| it.contents() != DataContents::External) {
            let volume = dir.join(&report.name);
            // A replicated volume always counts as data, and a report must not wait for its device.
            if link::is_link(&volume.join(DATA)) {
                continue;
            }
            // A volume with `nocopy` may lack the mark.
            let is_kept = || Record::read(&volume).is_ok_and(|it| it.labels.contains_key(KEPT_LABEL));
            if volume.join(FILE).exists() || (report.contents() == DataContents::Empty && is_kept()) {
                let is_empty = watch.add_if(|visit| {
                    matches_mark(&volume, Some(deadline), visit)
                        || local::is_empty(&volume.join(DATA)).unwrap_or(false)
                });
                report.set_contents(if is_empty { DataContents::Empty } else { DataContents::Data });
            }
        }
        *self.lock() = watch;
        reports
    }

    /// Returns whether the last check may be out of date.
    pub(super) fn may_have_changed(&self) -> bool {
        self.lock().may_have_changed()
    }

    fn lock(&self) -> MutexGuard<'_, TreeWatch> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Returns `None` after an error or beyond a limit. It follows no symlink, even if a container is changing the tree.
/// Calls `visit` with each directory before reading it.
fn fingerprint(
    dir: &Path,
    count_max: u64,
    deadline: Option<Instant>,
    visit: &mut dyn FnMut(&Path),
) -> Option<Fingerprint> {
    let root = File::open(dir).ok()?;
    let (mut sums, mut pending) = (Fingerprint::default(), vec![PathBuf::from(".")]);
    while let Some(parent) = pending.pop() {
        let how = OpenHow::new().flags(OFlag::O_PATH | OFlag::O_CLOEXEC);
        let how = how.resolve(ResolveFlag::RESOLVE_BENEATH | ResolveFlag::RESOLVE_NO_SYMLINKS);
        let directory = openat2(&root, parent.as_path(), how).ok()?;
        visit(&by_descriptor(&directory));
        for entry in fs::read_dir(by_descriptor(&directory)).ok()? {
            let entry = entry.ok()?;
            let (path, metadata) = (parent.join(entry.file_name()), entry.metadata().ok()?);
            if metadata.is_dir() {
                pending.push(path);
            } else if metadata.is_file() || metadata.is_symlink() {
                let modified =
                    i128::from(metadata.mtime()) * 1_000_000_000 + i128::from(metadata.mtime_nsec());
                sums.count += 1;
                sums.sizes = sums.sizes.wrapping_add(hash(&path, metadata.len().into()));
                sums.times = sums.times.wrapping_add(hash(&path, modified));
            }
            if sums.count > count_max || deadline.is_some_and(|deadline| Instant::now() > deadline) {
                return None;
            }
        }
    }
    Some(sums)
}

/// FNV-1a, because the standard library's hash may change between versions.
fn hash(path: &Path, number: i128) -> u64 {
    let bytes = path.as_os_str().as_bytes().iter().copied().chain(number.to_le_bytes());
    bytes
        .fold(0xcbf2_9ce4_8422_2325_u64, |hash, byte| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::SystemTime;

    #[test]
    fn a_write_of_the_same_size_counts_and_a_new_directory_does_not() {
        let dir = tempfile::tempdir().unwrap();
        let data = dir.path().join(DATA);
        fs::create_dir(&data).unwrap();
        let file = File::create(data.join("code")).unwrap();
        assert!(!is_unwritten(dir.path()));
        let marked = fingerprint(&data, 1, None, &mut |_| ()).unwrap();
        fs::write(dir.path().join(FILE), serde_json::to_vec(&marked).unwrap()).unwrap();
        fs::create_dir(data.join("mount-point")).unwrap();
        assert!(is_unwritten(dir.path()));
        file.set_modified(SystemTime::UNIX_EPOCH).unwrap();
        assert!(!is_unwritten(dir.path()));
    }

    #[test]
    fn the_golden_mark_matches_its_files() {
        let golden = include_str!("golden/unwritten-1.json").trim_end();
        let dir = tempfile::tempdir().unwrap();
        let data = dir.path().join(DATA);
        fs::create_dir_all(data.join("lib")).unwrap();
        for (path, size) in [("index", 4), ("lib/code", 6)] {
            let file = File::create(data.join(path)).unwrap();
            file.set_len(size).unwrap();
            file.set_modified(SystemTime::UNIX_EPOCH + Duration::from_secs(1_700_000_000)).unwrap();
        }
        fs::write(dir.path().join(".unwritten"), golden).unwrap();
        assert!(is_unwritten(dir.path()));
        let written = fingerprint(&data, 2, None, &mut |_| ()).unwrap();
        assert_eq!(serde_json::to_string(&written).unwrap(), golden);
    }
}

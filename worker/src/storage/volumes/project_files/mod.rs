//! Fills volumes with project files, unless they hold data. All functions block.
//!
//! ```text
//! <volume>/.project/<version>/listing.json   the contents that were sent; the version is a digest, or `empty`
//! <volume>/.project/<version>/_data          its directory; absent for the current version, which is `<volume>/_data`
//! ```
//!
//! Versions are exchanged by renaming, and only [`tracked`] changes files in place.
//! During a rolling update the old tasks keep their
//! directory, and if they write to it, it is never removed automatically.

mod listing;
mod seed_mark;
#[cfg(test)]
mod tests;
mod tracked;

use super::{
    DATA, MAKING, PROJECT, TransferError, Volumes, link, local, named, sync,
    transfer::{disk_error, extract},
};
use listing::Listing;
use nix::{
    fcntl::{AT_FDCWD, OFlag, open},
    sys::{
        stat::{Mode, UtimensatFlags, utimensat},
        time::TimeSpec,
    },
};
use proto::{content_digest::ContentDigest, model::VolumeOptions, wire::ProjectVolume};
use seed_mark::SeedMark;
use std::{
    fs::{self, DirBuilder, File},
    io::{self, BufReader, Seek},
    os::{
        fd::AsRawFd,
        unix::fs::{DirBuilderExt, MetadataExt, lchown},
    },
    path::{Path, PathBuf},
};
use tracing::warn;
use worker_files::remove_tree;

const LISTING: &str = "listing.json";
/// The version of a volume that has not been filled.
const EMPTY: &str = "empty";

/// The project files for one volume.
#[derive(Debug)]
pub(crate) struct Seed {
    /// The volume's data directory.
    pub data: PathBuf,
    /// The tar archive; `None` for an empty directory.
    pub archive: Option<(ContentDigest, File)>,
    /// The user and group of the container, who own the files.
    pub owner: (u32, u32),
}

impl Seed {
    /// Fills a task's own volume.
    pub(crate) fn fill_anonymous(&self) -> Result<(), TransferError> {
        let Some((_, archive)) = &self.archive else { return Ok(()) };
        remove_tree(&self.data).map_err(disk_error(&self.data))?;
        self.unpack(archive, &self.data)?;
        // A restart without a manager uses these files, also after a power failure.
        sync(&self.data).map_err(disk_error(&self.data))
    }

    /// Makes the archive the current version of a named volume, unless the volume holds data. Then removes the unchanged
    /// other versions, if `are_others_unused`.
    pub(crate) fn fill_named(&self, are_others_unused: impl FnOnce() -> bool) -> Result<(), TransferError> {
        let (_lock, contents) = self.lock()?;
        let (dir, data, failed) = (contents.as_path(), contents.join(DATA), disk_error(&contents));
        let Some((digest, archive)) = &self.archive else { return Ok(()) };
        self.add_missing_mark(dir, digest, archive)?;
        let (mut current, wanted) = (current(dir), dir.join(PROJECT).join(digest.as_str()));
        let held = held_version(dir);
        if held != digest.as_str() && !has_data(dir, &current) {
            if current.exists() && !current.ends_with(&held) {
                // A restore has replaced the data, so the version's name must become free.
                let inode = fs::metadata(&data).map_err(failed)?.ino();
                let restored = current.with_file_name(format!("restored-{inode}"));
                fs::rename(&current, &restored).map_err(failed)?;
                current = restored;
            }
            if !current.exists() {
                add_version(dir, &current, |_| Ok(Listing::default()))?;
            }
            if !wanted.exists() {
                add_version(dir, &wanted, |to| {
                    let listing = self.unpack(archive, to)?;
                    SeedMark::write(to, digest.as_str(), &listing).map(|()| listing).map_err(failed)
                })?;
            }
            // A container may have written during the extraction.
            if !has_data(dir, &current) {
                let (old, new) = (current.join(DATA), wanted.join(DATA));
                let swapped = if link::is_link(&self.data) {
                    // Nothing recreates a missing `_data` on a replicated device.
                    link::exchange(&new, &data).and_then(|()| fs::rename(&new, &old))
                } else {
                    fs::rename(&data, &old).and_then(|()| fs::rename(&new, &data))
                };
                swapped.and_then(|()| sync(dir)).map_err(failed)?;
            }
        }
        if are_others_unused() { prune(dir).map_err(failed) } else { Ok(()) }
    }

    /// Marks a volume that 0.3 filled. If it has moved without its listing, it is compared with the task's archive.
    fn add_missing_mark(
        &self,
        dir: &Path,
        digest: &ContentDigest,
        archive: &File,
    ) -> Result<(), TransferError> {
        let (data, making, failed) = (dir.join(DATA), dir.join(MAKING), disk_error(dir));
        if SeedMark::read(&data).is_some() || local::is_empty(&data).map_err(failed)? {
            return Ok(());
        }
        let held = held_version(dir);
        if held != EMPTY {
            return SeedMark::write(&data, &held, &read_listing(&current(dir))).map_err(failed);
        }
        remove_tree(&making).map_err(failed)?;
        let listing = self.unpack(archive, &making)?;
        if listing.matches(&data) {
            SeedMark::write(&data, digest.as_str(), &listing).map_err(failed)?;
        }
        remove_tree(&making).map_err(failed)
    }

    /// Gives a named volume without data to the container's user, since a reader with another user may have filled it.
    pub(crate) fn make_writable(&self) -> Result<(), TransferError> {
        let (_lock, contents) = self.lock()?;
        let (dir, data, failed) = (contents.as_path(), contents.join(DATA), disk_error(&contents));
        let can_write = [0, fs::metadata(&data).map_err(failed)?.uid()].contains(&self.owner.0);
        if can_write || has_data(dir, &current(dir)) {
            return Ok(());
        }
        self.stamp_tree(&data).map_err(failed)
    }

    /// Locks the volume, and returns the directory that contains its real `_data`.
    fn lock(&self) -> Result<(File, PathBuf), TransferError> {
        let dir = self.data.parent().unwrap_or(&self.data);
        link::lock_contents(dir).map_err(disk_error(dir))
    }

    /// Descends by file descriptor, because a running container can replace a directory with a link.
    fn stamp_tree(&self, path: &Path) -> io::Result<()> {
        if fs::symlink_metadata(path)?.is_dir() {
            let flags = OFlag::O_DIRECTORY | OFlag::O_NOFOLLOW | OFlag::O_CLOEXEC;
            let dir = open(path, flags, Mode::empty())?;
            for entry in fs::read_dir(format!("/proc/self/fd/{}", dir.as_raw_fd()))? {
                self.stamp_tree(&entry?.path())?;
            }
        }
        self.stamp(path)
    }

    fn unpack(&self, mut archive: &File, to: &Path) -> Result<Listing, TransferError> {
        let failed = disk_error(to);
        DirBuilder::new().mode(0o700).create(to).map_err(failed)?;
        archive.rewind().map_err(failed)?;
        extract(BufReader::new(archive), to, true)?;
        let listing = Listing::read(to, |path| self.stamp(path)).map_err(failed)?;
        self.stamp(to).map(|()| listing).map_err(failed)
    }

    /// Sets the owner and the time, which archives omit. With a constant time, HTTP caches would miss a change.
    fn stamp(&self, path: &Path) -> io::Result<()> {
        lchown(path, Some(self.owner.0), Some(self.owner.1))?;
        let now = &TimeSpec::UTIME_NOW;
        Ok(utimensat(AT_FDCWD, path, now, now, UtimensatFlags::NoFollowSymlink)?)
    }
}

impl Volumes {
    /// Compares a named volume, if it exists, with the project files that it was filled from. A moved host path holds data.
    pub(crate) fn project_volume(&self, name: &str) -> Option<ProjectVolume> {
        if name.starts_with('/') {
            return self.moved_path(name).map(|_| ProjectVolume { digest: String::new(), has_data: true });
        }
        named::check(name, &VolumeOptions::default()).ok()?;
        let dir = Some(self.named.join(name)).filter(|dir| link::is_present(&dir.join(DATA)))?;
        // Behind a dangling link nothing is readable, which counts as data.
        let dir = link::content_dir(&dir);
        let digest = Some(held_version(&dir)).filter(|name| name != EMPTY).unwrap_or_default();
        Some(ProjectVolume { digest, has_data: has_data(&dir, &current(&dir)) })
    }
}

fn versions(dir: &Path) -> impl Iterator<Item = PathBuf> {
    fs::read_dir(dir.join(PROJECT)).into_iter().flatten().flatten().map(|entry| entry.path())
}

fn current(dir: &Path) -> PathBuf {
    versions(dir)
        .find(|version| !version.join(DATA).exists())
        .unwrap_or_else(|| dir.join(PROJECT).join(EMPTY))
}

/// Returns the version that filled a volume's data, on this node or another.
fn held_version(dir: &Path) -> String {
    match SeedMark::read(&dir.join(DATA)) {
        Some(mark) => mark.archive,
        None => current(dir).file_name().unwrap_or_default().to_string_lossy().into_owned(),
    }
}

fn has_data(dir: &Path, current: &Path) -> bool {
    local::is_relocated(dir) || !is_unchanged(current, &dir.join(DATA))
}

/// Whether `data` has the contents that its mark describes, or without one, those of a version.
fn is_unchanged(version: &Path, data: &Path) -> bool {
    match SeedMark::read(data) {
        Some(mark) => mark.contents.matches(data),
        None => read_listing(version).matches(data),
    }
}

/// Returns a version's listing, or an empty one if it is unreadable.
fn read_listing(version: &Path) -> Listing {
    let bytes = fs::read(version.join(LISTING)).unwrap_or_default();
    serde_json::from_slice(&bytes).unwrap_or_default()
}

/// Atomically creates a version, whose data directory `fill` may create.
fn add_version(
    dir: &Path,
    version: &Path,
    fill: impl FnOnce(&Path) -> Result<Listing, TransferError>,
) -> Result<(), TransferError> {
    let (making, failed) = (dir.join(MAKING), disk_error(dir));
    remove_tree(&making).map_err(failed)?;
    for private in [&making, &dir.join(PROJECT)] {
        DirBuilder::new().recursive(true).mode(0o700).create(private).map_err(failed)?;
    }
    let listing = serde_json::to_vec(&fill(&making.join(DATA))?).map_err(|error| failed(error.into()))?;
    fs::write(making.join(LISTING), listing).map_err(failed)?;
    sync(&making).and_then(|()| fs::rename(&making, version)).map_err(failed)
}

fn prune(dir: &Path) -> io::Result<()> {
    let trash = dir.join(MAKING);
    for version in versions(dir).filter(|version| version.join(DATA).exists()) {
        if is_unchanged(&version, &version.join(DATA)) {
            // A version that is half removed would look like the current one.
            remove_tree(&trash)?;
            fs::rename(&version, &trash)?;
        } else {
            warn!(path = %version.join(DATA).display(), "keeping replaced project files that a task wrote to");
        }
    }
    remove_tree(&trash)
}

//! The files of a node's copy. All functions block.

use crate::{
    drbd::Resource,
    tools::{cannot, if_found},
};
use nix::{
    errno::Errno,
    fcntl::{FallocateFlags, fallocate},
    sys::{
        statfs::{BTRFS_SUPER_MAGIC, fstatfs},
        statvfs::fstatvfs,
    },
};
use proto::model::NodeId;
use replication_core::{
    group::{DIRECTORY, Group, GroupId, MOUNT_POINT},
    size::BYTES_MAX,
};
use rustix::fs::{IFlags, ioctl_getflags, ioctl_setflags};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use std::{
    fs::{self, DirBuilder, File},
    io::{self},
    os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt},
    path::{Path, PathBuf},
    time::{Duration, SystemTime},
};

const RECORD: &str = "group.json";
/// An empty file. Its modification time is when the copy was created, or last compared with its primary.
const VERIFIED: &str = "verified";
/// The copy's number follows. A copy exists once its metadata has that name.
const METADATA_PREFIX: &str = "metadata-";
/// The free space that images leave to the daemon's databases.
const SPARE_BYTES: u64 = 512 << 20;

/// The newest record that a node knows. This is a stored format.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Record {
    /// The node itself.
    pub node: NodeId,
    pub group: Group,
}

/// The directory of a group.
#[derive(Debug, Clone)]
pub(crate) struct Files(PathBuf);

/// Returns whether a data directory has the files of a group.
pub fn has_groups(data_dir: &Path) -> bool {
    !groups(data_dir).is_empty()
}

pub(crate) fn groups(data_dir: &Path) -> Vec<GroupId> {
    let entries = fs::read_dir(root(data_dir)).into_iter().flatten().flatten();
    let recorded = entries.filter(|entry| entry.path().join(RECORD).exists());
    recorded.filter_map(|entry| entry.file_name().to_str()?.parse().ok()).collect()
}

pub(crate) fn root(data_dir: &Path) -> PathBuf {
    data_dir.join("volumes").join(DIRECTORY)
}

impl Files {
    pub fn new(data_dir: &Path, group: GroupId) -> Self {
        Self(root(data_dir).join(group.to_string()))
    }

    pub fn image(&self) -> PathBuf {
        self.0.join("image")
    }

    pub fn metadata(&self, copy: u64) -> PathBuf {
        self.0.join(format!("{METADATA_PREFIX}{copy}"))
    }

    pub fn mount_point(&self) -> PathBuf {
        self.0.join(MOUNT_POINT)
    }

    pub fn record(&self) -> io::Result<Option<Record>> {
        read_json(&self.0.join(RECORD))
    }

    pub fn store(&self, record: &Record) -> io::Result<()> {
        let store = || {
            DirBuilder::new().recursive(true).mode(0o711).create(&self.0)?;
            write_json(&self.0.join(RECORD), record)?;
            self.0.ancestors().take(4).try_for_each(sync)
        };
        store().map_err(cannot(format!("write to {}", self.0.display())))
    }

    /// Returns the number of the complete copy, if there is one.
    pub fn copy(&self) -> io::Result<Option<u64>> {
        let number = |name: &String| name.strip_prefix(METADATA_PREFIX)?.parse().ok();
        Ok(if self.image().try_exists()? { self.names()?.iter().find_map(number) } else { None })
    }

    /// Replaces the copy with an empty one.
    pub fn create(&self, resource: Resource, copy: u64, bytes: u64) -> io::Result<()> {
        self.remove_copy()?;
        allocate(&create_private(&self.image())?, bytes).map_err(self.cannot_reserve(bytes))?;
        let metadata = self.0.join(format!("{METADATA_PREFIX}new"));
        // It is sparse, so that its layout never changes.
        create_private(&metadata)?.set_len(metadata_bytes(BYTES_MAX))?;
        resource.create_metadata(&metadata)?;
        sync(&metadata)?;
        fs::rename(metadata, self.metadata(copy))?;
        self.record_verified()?;
        sync(&self.0)
    }

    /// Returns the time since the copy was last known to equal its primary's.
    pub fn verified_ago(&self) -> Option<Duration> {
        fs::metadata(self.0.join(VERIFIED)).ok()?.modified().ok()?.elapsed().ok()
    }

    pub fn record_verified(&self) -> io::Result<()> {
        let path = self.0.join(VERIFIED);
        File::create(&path)
            .and_then(|file| file.set_modified(SystemTime::now()))
            .map_err(cannot(format!("write {}", path.display())))
    }

    /// Grows the image to at least a size, and allocates the holes that a sync has left.
    pub fn reserve(&self, copy: u64, bytes: u64) -> io::Result<()> {
        [(self.metadata(copy), metadata_bytes(bytes)), (self.image(), bytes)]
            .into_iter()
            .try_for_each(|(path, bytes)| allocate(&File::options().write(true).open(path)?, bytes))
            .map_err(self.cannot_reserve(bytes))
    }

    pub fn flush(&self, copy: u64) -> io::Result<()> {
        sync(&self.image()).and_then(|()| sync(&self.metadata(copy))).map_err(cannot("flush the image"))
    }

    /// Sets whether each write to the image is durable when it completes. A primary's file system relies on that, and so does
    /// a standby that is in sync.
    pub fn set_write_through(&self, is_on: bool) -> io::Result<()> {
        let set = |image: File| {
            let mut flags = ioctl_getflags(&image)?;
            if flags.contains(IFlags::SYNC) != is_on {
                flags.set(IFlags::SYNC, is_on);
                ioctl_setflags(&image, flags)?;
            }
            Ok(())
        };
        File::open(self.image()).and_then(set).map_err(cannot("change the image's sync attribute"))
    }

    /// Deletes the directory, but nothing below the mount point.
    pub fn delete(&self) -> io::Result<()> {
        if_found(fs::remove_dir(self.mount_point()))?;
        self.remove_copy()?;
        self.names()?.iter().try_for_each(|name| fs::remove_file(self.0.join(name)))?;
        if_found(fs::remove_dir(&self.0)).and_then(|_| self.sync_parent())
    }

    /// Renames the directory, so that it no longer counts as a group.
    pub fn keep(&self, epoch: u64) -> io::Result<()> {
        if_found(fs::rename(&self.0, self.0.with_extension(format!("diverged-{epoch}"))))?;
        self.sync_parent()
    }

    /// The metadata goes first: it must never describe another image.
    fn remove_copy(&self) -> io::Result<()> {
        for name in self.names()?.iter().filter(|name| name.starts_with(METADATA_PREFIX)) {
            fs::remove_file(self.0.join(name))?;
        }
        if_found(sync(&self.0).and_then(|()| fs::remove_file(self.image()))).map(drop)
    }

    fn names(&self) -> io::Result<Vec<String>> {
        let entries = if_found(fs::read_dir(&self.0))?.into_iter().flatten();
        entries.map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned())).collect()
    }

    fn sync_parent(&self) -> io::Result<()> {
        if_found(self.0.parent().map_or(Ok(()), sync)).map(drop)
    }

    fn cannot_reserve(&self, bytes: u64) -> impl FnOnce(io::Error) -> io::Error {
        cannot(format!("reserve {} GiB in {}", bytes >> 30, self.0.display()))
    }
}

/// The bitmap has one bit for each 4 KiB, and follows the activity log.
fn metadata_bytes(device_bytes: u64) -> u64 {
    device_bytes / (8 * 4096) + (1 << 20)
}

fn allocate(file: &File, bytes: u64) -> io::Result<()> {
    let (found, disk) = (file.metadata()?, fstatvfs(file)?);
    let missing = bytes.saturating_sub(found.blocks() * 512);
    if missing == 0 && found.len() >= bytes {
        return Ok(());
    }
    let lacking = (missing + SPARE_BYTES).saturating_sub(disk.blocks_available() * disk.fragment_size());
    if lacking > 0 {
        let message = format!("the disk is too full: free {} MiB", lacking.div_ceil(1 << 20));
        return Err(io::Error::new(io::ErrorKind::StorageFull, message));
    }
    match fallocate(file, FallocateFlags::FALLOC_FL_KEEP_SIZE, 0, bytes.cast_signed()) {
        Ok(()) | Err(Errno::EOPNOTSUPP) => file.set_len(bytes.max(found.len()))?,
        Err(errno) => return Err(errno.into()),
    }
    file.sync_all()
}

/// Creates an empty file that is overwritten in place. Btrfs would otherwise need new space for each write, despite the allocation.
fn create_private(path: &Path) -> io::Result<File> {
    let file = File::options().write(true).create(true).truncate(true).mode(0o600).open(path)?;
    if fstatfs(&file)?.filesystem_type() == BTRFS_SUPER_MAGIC {
        ioctl_setflags(&file, ioctl_getflags(&file)? | IFlags::NOCOW)?;
    }
    Ok(file)
}

fn sync(path: &Path) -> io::Result<()> {
    File::open(path)?.sync_all()
}

pub(crate) fn read_json<T: DeserializeOwned>(path: &Path) -> io::Result<Option<T>> {
    let value = fs::read(path).and_then(|bytes| Ok(serde_json::from_slice(&bytes)?));
    if_found(value).map_err(cannot(format!("read {}", path.display())))
}

/// Replaces a file atomically.
pub(crate) fn write_json(path: &Path, value: &impl Serialize) -> io::Result<()> {
    proto::whole_file::write(path, &serde_json::to_vec(value)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    const GOLDEN: &str = include_str!("golden/group-14.json");

    fn stored(data_dir: &Path) -> Files {
        let record: Record = serde_json::from_str(GOLDEN).unwrap();
        let files = Files::new(data_dir, record.group.id);
        files.store(&record).unwrap();
        fs::write(files.image(), "data").unwrap();
        fs::write(files.metadata(3), "").unwrap();
        files
    }

    #[test]
    fn the_record_of_level_14_opens_whole() {
        let dir = tempfile::tempdir().unwrap();
        let files = stored(dir.path());
        let golden: serde_json::Value = serde_json::from_str(GOLDEN).unwrap();
        assert_eq!(serde_json::to_value(files.record().unwrap()).unwrap(), golden);
        assert_eq!((has_groups(dir.path()), files.copy().unwrap()), (true, Some(3)));
    }

    #[test]
    fn a_kept_copy_is_no_group_and_survives_a_deletion() {
        let dir = tempfile::tempdir().unwrap();
        let files = stored(dir.path());
        files.keep(9).and_then(|()| files.keep(9)).and_then(|()| files.delete()).unwrap();
        assert!(!has_groups(dir.path()));
        assert_eq!(fs::read(files.0.with_extension("diverged-9").join("image")).unwrap(), b"data");
    }

    #[test]
    fn a_reservation_beyond_the_disk_leaves_the_image_alone() {
        let dir = tempfile::tempdir().unwrap();
        let files = stored(dir.path());
        assert_eq!(files.reserve(3, 1 << 62).unwrap_err().kind(), io::ErrorKind::StorageFull);
        assert_eq!(fs::read(files.image()).unwrap(), b"data");
    }
}

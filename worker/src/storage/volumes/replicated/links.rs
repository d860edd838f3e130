//! Inspects, creates and removes the links to a group's device.

use super::{Error, Store, optional, subdirectories, users};
use crate::storage::volumes::{
    DATA, DELIVERY, LOCK, PROJECT, REMOVING, VolumeStepError,
    copies::{clear, create_dir, initialize, remove_durably, rename_durably, sync_entry},
    host_directories::directory_name,
    link, local, locked, put_back,
    record::Record,
    removal_mark, remove_copies, standalone_mark, unwritten,
};
use proto::model::{Timestamp, host_path::is_host_path, retired::Reason};
use replication_core::messages::Location;
use std::{
    fs::{self, File, TryLockError},
    io::{self, Write},
    os::unix::fs::symlink,
    path::Path,
};
use tracing::{info, warn};
use worker_files::remove_tree;

const HOST_PATH: &str = ".path";
const NEW_HOST_PATH: &str = ".path.new";

impl Store {
    /// Returns what a volume's `_data` is; `None` while a removal or a replacement may still be undone.
    pub(super) fn location(&self, name: &str) -> Result<Option<Location>, Error> {
        if let Some(location) = self.classify(name)? {
            return Ok(Some(location));
        }
        let dir = self.volumes.directory_of(name);
        let lock = optional(File::open(dir.join(LOCK)))?;
        match lock.as_ref().map(File::try_lock_shared) {
            Some(Err(TryLockError::WouldBlock)) => return Ok(None),
            Some(Err(TryLockError::Error(error))) => return Err(error.into()),
            Some(Ok(())) | None => {}
        }
        if let Some(location) = self.classify(name)? {
            return Ok(Some(location));
        }
        if exists(&dir.join(REMOVING))? && Record::stored(&dir)?.is_some() {
            return Ok(None);
        }
        if self.is_own_link(name, REMOVING)? {
            // The daemon crashed after the removal became final.
            removal_mark::set(&dir)?;
            remove_durably(&dir.join(REMOVING))?;
        }
        Ok(Some(Location::Missing))
    }

    /// Returns what a volume's `_data` is, if it exists.
    pub(super) fn classify(&self, name: &str) -> Result<Option<Location>, Error> {
        let data = self.volumes.directory_of(name).join(DATA);
        // One system call, because a removal may rename it back and forth.
        match optional(fs::read_link(&data)) {
            Ok(None) => Ok(None),
            Ok(Some(target)) if target == self.link_target(name) => Ok(Some(Location::Device)),
            Ok(Some(_)) if link::is_link(&data) => Err(Error::OtherGroup),
            Ok(Some(_)) => Err(VolumeStepError::Relocated(name.to_owned()).into()),
            Err(error) if error.kind() == io::ErrorKind::InvalidInput => Ok(Some(Location::Directory)),
            Err(error) => Err(error.into()),
        }
    }

    fn is_own_link(&self, name: &str, entry: &str) -> io::Result<bool> {
        match optional(fs::read_link(self.volumes.directory_of(name).join(entry))) {
            Err(error) if error.kind() == io::ErrorKind::InvalidInput => Ok(false),
            target => Ok(target? == Some(self.link_target(name))),
        }
    }

    /// Whether a name is that of an existing host path.
    pub(super) fn is_on_host(&self, name: &str) -> io::Result<bool> {
        Ok(is_host_path(name) && self.volumes.effective_path(name).try_exists()?)
    }

    /// Makes the absence of a link durable. Fails if the link has merely vanished, which must not delete both copies of the data.
    pub(super) fn confirm_unlinked(&self, name: &str) -> Result<(), Error> {
        let dir = self.volumes.directory_of(name);
        let data = dir.join(DATA);
        if !removal_mark::is_set(&dir) && !exists(&data)? && exists(&self.on_device(name))? {
            return Err(Error::LinkDeleted { target: self.link_target(name), link: data });
        }
        optional(sync_entry(&data))?;
        Ok(())
    }

    /// Links a volume after a promotion, and keeps any other data of that name.
    pub(super) fn link(&self, name: &str) -> Result<(), Error> {
        if self.classify(name)? == Some(Location::Device) {
            return Ok(());
        }
        let (dir, labels) = (self.volumes.directory_of(name), Record::read(&self.on_device(name))?.labels);
        let data = dir.join(DATA);
        if local::leaves_mount(&self.volumes.named, Path::new(&directory_name(name))) {
            return Err(VolumeStepError::Relocated(name.to_owned()).into());
        }
        create_dir(&dir, 0o711)?;
        {
            let _lock = locked(&dir)?;
            put_back(&dir)?;
            match self.classify(name)? {
                Some(Location::Device) => return Ok(()),
                Some(_) if self.is_disposable(&dir).unwrap_or(false) => fs::remove_dir(&data)?,
                Some(_) | None => {}
            }
        }
        let kept_as = Reason::Diverged.name(name, Timestamp(jiff::Timestamp::now().as_millisecond()));
        // A container that runs on the old directory follows the rename, and must not prevent a failover.
        if self.copies.retire(name, &kept_as, &|| Ok(()))? {
            warn!(volume = name, kept_as, "local volume replaced by the replicated one");
        }
        let _lock = locked(&dir)?;
        if exists(&data)? {
            return Err(VolumeStepError::Exists(name.to_owned()).into());
        }
        initialize(&dir, labels)?;
        record_host_path(&dir, name)?;
        symlink(self.link_target(name), &data)?;
        sync_entry(&data)?;
        info!(volume = name, group = %self.group, "replicated volume linked");
        Ok(())
    }

    /// Whether a volume is plain, empty and unused.
    fn is_disposable(&self, dir: &Path) -> io::Result<bool> {
        let record = Record::read(dir)?;
        Ok(record.device.is_none()
            && record.plugin.is_none()
            && local::is_empty(&dir.join(DATA))?
            && !exists(&dir.join(PROJECT))?
            && users::find(dir, &self.containers)?.is_empty())
    }

    /// Runs the steps that follow the creation of a link. Idempotent, and needs no disk space the second time.
    pub(super) fn complete_link(&self, name: &str) -> io::Result<()> {
        let dir = self.volumes.directory_of(name);
        let _lock = locked(&dir)?;
        if !self.is_own_link(name, DATA)? {
            return Ok(());
        }
        sync_entry(&dir.join(DATA)).and_then(|()| sync_entry(&dir))?;
        let record = Record::read(&dir)?;
        if Record::stored(&dir)?.as_ref() != Some(&record) {
            record.replace(&dir)?;
        }
        if is_host_path(name) {
            self.volumes.retire_path(name)?;
        }
        standalone_mark::clear(&dir).and_then(|()| removal_mark::clear(&dir))?;
        remove_content_records(&dir)?;
        sync_entry(&dir.join(DATA))
    }

    /// Removes all links, even after a failure with one of them, and the local staging directories.
    pub(super) fn unlink_all(&self) -> io::Result<()> {
        let mut result = Ok(());
        for name in subdirectories(&self.volumes.named)? {
            result = result.and(self.unlink(&name));
        }
        result.and_then(|()| remove_tree(&self.staging_root(Location::Directory)))
    }

    fn unlink(&self, name: &str) -> io::Result<()> {
        let has_link = || -> io::Result<bool> {
            // A rejected removal renames the link back and forth.
            for entry in [DATA, REMOVING, DATA] {
                if self.is_own_link(name, entry)? {
                    return Ok(true);
                }
            }
            Ok(false)
        };
        if !has_link()? {
            return Ok(());
        }
        let dir = self.volumes.directory_of(name);
        let _lock = locked(&dir)?;
        if !has_link()? {
            return Ok(());
        }
        if let Some(path) = optional(fs::read_to_string(dir.join(HOST_PATH)))? {
            self.volumes.retire_path(&path)?;
        }
        // The link goes last, so that a repetition finds the volume.
        removal_mark::clear(&dir).and_then(|()| remove_copies(&dir))?;
        link::remove(&dir.join(REMOVING))?;
        remove_durably(&dir.join(DATA))?;
        clear(&dir).and_then(|()| Record::remove(&dir))?;
        info!(volume = name, group = %self.group, "replicated volume unlinked");
        sync_entry(&dir.join(DATA))
    }
}

/// Stores the name of a host path before it is linked, so that an unlink can retire it after any crash.
pub(super) fn record_host_path(dir: &Path, name: &str) -> io::Result<()> {
    if !is_host_path(name) {
        return Ok(());
    }
    let mut file = File::create(dir.join(NEW_HOST_PATH))?;
    file.write_all(name.as_bytes())?;
    file.sync_all()?;
    rename_durably(&dir.join(NEW_HOST_PATH), &dir.join(HOST_PATH))
}

/// Removes the local files of a linked volume whose current versions are on the device.
pub(super) fn remove_content_records(dir: &Path) -> io::Result<()> {
    remove_tree(&dir.join(PROJECT)).and_then(|()| remove_tree(&dir.join(DELIVERY)))?;
    remove_durably(&dir.join(unwritten::FILE))
}

fn exists(path: &Path) -> io::Result<bool> {
    Ok(optional(fs::symlink_metadata(path))?.is_some())
}

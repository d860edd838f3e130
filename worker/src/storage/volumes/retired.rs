//! The expiry of [retired copies](proto::model::retired). All functions block.
//!
//! A copy expires only if it has the mark. Those from before 0.5 lack it, and a container that mounts a copy removes it.

use super::{
    DATA, MAKING, NamedVolumeError, Volumes,
    copies::{MIRROR_STATE, initialize, labels_with_owner, remove_durably, rename_durably},
    link, locked, sync,
};
use crate::storage::disks::read_disk;
use proto::model::{
    Timestamp,
    retired::{RETENTION, Reason, Retired},
};
use std::{
    fs::{self, File},
    io,
    os::unix::fs::DirBuilderExt,
    path::{Path, PathBuf},
    time::SystemTime,
};
use worker_core::disk::spare_bytes;
use worker_files::{
    disk_usage,
    mirror::{Mirror, Pass},
    remove_tree,
};

/// An empty file. Its modification time is when the copy was retired.
pub(super) const FILE: &str = ".retired";

/// Starts the retention period of the copy `name` in a directory, if copies of its kind expire.
pub(super) fn mark(dir: &Path, name: &str) -> io::Result<()> {
    match Retired::parse(name) {
        Some(retired) if retired.reason.expires() => File::create(dir.join(FILE)).map(drop),
        _ => Ok(()),
    }
}

/// Keeps the copy in a directory until a user removes it.
pub(super) fn unmark(dir: &Path) -> io::Result<()> {
    remove_durably(&dir.join(FILE))
}

impl Volumes {
    /// Turns the contents of a removed volume, which are at `data` in its directory, into a retired copy.
    pub(super) fn retire_removed(&self, name: &str, data: &Path) -> io::Result<()> {
        if !link::is_link(data) {
            return self.rename_into_retired(name, data);
        }
        // A replicated device is deleted with its last volume.
        let scratch = data.with_file_name(MAKING);
        remove_tree(&scratch)?;
        let retired = self
            .copy_off_device(&link::resolve(data), &scratch)
            .and_then(|copy| self.rename_into_retired(name, &copy));
        retired.and(remove_tree(&scratch))
    }

    /// Copies a directory into a new scratch directory, and returns the copy.
    fn copy_off_device(&self, source: &Path, scratch: &Path) -> io::Result<PathBuf> {
        if disk_usage(source)? >= spare_bytes(read_disk(&self.named)?) {
            return Err(io::ErrorKind::StorageFull.into());
        }
        let copy = scratch.join(DATA);
        fs::DirBuilder::new().recursive(true).mode(0o700).create(&copy)?;
        let pass = Pass { is_live: false, deadline: None, is_cancelled: &|| false, progress: &|_| {} };
        Mirror::default()
            .pass(source, &copy, &scratch.join(MIRROR_STATE), &pass)
            .map_err(io::Error::other)?;
        sync(&copy).map(|()| copy)
    }

    fn rename_into_retired(&self, name: &str, data: &Path) -> io::Result<()> {
        let retired = Reason::Removed.name(name, Timestamp(jiff::Timestamp::now().as_millisecond()));
        let dir = self.named.join(&retired);
        super::copies::create_dir(&dir, 0o711).map_err(io::Error::other)?;
        let _lock = locked(&dir)?;
        initialize(&dir, labels_with_owner(&self.directory_of(name))?)?;
        mark(&dir, &retired)?;
        rename_durably(data, &dir.join(DATA))
    }

    /// Returns when a retired copy expires, if it does.
    pub(crate) fn expiry(&self, name: &str) -> Option<SystemTime> {
        Retired::parse(name)?;
        Some(fs::metadata(self.named.join(name).join(FILE)).ok()?.modified().ok()? + RETENTION)
    }

    /// Deletes the expired copies, and while `is_full` also others, the oldest first. Returns their names.
    ///
    /// The leader expires moved copies, because only it knows whether the volume's new node is up. Nothing is deleted during a
    /// restore or move, which may be reading a copy, or be what fills the disk.
    pub(crate) fn delete_retired(
        &self,
        now: SystemTime,
        is_full: &dyn Fn() -> bool,
        obstacle: &dyn Fn(&str) -> Option<String>,
    ) -> Result<Vec<String>, NamedVolumeError> {
        let names = super::copies::entries(&self.named).into_iter();
        let mut marked = Vec::from_iter(names.filter_map(|name| Some((self.expiry(&name)?, name))));
        marked.sort();
        let mut deleted = Vec::new();
        for (expiry, name) in marked {
            let is_moved = Retired::parse(&name).is_some_and(|it| it.reason == Reason::Moved);
            if (expiry <= now && !is_moved || is_full()) && !self.is_staging() {
                match self.remove_named(&name, &|| obstacle(&name)) {
                    Ok(_) => deleted.push(name),
                    Err(NamedVolumeError::NotFound(_) | NamedVolumeError::Needed { .. }) => {}
                    Err(error) => return Err(error),
                }
            }
        }
        Ok(deleted)
    }
}

#[cfg(test)]
mod tests {
    use super::{
        super::{NamedVolumes, Origin},
        *,
    };
    use proto::model::VolumeOptions;

    /// Removes a service's volume that has data, and returns the name of its retired copy.
    fn removed(volumes: &Volumes, name: &str) -> String {
        let origin = Origin { layers: &[], target: "/" };
        let options = VolumeOptions { no_copy: true, is_local: true, ..Default::default() };
        fs::write(volumes.named(name, origin, &options).unwrap().data.join("rows"), name).unwrap();
        assert_eq!(volumes.remove_named(name, &|| None).unwrap(), 0);
        let mut names = volumes.list_named().unwrap().into_iter().map(|volume| volume.name);
        names.find(|it| Retired::parse(it).is_some_and(|it| it.is_of(name))).unwrap()
    }

    #[test]
    fn a_removed_volume_stays_for_the_retention_period_unless_the_disk_is_full() {
        let dir = tempfile::tempdir().unwrap();
        let (volumes, now) = (Volumes::new(dir.path()), SystemTime::now());
        let delete = |at, is_full: bool| volumes.delete_retired(at, &|| is_full, &|_| None).unwrap();
        let retired = removed(&volumes, "db");
        assert_eq!(fs::read_to_string(volumes.named.join(&retired).join("_data/rows")).unwrap(), "db");
        assert!(delete(now + RETENTION / 2, false).is_empty());
        assert_eq!(delete(now + RETENTION * 2, false), [retired]);
        let retired = removed(&volumes, "uploads");
        assert_eq!(delete(now, true), [retired]);
        assert_eq!(volumes.list_named().unwrap(), []);
    }

    #[test]
    fn a_copy_stays_while_it_may_be_undeleted() {
        let dir = tempfile::tempdir().unwrap();
        let volumes = Volumes::new(dir.path());
        removed(&volumes, "db");
        fs::create_dir_all(volumes.named.join(".staging/operation/db")).unwrap();
        assert!(volumes.delete_retired(SystemTime::now(), &|| true, &|_| None).unwrap().is_empty());
    }

    #[test]
    fn a_copy_that_a_container_has_mounted_never_expires() {
        let dir = tempfile::tempdir().unwrap();
        let volumes = Volumes::new(dir.path());
        let retired = removed(&volumes, "db");
        NamedVolumes(volumes.clone()).create(&retired, &VolumeOptions::default()).unwrap();
        assert!(
            volumes
                .delete_retired(SystemTime::now() + RETENTION * 2, &|| true, &|_| None)
                .unwrap()
                .is_empty()
        );
    }
}

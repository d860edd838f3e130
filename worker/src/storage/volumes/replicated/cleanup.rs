//! Deletes unused staging directories, and the data of volumes that have left the group.
//!
//! A directory is first renamed, so that a thread can delete it while its name is used again.

use super::{Reconciler, STAGING, optional, subdirectories};
use crate::storage::volumes::{DATA, copies::sync_entry, host_directories::directory_name};
use replication_core::{group::Group, messages::Location};
use std::{fs, io, os::unix::fs::MetadataExt, path::Path, thread, time::Duration};
use tracing::{info, warn};
use worker_files::remove_tree;

const TRASH_PREFIX: &str = ".trash-";
const RETRY_DELAY: Duration = Duration::from_secs(60);

impl Reconciler {
    pub(super) fn clean_up(&mut self, group: &Group) -> io::Result<()> {
        if self.deletion.as_ref().is_some_and(|thread| !thread.is_finished()) {
            return Ok(());
        }
        let mut unused = Vec::new();
        for side in [Location::Device, Location::Directory] {
            let root = self.store.staging_root(side);
            for entry in subdirectories(&root)? {
                let mut active = self.converters.iter().filter(|(_, it)| it.destination() == Some(side));
                if !active.any(|(name, _)| directory_name(name) == entry) {
                    unused.push((root.clone(), entry));
                }
            }
        }
        for entry in subdirectories(&self.store.mount())? {
            let is_kept = [STAGING, "lost+found"].contains(&entry.as_str())
                || group.volumes.keys().any(|name| directory_name(name) == entry);
            if !is_kept
                && matches!(self.store.location(&entry), Ok(Some(Location::Missing | Location::Directory)))
            {
                info!(volume = entry, group = %group.id, "deleting volume from the replicated device");
                unused.push((self.store.mount(), entry));
            }
        }
        let mut trash = Vec::new();
        for (parent, entry) in unused {
            // A power failure must not revert the switch or the removal that made it unused.
            optional(sync_entry(&self.store.volumes.directory_of(&entry).join(DATA)))?;
            let path = parent.join(entry);
            let renamed = parent.join(format!("{TRASH_PREFIX}{}", fs::metadata(&path)?.ino()));
            fs::rename(path, &renamed)?;
            trash.push(renamed);
        }
        if !trash.is_empty() {
            self.deletion =
                Some(thread::Builder::new().spawn(move || trash.iter().for_each(|path| delete(path)))?);
        }
        Ok(())
    }
}

fn delete(path: &Path) {
    if let Err(error) = remove_tree(path) {
        warn!(path = %path.display(), %error, "cannot delete an unused copy of a volume");
        thread::sleep(RETRY_DELAY);
    }
}

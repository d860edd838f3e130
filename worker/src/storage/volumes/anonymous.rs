//! Anonymous volumes of standalone containers: named volumes whose names derive from the container's ID.

use super::{DATA, NamedVolumeError, NamedVolumes, Volumes, record::Record, standalone_mark, sync};
use crate::ledger::Ledger;
use proto::{
    error_chain::{Chain, full_chain},
    model::{Mount, MountKind, Task, TaskId, mount_options::ANONYMOUS_LABEL},
};
use std::{
    fs, io,
    os::unix::fs::{DirBuilderExt, symlink},
    path::{Path, PathBuf},
    sync::{Mutex, PoisonError},
};
use tracing::warn;
use worker_core::volumes::{anonymous_name, uses_volume, with_anonymous_names};

/// Serializes migrations, which the agent's start and a container's start may both attempt.
static MIGRATION: Mutex<()> = Mutex::new(());

/// A failure to move a container's anonymous volumes to the named ones.
#[derive(Debug, thiserror::Error)]
#[error(
    "cannot move the container's anonymous volumes out of `{path}`: check that the data directory is \
     writable and on one file system"
)]
pub struct KeepError {
    /// The directory that holds them.
    path: PathBuf,
    /// The cause.
    #[source]
    source: io::Error,
}

impl Volumes {
    /// Moves the volumes that 0.1 created for a standalone container in `task-volumes` to their names.
    /// Idempotent, and safe while the container runs. Blocking.
    pub(crate) fn keep_of_task(&self, task: TaskId) -> Result<(), KeepError> {
        let path = self.anonymous_dir(task);
        self.migrate_all(task, &path).map_err(|source| KeepError { path, source })
    }

    fn migrate_all(&self, task: TaskId, dir: &Path) -> io::Result<()> {
        let entries = match fs::read_dir(dir) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
            entries => entries?,
        };
        let _migration = MIGRATION.lock().unwrap_or_else(PoisonError::into_inner);
        for entry in entries {
            let volume = entry?.path();
            let index = volume.file_name().and_then(|name| name.to_str()?.parse::<usize>().ok());
            // A volume without `_data` was never completed, so it was never mounted.
            if let Some(index) = index
                && !volume.is_symlink()
                && volume.join(DATA).is_dir()
            {
                self.migrate(&volume, &anonymous_name(task, index))?;
            }
        }
        Ok(())
    }

    fn migrate(&self, volume: &Path, name: &str) -> io::Result<()> {
        let mut record = Record::read(volume)?;
        record.labels.insert(ANONYMOUS_LABEL.to_owned(), String::new());
        record.replace(volume)?;
        standalone_mark::set(volume)?;
        fs::DirBuilder::new().recursive(true).mode(0o711).create(&self.named)?;
        fs::rename(volume, self.named.join(name))?;
        // The container's stored runtime configuration has the old path.
        symlink(Path::new("../../volumes").join(name), volume)?;
        sync(&self.named)
    }

    /// Removes the anonymous volumes of an exited standalone container, including those from `--volumes-from`, unless
    /// another container uses them or a service has. Logs its failures. Blocking.
    pub(crate) fn remove_anonymous(&self, task: &Task, ledger: &Ledger) {
        if let Err(error) = self.keep_of_task(task.id) {
            warn!(task = %task.id, error = %Chain(&error), "cannot remove anonymous volumes");
        }
        let volumes = NamedVolumes(self.clone());
        // The last one first, so that `mounted_by` finds the remaining ones after a crash.
        for (name, mount) in self.mounted_by(task).into_iter().rev() {
            if !is_anonymous(mount.as_ref()) || !standalone_mark::is_set(&self.named.join(&name)) {
                continue;
            }
            let other_user = || match ledger.tasks() {
                Ok(tasks) => {
                    let other = tasks.iter().find(|other| other.id != task.id && uses_volume(other, &name));
                    other.map(|other| format!("it is in use by container {}", other.id))
                }
                Err(error) => Some(full_chain(&error)),
            };
            match volumes.remove(&name, &other_user) {
                Ok(_) | Err(NamedVolumeError::Needed { .. } | NamedVolumeError::NotFound(_)) => {}
                Err(error) => warn!(volume = %name, error = %Chain(&error), "cannot remove anonymous volume"),
            }
        }
    }

    /// Returns the names of a standalone container's volumes, each with its mount unless the image declares it.
    pub(super) fn mounted_by(&self, task: &Task) -> Vec<(String, Option<Mount>)> {
        let requested = with_anonymous_names(task.id, task.spec.task.container.mounts.iter().cloned());
        // The volumes that the image declares have the indexes after those of the spec.
        let declared = (requested.len()..).map(|index| anonymous_name(task.id, index));
        let declared = declared.take_while(|name| self.named.join(name).join(DATA).is_dir());
        let named = |mount: Mount| match &mount.kind {
            MountKind::Volume { name: Some(name), .. } => Some((name.clone(), Some(mount.clone()))),
            _ => None,
        };
        requested.into_iter().filter_map(named).chain(declared.map(|name| (name, None))).collect()
    }
}

/// Whether a container got a volume without naming it. `None` is a volume that its image declares.
fn is_anonymous(mount: Option<&Mount>) -> bool {
    mount.is_none_or(|mount| {
        matches!(&mount.kind, MountKind::Volume { options, .. } if options.labels.contains_key(ANONYMOUS_LABEL))
    })
}

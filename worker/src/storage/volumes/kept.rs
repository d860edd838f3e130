//! Volumes without a name that outlive their container: they get one, and docker's label for such.

use super::{DATA, Volumes, record::Record};
use proto::model::{TaskId, mount_options::ANONYMOUS_LABEL};
use std::{
    fs, io,
    os::unix::fs::DirBuilderExt,
    path::{Path, PathBuf},
};

/// Why a container's volumes without a name can't outlive it.
#[derive(Debug, thiserror::Error)]
#[error(
    "cannot keep the container's anonymous volumes in `{path}`: copy the data you need, then remove the \
     container with --volumes"
)]
pub struct KeepError {
    /// Where they are.
    path: PathBuf,
    /// Why.
    #[source]
    source: io::Error,
}

impl Volumes {
    /// Has the volumes of a task's own be named volumes from now on. Waits for the disk.
    pub(crate) fn keep_of_task(&self, task: TaskId) -> Result<(), KeepError> {
        let path = self.of_tasks.join(task.to_string());
        self.keep_below(&path).map_err(|source| KeepError { path, source })
    }

    fn keep_below(&self, folder: &Path) -> io::Result<()> {
        let volumes = match fs::read_dir(folder) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
            volumes => volumes?,
        };
        for volume in volumes {
            let volume = volume?.path();
            // One that was never whole was never anybody's.
            if volume.join(DATA).is_dir() {
                self.keep(&volume)?;
            }
        }
        Ok(())
    }

    fn keep(&self, volume: &Path) -> io::Result<()> {
        let mut record = Record::read(volume)?;
        record.labels.insert(ANONYMOUS_LABEL.to_owned(), String::new());
        record.replace(volume)?;
        fs::DirBuilder::new().recursive(true).mode(0o711).create(&self.named)?;
        fs::rename(volume, self.named.join(random_name()?))
    }
}

/// 64 hex digits, as docker has it.
fn random_name() -> io::Result<String> {
    let mut halves = [[0; 16]; 2];
    for half in &mut halves {
        getrandom::fill(half).map_err(|error| io::Error::other(error.to_string()))?;
    }
    let [one, other] = halves.map(u128::from_ne_bytes);
    Ok(format!("{one:032x}{other:032x}"))
}

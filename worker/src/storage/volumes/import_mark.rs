//! Marks the volumes that an import filled, so that a cluster prefers them to leftover copies, even one that the node
//! joins later.

use serde::{Deserialize, Serialize};
use std::{
    fs::{self},
    io::{self},
    path::Path,
    time::UNIX_EPOCH,
};

const FILE: &str = "import.json";

/// The last import into a volume. This is a stored format.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct ImportMark {
    /// Unix time in milliseconds.
    pub at: i64,
    /// The owner.
    pub stack: Option<String>,
}

impl ImportMark {
    /// Atomically marks the volume in a directory as imported now.
    pub fn write(volume: &Path, stack: Option<&str>) -> io::Result<()> {
        let at = i64::try_from(UNIX_EPOCH.elapsed().unwrap_or_default().as_millis()).unwrap_or(i64::MAX);
        proto::whole_file::write(
            &volume.join(FILE),
            &serde_json::to_vec(&Self { at, stack: stack.map(str::to_owned) })?,
        )
    }

    /// Returns the mark of the volume in a directory, if it has a readable one.
    pub fn read(volume: &Path) -> Option<Self> {
        serde_json::from_slice(&fs::read(volume.join(FILE)).ok()?).ok()
    }

    /// Removes the mark, if there is one.
    pub fn remove(volume: &Path) -> io::Result<()> {
        match fs::remove_file(volume.join(FILE)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            removed => removed,
        }
    }
}

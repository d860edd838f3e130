//! What was said of a volume when it was made, in a file beside its content.

use super::{DATA, host_directories::MOVED_FROM_LABEL, link};
use proto::model::{VolumeDevice, VolumeOptions, VolumePlugin, project_files::DIGEST_LABEL};
use serde::{Deserialize, Serialize};
use std::{
    collections::BTreeMap,
    fs::{self},
    io::{self},
    path::Path,
    time::SystemTime,
};

const FILE: &str = "volume.json";

/// What was said of a volume.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub(super) struct Record {
    pub labels: BTreeMap<String, String>,
    /// What it shows instead of its folder.
    pub device: Option<VolumeDevice>,
    /// Whose it is, if not the node's own.
    #[serde(default)]
    pub plugin: Option<VolumePlugin>,
}

impl Record {
    pub fn of(options: &VolumeOptions) -> Self {
        let mut labels = options.labels.clone();
        // It would be stale after the next deployment.
        labels.remove(DIGEST_LABEL);
        Self { labels, device: options.device.clone(), plugin: options.plugin.clone() }
    }

    /// Reads the record of a volume; one without a record is a plain folder.
    pub fn read(folder: &Path) -> io::Result<Self> {
        let mut record = Self::stored(folder)?.unwrap_or_default();
        // A link to a replicated device replaces a bound directory atomically. The file follows later.
        if let Some(path) = record.host_directory().map(str::to_owned)
            && link::is_link(&folder.join(DATA))
        {
            record.labels.insert(MOVED_FROM_LABEL.to_owned(), path);
            record.device = None;
        }
        Ok(record)
    }

    /// Returns the contents of the file, if it exists.
    pub fn stored(folder: &Path) -> io::Result<Option<Self>> {
        match fs::read(folder.join(FILE)) {
            Ok(bytes) => Ok(Some(serde_json::from_slice(&bytes)?)),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Writes it in the place of what an attempt before left.
    pub fn write(&self, folder: &Path) -> io::Result<()> {
        fs::write(folder.join(FILE), serde_json::to_vec(self)?)
    }

    /// Writes it in the place of one that is there, whole or not at all.
    pub fn replace(&self, folder: &Path) -> io::Result<()> {
        proto::whole_file::write(&folder.join(FILE), &serde_json::to_vec(self)?)
    }

    /// When it was written, if there is one.
    pub fn written_at(folder: &Path) -> Option<SystemTime> {
        fs::metadata(folder.join(FILE)).and_then(|found| found.modified()).ok()
    }

    /// Removes it, if there is one.
    pub fn remove(folder: &Path) -> io::Result<()> {
        match fs::remove_file(folder.join(FILE)) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
            _ => Ok(()),
        }
    }

    /// Returns the host directory that the volume binds.
    pub fn host_directory(&self) -> Option<&str> {
        self.device.as_ref()?.host_directory()
    }

    /// What the volume is, for people: also for those who may not log in to its server.
    pub fn shown(&self) -> String {
        match (&self.device, &self.plugin) {
            (_, Some(plugin)) => format!("a volume of plugin {}", plugin.name),
            (None, None) => "a local directory".to_owned(),
            (Some(device), None) => {
                let VolumeDevice { kind, source, options } = device.without_passwords();
                format!("type={kind}, device={source}, o={options}")
            }
        }
    }
}

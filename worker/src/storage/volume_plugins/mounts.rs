//! Records the Mount requests of each task on disk, so that each gets one Unmount even if the daemon restarts.

use super::{
    FindError, LONG_TIMEOUT, PluginError, SHORT_TIMEOUT, VolumePlugins,
    client::{Address, post_tracked},
    confirmed, decode,
    record_lock::RecordLock,
};
use proto::{error_chain::Chain, model::TaskId};
use serde::{Deserialize, Serialize};
use serde_json::json;
use std::{
    collections::BTreeSet,
    fs, io,
    path::{Path, PathBuf},
    time::Duration,
};
use tracing::{debug, warn};
use worker_runtime::Beneath;

const GOES_ON: &str = "json";
const IS_OVER: &str = "over";
const MOUNT: &str = "/VolumeDriver.Mount";
const UNMOUNT: &str = "/VolumeDriver.Unmount";
/// How long an Unmount waits for a connection before it is left to the retry loop. It delays the report of a task's exit.
const UNMOUNT_CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// A volume that a plugin has mounted for a task.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Mounted {
    plugin: String,
    volume: String,
    /// Whether the plugin was installed here, and not started by others.
    #[serde(default)]
    is_own: bool,
}

impl VolumePlugins {
    /// Has a plugin mount a volume for a task, and returns its location on the node.
    pub(crate) fn mount(&self, task: TaskId, plugin: &str, volume: &str) -> Result<Beneath, PluginError> {
        let address = self.folders.find(plugin)?;
        let path = self.mounts.join(format!("{task}.{GOES_ON}"));
        let _lock = RecordLock::acquire(&path);
        let failed = |source| PluginError::Record { path: path.clone(), source };
        let before = read(&path).map_err(failed)?;
        let is_own = matches!(address, Address::Own(_));
        let mut after = before.clone();
        after.push(Mounted { plugin: plugin.to_owned(), volume: volume.to_owned(), is_own });
        let about = json!({ "Name": volume, "ID": task.to_string() });
        let mut unrecorded = None;
        let outcome = post_tracked(&address, MOUNT, &about, (LONG_TIMEOUT, LONG_TIMEOUT), || {
            unrecorded = fs::create_dir_all(&self.mounts).and_then(|()| write(&path, &after)).err();
            unrecorded.as_ref().map_or(Ok(()), |error| Err(error.kind().into()))
        });
        if let Some(source) = unrecorded {
            return Err(failed(source));
        }
        // Without a response the entry stays: the plugin may have mounted the volume.
        let response = decode(plugin, MOUNT, outcome)?;
        let answer = match confirmed(plugin, "mount", volume, response) {
            Ok(answer) => answer,
            Err(rejected) => {
                write(&path, &before).map_err(failed)?;
                return Err(rejected);
            }
        };
        match answer.mountpoint.as_str() {
            "" => Err(PluginError::NoPath { plugin: plugin.to_owned(), volume: volume.to_owned() }),
            path => self.folders.on_node(plugin, Path::new(path))?.ok_or_else(|| PluginError::Unseen {
                plugin: plugin.to_owned(),
                volume: volume.to_owned(),
                path: path.into(),
            }),
        }
    }

    /// Names the tasks that have volumes of a plugin, as far as that can be read.
    pub(crate) fn users(&self, plugin: &str) -> Vec<String> {
        let paths = fs::read_dir(&self.mounts).into_iter().flatten().flatten().map(|entry| entry.path());
        let goes_on = paths.filter(|path| path.extension().is_some_and(|ending| ending == GOES_ON));
        let has = |path: &PathBuf| {
            read(path).is_ok_and(|mounted| mounted.iter().any(|mounted| mounted.plugin == plugin))
        };
        let task = |path: PathBuf| format!("task {}", path.file_stem().unwrap_or_default().to_string_lossy());
        goes_on.filter(has).map(task).collect()
    }

    /// Unmounts a task's volumes. Plugins that cannot be reached are retried in the background.
    pub(crate) fn give_back(&self, task: TaskId) -> Result<(), PluginError> {
        let path = self.mounts.join(format!("{task}.{GOES_ON}"));
        if !path.exists() {
            return Ok(());
        }
        self.unmount_all(task)
    }

    /// Like [`Self::give_back`], and also sends the Unmount requests that await a retry. A task that is prepared again does
    /// this first, since they have the ID of its next Mount.
    pub(crate) fn unmount_all(&self, task: TaskId) -> Result<(), PluginError> {
        let path = self.mounts.join(format!("{task}.{GOES_ON}"));
        let (over, id) = (path.with_extension(IS_OVER), task.to_string());
        let _lock = RecordLock::acquire(&path);
        let unmounted = self.unmount(&id, &over).and_then(|()| match fs::rename(&path, &over) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            Err(source) => Err(PluginError::Record { path, source }),
            Ok(()) => self.unmount(&id, &over),
        });
        unmounted.inspect_err(|_| self.owed.notify_one())
    }

    /// Notes that all but some tasks are over; [`VolumePlugins::watch`] tells the plugins, which may not run yet.
    pub(crate) fn keep(&self, tasks: &BTreeSet<TaskId>) -> Result<(), PluginError> {
        for entry in fs::read_dir(&self.mounts).into_iter().flatten().flatten() {
            let path = entry.path();
            let task: Option<TaskId> = path.file_stem().and_then(|name| name.to_str()?.parse().ok());
            let goes_on = path.extension().is_some_and(|ending| ending == GOES_ON);
            if goes_on && task.is_some_and(|task| !tasks.contains(&task)) {
                fs::rename(&path, path.with_extension(IS_OVER))
                    .map_err(|source| PluginError::Record { path, source })?;
                self.owed.notify_one();
            }
        }
        Ok(())
    }

    /// Tells them of tasks that were over while they did not answer; says whether all know it now.
    pub(super) fn give_back_rest(&self) -> bool {
        let mut all_know = true;
        for entry in fs::read_dir(&self.mounts).into_iter().flatten().flatten() {
            let path = entry.path();
            if path.extension().is_some_and(|ending| ending == IS_OVER) {
                let task = path.file_stem().unwrap_or_default().to_string_lossy().into_owned();
                let _lock = RecordLock::acquire(&path);
                if let Err(error) = self.unmount(&task, &path) {
                    debug!(task, error = %Chain(&error), "cannot unmount task's plugin volume; retrying later");
                    all_know = false;
                }
            }
        }
        all_know
    }

    /// Sends an Unmount for each entry of a record, whose lock the caller holds. Entries stay only if nothing was sent.
    fn unmount(&self, task: &str, record: &Path) -> Result<(), PluginError> {
        if !record.exists() {
            return Ok(());
        }
        let failed = |source| PluginError::Record { path: record.to_owned(), source };
        let entries = read(record).map_err(failed)?;
        let (mut left, mut fault) = (Vec::new(), None);
        for (index, mounted) in entries.iter().enumerate() {
            let mut is_sent = false;
            let strike_out = || {
                is_sent = true;
                // A full disk must not keep the volume mounted. The record is written again or removed below.
                let _ = write(record, &[&left[..], &entries[index + 1..]].concat());
            };
            match self.unmount_one(task, mounted, strike_out) {
                Ok(()) => {}
                Err(error) if is_sent => warn!(task, error = %Chain(&error), "a volume may stay mounted"),
                Err(error) => {
                    left.push(mounted.clone());
                    fault = Some(error);
                }
            }
        }
        write(record, &left).map_err(failed)?;
        fault.map_or(Ok(()), Err)
    }

    fn unmount_one(
        &self,
        task: &str,
        mounted: &Mounted,
        before_send: impl FnOnce(),
    ) -> Result<(), PluginError> {
        let Mounted { plugin, volume, is_own } = mounted;
        let address = match self.folders.find(plugin) {
            // It was removed, and its mounts with it.
            Err(FindError::None(_)) if *is_own => return Ok(()),
            found => found?,
        };
        let about = json!({ "Name": volume, "ID": task });
        let outcome =
            post_tracked(&address, UNMOUNT, &about, (UNMOUNT_CONNECT_TIMEOUT, SHORT_TIMEOUT), || {
                before_send();
                Ok(())
            });
        confirmed(plugin, "unmount", volume, decode(plugin, UNMOUNT, outcome)?).map(drop)
    }
}

fn read(path: &Path) -> io::Result<Vec<Mounted>> {
    match fs::read(path) {
        Ok(bytes) => Ok(serde_json::from_slice(&bytes)?),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
        Err(error) => Err(error),
    }
}

/// Replaces a record atomically, or removes it if it has no entries.
fn write(path: &Path, mounted: &[Mounted]) -> io::Result<()> {
    if mounted.is_empty() {
        return match fs::remove_file(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            removed => removed,
        };
    }
    let new = path.with_extension("new");
    fs::write(&new, serde_json::to_vec(mounted)?)?;
    fs::rename(new, path)
}

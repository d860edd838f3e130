//! What plugins have mounted for tasks, so that they are told when it is over, whatever happened to the daemon meanwhile.

use super::{FindError, PATIENCE, PluginError, SHORT_PATIENCE, VolumePlugins, client::Address, order};
use proto::{error_chain::Chain, model::TaskId};
use serde::{Deserialize, Serialize};
use serde_json::json;
use std::{
    collections::BTreeSet,
    fs, io,
    path::{Path, PathBuf},
};
use tracing::{debug, warn};
use worker_runtime::Beneath;

const GOES_ON: &str = "json";
const IS_OVER: &str = "over";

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
    /// Has a plugin mount a volume for a task; where it is then.
    pub(crate) fn mount(&self, task: TaskId, plugin: &str, volume: &str) -> Result<Beneath, PluginError> {
        let address = self.folders.find(plugin)?;
        // First, so that a crash leaves no mount that nobody knows of.
        let path = self.mounts.join(format!("{task}.{GOES_ON}"));
        let failed = |source| PluginError::Record { path: path.clone(), source };
        let mut mounted = read(&path).map_err(failed)?;
        let is_own = matches!(address, Address::Own(_));
        let new = Mounted { plugin: plugin.to_owned(), volume: volume.to_owned(), is_own };
        if !mounted.contains(&new) {
            mounted.push(new);
            fs::create_dir_all(&self.mounts).and_then(|()| write(&path, &mounted)).map_err(failed)?;
        }
        let about = json!({ "Name": volume, "ID": task.to_string() });
        let answer = order(plugin, &address, ("/VolumeDriver.Mount", "mount"), volume, &about, PATIENCE)?;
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

    /// Tells plugins that a task has their volumes no more. Those that don't answer are told later.
    pub(crate) fn give_back(&self, task: TaskId) -> Result<(), PluginError> {
        let path = self.mounts.join(format!("{task}.{GOES_ON}"));
        let over = path.with_extension(IS_OVER);
        match fs::rename(&path, &over) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            Err(source) => Err(PluginError::Record { path, source }),
            Ok(()) => self.unmount(&task.to_string(), &over).inspect_err(|_| self.owed.notify_one()),
        }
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
                if let Err(error) = self.unmount(&task, &path) {
                    debug!(task, error = %Chain(&error), "cannot unmount task's plugin volume; retrying later");
                    all_know = false;
                }
            }
        }
        all_know
    }

    fn unmount(&self, task: &str, record: &Path) -> Result<(), PluginError> {
        let failed = |source| PluginError::Record { path: record.to_owned(), source };
        let (mut left, mut fault) = (Vec::new(), None);
        for mounted in read(record).map_err(failed)? {
            match self.unmount_one(task, &mounted) {
                Ok(()) => {}
                // It knows nothing of it any more, or can't help it.
                Err(error @ PluginError::Refused { .. }) => {
                    warn!(task, error = %Chain(&error), "a volume may stay mounted")
                }
                Err(error) => {
                    left.push(mounted);
                    fault = Some(error);
                }
            }
        }
        if let Some(fault) = fault {
            write(record, &left).map_err(failed)?;
            return Err(fault);
        }
        fs::remove_file(record).map_err(failed)
    }

    fn unmount_one(&self, task: &str, mounted: &Mounted) -> Result<(), PluginError> {
        let Mounted { plugin, volume, is_own } = mounted;
        let address = match self.folders.find(plugin) {
            // It was removed, and whatever it knew with it.
            Err(FindError::None(_)) if *is_own => return Ok(()),
            found => found?,
        };
        let about = json!({ "Name": volume, "ID": task });
        order(plugin, &address, ("/VolumeDriver.Unmount", "unmount"), volume, &about, SHORT_PATIENCE)
            .map(drop)
    }
}

fn read(path: &Path) -> io::Result<Vec<Mounted>> {
    match fs::read(path) {
        Ok(bytes) => Ok(serde_json::from_slice(&bytes)?),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
        Err(error) => Err(error),
    }
}

/// Replaces a record as a whole.
fn write(path: &Path, mounted: &[Mounted]) -> io::Result<()> {
    let new = path.with_extension("new");
    fs::write(&new, serde_json::to_vec(mounted)?)?;
    fs::rename(new, path)
}

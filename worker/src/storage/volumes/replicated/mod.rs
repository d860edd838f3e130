//! Moves volumes to and from a replicated device, and links them. It runs in the keeper process, and shares only files and
//! their locks with the daemon. All functions block.
//!
//! ```text
//! <mount>/<name>/_data                       the volume's files; the directory appears complete, by a rename
//! <mount>/<name>/volume.json                 its labels; `.project`, `.delivery` and `.unwritten` are here too
//! <mount>/.staging/<name>                    the copy of an entering volume
//! <data>/volumes/<name>/_data                the link; creating or replacing it is the commit point of a conversion
//! <data>/volumes/<name>/.path                the host path that a linked directory stands for
//! <data>/volumes/.converting/<group>/<name>  the copy of a leaving volume, or the old files of one that has entered
//! ```

mod cleanup;
mod conversion;
mod copy;
mod links;
#[cfg(test)]
mod tests;
mod users;

use super::{DATA, VolumeCopies, VolumeStepError, Volumes, host_directories::directory_name};
use conversion::Converter;
use proto::error_chain::full_chain;
use replication_core::{
    group::{Conversion, DIRECTORY, Group, GroupId, MOUNT_POINT, Stage},
    messages::{self, Location, VolumeReport},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    fs, io,
    path::{Path, PathBuf},
    thread::JoinHandle,
    time::Instant,
};
use tracing::warn;
use worker_files::mirror::MirrorError;

const STAGING: &str = ".staging";
const CONVERTING: &str = ".converting";

/// Why a volume cannot be converted or linked. The leader names the volume and the node.
#[derive(Debug, thiserror::Error)]
enum Error {
    #[error("it is mounted by {0}: stop that, and the conversion continues")]
    InUse(String),
    #[error("not enough disk space for a copy of it: free some space on the node")]
    Full,
    #[error("its conversion was interrupted, and will start again")]
    Interrupted,
    #[error("it has moved as part of a parent directory: replicate that instead")]
    Nested,
    #[error("it is still linked to another replicated device: wait until the node has released that")]
    OtherGroup,
    #[error("this copy of the device does not contain it: run `shoal volume restore`")]
    NotOnDevice,
    #[error("its link was deleted, but its data is intact: run `ln -s {target} {link}` on the node")]
    LinkDeleted { target: PathBuf, link: PathBuf },
    #[error("cannot access its files")]
    Io(#[from] io::Error),
    #[error(transparent)]
    Mirror(#[from] MirrorError),
    #[error(transparent)]
    Step(#[from] VolumeStepError),
}

/// Returns the volumes in a data directory, as one replication group changes them. It needs no async runtime.
pub fn replicated_volumes(data_dir: &Path, group: GroupId) -> Box<dyn messages::Volumes> {
    Box::new(Reconciler::new(data_dir, group))
}

/// The files of one group's volumes on this node.
struct Store {
    volumes: Volumes,
    copies: VolumeCopies,
    containers: PathBuf,
    group: GroupId,
}

impl Store {
    fn mount(&self) -> PathBuf {
        self.mount_in(&self.volumes.named)
    }

    fn mount_in(&self, volumes: &Path) -> PathBuf {
        volumes.join(DIRECTORY).join(self.group.to_string()).join(MOUNT_POINT)
    }

    fn on_device(&self, name: &str) -> PathBuf {
        self.mount().join(directory_name(name))
    }

    fn link_target(&self, name: &str) -> PathBuf {
        self.mount_in(Path::new("..")).join(directory_name(name)).join(DATA)
    }

    /// Returns the parent of the staging directories on the device, or else of those in the data directory.
    fn staging_root(&self, side: Location) -> PathBuf {
        if side == Location::Device {
            self.mount().join(STAGING)
        } else {
            self.volumes.named.join(CONVERTING).join(self.group.to_string())
        }
    }

    fn staging(&self, name: &str, side: Location) -> PathBuf {
        self.staging_root(side).join(directory_name(name))
    }
}

struct Reconciler {
    store: Store,
    /// They outlast a cancelled conversion, so that its backoff does.
    converters: BTreeMap<String, Converter>,
    /// The volumes whose links this process has made durable.
    completed: BTreeSet<String>,
    /// The thread that deletes discarded directories.
    deletion: Option<JoinHandle<()>>,
}

impl Reconciler {
    fn new(data_dir: &Path, group: GroupId) -> Self {
        let (volumes, copies) = (Volumes::new(data_dir), VolumeCopies::new(data_dir));
        let store = Store { volumes, copies, containers: data_dir.join("containers"), group };
        Self { store, converters: BTreeMap::new(), completed: BTreeSet::new(), deletion: None }
    }

    fn reconcile_at(&mut self, group: &Group, now: Instant) -> BTreeMap<String, VolumeReport> {
        if !group.is_formatted || !self.store.mount().is_dir() {
            return group.volumes.keys().map(|name| (name.clone(), VolumeReport::default())).collect();
        }
        self.completed.retain(|name| group.volumes.contains_key(name));
        for (name, converter) in &mut self.converters {
            if matches!(group.volumes.get(name), None | Some(Stage::Inside)) {
                converter.cancel();
            }
        }
        let mut reports = BTreeMap::new();
        for (name, &stage) in &group.volumes {
            let report = self.reconcile_volume(name, stage, group.is_linked, now);
            reports.insert(name.clone(), report.unwrap_or_else(|error| failure(None, &error)));
        }
        // Deletions would slow down the syncs that stopped services are waiting for.
        let is_switching = group.volumes.values().any(|stage| {
            matches!(stage, Stage::Entering(Conversion::Switching) | Stage::Leaving(Conversion::Switching))
        });
        if !is_switching && let Err(error) = self.clean_up(group) {
            warn!(group = %group.id, %error, "cannot remove unused copies of volumes");
        }
        reports
    }

    /// Fails only if the volume's location is unknown.
    fn reconcile_volume(
        &mut self,
        name: &str,
        stage: Stage,
        is_linked: bool,
        now: Instant,
    ) -> Result<VolumeReport, Error> {
        self.store.copies.dir(name)?;
        let conversion = match stage {
            Stage::Entering(step) => Some((step, Location::Device)),
            Stage::Inside | Stage::Leaving(_) if !is_linked => {
                if !self.store.on_device(name).join(DATA).try_exists()? {
                    return Ok(failure(Some(Location::Missing), &Error::NotOnDevice));
                }
                self.store.link(name)?;
                None
            }
            Stage::Inside => None,
            Stage::Leaving(step) => Some((step, Location::Directory)),
        };
        let location = self.locate(name, stage)?;
        let (Some((step, to)), Some(from)) = (conversion, location) else {
            return Ok(VolumeReport { location, ..Default::default() });
        };
        let converter = self.converters.entry(name.to_owned()).or_default();
        if from == to || from == Location::Missing {
            converter.cancel();
            return Ok(VolumeReport { location, is_copied: from == to, ..Default::default() });
        }
        let report = converter.advance(&self.store, name, to, step, now);
        Ok(VolumeReport { location: self.locate(name, stage)?, ..report })
    }

    /// Returns a location that a power failure cannot revert.
    fn locate(&mut self, name: &str, stage: Stage) -> Result<Option<Location>, Error> {
        let location = match (self.store.location(name), stage) {
            // A user's own symlink, which the conversion rejects.
            (Err(Error::Step(VolumeStepError::Relocated(_))), Stage::Entering(_)) => {
                Some(Location::Directory)
            }
            (location, _) => location?,
        };
        if location == Some(Location::Device) {
            if !self.completed.contains(name) {
                self.store.complete_link(name)?;
                self.completed.insert(name.to_owned());
            }
            return Ok(location);
        }
        self.completed.remove(name);
        match (location, stage) {
            (Some(Location::Missing), Stage::Entering(_)) if self.store.is_on_host(name)? => {
                Ok(Some(Location::Directory))
            }
            (None, _) | (_, Stage::Entering(_)) => Ok(location),
            (Some(_), Stage::Inside | Stage::Leaving(_)) => {
                self.store.confirm_unlinked(name).map(|()| location)
            }
        }
    }
}

impl messages::Volumes for Reconciler {
    fn reconcile(&mut self, group: &Group) -> BTreeMap<String, VolumeReport> {
        self.reconcile_at(group, Instant::now())
    }

    fn unlink(&mut self) -> Result<(), String> {
        self.converters.clear();
        self.completed.clear();
        self.store.unlink_all().map_err(|error| {
            format!(
                "cannot unlink the replicated volumes in `{}`: {error}",
                self.store.volumes.named.display()
            )
        })
    }
}

fn failure(location: Option<Location>, error: &Error) -> VolumeReport {
    VolumeReport { location, error: Some(full_chain(error)), ..Default::default() }
}

/// Turns the error for a missing file into `None`.
fn optional<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}

/// Returns the names of the directories in one that may be missing.
fn subdirectories(dir: &Path) -> io::Result<Vec<String>> {
    let mut names = Vec::new();
    for entry in optional(fs::read_dir(dir))?.into_iter().flatten() {
        let entry = entry?;
        if entry.file_type()?.is_dir() {
            names.extend(entry.file_name().into_string().ok());
        }
    }
    Ok(names)
}

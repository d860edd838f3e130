//! Volumes of the node: directories that outlive containers, populated from the image while they are empty.
//!
//! ```text
//! <data>/volumes/<name>/_data          a named volume; empty if it shows something else than its folder, or is a plugin's
//! <data>/volumes/<name>/volume.json    its labels, and what it shows then
//! <data>/volumes/<name>/import.json    the time and owner of the import that filled it
//! <data>/volumes/<name>/.making        an incomplete copy of the image's content; becomes `_data` or `.moving`
//! <data>/volumes/<name>/.moving        a complete copy whose entries are being moved into an existing `_data`
//! <data>/volumes/<name>/.importing     an incomplete import; becomes `_data`
//! <data>/volumes/<name>/.project       the versions of the project files that it was filled from
//! <data>/volumes/<name>/.delivery      the record of the files that were delivered one by one
//! <data>/volumes/<name>/.removing      its content on the way out; with a `volume.json` somebody may need it yet
//! <data>/volumes/<name>/.removed       present from its removal until a service task mounts the name again
//! <data>/volumes/<name>/.retired       present if it is a retired copy that expires
//! <data>/volumes/<name>/.disk          present if `_data` is on a disk of its own
//! <data>/volumes/<name>/.standalone    present until a service task mounts the volume
//! <data>/volumes/<name>/.unwritten     the fingerprint of a kept anonymous volume with only its image's files
//! <data>/volumes/.former-nodes         the IDs under which the machine has left a cluster
//! <data>/task-volumes/<task>/<n>/_data an anonymous volume of a service task, removed with the task and its `holds`
//! ```
//!
//! [`copies`] lists the files of snapshots, restores and moves, [`host_directories`] those of host paths, and [`replicated`]
//! those of replicated volumes.

mod abandoned;
mod anonymous;
mod copies;
mod copy;
mod delivery;
mod device;
mod directory_mark;
mod disk_mark;
mod events;
mod filling;
mod former_nodes;
mod holds;
mod host_directories;
mod image_root;
mod import_mark;
mod kept_anonymous;
pub(crate) mod link;
mod local;
mod named;
mod project_files;
mod record;
mod removal_mark;
mod replicated;
mod report;
mod retired;
mod shared;
mod sources;
mod standalone_mark;
mod transfer;
mod unwritten;

pub use anonymous::KeepError;
pub(crate) use copies::ExportCopy;
pub use copies::{StepContext, VolumeCopies, VolumeStepError};
pub(crate) use directory_mark::{DirectoryError, MarkError};
pub use named::{NamedVolume, NamedVolumeError, NamedVolumes};
pub(crate) use project_files::Seed;
pub use replicated::replicated_volumes;
pub(crate) use transfer::TransferError;

use crate::{
    OwnEvents,
    storage::volume_plugins::{PluginError, VolumePlugins},
};
use copy::CopyError;
use device::AddressError;
use filling::{Unfilled, fill, fill_existing, fill_shared};
use image_root::ImageRootError;
use import_mark::ImportMark;
use proto::model::{TaskId, VolumeDevice, VolumeOptions, VolumePlugin, anonymous_volumes::KEPT_LABEL};
use record::Record;
use shared::Destination;
use std::{
    collections::BTreeMap,
    fs::{self, File},
    io,
    os::unix::fs::{DirBuilderExt, PermissionsExt},
    path::{Path, PathBuf},
};
use worker_files::remove_tree;
use worker_runtime::{Beneath, DeviceError};

const DATA: &str = "_data";
const MAKING: &str = ".making";
const MOVING: &str = ".moving";
const PROJECT: &str = ".project";
const DELIVERY: &str = ".delivery";
const CAPTURE: &str = ".capture";
const LOCK: &str = ".lock";
const REMOVING: &str = ".removing";

/// Why a volume can't be used.
#[derive(Debug, thiserror::Error)]
pub(crate) enum VolumeError {
    #[error(
        "cannot create volume `{name}` in `{path}`; check that there is free space and the directory is writable"
    )]
    Make {
        name: String,
        path: PathBuf,
        #[source]
        source: io::Error,
    },
    #[error("cannot copy the image's content at `{target}` into volume `{name}`")]
    Look {
        name: String,
        target: String,
        #[source]
        source: ImageRootError,
    },
    #[error(
        "cannot copy the image's content at `{target}` into volume `{name}`; use volume-nocopy to skip the copy"
    )]
    Copy {
        name: String,
        target: String,
        #[source]
        source: CopyError,
    },
    #[error(
        "cannot copy the image's content at `{target}` into volume `{name}`; use volume-nocopy to skip the copy"
    )]
    Device {
        name: String,
        target: String,
        #[source]
        source: DeviceError,
    },
    #[error("cannot mount volume `{name}`")]
    Unmounted { name: String, source: link::Unmounted },
    #[error("cannot mount volume `{name}`")]
    Disk { name: String, source: io::Error },
    #[error("cannot mount volume `{name}`")]
    Address {
        name: String,
        #[source]
        source: AddressError,
    },
    #[error(
        "volume `{name}` already exists on this node as {there}; use another name, or remove it with `shoal volume rm`"
    )]
    Other { name: String, there: String },
    #[error(
        "volume `{name}` on this node is not a plain local volume but {there}, and the user who added it \
         to the service has no host access: ask an admin to remove the mount from the service and add it \
         again"
    )]
    NotTheirs { name: String, there: String },
    #[error(
        "volume `{name}` exists in plugins {plugins}; select one with volume-driver=PLUGIN, or use \
         volume-driver=local for a local volume"
    )]
    Several { name: String, plugins: String },
    #[error(transparent)]
    Plugin(#[from] PluginError),
    #[error(transparent)]
    Keep(#[from] KeepError),
    #[error("cannot share the anonymous volumes of task {owner}; check that the task still exists")]
    Hold { owner: TaskId, source: io::Error },
    #[error("cannot remove the task's anonymous volumes in `{path}`")]
    Remove {
        path: PathBuf,
        #[source]
        source: io::Error,
    },
}

/// Where a volume's first content comes from.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Origin<'a> {
    /// The image's layers, the topmost first.
    pub layers: &'a [PathBuf],
    /// Where the volume will appear, a path in the image.
    pub target: &'a str,
}

/// A volume that can be mounted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Volume {
    /// Its folder.
    pub data: PathBuf,
    /// What it shows instead, to be mounted for each container.
    pub device: Option<VolumeDevice>,
    /// The plugin that mounts it for each container instead.
    pub plugin: Option<String>,
}

/// All volumes of one node.
#[derive(Debug, Clone)]
pub(crate) struct Volumes {
    named: PathBuf,
    of_tasks: PathBuf,
    holds: PathBuf,
    plugins: VolumePlugins,
    events: Option<OwnEvents>,
    unwritten: unwritten::Watch,
}

/// The kind of container that a volume is created for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Consumer {
    ServiceTask,
    Standalone,
}

impl Volumes {
    /// Names the volumes in a daemon's data folder.
    pub(crate) fn new(data_dir: &Path) -> Self {
        Self {
            named: data_dir.join("volumes"),
            of_tasks: data_dir.join("task-volumes"),
            holds: data_dir.join("task-volume-holds"),
            plugins: VolumePlugins::new(data_dir),
            events: None,
            unwritten: unwritten::Watch::default(),
        }
    }

    /// Emits the events of the volumes to a log.
    pub(crate) fn with_events(self, events: OwnEvents) -> Self {
        Self { events: Some(events), ..self }
    }

    /// Returns the directory of the named volumes, which may not exist.
    pub(crate) fn directory(&self) -> &Path {
        &self.named
    }

    /// Returns the directory of a task's anonymous volumes, which may not exist.
    pub(crate) fn anonymous_dir(&self, task: TaskId) -> PathBuf {
        self.of_tasks.join(task.to_string())
    }

    /// Returns the data directory of a named volume, or of a service task's anonymous volume at mount `index`. It may not exist.
    pub(crate) fn data_path(&self, task: TaskId, index: usize, name: Option<&str>) -> PathBuf {
        name.map_or_else(|| self.anonymous_dir(task).join(index.to_string()), |name| self.named.join(name))
            .join(DATA)
    }

    /// Returns the directory that contains the data and records of a named volume or a host path.
    pub(crate) fn directory_of(&self, name: &str) -> PathBuf {
        self.named.join(host_directories::directory_name(name))
    }

    /// The plugins whose volumes there may be.
    pub(crate) fn plugins(&self) -> &VolumePlugins {
        &self.plugins
    }

    /// Whether there is a named volume already.
    pub(crate) fn has(&self, name: &str) -> bool {
        self.named.join(name).is_dir()
    }

    /// Returns a named volume for a service task, creating it if needed, and populates it if it is empty and not a plugin's.
    /// Blocking.
    pub(crate) fn named(
        &self,
        name: &str,
        origin: Origin,
        options: &VolumeOptions,
    ) -> Result<Volume, VolumeError> {
        self.open(name, origin, options, Consumer::ServiceTask)
    }

    /// Like [`Volumes::named`], for a standalone container.
    pub(crate) fn of_standalone(
        &self,
        name: &str,
        origin: Origin,
        options: &VolumeOptions,
    ) -> Result<Volume, VolumeError> {
        self.open(name, origin, options, Consumer::Standalone)
    }

    fn open(
        &self,
        name: &str,
        origin: Origin,
        options: &VolumeOptions,
        consumer: Consumer,
    ) -> Result<Volume, VolumeError> {
        let dir = self.named.join(name);
        let (volume, is_new) = make((&dir, name), origin, options, &self.plugins, consumer)?;
        if is_new {
            self.emit("create", name, volume.plugin.as_deref(), Vec::new());
        }
        let failed = |source| VolumeError::Make { name: name.into(), path: dir.clone(), source };
        retired::unmark(&dir).map_err(failed)?;
        if consumer == Consumer::ServiceTask {
            disk_mark::check(&dir).map_err(|source| VolumeError::Disk { name: name.into(), source })?;
            standalone_mark::clear(&dir).and_then(|()| removal_mark::clear(&dir)).map_err(failed)?;
        }
        let is_unwritten = options.labels.contains_key(KEPT_LABEL)
            && (is_new || local::is_empty(&volume.data).unwrap_or(false));
        if volume.plugin.is_none() && !options.no_copy {
            fill_existing((&dir, name), &volume, options.subpath.as_deref(), origin)?;
        }
        if is_unwritten {
            unwritten::mark(&link::content_dir(&dir), origin);
        }
        Ok(volume)
    }

    /// Has a plugin mount its volume for a task, and fills the volume if it is empty; where it is then. Waits for the plugin.
    pub(crate) fn mounted(
        &self,
        (task, plugin, name): (TaskId, &str, &str),
        origin: Origin,
        options: &VolumeOptions,
    ) -> Result<Beneath, VolumeError> {
        let place = self.plugins.mount(task, plugin, name)?;
        if !options.no_copy {
            let to = Destination { volume: &place, subpath: options.subpath.as_deref() };
            fill_shared((&self.named.join(name), name), to, origin)?;
        }
        Ok(place)
    }

    /// A task's own volume, made and filled if need be. Waits for the disk.
    pub(crate) fn of_task(
        &self,
        task: TaskId,
        number: usize,
        origin: Origin,
        options: &VolumeOptions,
    ) -> Result<Volume, VolumeError> {
        let folder = self.anonymous_dir(task).join(number.to_string());
        // No plugin has it.
        let options = VolumeOptions { is_local: true, ..options.clone() };
        let name = format!("{task}/{number}");
        Ok(make((&folder, &name), origin, &options, &self.plugins, Consumer::ServiceTask)?.0)
    }
}

/// Creates a volume atomically unless it exists, and returns whether it did. A copy that a crash left incomplete is restarted.
fn make(
    (folder, name): (&Path, &str),
    origin: Origin,
    options: &VolumeOptions,
    plugins: &VolumePlugins,
    consumer: Consumer,
) -> Result<(Volume, bool), VolumeError> {
    let failed = |source| VolumeError::Make { name: name.into(), path: folder.into(), source };
    let data = folder.join(DATA);
    if link::is_present(&data) {
        return Ok((there(folder, name, options, consumer)?, false));
    }
    fs::DirBuilder::new().recursive(true).mode(0o711).create(folder).map_err(failed)?;
    // Another task that uses the volume for the first time at this moment waits here.
    let lock = locked(folder).map_err(failed)?;
    put_back(folder).map_err(failed)?;
    if link::is_present(&data) {
        return Ok((there(folder, name, options, consumer)?, false));
    }
    let record = Record { plugin: owner(name, options, plugins)?, ..Record::of(options) };
    let making = folder.join(MAKING);
    // With the new record the rest of a volume that was removed would count as whole.
    link::remove(&folder.join(REMOVING)).and_then(|()| remove_copies(folder)).map_err(failed)?;
    fs::create_dir(&making).map_err(failed)?;
    fs::set_permissions(&making, fs::Permissions::from_mode(0o755)).map_err(failed)?;
    ImportMark::remove(folder).and_then(|()| record.write(folder)).map_err(failed)?;
    if consumer == Consumer::Standalone {
        standalone_mark::set(folder).map_err(failed)?;
    }
    let device = addressed(record.device, name)?;
    if let Some(plugin) = &record.plugin {
        plugins.create(plugin, name)?;
    } else if !options.no_copy {
        let mounted = Beneath { root: making.clone(), way: ".".into() };
        let to = Destination { volume: &mounted, subpath: None };
        let unfilled = device.as_ref().map_or(Unfilled::New(&making), |it| Unfilled::Device(it, to));
        fill(unfilled, name, origin, &lock)?;
    }
    // So that after a power cut the volume is not there empty.
    sync(&making).and_then(|()| fs::rename(&making, &data)).and_then(|()| sync(folder)).map_err(failed)?;
    Ok((Volume { data, device, plugin: record.plugin.map(|plugin| plugin.name) }, true))
}

/// Removes the copies of an image's content that a crash left next to a volume, its versions of project files, its capture and its marks.
fn remove_copies(dir: &Path) -> io::Result<()> {
    [MAKING, MOVING, PROJECT, DELIVERY, CAPTURE]
        .into_iter()
        .try_for_each(|name| remove_tree(&dir.join(name)))?;
    [retired::FILE, disk_mark::FILE].into_iter().try_for_each(|name| copies::remove_durably(&dir.join(name)))
}

/// Locks a volume, and keeps what its file says: see [`abandoned`].
fn locked(folder: &Path) -> io::Result<File> {
    let lock = File::options().read(true).write(true).create(true).truncate(false).open(folder.join(LOCK))?;
    lock.lock()?;
    Ok(lock)
}

/// Gives a volume its content back if a crash ended its removal before it was certain that nobody needs it.
fn put_back(folder: &Path) -> io::Result<()> {
    let (data, removing) = (folder.join(DATA), folder.join(REMOVING));
    if link::is_present(&data) || !link::is_present(&removing) || Record::written_at(folder).is_none() {
        return Ok(());
    }
    fs::rename(removing, data)
}

/// The plugin whose volume a new one is: who names no driver means what is there, as with docker.
fn owner(
    name: &str,
    options: &VolumeOptions,
    plugins: &VolumePlugins,
) -> Result<Option<VolumePlugin>, VolumeError> {
    if options.is_elsewhere() || options.is_local {
        return Ok(options.plugin.clone());
    }
    let mut owners = plugins.owners_before(name);
    let plugin = match owners.len() {
        0 | 1 => owners.pop().map(|name| VolumePlugin { name, options: BTreeMap::new() }),
        _ => return Err(VolumeError::Several { name: name.to_owned(), plugins: owners.join(", ") }),
    };
    match plugin {
        Some(plugin) if options.folder_only => {
            let there = Record { plugin: Some(plugin), ..Record::default() }.shown();
            Err(VolumeError::NotTheirs { name: name.to_owned(), there })
        }
        plugin => Ok(plugin),
    }
}

/// Opens an existing volume, and rejects a mount whose driver or device differs from the volume's. A service may point a share
/// to another one, since the node has none of its data.
fn there(
    folder: &Path,
    name: &str,
    options: &VolumeOptions,
    consumer: Consumer,
) -> Result<Volume, VolumeError> {
    let failed = |source| VolumeError::Make { name: name.into(), path: folder.into(), source };
    link::check_mounted(&folder.join(DATA))
        .map_err(|source| VolumeError::Unmounted { name: name.into(), source })?;
    let mut record = Record::read(folder).map_err(failed)?;
    let is_share = record.device.is_some() && record.host_directory().is_none();
    if consumer == Consumer::ServiceTask && is_share && options.is_share() && record.device != options.device
    {
        record.device.clone_from(&options.device);
        record.replace(folder).map_err(failed)?;
    }
    let moved_from = record.labels.get(host_directories::MOVED_FROM_LABEL).map(String::as_str);
    let is_same = (&options.device, &options.plugin) == (&record.device, &record.plugin)
        || moved_from.is_some() && moved_from == options.host_directory();
    if options.is_elsewhere() && !is_same || options.is_local && record.plugin.is_some() {
        return Err(VolumeError::Other { name: name.to_owned(), there: record.shown() });
    }
    // Who may name the device has been asked already if it is named.
    let is_folder = record.device.is_none() && record.plugin.is_none();
    if options.folder_only && !options.is_elsewhere() && !is_folder {
        return Err(VolumeError::NotTheirs { name: name.to_owned(), there: record.shown() });
    }
    let plugin = record.plugin.map(|plugin| plugin.name);
    Ok(Volume { data: folder.join(DATA), device: addressed(record.device, name)?, plugin })
}

fn addressed(device: Option<VolumeDevice>, name: &str) -> Result<Option<VolumeDevice>, VolumeError> {
    let failed = |source| VolumeError::Address { name: name.to_owned(), source };
    device.map(device::with_address).transpose().map_err(failed)
}

/// Writes everything of a folder's file system to the device.
fn sync(folder: &Path) -> io::Result<()> {
    nix::unistd::syncfs(File::open(folder)?).map_err(io::Error::from)
}

#[cfg(test)]
mod filling_tests;
#[cfg(test)]
mod tests;

//! The named volumes of a node, as people see, make and remove them.

use super::{
    DATA, Origin, REMOVING, Volumes, host_directories::HIDDEN_PREFIX, import_mark::ImportMark, link, local,
    locked, put_back, record::Record, removal_mark, remove_copies, standalone_mark,
};
use crate::OwnEvents;
use proto::model::{
    Mount, MountKind, VolumeDevice, VolumeOptions, VolumePlugin, host_path::is_host_path, mount::MountError,
    mount_options::ANONYMOUS_LABEL, retired::is_retired,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    fs, io,
    path::{Path, PathBuf},
    time::SystemTime,
};
use worker_files::disk_usage;

/// A volume.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NamedVolume {
    /// Its name.
    pub name: String,
    /// Its folder.
    pub data: PathBuf,
    /// Its labels.
    pub labels: BTreeMap<String, String>,
    /// What it shows instead of its folder.
    pub device: Option<VolumeDevice>,
    /// Whose it is, if not the node's own.
    pub plugin: Option<VolumePlugin>,
    /// When it was made.
    pub created: SystemTime,
    /// Whether it was created by a user or for a standalone container, and no service task on this node has mounted it.
    pub is_standalone: bool,
}

/// Says why a volume can't be seen, made or removed.
#[derive(Debug, thiserror::Error)]
pub enum NamedVolumeError {
    /// Not a volume's name, or options that can't be carried out.
    #[error(transparent)]
    Options(#[from] MountError),
    /// There is none of that name.
    #[error("no such volume on this node: {0}")]
    NotFound(String),
    /// Somebody needs it.
    #[error("cannot remove volume `{name}`: {reason}")]
    Needed {
        /// Its name.
        name: String,
        /// Who.
        reason: String,
    },
    /// More than one plugin has a volume of that name.
    #[error(
        "cannot remove volume `{name}`: it exists in plugins {plugins}; select one with `volume create \
         --driver PLUGIN {name}` first"
    )]
    Several {
        /// Their name.
        name: String,
        /// Whose they are.
        plugins: String,
    },
    /// What is in it is not all its own.
    #[error("cannot remove volume `{name}`")]
    Mounted {
        /// Its name.
        name: String,
        /// Where something is mounted.
        #[source]
        source: io::Error,
    },
    /// It can't be made, or its plugin does not remove it.
    #[error(transparent)]
    Make(Box<dyn std::error::Error + Send + Sync>),
    /// The disk does not do as it should.
    #[error("cannot {what} `{path}`")]
    Disk {
        /// What was to be done.
        what: &'static str,
        /// With which file or folder.
        path: PathBuf,
        /// Why it was not.
        #[source]
        source: io::Error,
    },
}

fn failed(what: &'static str, path: &Path) -> impl FnOnce(io::Error) -> NamedVolumeError {
    let path = path.to_owned();
    move |source| NamedVolumeError::Disk { what, path, source }
}

/// The named volumes in a daemon's data folder. Every function waits for the disk.
#[derive(Debug, Clone)]
pub struct NamedVolumes(pub(super) Volumes);

impl Volumes {
    /// Calls [`NamedVolumes::list`]. Blocking.
    pub(crate) fn list_named(&self) -> Result<Vec<NamedVolume>, NamedVolumeError> {
        NamedVolumes(self.clone()).list()
    }

    /// Calls [`NamedVolumes::remove`]. Of a host path, it removes only a copy in the data directory. Blocking.
    pub(crate) fn remove_named(
        &self,
        name: &str,
        why_not: &dyn Fn() -> Option<String>,
    ) -> Result<u64, NamedVolumeError> {
        let volumes = NamedVolumes(self.clone());
        if is_host_path(name) {
            volumes.remove_directory(name, why_not)
        } else {
            volumes.remove(name, why_not)
        }
    }
}

impl NamedVolumes {
    /// Those of a daemon, whether it is in a cluster or not.
    pub fn new(data_dir: &Path) -> Self {
        Self(Volumes::new(data_dir))
    }

    /// Emits the events of the volumes to a log.
    pub fn with_events(self, events: OwnEvents) -> Self {
        Self(self.0.with_events(events))
    }

    /// Names the plugins beside the daemon that have volumes. Waits for them.
    pub fn plugins(&self) -> BTreeSet<String> {
        self.0.plugins.names()
    }

    /// All of them, by name, with those that were made by plugins for others. Waits for the plugins as well.
    pub fn list(&self) -> Result<Vec<NamedVolume>, NamedVolumeError> {
        let mut volumes = self.made_here()?;
        let names: BTreeSet<String> = volumes.iter().map(|volume| volume.name.clone()).collect();
        let others = self.0.plugins.volumes().into_iter().filter(|(_, name)| !names.contains(name));
        volumes.extend(others.map(|(plugin, name)| NamedVolume {
            name,
            data: PathBuf::new(),
            labels: BTreeMap::new(),
            device: None,
            plugin: Some(VolumePlugin { name: plugin, options: BTreeMap::new() }),
            created: SystemTime::UNIX_EPOCH,
            is_standalone: false,
        }));
        volumes.sort_by(|one, other| one.name.cmp(&other.name));
        Ok(volumes)
    }

    fn made_here(&self) -> Result<Vec<NamedVolume>, NamedVolumeError> {
        let folder = &self.0.named;
        let entries = match fs::read_dir(folder) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
            entries => entries.map_err(failed("list", folder))?,
        };
        let mut volumes = Vec::new();
        for entry in entries {
            let name = entry.map_err(failed("list", folder))?.file_name().to_string_lossy().into_owned();
            if !name.starts_with(HIDDEN_PREFIX) {
                volumes.extend(self.find(&name)?);
            }
        }
        Ok(volumes)
    }

    /// Makes an empty volume. One that is there is left as it is, unless it shows something else.
    pub fn create(&self, name: &str, options: &VolumeOptions) -> Result<NamedVolume, NamedVolumeError> {
        check(name, options)?;
        let origin = Origin { layers: &[], target: "/" };
        let options = VolumeOptions { no_copy: true, ..options.clone() };
        self.0
            .of_standalone(name, origin, &options)
            .map_err(|error| NamedVolumeError::Make(Box::new(error)))?;
        self.find(name)?.ok_or_else(|| NamedVolumeError::NotFound(name.to_owned()))
    }

    /// Removes a volume unless `why_not` returns a reason, and returns the bytes freed. The data of a service becomes a retired copy.
    ///
    /// A task may come to need it at this very moment. So its content is moved aside, then `why_not` is asked once more: a
    /// task that was there before finds the volume again, one that comes later a new one.
    pub fn remove(&self, name: &str, why_not: &dyn Fn() -> Option<String>) -> Result<u64, NamedVolumeError> {
        check(name, &VolumeOptions::default())?;
        self.remove_directory(name, why_not)
    }

    fn remove_directory(
        &self,
        name: &str,
        why_not: &dyn Fn() -> Option<String>,
    ) -> Result<u64, NamedVolumeError> {
        let folder = self.0.directory_of(name);
        let (data, removing) = (folder.join(DATA), folder.join(REMOVING));
        let refused = |reason| NamedVolumeError::Needed { name: name.to_owned(), reason };
        let is_here = link::is_present(&data) || link::is_present(&removing);
        let others = if is_here { None } else { Some(self.plugin_with(name)?) };
        if let Some(reason) = why_not() {
            return Err(refused(reason));
        }
        if let Some(plugin) = others {
            let removed = self.0.plugins.remove(&plugin, name);
            removed.map_err(|error| NamedVolumeError::Make(Box::new(error)))?;
            self.0.emit("destroy", name, Some(plugin.as_str()), Vec::new());
            return Ok(0);
        }
        let _lock = locked(&folder).map_err(failed("lock", &folder))?;
        put_back(&folder).map_err(failed("restore", &data))?;
        if !link::is_present(&data) && link::is_present(&removing) {
            // It was removed already, but for what a crash has left.
            let bytes = disk_usage(&link::resolve(&removing)).map_err(failed("stat", &removing))?;
            if link::is_link(&removing) {
                removal_mark::set(&folder).map_err(failed("remove", &folder))?;
            }
            return link::remove(&removing).map(|()| bytes).map_err(failed("remove", &removing));
        }
        let is_kept = !standalone_mark::is_set(&folder)
            && !is_retired(name)
            && (link::is_link(&data) || !local::is_relocated(&folder))
            && !Record::read(&folder).is_ok_and(|record| record.labels.contains_key(ANONYMOUS_LABEL))
            && local::is_empty(&data).is_ok_and(|is_empty| !is_empty);
        let bytes = disk_usage(&link::resolve(&data)).map_err(|source| match source.kind() {
            // Its content would be lost.
            io::ErrorKind::CrossesDevices => NamedVolumeError::Mounted { name: name.to_owned(), source },
            _ => failed("stat", &data)(source),
        })?;
        // An earlier program made a volume anew beside such a rest.
        link::remove(&removing).map_err(failed("remove", &removing))?;
        match fs::rename(&data, &removing) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                return Err(NamedVolumeError::NotFound(name.to_owned()));
            }
            moved => moved.map_err(failed("remove", &data))?,
        }
        if let Some(reason) = why_not() {
            fs::rename(&removing, &data).map_err(failed("restore", &data))?;
            return Err(refused(reason));
        }
        let record = Record::read(&folder).map_err(failed("read the metadata of", &folder))?;
        let retired = if is_kept { self.0.retire_removed(name, &removing) } else { Ok(()) };
        let bytes = match retired {
            Ok(()) if is_kept => 0,
            // A full disk would delete the copy at once.
            Err(error) if error.kind() != io::ErrorKind::StorageFull => {
                fs::rename(&removing, &data).map_err(failed("restore", &data))?;
                return Err(failed("retire", &data)(error));
            }
            _ => bytes,
        };
        // Before its plugin is asked, which may not remove it a second time.
        Record::remove(&folder).map_err(failed("remove", &folder))?;
        if let Some(plugin) = &record.plugin
            && let Err(error) = self.0.plugins.remove(&plugin.name, name)
        {
            let restored = record.write(&folder).and_then(|()| fs::rename(&removing, &data));
            restored.map_err(failed("restore", &data))?;
            return Err(NamedVolumeError::Make(Box::new(error)));
        }
        remove_copies(&folder)
            .and_then(|()| ImportMark::remove(&folder))
            .map_err(failed("remove", &folder))?;
        // A full disk must not prevent the removal. Without the mark, a bound task needs `service leave-data`.
        let _ = removal_mark::set(&folder);
        // The directory stays with its lock, on which a task may be waiting. The names of anonymous volumes and retired copies
        // are not reused, so theirs would accumulate.
        let rest =
            if record.labels.contains_key(ANONYMOUS_LABEL) || is_retired(name) { &folder } else { &removing };
        link::remove(rest).map_err(failed("remove", rest))?;
        self.0.emit("destroy", name, record.plugin.as_ref().map(|plugin| plugin.name.as_str()), Vec::new());
        Ok(bytes)
    }

    /// Whether a volume exists in the data directory, and only standalone containers can have used it. A named volume of a
    /// plugin never qualifies, since services on other nodes may share it.
    pub fn is_only_standalone(&self, name: &str) -> bool {
        let found = check(name, &VolumeOptions::default()).ok().and_then(|()| self.find(name).ok()?);
        found.is_some_and(|volume| {
            volume.is_standalone && (volume.plugin.is_none() || volume.labels.contains_key(ANONYMOUS_LABEL))
        })
    }

    /// The one plugin that has a volume which was not made here.
    fn plugin_with(&self, name: &str) -> Result<String, NamedVolumeError> {
        let mut plugins = self.0.plugins.owners(name);
        match plugins.len() {
            0 | 1 => plugins.pop().ok_or_else(|| NamedVolumeError::NotFound(name.to_owned())),
            _ => Err(NamedVolumeError::Several { name: name.to_owned(), plugins: plugins.join(", ") }),
        }
    }

    /// Returns a volume in the data directory, without contacting plugins. `name` must be a valid name.
    fn find(&self, name: &str) -> Result<Option<NamedVolume>, NamedVolumeError> {
        let folder = self.0.named.join(name);
        let data = folder.join(DATA);
        // What a crash has left of a removal takes up disk until it is removed again.
        let stat = |path: &Path| if link::is_link(path) { path.symlink_metadata() } else { path.metadata() };
        let found = stat(&data).or_else(|_| stat(&folder.join(REMOVING)));
        let Ok(found) = found else { return Ok(None) };
        let record = Record::read(&folder).map_err(failed("read the metadata of", &folder))?;
        let created = Record::written_at(&folder).or_else(|| found.modified().ok());
        Ok(Some(NamedVolume {
            name: name.to_owned(),
            data,
            labels: record.labels,
            device: record.device,
            plugin: record.plugin,
            created: created.unwrap_or(SystemTime::UNIX_EPOCH),
            is_standalone: standalone_mark::is_set(&folder),
        }))
    }
}

/// The rules are those for volumes that services name.
pub(super) fn check(name: &str, options: &VolumeOptions) -> Result<(), MountError> {
    if name.contains("{{") {
        return Err(MountError::VolumeName(name.to_owned()));
    }
    let kind = MountKind::Volume { name: Some(name.to_owned()), options: options.clone() };
    Mount { target: "/volume".to_owned(), read_only: false, kind }.check().map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;
    use nix::{
        fcntl::{OFlag, openat},
        mount::{MntFlags, MsFlags, mount, umount2},
        sys::stat::{Mode, mkdirat},
    };
    use std::{cell::Cell, fs::File, os::fd::OwnedFd};

    fn volumes() -> (tempfile::TempDir, NamedVolumes) {
        let folder = tempfile::tempdir().unwrap();
        let volumes = NamedVolumes::new(folder.path());
        (folder, volumes)
    }

    #[test]
    fn volumes_are_made_listed_and_removed_by_name() {
        let (_folder, volumes) = volumes();
        assert_eq!(volumes.list().unwrap(), []);
        let labels = BTreeMap::from([("a".to_owned(), "b".to_owned())]);
        let options = VolumeOptions { labels, ..Default::default() };
        let db = volumes.create("db", &options).unwrap();
        fs::write(db.data.join("mine"), "mine").unwrap();
        assert_eq!(volumes.create("db", &VolumeOptions::default()).unwrap(), db, "it is left as it is");
        assert_eq!(volumes.list().unwrap(), std::slice::from_ref(&db));
        assert!(volumes.remove("db", &|| None).unwrap() > 0);
        assert_eq!(volumes.list().unwrap(), []);
        assert!(matches!(volumes.remove("db", &|| None), Err(NamedVolumeError::NotFound(_))));
        let anew = volumes.create("db", &VolumeOptions::default()).unwrap();
        assert!(anew.labels.is_empty() && !anew.data.join("mine").exists());
    }

    #[test]
    fn a_volume_is_standalone_until_a_service_task_mounts_it() {
        let (_folder, volumes) = volumes();
        let (origin, options) = (Origin { layers: &[], target: "/data" }, VolumeOptions::default());
        volumes.create("db", &options).unwrap();
        volumes.0.of_standalone("db", origin, &options).unwrap();
        assert!(volumes.is_only_standalone("db"));
        volumes.0.named("db", origin, &options).unwrap();
        volumes.0.of_standalone("db", origin, &options).unwrap();
        assert!(!volumes.is_only_standalone("db") && !volumes.is_only_standalone("../db"));
    }

    #[test]
    fn an_anonymous_volume_leaves_no_directory() {
        let (folder, volumes) = volumes();
        let labels = BTreeMap::from([(ANONYMOUS_LABEL.to_owned(), String::new())]);
        volumes.create("0f3a", &VolumeOptions { labels, ..Default::default() }).unwrap();
        volumes.remove("0f3a", &|| None).unwrap();
        assert_eq!(fs::read_dir(folder.path().join("volumes")).unwrap().count(), 0);
    }

    #[test]
    fn a_volume_that_somebody_comes_to_need_meanwhile_keeps_its_content() {
        let (_folder, volumes) = volumes();
        let db = volumes.create("db", &VolumeOptions::default()).unwrap();
        fs::write(db.data.join("mine"), "mine").unwrap();
        let asked = Cell::new(0);
        let at_the_last_moment = || {
            asked.set(asked.get() + 1);
            (asked.get() == 2).then(|| "task web.1 uses it".to_owned())
        };
        let refused = volumes.remove("db", &at_the_last_moment).unwrap_err().to_string();
        assert_eq!(refused, "cannot remove volume `db`: task web.1 uses it");
        assert_eq!(fs::read_to_string(db.data.join("mine")).unwrap(), "mine");
    }

    #[test]
    fn a_removal_that_a_crash_ended_is_seen_and_can_be_done_again() {
        let (_folder, volumes) = volumes();
        let db = volumes.create("db", &VolumeOptions::default()).unwrap();
        fs::write(db.data.join("mine"), "mine").unwrap();
        let folder = db.data.parent().unwrap();
        let crash = || fs::rename(&db.data, folder.join(REMOVING)).unwrap();
        crash();
        assert_eq!(volumes.create("db", &VolumeOptions::default()).unwrap(), db);
        assert!(db.data.join("mine").exists(), "somebody may have needed it");
        crash();
        Record::remove(folder).unwrap();
        let names: Vec<String> = volumes.list().unwrap().into_iter().map(|volume| volume.name).collect();
        assert_eq!(names, ["db"]);
        volumes.remove("db", &|| None).unwrap();
        assert!(volumes.list().unwrap().is_empty() && !folder.join(REMOVING).exists());
    }

    #[test]
    fn a_volume_with_paths_that_are_too_long_for_the_kernel_is_removed() {
        let (_folder, volumes) = volumes();
        let db = volumes.create("db", &VolumeOptions::default()).unwrap();
        let name = "d".repeat(200);
        (0..30).fold(OwnedFd::from(File::open(&db.data).unwrap()), |within, _| {
            mkdirat(&within, name.as_str(), Mode::S_IRWXU).unwrap();
            openat(&within, name.as_str(), OFlag::O_DIRECTORY, Mode::empty()).unwrap()
        });
        volumes.remove("db", &|| None).unwrap();
        assert_eq!(volumes.list().unwrap(), []);
    }

    /// Takes root.
    #[test]
    fn a_volume_in_which_something_is_mounted_stays() {
        let (_folder, volumes) = volumes();
        let place = volumes.create("db", &VolumeOptions::default()).unwrap().data.join("place");
        fs::create_dir(&place).unwrap();
        mount(Some("none"), &place, Some("tmpfs"), MsFlags::empty(), None::<&str>).unwrap();
        fs::write(place.join("theirs"), "theirs").unwrap();
        let refused = volumes.remove("db", &|| None);
        let is_there = place.join("theirs").exists();
        umount2(&place, MntFlags::MNT_DETACH).unwrap();
        assert!(matches!(refused, Err(NamedVolumeError::Mounted { .. })) && is_there, "{refused:?}");
        volumes.remove("db", &|| None).unwrap();
    }

    #[test]
    fn a_name_that_leads_elsewhere_is_refused() {
        let (folder, volumes) = volumes();
        fs::create_dir_all(folder.path().join("_data")).unwrap();
        for name in ["..", "../..", "", "a/b", "{{.Service.Name}}"] {
            assert!(matches!(volumes.remove(name, &|| None), Err(NamedVolumeError::Options(_))), "{name}");
            assert!(volumes.create(name, &VolumeOptions::default()).is_err(), "{name}");
        }
        assert!(folder.path().join("_data").exists());
    }
}

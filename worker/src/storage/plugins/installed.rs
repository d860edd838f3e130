//! The plugins of a node as they are on disk, whether they run or not. Every function waits for it.

use super::{PluginsError, propagation};
use proto::model::{ServiceSpec, mount_options::driver_name};
use serde::{Deserialize, Serialize};
use std::{
    fs::{self, File},
    io,
    path::{Path, PathBuf},
};
use worker_core::plugin::{self, Places, PluginConfig, Settings};
use worker_files::remove_tree;

const RECORD: &str = "plugin.json";

/// A plugin that was installed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct InstalledPlugin {
    /// Its id, of this node only.
    pub id: String,
    /// Its name, with a tag.
    pub name: String,
    /// What it was pulled by.
    pub reference: String,
    /// The id of its image.
    pub image: String,
    /// Its config as it came.
    pub config: String,
    /// How it is set.
    pub settings: Settings,
    /// Whether it is to run.
    pub enabled: bool,
}

impl InstalledPlugin {
    /// The name by which services ask for its volumes.
    pub fn driver(&self) -> &str {
        driver_name(&self.name)
    }

    /// What its container is called, and who holds its image.
    pub fn holder(&self) -> String {
        plugin::container_name(&self.id)
    }

    /// What it says of itself.
    pub fn read_config(&self) -> Result<PluginConfig, PluginsError> {
        plugin::parse(&self.config).map_err(|source| PluginsError::Config { name: self.name.clone(), source })
    }
}

/// The plugins in a daemon's data folder.
#[derive(Debug, Clone)]
pub struct InstalledPlugins(PathBuf);

fn failed(what: &'static str, path: &Path) -> impl FnOnce(io::Error) -> PluginsError {
    let path = path.to_owned();
    move |source| PluginsError::Disk { what, path, source }
}

impl InstalledPlugins {
    /// Those of a daemon, whether it is in a cluster or not.
    pub fn new(data_dir: &Path) -> Self {
        Self(data_dir.join("plugins"))
    }

    /// All of them, by name.
    pub fn list(&self) -> Result<Vec<InstalledPlugin>, PluginsError> {
        let entries = match fs::read_dir(&self.0) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
            entries => entries.map_err(failed("list", &self.0))?,
        };
        let mut plugins: Vec<InstalledPlugin> = Vec::new();
        for entry in entries {
            let path = entry.map_err(failed("list", &self.0))?.path().join(RECORD);
            match fs::read(&path) {
                Ok(bytes) => {
                    let read = serde_json::from_slice(&bytes).map_err(io::Error::from);
                    plugins.push(read.map_err(failed("read", &path))?);
                }
                // It is being installed or removed, or a crash came before the end of that.
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                Err(error) => return Err(failed("read", &path)(error)),
            }
        }
        plugins.sort_by(|one, other| one.name.cmp(&other.name));
        Ok(plugins)
    }

    /// The one that a person means by its name, its id or the beginning of that. A name counts first.
    pub fn find(&self, wanted: &str) -> Result<InstalledPlugin, PluginsError> {
        let mut plugins = self.list()?;
        // Who installs one by its digest goes on to enable it by that.
        let name = driver_name(wanted.split('@').next().unwrap_or_default());
        let named = plugins.iter().position(|plugin| plugin.driver() == name);
        let begins = |plugin: &InstalledPlugin| !wanted.is_empty() && plugin.id.starts_with(wanted);
        let meant = named.or_else(|| plugins.iter().position(begins));
        meant.map(|nth| plugins.swap_remove(nth)).ok_or_else(|| PluginsError::NotFound(wanted.to_owned()))
    }

    /// Takes a new one, whose name nobody may have. Whoever else takes one in waits until it is there.
    pub fn add(&self, plugin: &InstalledPlugin) -> Result<(), PluginsError> {
        fs::create_dir_all(&self.0).map_err(failed("create", &self.0))?;
        let folder = File::open(&self.0).map_err(failed("open", &self.0))?;
        folder.lock().map_err(failed("lock", &self.0))?;
        self.check_name(&plugin.name)?;
        self.write(plugin)
    }

    /// Refuses a name that a plugin has.
    pub fn check_name(&self, name: &str) -> Result<(), PluginsError> {
        match self.list()?.iter().any(|known| known.driver() == driver_name(name)) {
            true => Err(PluginsError::Taken(name.to_owned())),
            false => Ok(()),
        }
    }

    /// Changes a setting of each name, or none if one can't be.
    pub fn set(&self, wanted: &str, settings: &[String]) -> Result<(), PluginsError> {
        let mut plugin = self.find(wanted)?;
        if plugin.enabled {
            return Err(PluginsError::Active(plugin.name));
        }
        let config = plugin.read_config()?;
        settings.iter().try_for_each(|text| plugin.settings.set(&config, text))?;
        self.write(&plugin)
    }

    /// Writes down what is known of one, in the place of what was.
    pub fn write(&self, plugin: &InstalledPlugin) -> Result<(), PluginsError> {
        let folder = self.0.join(&plugin.id);
        let path = folder.join(RECORD);
        let written = serde_json::to_vec(plugin).map_err(io::Error::from).and_then(|bytes| {
            fs::create_dir_all(&folder)?;
            proto::whole_file::write(&path, &bytes)
        });
        written.map_err(failed("write", &path))
    }

    /// Removes one with all that it has kept in the folder that it shares.
    pub fn remove(&self, plugin: &InstalledPlugin) -> Result<(), PluginsError> {
        let folder = self.0.join(&plugin.id);
        // Else the content of whatever is mounted there would be removed.
        self.withdraw(plugin)?;
        remove_tree(&folder).map_err(failed("remove", &folder))
    }

    /// Takes off what a plugin has mounted that does not run any more.
    pub(crate) fn withdraw(&self, plugin: &InstalledPlugin) -> Result<(), PluginsError> {
        let folder = self.places(&plugin.id).propagated;
        propagation::withdraw(&folder).map_err(|errno| failed("unmount", &folder)(errno.into()))
    }

    /// Where the node has what it shares with a plugin.
    pub(crate) fn places(&self, id: &str) -> Places {
        let folder = self.0.join(id);
        Places { sockets: folder.join("run"), propagated: folder.join("propagated") }
    }

    /// Makes a plugin's folders ready, and says what its container is.
    pub(crate) fn prepare(&self, plugin: &InstalledPlugin) -> Result<ServiceSpec, PluginsError> {
        let places = self.places(&plugin.id);
        let Places { sockets, propagated } = &places;
        // Many don't start where the socket of an earlier run is left.
        remove_tree(sockets).map_err(failed("remove", sockets))?;
        fs::create_dir_all(sockets).map_err(failed("create", sockets))?;
        fs::create_dir_all(propagated).map_err(failed("create", propagated))?;
        propagation::share(propagated).map_err(|errno| failed("share", propagated)(errno.into()))?;
        let (config, image) = (plugin.read_config()?, plugin.image.clone());
        plugin::spec(&plugin.id, &plugin.name, image, (&config, &plugin.settings), &places)
            .map_err(|problems| PluginsError::Settings { name: plugin.name.clone(), problems })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::{sync::Barrier, thread};

    fn plugin(id: &str, name: &str) -> InstalledPlugin {
        let config = r#"{"Interface": {"Types": ["docker.volumedriver/1.0"], "Socket": "x.sock"},
            "Env": [{"Name": "DEBUG", "Settable": ["value"], "Value": "0"}]}"#;
        let settings = Settings::of(&plugin::parse(config).unwrap());
        let (id, name, config) = (id.to_owned(), name.to_owned(), config.to_owned());
        let (reference, image) = (name.clone(), "sha256:ab".to_owned());
        InstalledPlugin { id, name, reference, image, config, settings, enabled: false }
    }

    #[test]
    fn a_plugin_is_found_by_its_name_and_set_while_it_is_disabled() {
        let folder = tempfile::tempdir().unwrap();
        let plugins = InstalledPlugins::new(folder.path());
        assert_eq!(plugins.list().unwrap(), []);
        let one = plugin("1a2b", "team/array:latest");
        plugins.add(&one).unwrap();
        plugins.add(&plugin("3c4d", "team/array:1")).unwrap();
        assert!(matches!(plugins.add(&plugin("5e6f", "team/array")), Err(PluginsError::Taken(_))));
        for wanted in ["team/array", "team/array@sha256:ab", "1a"] {
            assert_eq!(plugins.find(wanted).unwrap(), one);
        }
        assert!(matches!(plugins.find("array"), Err(PluginsError::NotFound(_))));

        plugins.set("1a2b", &["DEBUG=1".to_owned()]).unwrap();
        let set = plugins.find("1a2b").unwrap();
        assert_eq!(set.settings.env, ["DEBUG=1"]);
        plugins.write(&InstalledPlugin { enabled: true, ..set.clone() }).unwrap();
        assert!(matches!(plugins.set("1a2b", &["DEBUG=0".to_owned()]), Err(PluginsError::Active(_))));
        plugins.remove(&set).unwrap();
        assert_eq!(plugins.list().unwrap().len(), 1);
    }

    #[test]
    fn of_two_that_are_installed_at_the_same_instant_by_one_name_one_is_refused() {
        let folder = tempfile::tempdir().unwrap();
        let plugins = InstalledPlugins::new(folder.path());
        for round in 0..50 {
            let (name, start) = (format!("array:{round}"), Barrier::new(2));
            let add = |id: &str| {
                let plugin = plugin(&format!("{id}{round}"), &name);
                start.wait();
                plugins.add(&plugin)
            };
            let [one, other] = thread::scope(|scope| {
                ["a", "b"].map(|id| scope.spawn(move || add(id))).map(|adding| adding.join().unwrap())
            });
            assert!(one.is_ok() != other.is_ok(), "{one:?} {other:?}");
            assert!(matches!(one.and(other), Err(PluginsError::Taken(_))));
        }
    }
}

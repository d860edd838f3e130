//! Volumes provided by external processes that implement Docker's volume plugin protocol.
//!
//! Plugins count their mounts, often without looking at the ID, so a surplus Unmount takes a volume away from another
//! container. Each Mount is therefore recorded just before it is sent, and its entry is removed just before its Unmount is:
//!
//! ```text
//! <data>/plugin-mounts/<task>.json     volumes that plugins have mounted for the task, or may have
//! <data>/plugin-mounts/<task>.over     the same after the task's end, until the plugins have taken them back
//! ```

mod client;
mod faults;
mod finding;
mod mounts;
mod record_lock;

pub(crate) use finding::FindError;

use client::Address;
use finding::Folders;
use proto::{aligned_timer::nap, blocking, model::VolumePlugin};
use serde::Deserialize;
use serde_json::{Value, json};
use std::{
    collections::BTreeSet,
    io,
    panic::resume_unwind,
    path::{Path, PathBuf},
    sync::Arc,
    thread,
    time::Duration,
};
use tokio::sync::{Notify, watch};

/// Docker's timeout for Create and Mount.
const LONG_TIMEOUT: Duration = Duration::from_secs(120);
/// Docker's timeout for Get, List, Remove and Unmount.
const SHORT_TIMEOUT: Duration = Duration::from_secs(60);
/// How long a plugin may take to respond to Activate, which checks that it is up.
const ACTIVATE_TIMEOUT: Duration = Duration::from_secs(2);
/// How often it is looked for plugins that came or went.
const PERIOD: Duration = Duration::from_secs(3);
/// Asks a plugin what it is.
const ACTIVATE: &str = "/Plugin.Activate";
/// What plugins that have volumes say of themselves.
const VOLUME_DRIVER: &str = "VolumeDriver";

/// Why a plugin's volume can't be had.
#[derive(Debug, thiserror::Error)]
pub(crate) enum PluginError {
    #[error(transparent)]
    Find(#[from] FindError),
    #[error("volume plugin `{plugin}` did not respond to {call}; check that it is running")]
    Call {
        plugin: String,
        call: &'static str,
        #[source]
        source: io::Error,
    },
    #[error("volume plugin `{plugin}` returned an error for {call}: {said}")]
    Fault { plugin: String, call: &'static str, said: String },
    #[error("volume plugin `{plugin}` cannot {what} volume `{volume}`: {said}")]
    Refused { plugin: String, what: &'static str, volume: String, said: String },
    #[error("volume plugin `{plugin}` mounted volume `{volume}`, but returned no mount point")]
    NoPath { plugin: String, volume: String },
    #[error(
        "volume plugin `{plugin}` mounted volume `{volume}` at `{path}`, which is not visible outside the \
         plugin: it must be under its PropagatedMount or a host mount"
    )]
    Unseen { plugin: String, volume: String, path: PathBuf },
    #[error("cannot record the task's plugin mounts in `{path}`")]
    Record {
        path: PathBuf,
        #[source]
        source: io::Error,
    },
}

/// What plugins answer.
#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct PluginResponse {
    err: String,
    mountpoint: String,
    implements: Vec<String>,
    volumes: Option<Vec<Listed>>,
}

impl PluginResponse {
    fn has_volumes(&self) -> bool {
        self.implements.iter().any(|kind| kind == VOLUME_DRIVER)
    }
}

/// A volume that a plugin lists.
#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct Listed {
    name: String,
}

/// The plugins beside a daemon. What asks them waits for them.
#[derive(Debug, Clone)]
pub(crate) struct VolumePlugins {
    folders: Folders,
    mounts: PathBuf,
    known: watch::Sender<Option<BTreeSet<String>>>,
    /// Says that a task is over of which a plugin has to be told later.
    owed: Arc<Notify>,
}

impl VolumePlugins {
    /// Those beside the daemon with this data folder.
    pub(crate) fn new(data_dir: &Path) -> Self {
        let mounts = data_dir.join("plugin-mounts");
        let (known, owed) = (watch::Sender::default(), Arc::default());
        Self { folders: Folders::usual(data_dir), mounts, known, owed }
    }

    /// Names those that are there, as the managers are to know; nothing until they have been asked.
    pub(crate) fn known(&self) -> watch::Receiver<Option<BTreeSet<String>>> {
        self.known.subscribe()
    }

    /// Names those that answer and have volumes.
    pub(crate) fn names(&self) -> BTreeSet<String> {
        let answers =
            self.ask_all(self.folders.names(), ACTIVATE, &Value::Null, ACTIVATE_TIMEOUT).into_iter();
        answers.filter(|(_, answer)| answer.has_volumes()).map(|(plugin, _)| plugin).collect()
    }

    /// Lists the volumes of all plugins that are up, as pairs of plugin and volume.
    pub(crate) fn volumes(&self) -> Vec<(String, String)> {
        self.volumes_of(self.names())
    }

    fn volumes_of(&self, plugins: BTreeSet<String>) -> Vec<(String, String)> {
        let mut volumes = Vec::new();
        for (plugin, answer) in self.ask_all(plugins, client::LIST, &json!({}), SHORT_TIMEOUT) {
            let listed = answer.volumes.unwrap_or_default().into_iter();
            volumes.extend(listed.map(|volume| (plugin.clone(), volume.name)));
        }
        volumes
    }

    /// Names the plugins that have a volume of this name, whoever had it made.
    pub(crate) fn owners(&self, volume: &str) -> Vec<String> {
        owners(self.volumes(), volume)
    }

    /// The same before the node makes one. Plugins that only come up, as after a restart of the machine, are waited for: else
    /// there would be two volumes of that name ever after.
    pub(crate) fn owners_before(&self, volume: &str) -> Vec<String> {
        owners(self.volumes_of(self.folders.names()), volume)
    }

    /// Sends one request to several plugins concurrently, since some may hang. Those that fail are logged and left out.
    fn ask_all(
        &self,
        plugins: BTreeSet<String>,
        call: &'static str,
        about: &Value,
        timeout: Duration,
    ) -> Vec<(String, PluginResponse)> {
        let ask_one = &|plugin: String| {
            let address = self.folders.find(&plugin).map_err(PluginError::from);
            let answer = match address.and_then(|address| ask(&plugin, &address, call, about, timeout)) {
                // It is a plugin for something else.
                Ok((404, _)) => Ok(PluginResponse::default()),
                Ok((status, answer)) => accepted(status, answer).map_err(|said| PluginError::Fault {
                    plugin: plugin.clone(),
                    call,
                    said,
                }),
                Err(error) => Err(error),
            };
            faults::note(&plugin, call, answer.as_ref().err());
            answer.ok().map(|answer| (plugin, answer))
        };
        thread::scope(|scope| {
            let asked = plugins.into_iter().map(|plugin| scope.spawn(move || ask_one(plugin)));
            let asked: Vec<_> = asked.collect();
            let answered = asked.into_iter().map(|asked| asked.join());
            answered.filter_map(|answer| answer.unwrap_or_else(|panicked| resume_unwind(panicked))).collect()
        })
    }

    /// Looks for plugins that come and go, and gives back what is over to those that did not answer before. For ever; one that
    /// hangs holds up nobody else.
    pub(crate) async fn watch(&self) {
        tokio::join!(self.follow(), self.settle());
    }

    async fn follow(&self) {
        let mut before = None;
        loop {
            let this = self.clone();
            let names = Some(blocking(move || this.names()).await);
            // One that restarts is away for a moment only.
            let is_lasting = names == before;
            self.known.send_if_modified(|known| {
                let is_news = is_lasting && *known != names;
                if is_news {
                    known.clone_from(&names);
                }
                is_news
            });
            before = names;
            nap(PERIOD).await;
        }
    }

    async fn settle(&self) {
        loop {
            let this = self.clone();
            match blocking(move || this.give_back_rest()).await {
                true => self.owed.notified().await,
                false => nap(PERIOD).await,
            }
        }
    }

    /// Has a plugin make a volume, unless it knows it already.
    pub(crate) fn create(&self, plugin: &VolumePlugin, volume: &str) -> Result<(), PluginError> {
        let address = self.folders.find(&plugin.name)?;
        let name = json!({ "Name": volume });
        let (status, known) = ask(&plugin.name, &address, "/VolumeDriver.Get", &name, SHORT_TIMEOUT)?;
        if status == 200 && known.err.is_empty() {
            return Ok(());
        }
        let new = json!({ "Name": volume, "Opts": plugin.options });
        order(&plugin.name, &address, ("/VolumeDriver.Create", "create"), volume, &new, LONG_TIMEOUT)
            .map(drop)
    }

    /// Has a plugin remove a volume with all that is in it.
    pub(crate) fn remove(&self, plugin: &str, volume: &str) -> Result<(), PluginError> {
        let address = self.folders.find(plugin)?;
        let name = json!({ "Name": volume });
        order(plugin, &address, ("/VolumeDriver.Remove", "remove"), volume, &name, SHORT_TIMEOUT).map(drop)
    }
}

fn owners(volumes: Vec<(String, String)>, wanted: &str) -> Vec<String> {
    volumes.into_iter().filter(|(_, volume)| volume == wanted).map(|(plugin, _)| plugin).collect()
}

/// Waits until a plugin that was started listens at its socket and says that it has volumes.
pub(crate) fn await_plugin(plugin: &str, socket: PathBuf, timeout: Duration) -> Result<(), PluginError> {
    let (status, answer) = ask(plugin, &Address::Own(socket), ACTIVATE, &Value::Null, timeout)?;
    let said = match accepted(status, answer) {
        Ok(answer) if answer.has_volumes() => return Ok(()),
        Ok(_) => "it is not a volume driver".to_owned(),
        Err(said) => said,
    };
    Err(PluginError::Fault { plugin: plugin.to_owned(), call: ACTIVATE, said })
}

/// Asks a plugin; the status of its answer, and what it says.
fn ask(
    plugin: &str,
    address: &Address,
    call: &'static str,
    about: &Value,
    timeout: Duration,
) -> Result<(u16, PluginResponse), PluginError> {
    decode(plugin, call, client::post(address, call, about, timeout))
}

/// Decodes the outcome of a request into the status and content of its response.
fn decode(
    plugin: &str,
    call: &'static str,
    outcome: io::Result<(u16, Vec<u8>)>,
) -> Result<(u16, PluginResponse), PluginError> {
    let failed = |source| PluginError::Call { plugin: plugin.to_owned(), call, source };
    let (status, body) = outcome.map_err(failed)?;
    let answer = read(status, &body).map_err(|error| failed(error.into()))?;
    Ok((status, answer))
}

/// Reads an answer. Some say in plain text what went wrong.
fn read(status: u16, body: &[u8]) -> serde_json::Result<PluginResponse> {
    match serde_json::from_slice(body) {
        Err(_) if status != 200 => {
            let err = String::from_utf8_lossy(body).trim().to_owned();
            Ok(PluginResponse { err, ..PluginResponse::default() })
        }
        answer => answer,
    }
}

/// Has a plugin do something with a volume.
fn order(
    plugin: &str,
    address: &Address,
    (call, what): (&'static str, &'static str),
    volume: &str,
    about: &Value,
    timeout: Duration,
) -> Result<PluginResponse, PluginError> {
    confirmed(plugin, what, volume, ask(plugin, address, call, about, timeout)?)
}

/// Returns the response to a request about a volume, or the error that the plugin reports in it.
fn confirmed(
    plugin: &str,
    what: &'static str,
    volume: &str,
    (status, answer): (u16, PluginResponse),
) -> Result<PluginResponse, PluginError> {
    let refused =
        |said| PluginError::Refused { plugin: plugin.to_owned(), what, volume: volume.to_owned(), said };
    accepted(status, answer).map_err(refused)
}

/// An answer, or what the plugin has against the question.
fn accepted(status: u16, answer: PluginResponse) -> Result<PluginResponse, String> {
    match (status, answer.err.is_empty()) {
        (200, true) => Ok(answer),
        (_, true) => Err(format!("HTTP status {status}")),
        (_, false) => Err(answer.err),
    }
}

#[cfg(test)]
mod testing;
#[cfg(test)]
mod tests;

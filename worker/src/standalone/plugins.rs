//! Supervises running plugins, each in a standalone container: they start with the node and are restarted
//! when they exit.

use crate::storage::plugins::{InstalledPlugin, InstalledPlugins, PluginsError};
use crate::{
    board::Observed,
    clock::Clock,
    standalone::{NewContainer, Removal, StandaloneContainers, StandaloneError, Stop},
    storage::volume_plugins::{VolumePlugins, await_plugin},
};
use proto::{
    blocking,
    convert::standalone::{ContainerRequest, References},
    error_chain::Chain,
    model::{Task, TaskId, TaskStatus, standalone::ContainerOptions},
    wire::container_output::Kind,
};
use std::{collections::BTreeMap, io, path::Path, sync::Arc, time::Duration};
use tokio::{
    sync::Mutex,
    time::{Instant, sleep},
};
use tracing::{info, warn};
use worker_core::{
    own_task::is_active,
    plugin::{Step, next_step},
};
use worker_runtime::Stdin;

/// How long changes are gathered before it is looked whether all plugins run.
const GATHER: Duration = Duration::from_millis(100);
/// How soon what has failed is tried again.
const RETRY: Duration = Duration::from_secs(5);

/// The plugins that a node runs. Clones share them.
#[derive(Clone)]
pub struct RunningPlugins(Arc<Shared>);

struct Shared {
    installed: InstalledPlugins,
    own: StandaloneContainers,
    volumes: VolumePlugins,
    /// When each was last started, by id. Held while one is started, ended or changed.
    made: Mutex<BTreeMap<String, Instant>>,
}

impl RunningPlugins {
    /// Those of a node with this data folder.
    pub(crate) fn new(data_dir: &Path, own: StandaloneContainers, volumes: VolumePlugins) -> Self {
        let installed = InstalledPlugins::new(data_dir);
        Self(Arc::new(Shared { installed, own, volumes, made: Mutex::default() }))
    }

    /// Starts a plugin, and waits until it serves volumes. One that can't stays disabled.
    pub async fn enable(&self, wanted: &str, patience: Duration) -> Result<(), PluginsError> {
        let mut made = self.0.made.lock().await;
        let plugin = self.find(wanted).await?;
        if plugin.enabled {
            return Err(PluginsError::Enabled(plugin.name));
        }
        // A daemon that was killed may have left one.
        self.end(&plugin).await?;
        made.insert(plugin.id.clone(), Instant::now());
        let serves = match self.begin(&plugin).await {
            Ok(task) => self.answers(&plugin, &task, patience).await,
            Err(error) => Err(error),
        };
        if let Err(error) = serves {
            if let Err(error) = self.end(&plugin).await {
                warn!(plugin = plugin.name, error = %Chain(&error), "cannot clean up plugin; retrying later");
            }
            return Err(error);
        }
        info!(plugin = plugin.name, "plugin enabled");
        self.write(InstalledPlugin { enabled: true, ..plugin }).await
    }

    /// Ends a plugin; with `force` though containers have volumes of it.
    pub async fn disable(&self, wanted: &str, force: bool) -> Result<(), PluginsError> {
        let _made = self.0.made.lock().await;
        let plugin = self.find(wanted).await?;
        if !plugin.enabled {
            return Err(PluginsError::Disabled(plugin.name));
        }
        let (volumes, driver) = (self.0.volumes.clone(), plugin.driver().to_owned());
        let users = blocking(move || volumes.users(&driver)).await;
        if !force && !users.is_empty() {
            return Err(PluginsError::Used { name: plugin.name, users: users.join(", ") });
        }
        let plugin = InstalledPlugin { enabled: false, ..plugin };
        self.write(plugin.clone()).await?;
        self.end(&plugin).await?;
        info!(plugin = plugin.name, "plugin disabled");
        let installed = self.0.installed.clone();
        blocking(move || installed.withdraw(&plugin)).await
    }

    /// Changes settings of a plugin that is disabled. One that is only being enabled would run without them.
    pub async fn set(&self, wanted: String, settings: Vec<String>) -> Result<(), PluginsError> {
        let _made = self.0.made.lock().await;
        let installed = self.0.installed.clone();
        blocking(move || installed.set(&wanted, &settings)).await
    }

    /// Removes a plugin that is disabled, with its container if one is left.
    pub async fn remove(&self, wanted: &str) -> Result<(), PluginsError> {
        let mut made = self.0.made.lock().await;
        let plugin = self.find(wanted).await?;
        if plugin.enabled {
            return Err(PluginsError::Active(plugin.name));
        }
        self.end(&plugin).await?;
        made.remove(&plugin.id);
        let installed = self.0.installed.clone();
        blocking(move || installed.remove(&plugin)).await
    }

    /// Keeps all plugins running that are enabled, and no others; for ever.
    pub(crate) async fn keep(&self) {
        let mut changes = self.0.own.changes();
        loop {
            changes.mark_unchanged();
            let next = self.settle().await;
            // Fails only when the sender is gone, which `self` holds.
            tokio::select! {
                _ = changes.changed() => {}
                () = sleep(next.unwrap_or_default()), if next.is_some() => {}
            }
            sleep(GATHER).await;
        }
    }

    /// Starts and ends what is to be; when to look again though nothing happens.
    async fn settle(&self) -> Option<Duration> {
        let mut made = self.0.made.lock().await;
        let installed = self.0.installed.clone();
        let plugins = match blocking(move || installed.list()).await {
            Ok(plugins) => plugins,
            Err(error) => {
                warn!(error = %Chain(&error), "cannot list enabled plugins");
                return Some(RETRY);
            }
        };
        let mut next: Option<Duration> = None;
        for plugin in plugins {
            let wait = match self.settle_one(&plugin, &mut made).await {
                Ok(wait) => wait,
                // The node leaves its cluster, or the daemon ends.
                Err(PluginsError::Container { source, .. })
                    if matches!(source.downcast_ref(), Some(StandaloneError::Ended)) =>
                {
                    Some(RETRY)
                }
                Err(error) => {
                    warn!(plugin = plugin.name, error = %Chain(&error), "cannot start or stop plugin; retrying");
                    Some(RETRY)
                }
            };
            next = next.into_iter().chain(wait).min();
        }
        next
    }

    async fn settle_one(
        &self,
        plugin: &InstalledPlugin,
        made: &mut BTreeMap<String, Instant>,
    ) -> Result<Option<Duration>, PluginsError> {
        loop {
            let container = self.container(plugin).await?;
            let since = made.get(&plugin.id).map(Instant::elapsed);
            match next_step(plugin.enabled, container.as_ref(), since) {
                Step::Rest => return Ok(None),
                Step::Wait(left) => return Ok(Some(left)),
                Step::Remove => {
                    if let Some(task) = container.filter(|_| plugin.enabled) {
                        let reason = reason(&task.status);
                        warn!(plugin = plugin.name, reason, "plugin exited; restarting");
                    }
                    self.end(plugin).await?;
                }
                Step::Make => {
                    made.insert(plugin.id.clone(), Instant::now());
                    self.begin(plugin).await?;
                }
            }
        }
    }

    /// Makes a plugin's container and starts it.
    async fn begin(&self, plugin: &InstalledPlugin) -> Result<Task, PluginsError> {
        let failed = container_error(plugin);
        let (installed, this) = (self.0.installed.clone(), plugin.clone());
        let spec = blocking(move || installed.prepare(&this)).await?;
        let (id, now) = (random_id()?, Clock::start().now().wall);
        let own = &self.0.own;
        let (options, references) = (ContainerOptions::default(), References::default());
        let request = ContainerRequest { spec, options, references, warnings: Vec::new() };
        let new = NewContainer { request, joins: Vec::new(), remove_when_ended: false, stdin: Stdin::None };
        own.create(id, new, now).await.map_err(failed)?;
        let task = own.current(id).map_err(failed)?;
        let mut told = own.start(&task).await.map_err(failed)?;
        match told.recv().await.and_then(|output| output.kind) {
            Some(Kind::Started(_)) => Ok(task),
            Some(Kind::Refused(refusal)) => {
                Err(PluginsError::NotRunning { name: plugin.name.clone(), reason: refusal.reason })
            }
            _ => Err(failed(StandaloneError::Ended)),
        }
    }

    /// Waits until a plugin that was started says that it has volumes, or ends.
    async fn answers(
        &self,
        plugin: &InstalledPlugin,
        task: &Task,
        patience: Duration,
    ) -> Result<(), PluginsError> {
        let socket = plugin.read_config()?.interface.socket;
        let socket = self.0.installed.places(&plugin.id).sockets.join(socket);
        let name = plugin.driver().to_owned();
        let ended = async {
            let Observed { task, mut run, .. } = self.0.own.observe(task.id).ok()?;
            if is_active(&task) { run.ended().await } else { Some(task.status) }
        };
        tokio::select! {
            answered = blocking(move || await_plugin(&name, socket, patience)) => answered.map_err(PluginsError::from),
            status = ended => {
                let reason = status.map_or_else(|| "its container is gone".to_owned(), |status| reason(&status));
                Err(PluginsError::NotRunning { name: plugin.name.clone(), reason })
            }
        }
    }

    /// Ends a plugin's container and removes it, if there is one.
    async fn end(&self, plugin: &InstalledPlugin) -> Result<(), PluginsError> {
        let failed = container_error(plugin);
        if let Some(task) = self.container(plugin).await? {
            self.0.own.stop(&task, Stop::default()).await.map_err(failed)?;
            let removal = Removal { force: true, volumes: true };
            self.0.own.remove(&task, removal).await.map_err(failed)?;
        }
        Ok(())
    }

    async fn container(&self, plugin: &InstalledPlugin) -> Result<Option<Task>, PluginsError> {
        let failed = container_error(plugin);
        let tasks = self.0.own.tasks().await.map_err(failed)?;
        Ok(tasks.into_iter().find(|task| task.spec.name.as_str() == plugin.holder()))
    }

    async fn find(&self, wanted: &str) -> Result<InstalledPlugin, PluginsError> {
        let (installed, wanted) = (self.0.installed.clone(), wanted.to_owned());
        blocking(move || installed.find(&wanted)).await
    }

    async fn write(&self, plugin: InstalledPlugin) -> Result<(), PluginsError> {
        let installed = self.0.installed.clone();
        blocking(move || installed.write(&plugin)).await
    }
}

fn random_id() -> Result<TaskId, PluginsError> {
    let mut bits = [0; 16];
    let failed = |error: getrandom::Error| PluginsError::Disk {
        what: "read random numbers from",
        path: "/dev/urandom".into(),
        source: io::Error::other(error.to_string()),
    };
    getrandom::fill(&mut bits).map_err(failed)?;
    Ok(TaskId::from_bits(u128::from_ne_bytes(bits)))
}

/// Why a container has ended, with its last words.
fn reason(status: &TaskStatus) -> String {
    let reason = status.reason();
    if status.last_lines.is_empty() { reason } else { format!("{reason}: {}", status.last_lines.join("; ")) }
}

fn container_error(plugin: &InstalledPlugin) -> impl Fn(StandaloneError) -> PluginsError + Copy {
    move |source| PluginsError::Container { name: plugin.name.clone(), source: source.into() }
}

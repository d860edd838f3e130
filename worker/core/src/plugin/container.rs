//! The container that a plugin runs in: one of the node's own, beside those of services.

use super::{PluginConfig, PluginMount, Settings};
use crate::own_task::{is_made_only, is_own};
use proto::{
    model::{Problems, Propagation, ServiceSpec, Task},
    wire::{
        self, Confinement, ContainerSpec, Mount, TaskNetwork, TaskSpec,
        mount::{BindOptions, Kind},
    },
};
use std::{
    path::{Path, PathBuf},
    time::Duration,
};

/// The label of containers that plugins run in, with the name of the plugin.
const PLUGIN_LABEL: &str = "shoal.plugin";
/// Where plugins have their sockets, as docker has it.
const SOCKETS: &str = "/run/docker/plugins";
/// How soon a plugin that ends all the time is started anew.
const PAUSE: Duration = Duration::from_secs(5);

/// Where a node has what it shares with a plugin.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Places {
    /// The folder with its socket.
    pub sockets: PathBuf,
    /// What the plugin sees as its `PropagatedMount`.
    pub propagated: PathBuf,
}

/// What the container of a plugin is called.
pub fn container_name(id: &str) -> String {
    format!("plugin-{id}")
}

/// Whether a task is the container of a plugin, and not of a service that only has the label.
pub fn is_plugin(task: &Task) -> bool {
    is_own(task) && task.spec.task.container.labels.contains_key(PLUGIN_LABEL)
}

/// What its container is. Nothing is hidden from it but what it has not asked for: whoever installs it lets it do that.
pub fn spec(
    id: &str,
    name: &str,
    image: String,
    (config, settings): (&PluginConfig, &Settings),
    places: &Places,
) -> Result<ServiceSpec, Problems> {
    let mut problems = Problems::default();
    let shared = bind(&places.sockets, SOCKETS, Propagation::RPrivate);
    let mut mounts = vec![shared];
    if !config.propagated_mount.is_empty() {
        mounts.push(bind(&places.propagated, &config.propagated_mount, Propagation::RShared));
    }
    mounts.extend(settings.mounts.iter().filter_map(|asked| mount(asked, &mut problems)));
    let host = |is_asked: bool| if is_asked { "host".to_owned() } else { String::new() };
    let rules = config.linux.allow_all_devices.then(|| "a *:* rwm".to_owned());
    let confinement = Confinement {
        devices: settings.devices.iter().filter_map(|device| device.path.clone()).collect(),
        device_cgroup_rules: rules.into_iter().collect(),
        pid: host(config.pid_host),
        ipc: host(config.ipc_host),
        userns: host(true),
        // It mounts things, which the usual profiles keep containers from.
        security_opts: vec!["seccomp=unconfined".to_owned(), "apparmor=unconfined".to_owned()],
        ..Default::default()
    };
    let container = ContainerSpec {
        image,
        entrypoint: config.entrypoint.clone(),
        args: settings.args.clone(),
        env: settings.env.clone(),
        labels: [(PLUGIN_LABEL.to_owned(), name.to_owned())].into(),
        workdir: config.work_dir.clone(),
        mounts,
        cap_add: config.linux.capabilities.clone(),
        confinement: Some(confinement),
        // Many start programs that mount things, and don't look after them.
        init: true,
        ..Default::default()
    };
    let network = match config.network.r#type.as_str() {
        "host" => TaskNetwork::Host,
        "bridge" => TaskNetwork::Node,
        _ => TaskNetwork::None,
    };
    let task = TaskSpec { container: Some(container), network: network.into(), ..Default::default() };
    let spec = wire::ServiceSpec { name: container_name(id), task: Some(task), ..Default::default() };
    match ServiceSpec::try_from(spec) {
        Ok(spec) => problems.finish(spec),
        Err(Problems(more)) => {
            problems.0.extend(more);
            Err(problems)
        }
    }
}

fn mount(asked: &PluginMount, problems: &mut Problems) -> Option<Mount> {
    let PluginMount { name, source, destination, r#type, options, .. } = asked;
    let has = |option: &str| options.iter().any(|given| given == option);
    let mount = match (r#type.as_str(), source) {
        ("tmpfs", _) => Mount { kind: Kind::Tmpfs.into(), target: destination.clone(), ..Default::default() },
        ("bind" | "", Some(source)) => {
            let propagation = Propagation::WORDS.into_iter().find(|(word, _)| has(word));
            let mut mount =
                bind(Path::new(source), destination, propagation.map(|it| it.1).unwrap_or_default());
            if let Some(bind) = mount.bind.as_mut().filter(|_| has("bind") && !has("rbind")) {
                bind.recursive = "disabled".to_owned();
            }
            mount
        }
        ("bind" | "", None) => {
            let what = format!("`{destination}` has no source: set {name}.source=PATH");
            problems.add("Mounts", what);
            return None;
        }
        (other, _) => {
            problems.add(
                "Mounts",
                format!("`{destination}` has type {other}: only bind and tmpfs are supported"),
            );
            return None;
        }
    };
    Some(Mount { read_only: has("ro"), ..mount })
}

fn bind(source: &Path, target: &str, propagation: Propagation) -> Mount {
    let options =
        BindOptions { propagation: propagation.word().to_owned(), create_source: true, ..Default::default() };
    Mount {
        kind: Kind::Bind.into(),
        source: source.display().to_string(),
        target: target.to_owned(),
        bind: Some(options),
        ..Default::default()
    }
}

/// Where the node finds a folder that a plugin names as it sees it itself: the folder that they share, and the way from there,
/// where the plugin may have put links that lead anywhere. `None` if it is among the plugin's own files.
pub fn on_node(
    config: &PluginConfig,
    settings: &Settings,
    places: &Places,
    folder: &Path,
) -> Option<(PathBuf, PathBuf)> {
    let propagated = (config.propagated_mount.as_str(), places.propagated.as_path());
    let mounts = settings.mounts.iter();
    let mounts =
        mounts.filter_map(|mount| Some((mount.destination.as_str(), Path::new(mount.source.as_ref()?))));
    let shown = mounts.chain([propagated]).filter(|(target, _)| !target.is_empty());
    let inside =
        shown.filter_map(|(target, source)| Some((target, source, folder.strip_prefix(target).ok()?)));
    // What is mounted deeper hides what is above.
    let (_, source, way) = inside.max_by_key(|(target, ..)| Path::new(target).components().count())?;
    Some((source.to_owned(), Path::new(".").join(way)))
}

/// What is to be done next about the container of a plugin.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Step {
    /// Make one and start it.
    Make,
    /// Remove the one there is.
    Remove,
    /// Look again after this time.
    Wait(Duration),
    /// Nothing.
    Rest,
}

/// A plugin that is enabled always runs: one that has ended gets a new container, and after a restart of the machine as well.
/// `made` is how long ago this daemon last made one.
pub fn next_step(is_enabled: bool, container: Option<&Task>, made: Option<Duration>) -> Step {
    match container {
        Some(task) if is_enabled && !task.status.state.is_terminal() && !is_made_only(task) => Step::Rest,
        Some(_) => Step::Remove,
        None if !is_enabled => Step::Rest,
        None => match made.and_then(|made| PAUSE.checked_sub(made)).filter(|left| !left.is_zero()) {
            Some(left) => Step::Wait(left),
            None => Step::Make,
        },
    }
}

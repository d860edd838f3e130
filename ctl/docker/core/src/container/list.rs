//! Response body for listing containers.

pub use super::filter::{FILTERS, chosen, chosen_with};

use crate::{
    container::{
        config::command_line, endpoint::Endpoint, host::HostConfig, inspect::Size, mount_point::MountPoint,
        names::container_name, parts::KnownContainer, ports::Port,
    },
    times::in_words,
    version::ApiVersion,
};
use proto::wire::{ContainerSize, ContainerState, Task};
use serde::Serialize;
use std::{collections::BTreeMap, time::Duration};

/// The first version whose list has `Health`.
const HEALTH_SINCE: ApiVersion = ApiVersion(1, 52);

/// A container in the list.
#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct ListedContainer {
    id: String,
    names: Vec<String>,
    image: String,
    #[serde(rename = "ImageID")]
    image_id: String,
    command: String,
    /// Seconds since 1970.
    created: i64,
    ports: Vec<Port>,
    #[serde(flatten)]
    size: Option<Size>,
    labels: BTreeMap<String, String>,
    state: &'static str,
    status: String,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    health: Option<Health>,
    host_config: HostSummary,
    network_settings: NetworkSummary,
    mounts: Vec<MountPoint>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
struct Health {
    status: &'static str,
    failing_streak: usize,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
struct HostSummary {
    network_mode: String,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    annotations: BTreeMap<String, String>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
struct NetworkSummary {
    networks: BTreeMap<String, Endpoint>,
}

impl ListedContainer {
    /// Summarizes a container at this time.
    pub fn new(known: &KnownContainer, now_ms: i64) -> Self {
        let HostConfig { network_mode, annotations, .. } = HostConfig::of(known);
        let health = if known.has_process() { known.health() } else { "none" };
        ListedContainer {
            id: known.long_id(),
            names: [known.name().as_str()]
                .into_iter()
                .chain(container_name(known.task_ref()))
                .map(|name| format!("/{name}"))
                .collect(),
            image: known.spec().image.clone(),
            image_id: known.image_id().to_owned(),
            command: command(known),
            created: known.task_ref().created_at / 1000,
            ports: known.ports(),
            size: None,
            labels: known.labels(),
            state: known.state_name(),
            status: status(known, now_ms),
            health: Some(Health { status: health, failing_streak: known.failing_streak() }),
            host_config: HostSummary { network_mode, annotations },
            network_settings: NetworkSummary { networks: known.endpoints() },
            mounts: known.mounts(),
        }
    }

    /// Adds the container's disk usage.
    pub fn with_size(self, size: Option<&ContainerSize>) -> Self {
        ListedContainer { size: size.map(Size::from), ..self }
    }

    /// Adds the names that other containers' links give it.
    pub fn with_link_names(mut self, names: Option<&Vec<String>>) -> Self {
        self.names.extend(names.into_iter().flatten().cloned());
        self
    }

    /// Adapts the entry to a client's API version.
    pub fn for_version(self, version: ApiVersion) -> Self {
        ListedContainer { health: self.health.filter(|_| version >= HEALTH_SINCE), ..self }
    }
}

/// Returns the names of all links, `/CONTAINER/ALIAS`, by the name of the linked container.
pub fn link_names(all: &[KnownContainer]) -> BTreeMap<String, Vec<String>> {
    let mut names: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for known in all {
        for (linked, alias) in known.links() {
            names.entry(linked.to_owned()).or_default().push(format!("/{}/{alias}", known.name()));
        }
    }
    names
}

/// Returns the command line, with quotes around arguments that contain spaces.
pub fn command(known: &KnownContainer) -> String {
    let quoted =
        command_line(known).into_iter().enumerate().map(|(nth, arg)| match nth > 0 && arg.contains(' ') {
            true => format!("'{arg}'"),
            false => arg,
        });
    quoted.collect::<Vec<_>>().join(" ")
}

/// Returns the image's name as the spec has it.
pub fn image(task: &Task) -> String {
    let container = task.spec.as_ref().and_then(|spec| spec.task.as_ref()?.container.as_ref());
    container.map(|container| container.image.clone()).unwrap_or_default()
}

/// Returns Docker's status text, such as `Up 5 minutes (healthy)`.
pub fn status(known: &KnownContainer, now_ms: i64) -> String {
    let since = |at: Option<i64>| {
        let elapsed = now_ms - at.unwrap_or(known.status().at);
        in_words(Duration::from_millis(u64::try_from(elapsed).unwrap_or(0)))
    };
    let (up, down, code) = (since(known.started_at()), since(known.finished_at()), known.exit_code());
    match (known.state(), known.health()) {
        (ContainerState::Created, _) => "Created".to_owned(),
        (ContainerState::Running, "none") => format!("Up {up}"),
        (ContainerState::Running, "starting") => format!("Up {up} (health: starting)"),
        (ContainerState::Running, health) => format!("Up {up} ({health})"),
        (ContainerState::Paused, _) => format!("Up {up} (Paused)"),
        (ContainerState::Restarting, _) => format!("Restarting ({code}) {down} ago"),
        (ContainerState::Exited, _) => format!("Exited ({code}) {down} ago"),
        (ContainerState::Removing, _) => "Removal In Progress".to_owned(),
    }
}

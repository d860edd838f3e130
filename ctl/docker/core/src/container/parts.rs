//! A container and the properties that list and inspect responses share. A container's ID starts with its task's.

use crate::{
    container::{
        config::ImageConfig,
        names::{has_container, is_own, runs},
    },
    fields::sorted,
    task::{full_name, service_name},
};
use proto::container_id;
use proto::wire::{
    self, ContainerDetails, ContainerOptions, ContainerState, ListContainersResponse, LocalContainer,
    PublishedPort, Task, TaskSpec, TaskStatus, published_port::Mode,
};
use std::{
    collections::{BTreeMap, HashMap},
    sync::LazyLock,
};

// Accessors borrow these for absent messages, so that a lookup among many containers clones none.
static NO_TASK: LazyLock<Task> = LazyLock::new(Task::default);
static NO_STATUS: LazyLock<TaskStatus> = LazyLock::new(TaskStatus::default);
static NO_TASK_SPEC: LazyLock<TaskSpec> = LazyLock::new(TaskSpec::default);
static NO_SPEC: LazyLock<wire::ContainerSpec> = LazyLock::new(wire::ContainerSpec::default);
static NO_DETAILS: LazyLock<ContainerDetails> = LazyLock::new(ContainerDetails::default);
static NO_OPTIONS: LazyLock<ContainerOptions> = LazyLock::new(ContainerOptions::default);

/// A container as its node reports it. One on another node has only its task.
#[derive(Debug, Clone, Default)]
pub struct KnownContainer {
    /// Its task, process and details.
    pub container: LocalContainer,
    /// Network names by ID.
    pub network_names: HashMap<String, String>,
}

impl KnownContainer {
    /// Returns the containers in a node's response.
    pub fn all(response: ListContainersResponse) -> Vec<Self> {
        let ListContainersResponse { containers, network_names } = response;
        let known = |container| KnownContainer { container, network_names: network_names.clone() };
        containers.into_iter().map(known).collect()
    }

    /// Returns a copy of its task.
    pub fn task(&self) -> Task {
        self.task_ref().clone()
    }

    /// Returns the ID that clients see.
    pub fn long_id(&self) -> String {
        container_id::long(self.id())
    }

    /// Returns its task's ID, which RPCs use.
    pub fn id(&self) -> &str {
        &self.task_ref().id
    }

    /// Returns its name, without a leading slash.
    pub fn name(&self) -> String {
        full_name(self.task_ref())
    }

    /// Whether it belongs to no service.
    pub fn is_standalone(&self) -> bool {
        is_own(self.task_ref())
    }

    /// Returns its state.
    pub fn state(&self) -> ContainerState {
        self.container.details.as_ref().map_or_else(|| task_state(self.task_ref()), ContainerDetails::state)
    }

    /// Returns Docker's name of its state.
    pub fn state_name(&self) -> &'static str {
        state_name(self.state())
    }

    /// Whether it is running, paused or restarting, as Docker's `State.Running`.
    pub fn is_running(&self) -> bool {
        self.has_process() || self.state() == ContainerState::Restarting
    }

    /// Whether it is running or paused.
    pub fn has_process(&self) -> bool {
        matches!(self.state(), ContainerState::Running | ContainerState::Paused)
    }

    /// Returns the exit code of its last run; zero while it runs.
    pub fn exit_code(&self) -> i32 {
        match &self.container.details {
            _ if self.has_process() => 0,
            Some(details) => details.exit_code,
            None => self.status().exit_code.unwrap_or_default(),
        }
    }

    /// Returns the start time of its current or last run.
    pub(crate) fn started_at(&self) -> Option<i64> {
        self.details().started_at.or(self.status().running_at)
    }

    /// Returns the time of its last exit.
    pub(crate) fn finished_at(&self) -> Option<i64> {
        match &self.container.details {
            Some(details) => details.finished_at,
            None => self.status().exit_code.map(|_| self.status().at),
        }
    }

    /// Returns the ID of its image; empty if unknown.
    pub fn image_id(&self) -> &str {
        &self.details().image_id
    }

    /// Returns its labels, including those of its image.
    pub fn labels(&self) -> BTreeMap<String, String> {
        let mut all = ImageConfig::of(self).unwrap_or_default().labels;
        all.extend(labels(self.task_ref()));
        all
    }

    /// Returns `starting`, `healthy` or `unhealthy`; `none` without a health check or before the first start.
    pub fn health(&self) -> &'static str {
        match &self.status().health {
            None => "none",
            // Docker marks a container as unhealthy when it exits.
            Some(_) if !self.has_process() => "unhealthy",
            Some(health) if health.ready => "healthy",
            Some(health) if health.message.is_empty() && self.is_standalone() => "starting",
            Some(_) => "unhealthy",
        }
    }

    /// Counts the consecutive failures at the end of its health log.
    pub(crate) fn failing_streak(&self) -> usize {
        self.details().health_log.iter().rev().take_while(|probe| probe.exit_code != 0).count()
    }

    /// Whether its main process has a terminal, and so a single output stream.
    pub fn has_terminal(&self) -> bool {
        self.spec().tty
    }

    /// Whether its output is discarded, by the log driver `none`.
    pub fn discards_logs(&self) -> bool {
        self.task_spec().log.as_ref().is_some_and(|log| log.driver() == wire::LogDriver::None)
    }

    pub(crate) fn task_ref(&self) -> &Task {
        self.container.task.as_ref().unwrap_or(&NO_TASK)
    }

    pub(crate) fn status(&self) -> &TaskStatus {
        self.task_ref().status.as_ref().unwrap_or(&NO_STATUS)
    }

    pub(crate) fn task_spec(&self) -> &TaskSpec {
        self.task_ref().spec.as_ref().and_then(|spec| spec.task.as_ref()).unwrap_or(&NO_TASK_SPEC)
    }

    pub(crate) fn spec(&self) -> &wire::ContainerSpec {
        self.task_spec().container.as_ref().unwrap_or(&NO_SPEC)
    }

    pub(crate) fn details(&self) -> &ContainerDetails {
        self.container.details.as_ref().unwrap_or(&NO_DETAILS)
    }

    pub(crate) fn options(&self) -> &ContainerOptions {
        self.details().options.as_ref().unwrap_or(&NO_OPTIONS)
    }

    /// Returns its links in the network `bridge`, each as the linked container's name and the alias.
    pub(crate) fn links(&self) -> impl Iterator<Item = (&str, &str)> {
        self.options().links.iter().map(|link| link.split_once(':').unwrap_or((link.as_str(), link.as_str())))
    }
}

/// Returns `created`, `running` or `exited`. A task alone does not show that its container is paused or restarting.
pub fn state(task: &Task) -> &'static str {
    state_name(task_state(task))
}

fn task_state(task: &Task) -> ContainerState {
    match (runs(task), has_container(task)) {
        (true, _) => ContainerState::Running,
        (_, true) => ContainerState::Exited,
        _ => ContainerState::Created,
    }
}

fn state_name(state: ContainerState) -> &'static str {
    match state {
        ContainerState::Created => "created",
        ContainerState::Running => "running",
        ContainerState::Paused => "paused",
        ContainerState::Restarting => "restarting",
        ContainerState::Exited => "exited",
        ContainerState::Removing => "removing",
    }
}

/// Returns the labels in a task's spec, and the Swarm labels of a service's container.
pub fn labels(task: &Task) -> BTreeMap<String, String> {
    let container = task.spec.as_ref().and_then(|spec| spec.task.as_ref()?.container.as_ref());
    let mut labels = container.map(|container| sorted(&container.labels)).unwrap_or_default();
    if is_own(task) {
        return labels;
    }
    for (name, value) in [
        ("com.docker.swarm.node.id", task.node_id.clone()),
        ("com.docker.swarm.service.id", task.service_id.clone()),
        ("com.docker.swarm.service.name", service_name(task).to_owned()),
        ("com.docker.swarm.task", String::new()),
        ("com.docker.swarm.task.id", task.id.clone()),
        ("com.docker.swarm.task.name", full_name(task)),
    ] {
        labels.insert(name.to_owned(), value);
    }
    labels
}

/// Returns the ports that a task publishes in host mode.
pub fn own_ports(task: &Task) -> impl Iterator<Item = &PublishedPort> {
    task.ports.iter().filter(|port| port.mode() == Mode::Host)
}

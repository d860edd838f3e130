//! A task as docker's API describes it, and what it is called.

use crate::{
    container::names::is_own,
    fields::{Head, Version, sorted},
    generic_resource::{GenericResource, offered},
    service::{self, Port},
    task_template::TaskTemplate,
    times, words,
};
use proto::wire::{
    DesiredState, NetworkAddress, PublishedPort, Task, TaskState, TaskStatus, published_port,
    service_spec::Mode,
};
use serde::Serialize;
use std::collections::BTreeMap;

/// One task.
#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct InspectedTask {
    #[serde(flatten)]
    head: Head,
    labels: BTreeMap<String, String>,
    spec: TaskTemplate,
    #[serde(rename = "ServiceID")]
    service_id: String,
    /// A replica's number; none for a task that its node stands for.
    #[serde(skip_serializing_if = "crate::omit::empty")]
    slot: Option<u64>,
    /// Of jobs: which run it belongs to.
    #[serde(skip_serializing_if = "crate::omit::empty")]
    job_iteration: Option<Version>,
    #[serde(rename = "NodeID", skip_serializing_if = "crate::omit::empty")]
    node_id: String,
    status: Status,
    desired_state: &'static str,
    networks_attachments: Vec<Attachment>,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    generic_resources: Vec<GenericResource>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
struct Status {
    timestamp: String,
    state: &'static str,
    message: String,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    err: String,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    container_status: Option<ContainerStatus>,
    port_status: PortStatus,
}

/// The ports of its node at which a task itself is reached, by which monitoring finds it.
#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
struct PortStatus {
    #[serde(skip_serializing_if = "crate::omit::empty")]
    ports: Vec<Port>,
}

#[derive(Debug, Serialize)]
struct ContainerStatus {
    #[serde(rename = "ContainerID")]
    container_id: String,
    #[serde(rename = "PID")]
    pid: u32,
    #[serde(rename = "ExitCode")]
    exit_code: i32,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
struct Attachment {
    network: AttachedNetwork,
    /// `ADDRESS/PREFIX`, as clients expect.
    addresses: Vec<String>,
}

#[derive(Debug, Serialize)]
struct AttachedNetwork {
    #[serde(rename = "ID")]
    id: String,
}

impl From<Task> for InspectedTask {
    fn from(task: Task) -> Self {
        let (desired_state, is_of_job) = (desired(&task), is_of_job(&task));
        let status = task.status.clone().unwrap_or_default();
        let updated_at = status.at.max(task.created_at);
        InspectedTask {
            status: describe(&task, status),
            head: Head::new(task.id, task.version, task.created_at, updated_at),
            labels: task.spec.as_ref().map(|spec| sorted(&spec.labels)).unwrap_or_default(),
            spec: task.spec.and_then(|spec| spec.task).unwrap_or_default().into(),
            service_id: task.service_id,
            slot: task.slot.parse().ok(),
            job_iteration: is_of_job.then_some(Version { index: task.job_iteration }),
            node_id: task.node_id,
            desired_state,
            networks_attachments: task.addresses.into_iter().map(Attachment::from).collect(),
            generic_resources: offered(&task.generic),
        }
    }
}

/// A container's id is that of its task.
fn describe(task: &Task, status: TaskStatus) -> Status {
    // Whoever sees a container may have a program run in it.
    let has_started = match status.state() {
        TaskState::Starting => status.pid.is_some(),
        state => state > TaskState::Starting && state < TaskState::Rejected,
    };
    let is_reached = |port: &PublishedPort| port.mode() == published_port::Mode::Host;
    let ports = task.spec.iter().flat_map(|spec| &spec.ports).filter(|port| is_reached(port)).cloned();
    let ports = if status.state() == TaskState::Running { ports.collect() } else { Vec::new() };
    Status {
        timestamp: times::rfc3339(status.at),
        state: words::task(status.state()),
        container_status: has_started.then(|| ContainerStatus {
            container_id: task.id.clone(),
            pid: status.pid.unwrap_or_default(),
            exit_code: status.exit_code.unwrap_or_default(),
        }),
        port_status: PortStatus { ports: service::ports(&ports) },
        message: status.message,
        err: Some(status.error)
            .filter(|error| !error.is_empty())
            .or_else(|| made_room(task))
            .unwrap_or_default(),
    }
}

impl From<NetworkAddress> for Attachment {
    fn from(address: NetworkAddress) -> Self {
        let addresses =
            [address.ipv4, address.ipv6].into_iter().filter(|address| !address.is_empty()).collect();
        Attachment { network: AttachedNetwork { id: address.network_id }, addresses }
    }
}

/// The container's name: `SERVICE.SLOT.TASK`, or its own if it is of no service.
pub fn full_name(task: &Task) -> String {
    match is_own(task) {
        true => service_name(task).to_owned(),
        false => format!("{}.{}", name(task, true), task.id),
    }
}

/// `SERVICE.SLOT`; the service by its id unless its name is asked for.
pub fn name(task: &Task, resolve: bool) -> String {
    let service = if resolve { service_name(task) } else { &task.service_id };
    format!("{service}.{}", task.slot)
}

/// The name of a task's service.
pub fn service_name(task: &Task) -> &str {
    task.spec.as_ref().map_or("", |spec| &spec.name)
}

/// For whom a task was stopped, if it had to make room.
pub fn made_room(task: &Task) -> Option<String> {
    task.preempted_by.as_ref().map(|preemptor| format!("preempted by {}", preemptor.name))
}

/// What is wanted of a task: one of a job is to complete.
pub fn desired(task: &Task) -> &'static str {
    if is_of_job(task) && task.desired() == DesiredState::Running {
        "complete"
    } else {
        words::desired(task.desired())
    }
}

fn is_of_job(task: &Task) -> bool {
    let mode = task.spec.as_ref().and_then(|spec| spec.mode);
    matches!(mode, Some(Mode::ReplicatedJob(_) | Mode::GlobalJob(_)))
}

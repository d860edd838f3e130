//! Accessors for the nested, optional fields of API objects.

use docker_core::{node::hostname, task};
use proto::{
    model::stack::STACK_LABEL,
    wire::{Node, Service, ServiceSpec, Task, TaskState},
};
use std::collections::HashMap;

pub fn service_name(service: &Service) -> &str {
    service.spec.as_ref().map_or(&service.id, |spec| &spec.name)
}

/// Returns the stack that labels name; empty outside of stacks.
pub fn stack_of(labels: &HashMap<String, String>) -> &str {
    labels.get(STACK_LABEL).map_or("", String::as_str)
}

pub fn service_stack(service: &Service) -> &str {
    service.spec.as_ref().map_or("", |spec| stack_of(&spec.labels))
}

pub fn is_job(service: &Service) -> bool {
    service.job.is_some() || service.cron.is_some()
}

pub fn is_autoscaled(service: &Service) -> bool {
    service.spec.as_ref().is_some_and(|spec| spec.autoscale.is_some())
}

/// Whether a spec is that of the edge proxies, which the managers maintain.
pub fn is_edge(spec: Option<&ServiceSpec>) -> bool {
    spec.and_then(|spec| spec.task.as_ref()).is_some_and(|task| task.edge)
}

/// Returns the image of a spec, without its digest.
pub fn image(spec: Option<&ServiceSpec>) -> &str {
    if is_edge(spec) {
        return "(built-in)";
    }
    let container = spec.and_then(|spec| spec.task.as_ref()?.container.as_ref());
    container.and_then(|container| container.image.split('@').next()).unwrap_or_default()
}

/// Formats `SERVICE.SLOT`. The slot of a global service is a node ID, which is shortened.
pub fn task_name(task: &Task) -> String {
    format!("{}.{:.8}", task::service_name(task), task.slot)
}

pub fn task_state(task: &Task) -> TaskState {
    task.status.as_ref().map_or(TaskState::New, |status| status.state())
}

/// Returns the hostname of a node, or its ID if it is unknown.
pub fn node_name<'a>(nodes: &'a [Node], id: &'a str) -> &'a str {
    nodes.iter().find(|node| node.id == id).map(hostname).filter(|name| !name.is_empty()).unwrap_or(id)
}

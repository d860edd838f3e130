//! The tasks that the proxies may send requests to.

use crate::state::State;
use proto::model::{PortProtocol, Route, Service, ServiceSpec, Task};
use std::num::NonZeroU16;

/// Returns whether a task with an address in the ingress network can serve all routes of its service.
pub(crate) fn is_backend(state: &State, task: &Task) -> bool {
    let Some(service) = state.service(task.service).filter(|service| service.spec.is_routed()) else {
        return false;
    };
    let has_ports = || {
        let spec = last_spec(service, task);
        service.spec.routes.iter().filter_map(Route::port).all(|port| listens_on(spec, port))
    };
    task.node.and_then(|node| state.node(node)).is_some()
        && (task.task_version == service.task_version || has_ports())
}

/// Returns the last spec of an outdated task's version. The task's own spec lacks the changes that replaced no task.
fn last_spec<'a>(service: &'a Service, task: &'a Task) -> &'a ServiceSpec {
    let previous = service.previous.iter().map(|previous| (previous.task_version, &*previous.spec));
    let revisions = service.revisions.iter().rev().map(|revision| (revision.task_version, &*revision.spec));
    let last = previous.chain(revisions).find(|(version, _)| *version == task.task_version);
    last.map_or(&*task.spec, |(_, spec)| spec)
}

fn listens_on(spec: &ServiceSpec, port: NonZeroU16) -> bool {
    spec.routes.iter().any(|route| route.port() == Some(port))
        || spec.ports.iter().any(|it| it.protocol == PortProtocol::Tcp && it.target == port)
}

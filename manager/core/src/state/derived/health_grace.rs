//! The health grace: which tasks a health check cannot fail before its first success.
//!
//! Compose never kills an unhealthy container, so the checks in Compose files leave no time for an import or a recovery. The grace
//! belongs to the task and not to its spec, so existing stacks get it without an update.

use super::claims::Claim;
use crate::state::{State, levels::STORAGE_LEVEL};
use proto::model::{
    FailureAction, Mount, MountKind, ProbeKind, RolloutState, Service, ServiceSpec, Stack, Task, TaskReason,
    TaskState, Template,
};

/// Returns whether a task that is being assigned gets the grace.
pub(crate) fn applies(state: &State, task: &Task) -> bool {
    let Some(stack) = state.stack_with(&task.spec).filter(|_| state.has_level(STORAGE_LEVEL)) else {
        return false;
    };
    // While the old task runs on the same data, there is nothing to import or recover.
    let starts_first = state.tasks_in(task.service, task.slot).any(|old| {
        old.task_version != task.task_version && old.is_runnable() && old.status.state == TaskState::Running
    });
    !starts_first && (writes_data(&task.spec) || !has_fallback(state, stack, task))
}

/// Returns whether a task is part of an update whose failure leaves other replicas on the old version, or restores it.
fn has_fallback(state: &State, stack: &Stack, task: &Task) -> bool {
    let Some(service) = state.service(task.service) else { return false };
    let is_update = task.task_version == service.task_version
        && service.rollout.as_ref().is_some_and(|rollout| rollout.state == RolloutState::Updating);
    let rolls_back = service.spec.update.failure_action == FailureAction::Rollback
        || service.spec.image_updates.is_some()
        || service.rollout.as_ref().is_some_and(|it| it.rolls_back) && !service.spec.update.pause_is_explicit
        || state.latest_release(stack.id).is_some_and(|it| it.is_running() && it.options.rollback_on_failure);
    is_update && (rolls_back || service.replicas().is_some_and(|replicas| replicas > 1))
}

/// Returns whether a service has a task that may be importing or recovering data. No automatic rollback may stop it.
pub(crate) fn has_starting_writer(state: &State, service: &Service) -> bool {
    unready_writers(state, service).any(|task| !has_running_peer(state, task))
}

/// Returns the tasks of a service's current version that write data and have not been healthy yet.
pub(crate) fn unready_writers<'a>(state: &'a State, service: &'a Service) -> impl Iterator<Item = &'a Task> {
    let has_check =
        !matches!(service.spec.task.container.health.kind, ProbeKind::Image | ProbeKind::Disabled);
    state.tasks_of(service.id).map(AsRef::as_ref).filter(move |task: &&Task| {
        let awaits_port = task.status.reason == Some(TaskReason::NotListening);
        task.health_grace
            && task.task_version == service.task_version
            && task.is_runnable()
            && task.status.state == TaskState::Starting
            && task.status.health.as_ref().map_or(has_check || awaits_port, |health| !health.ready)
            && writes_data(&task.spec)
    })
}

/// Returns whether a task of the same version has become healthy on the same data, which then needs no import or recovery.
fn has_running_peer(state: &State, task: &Task) -> bool {
    let container = &task.spec.task.container;
    let data = || container.mounts.iter().filter(|mount| is_writable_data(mount));
    // A variable such as `PGDATA` can give each slot its own directory.
    !container.env.iter().any(|variable| Template::is_in(variable))
        && state.tasks_of(task.service).any(|peer| {
            peer.task_version == task.task_version
                && peer.is_runnable()
                && peer.status.state == TaskState::Running
                && data().all(|mount| is_shared(mount, peer.node == task.node))
        })
}

/// Returns whether a mount certainly shows two replicas the same files.
fn is_shared(mount: &Mount, on_same_node: bool) -> bool {
    match &mount.kind {
        MountKind::Bind { source, .. } => on_same_node && !Template::is_in(source),
        MountKind::Volume { name: Some(name), options } if options.plugin.is_none() => {
            let device = options.device.as_ref();
            let of_device = device.into_iter().flat_map(|it| [&it.source, &it.options]);
            let mut texts = of_device.chain(&options.subpath).chain([name, &mount.target]);
            let is_remote = device.is_some_and(|it| ["nfs", "nfs4", "cifs"].contains(&it.kind.as_str()));
            (on_same_node || is_remote) && !texts.any(|text| Template::is_in(text))
        }
        _ => false,
    }
}

fn writes_data(spec: &ServiceSpec) -> bool {
    spec.task.container.mounts.iter().any(is_writable_data)
}

/// Returns whether a mount is a writable volume, or a writable host path with application data.
pub(crate) fn is_writable_data(mount: &Mount) -> bool {
    !mount.read_only && (matches!(mount.kind, MountKind::Volume { .. }) || Claim::of(mount).is_some())
}

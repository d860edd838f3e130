//! The restart policy of a service whose file has none: Swarm's restarts a task after every exit, and Compose's after none.

use super::spec::spec_of;
use crate::spec::task::RestartChanges;
use compose::model::{self, Project, Service};
use proto::wire::{StackSpec, restart_policy::Condition};

/// Never retries a step, and does not repeat what has succeeded unless it looks like a server.
pub fn set_restart_policies(stack: &mut StackSpec, project: &Project) {
    for service in project.services.values() {
        let Some(condition) = condition(service, project) else { continue };
        let task = spec_of(stack, &service.key).and_then(|spec| spec.task.as_mut());
        if let Some(task) = task.filter(|task| task.restart.is_none()) {
            RestartChanges { condition: Some(condition), ..Default::default() }.apply(&mut task.restart);
        }
    }
}

fn condition(service: &Service, project: &Project) -> Option<Condition> {
    let dependencies = project.services.values().flat_map(|other| &other.depends_on);
    let dependents = Vec::from_iter(dependencies.filter(|it| it.service.value == service.key.value));
    let deploy = &service.deploy;
    if dependents.iter().any(|it| it.condition == model::Condition::CompletedSuccessfully) {
        let has_own_rule =
            deploy.autoscale.is_some() || deploy.schedule.is_some() || deploy.job_backoff_limit.is_some();
        return (!has_own_rule).then_some(Condition::None);
    }
    let serves = !(service.ports.is_empty() && service.expose.is_empty() && service.routes.is_empty());
    let is_server = serves
        || service.has_deploy
        || service.healthcheck.is_some()
        || service.follows.is_some()
        || !dependents.is_empty();
    (!is_server).then_some(Condition::OnFailure)
}

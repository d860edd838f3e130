//! Services that run once, because another one waits for them to complete.

use super::spec::scoped;
use crate::spec::task::RestartChanges;
use compose::model::{self, Project, Service};
use proto::wire::{StackSpec, restart_policy::Condition, service_spec::Mode};

/// Gives the awaited services without a restart policy Compose's default, `no`, instead of Swarm's.
pub fn disable_restarts(stack: &mut StackSpec, project: &Project) {
    let awaited = project.services.values().filter(|service| is_awaited(service, project));
    let names: Vec<String> = awaited.map(|service| scoped(&stack.name, &service.key)).collect();
    for spec in stack.services.iter_mut().filter_map(|service| service.spec.as_mut()) {
        let is_job = matches!(spec.mode, Some(Mode::ReplicatedJob(_) | Mode::GlobalJob(_)));
        let policy = &mut spec.task.get_or_insert_default().restart;
        if names.contains(&spec.name) && policy.is_none() && !is_job && spec.autoscale.is_none() {
            RestartChanges { condition: Some(Condition::None), ..Default::default() }.apply(policy);
        }
    }
}

fn is_awaited(service: &Service, project: &Project) -> bool {
    let mut dependencies = project.services.values().flat_map(|other| &other.depends_on);
    dependencies.any(|it| {
        it.service.value == service.key.value && it.condition == model::Condition::CompletedSuccessfully
    })
}

//! Stores `container_name` as a label of its service, so that adding it replaces no task.

use super::spec::spec_of;
use compose::model::Project;
use proto::{
    model::stack::CONTAINER_NAME_LABEL,
    wire::{StackSpec, service_spec::Mode},
};

/// Labels the services that have the key. Jobs are left out, because any update would run them again.
pub fn label(stack: &mut StackSpec, project: &Project) {
    for service in project.services.values() {
        if let Some(name) = &service.container_name
            && let Some(spec) = spec_of(stack, &service.key)
            && !matches!(spec.mode, Some(Mode::ReplicatedJob(_) | Mode::GlobalJob(_)))
        {
            spec.labels.insert(CONTAINER_NAME_LABEL.to_owned(), name.value.clone());
        }
    }
}

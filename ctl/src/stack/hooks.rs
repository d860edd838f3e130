//! Converts `post_start` and `pre_stop`.

use super::converter::{Converter, is_true};
use compose::{
    Report,
    model::{Hook, Project},
};
use proto::{
    model::{cluster::FOLLOWERS_LEVEL, field_path::Field},
    wire::{self, StackSpec},
};

pub(super) fn convert(field: Field, hooks: &[Hook], cx: &mut Converter) -> Vec<wire::Hook> {
    let convert = |hook: &Hook| {
        // Sorted, so that moving a line in the file replaces no tasks.
        let mut env =
            Vec::from_iter(hook.environment.iter().map(|(name, value)| format!("{name}={}", value.value)));
        env.sort();
        hook.at.with(wire::Hook {
            command: hook.command.iter().map(|word| word.value.clone()).collect(),
            user: hook.user.as_deref().cloned().unwrap_or_default(),
            workdir: hook.working_dir.as_deref().cloned().unwrap_or_default(),
            env,
            privileged: is_true(&hook.privileged),
        })
    };
    cx.list(field, hooks.iter().map(convert).collect())
}

/// Returns whether a service of the project has a hook.
pub fn are_used(project: &Project) -> bool {
    all(project).next().is_some()
}

/// Removes all hooks with a warning. Version 0.3 ignored them, so such a file must deploy during an upgrade.
pub fn drop_unsupported(stack: &mut StackSpec, project: &Project, report: &Report) {
    let tasks = stack.services.iter_mut().filter_map(|service| service.spec.as_mut()?.task.as_mut());
    for container in tasks.filter_map(|task| task.container.as_mut()) {
        (container.post_start, container.pre_stop) = Default::default();
    }
    for Hook { at, .. } in all(project) {
        let message = format!(
            "ignored: hooks need feature level {FOLLOWERS_LEVEL}; upgrade all managers, and deploy again"
        );
        report.warn(&at.place, &at.path, message);
    }
}

fn all(project: &Project) -> impl Iterator<Item = &Hook> {
    project.services.values().flat_map(|service| service.post_start.iter().chain(&service.pre_stop))
}

//! Converts `post_start` and `pre_stop`.

use super::converter::{Converter, is_true};
use compose::model::Hook;
use proto::{
    model::field_path::Field,
    wire::{self},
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

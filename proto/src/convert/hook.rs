//! Lifecycle hooks.

use super::{bounds, container};
use crate::{
    model::{Hook, Problems, field_path::Field},
    wire,
};

impl From<&Hook> for wire::Hook {
    fn from(hook: &Hook) -> Self {
        Self {
            command: hook.command.clone(),
            user: hook.user.clone().unwrap_or_default(),
            workdir: hook.workdir.clone().unwrap_or_default(),
            env: hook.env.clone(),
            privileged: hook.privileged,
        }
    }
}

/// Reads the hooks of one phase, and adds every problem.
pub(super) fn hooks(field: Field, wires: Vec<wire::Hook>, problems: &mut Problems) -> Vec<Hook> {
    bounds::count(field, wires.len(), problems);
    let bytes = wires.iter().flat_map(|hook| hook.command.iter().chain(&hook.env)).map(String::len).sum();
    bounds::total(field, bytes, problems);
    wires.into_iter().enumerate().map(|(index, wire)| hook(field.at(index), wire, problems)).collect()
}

fn hook(field: Field, wire: wire::Hook, problems: &mut Problems) -> Hook {
    // The checks are those of the main process, whose problems name its fields.
    let mut found = Problems::default();
    if wire.command.first().is_none_or(String::is_empty) {
        found.add(field, "a command is required");
    }
    bounds::arguments(field, &wire.command, &mut found);
    container::check_variables(&wire.env, &mut found);
    let (user, workdir) =
        (container::user(wire.user, &mut found), container::workdir(wire.workdir, &mut found));
    found.0.into_iter().for_each(|problem| problems.add(field, problem.message));
    Hook { command: wire.command, user, workdir, env: wire.env, privileged: wire.privileged }
}

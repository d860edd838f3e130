//! Hides the values of variables in a spec, for viewers and in diffs.

use crate::wire::{ServiceSpec, probe::Kind};

/// The label of a service or config that lists the fields into which variables were substituted, separated by spaces.
pub const SUBSTITUTED_LABEL: &str = "shoal.substituted";
/// The entry for the entrypoint, the command, the health check, the hooks and the options of the log driver.
pub const COMMANDS: &str = "commands";
/// Replaces a value.
pub const HIDDEN: &str = "***";

/// Returns the entry for a label of the service or its containers.
pub fn label_entry(key: &str) -> String {
    format!("label:{key}")
}

/// Returns whether a list of substituted fields has an entry.
pub fn lists(substituted: &str, entry: &str) -> bool {
    format!(" {substituted} ").contains(&format!(" {entry} "))
}

/// Returns the list of a spec.
pub fn substituted(spec: &ServiceSpec) -> &str {
    spec.labels.get(SUBSTITUTED_LABEL).map_or("", String::as_str)
}

/// Hides the values of the environment, and the fields in the list `substituted`.
pub fn hide(spec: &mut ServiceSpec, substituted: &str) {
    let hide_labels = |labels: &mut std::collections::HashMap<String, String>| {
        let hidden = labels
            .iter_mut()
            .filter(|(key, _)| !substituted.is_empty() && lists(substituted, &label_entry(key)));
        hidden.for_each(|(_, value)| HIDDEN.clone_into(value));
    };
    hide_labels(&mut spec.labels);
    let Some(task) = &mut spec.task else { return };
    let Some(container) = &mut task.container else { return };
    hide_labels(&mut container.labels);
    let (mut variables, mut words) =
        (Vec::from_iter(&mut container.env), Vec::from_iter(&mut container.entrypoint));
    words.extend(&mut container.args);
    words.extend(task.log.iter_mut().flat_map(|log| log.options.values_mut()));
    for hook in container.post_start.iter_mut().chain(&mut container.pre_stop) {
        variables.extend(&mut hook.env);
        words.extend(&mut hook.command);
    }
    for probe in
        [&mut container.health, &mut container.startup, &mut container.readiness].into_iter().flatten()
    {
        match &mut probe.kind {
            Some(Kind::Exec(exec)) => words.extend(&mut exec.args),
            Some(Kind::Shell(line)) => words.push(line),
            Some(Kind::Http(http)) if http.path.contains('?') => words.push(&mut http.path),
            _ => {}
        }
    }
    for variable in variables {
        if let Some((name, _)) = variable.split_once('=') {
            *variable = format!("{name}={HIDDEN}");
        }
    }
    if lists(substituted, COMMANDS) {
        words.into_iter().filter(|word| !word.is_empty()).for_each(|word| HIDDEN.clone_into(word));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::{ContainerSpec, Hook, LogConfig, Probe, TaskSpec};

    #[test]
    fn no_value_is_left_in_a_listed_field() {
        let secret = || vec!["A=hunter2".to_owned()];
        let labels = [("auth", "hunter2"), ("auth.user", "public")]
            .map(|(key, value)| (key.to_owned(), value.to_owned()));
        let container = ContainerSpec {
            env: secret(),
            entrypoint: secret(),
            args: secret(),
            labels: labels.clone().into(),
            health: Some(Probe { kind: Some(Kind::Shell("hunter2".into())), ..Default::default() }),
            pre_stop: vec![Hook { command: secret(), env: secret(), ..Default::default() }],
            ..Default::default()
        };
        let log = Some(LogConfig {
            options: [("tag".to_owned(), "hunter2".to_owned())].into(),
            ..Default::default()
        });
        let task = Some(TaskSpec { container: Some(container), log, ..Default::default() });
        let shown = |substituted| {
            let mut spec =
                ServiceSpec { labels: labels.clone().into(), task: task.clone(), ..Default::default() };
            hide(&mut spec, substituted);
            let text = format!("{spec:?}");
            ["hunter2", "public", "A=***"].map(|word| text.matches(word).count())
        };
        assert_eq!(shown("commands label:auth"), [0, 2, 2]);
        assert_eq!(shown(""), [7, 2, 2]);
    }
}

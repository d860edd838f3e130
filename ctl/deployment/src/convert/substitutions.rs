//! Records the variables of a project in its spec, and the fields that contain their values.

use super::spec::{name_of, spec_of};
use compose::{At, Report, model::Project};
use proto::{
    hidden_values::{COMMANDS, SUBSTITUTED_LABEL, label_entry},
    wire::{PayloadKind, StackSpec},
};

/// Adds both to a converted project. `report` is the one that it was loaded with.
pub fn record(stack: &mut StackSpec, project: &Project, report: &Report) {
    stack.variables = Some((&report.variables()).into());
    let is_substituted = |text: &At<String>| report.is_substituted(&text.place);
    for config in project
        .configs
        .values()
        .filter(|it| it.environment.is_some() || it.content.iter().any(is_substituted))
    {
        let name = name_of(&stack.name, &config.key, config.name.as_ref(), false);
        let spec = stack.payloads.iter_mut().find(|it| it.kind() == PayloadKind::Config && it.name == name);
        spec.into_iter()
            .for_each(|spec| _ = spec.labels.insert(SUBSTITUTED_LABEL.to_owned(), "content".to_owned()));
    }
    for service in project.services.values() {
        let hooks = service.post_start.iter().chain(&service.pre_stop).flat_map(|hook| &hook.command);
        let health = service.healthcheck.iter().flat_map(|it| &it.test);
        let logging = service.logging.iter().flat_map(|it| &it.options).map(|(_, value)| value);
        let has_command = service
            .entrypoint
            .iter()
            .chain(&service.command)
            .chain(hooks)
            .chain(health)
            .chain(logging)
            .any(is_substituted);
        let labels =
            service.labels.iter().chain(&service.deploy.labels).filter(|(_, value)| is_substituted(value));
        let mut entries = Vec::from_iter(
            labels.map(|(key, _)| label_entry(key)).chain(has_command.then(|| COMMANDS.to_owned())),
        );
        entries.sort();
        if let Some(spec) = spec_of(stack, &service.key).filter(|_| !entries.is_empty()) {
            spec.labels.insert(SUBSTITUTED_LABEL.to_owned(), entries.join(" "));
        }
    }
}

//! Removes the fixed addresses and the implied aliases that the managers reject.
//!
//! A file with these keys must deploy even if they cannot take effect, because released versions ignore them.

use super::{fixed_addresses, spec::scoped};
use compose::{At, Report, model::Project};
use proto::{
    error_detail, legacy_errors,
    wire::{ErrorObject, ErrorReason, NetworkAttachment, ServiceSpec, StackSpec},
};
use tonic::Status;

/// Returns whether a project has keys that only the managers can check.
pub fn needs_dry_run(project: &Project) -> bool {
    let has_external = project.networks.values().any(|network| network.external);
    fixed_addresses::are_used(project) || (has_external && implied_aliases(project).next().is_some())
}

/// Removes what the `status` of a dry run rejects, with a warning. Returns whether the spec changed.
///
/// A service that is `deployed` with a fixed address keeps its error, so that a mistake does not cost it the address.
pub fn remove(
    spec: &mut StackSpec,
    project: &Project,
    deployed: &[ServiceSpec],
    status: &Status,
    report: &Report,
) -> bool {
    let mut problems = error_detail::problems(status);
    if problems.0.is_empty() {
        problems = legacy_errors::stack_conflicts(status);
    }
    let mut is_changed = false;
    for (key, service) in &project.services {
        let name = scoped(&spec.name, key);
        let object = Some(ErrorObject::new("service", &name));
        let Some(problem) = problems.0.iter().find(|problem| problem.object == object) else { continue };
        let cause = &problem.message;
        let Some(attachments) = attachments_of(spec, &name) else { continue };
        let before = attachments.clone();
        if problem.reason == ErrorReason::AddressUnavailable
            && !deployed.iter().any(|it| it.name == name && has_fixed_address(it))
        {
            attachments.iter_mut().for_each(|attachment| attachment.ipv4_address.clear());
            for address in service.networks.iter().filter_map(|it| it.ipv4_address.as_ref()) {
                report.warn(&address.place, &address.path, format!("ignored: {cause}"));
            }
        }
        for alias in implied_aliases(project) {
            if problem.reason == ErrorReason::AliasConflict && problem.value == alias.value {
                attachments.iter_mut().for_each(|it| it.aliases.retain(|other| *other != alias.value));
                report.warn(&alias.place, &alias.path, format!("ignored: {cause}"));
            }
        }
        is_changed |= *attachments != before;
    }
    is_changed
}

fn implied_aliases(project: &Project) -> impl Iterator<Item = &At<String>> {
    project.services.values().flat_map(|service| {
        service.container_name.iter().chain(service.links.iter().filter_map(|link| link.alias.as_ref()))
    })
}

fn attachments_of<'a>(spec: &'a mut StackSpec, name: &str) -> Option<&'a mut Vec<NetworkAttachment>> {
    let service = spec.services.iter_mut().filter_map(|it| it.spec.as_mut()).find(|it| it.name == name)?;
    Some(&mut service.task.as_mut()?.attachments)
}

fn has_fixed_address(spec: &ServiceSpec) -> bool {
    spec.task.iter().flat_map(|task| &task.attachments).any(|it| !it.ipv4_address.is_empty())
}

//! The spec of a stack, from a project.

use super::{
    networks::{Networks, network_specs},
    payloads::payload_specs,
    ports::ChosenPorts,
    service,
};
use compose::{
    At, Report,
    model::{Condition, Project, Service},
};
use proto::{
    model::Name,
    wire::{self, stack_dependency},
};

/// The label that says which stack something belongs to. It is docker's, so that its tools find their way.
pub const NAMESPACE: &str = "com.docker.stack.namespace";

/// Makes the spec of a stack. What is wrong is noted, and then the spec is of no use.
pub fn stack_spec(project: &Project, stack: &str, report: &Report) -> wire::StackSpec {
    if let Err(error) = stack.parse::<Name>() {
        let place = project.name.as_ref().map(|name| (name.place.clone(), name.path.clone()));
        let (place, path) =
            place.unwrap_or_else(|| (compose::SourceLocation::outside("STACK"), Default::default()));
        report.error(&place, &path, error);
    }
    let networks = Networks::of_project(project, stack, report);
    let ports = ChosenPorts::of(project, stack, &[]);
    let stack_service = |service: &Service| {
        let spec = service::service_spec(service, stack, project, &networks, &ports, report)?;
        Some(wire::StackService {
            spec: Some(spec),
            keep_scale: service.deploy.replicas.is_none(),
            depends_on: dependencies(service, project, stack),
            keep_suspended: service
                .deploy
                .schedule
                .as_ref()
                .is_none_or(|schedule| schedule.suspend.is_none()),
        })
    };
    wire::StackSpec {
        name: stack.to_owned(),
        services: project.services.values().filter_map(stack_service).collect(),
        networks: network_specs(project, stack, report),
        payloads: payload_specs(project, stack, report),
    }
}

fn dependencies(service: &Service, project: &Project, stack: &str) -> Vec<wire::StackDependency> {
    let there = service.depends_on.iter().filter(|one| project.services.contains_key(&one.service.value));
    let dependency = |one: &compose::model::Dependency| wire::StackDependency {
        service: scoped(stack, &one.service),
        condition: match one.condition {
            Condition::Started => stack_dependency::Condition::Started,
            Condition::Healthy => stack_dependency::Condition::Healthy,
            Condition::CompletedSuccessfully => stack_dependency::Condition::Completed,
        }
        .into(),
    };
    there.map(dependency).collect()
}

/// Returns the name that an object of a stack has in the cluster.
pub fn scoped(stack: &str, key: &str) -> String {
    format!("{stack}_{key}")
}

/// The name of something in the cluster: its own, or one made of the stack's.
pub(super) fn name_of(stack: &str, key: &At<String>, name: Option<&At<String>>, external: bool) -> String {
    match name {
        Some(name) => name.value.clone(),
        None if external => key.value.clone(),
        None => scoped(stack, key),
    }
}

//! The spec of a stack, from a project.

use super::{
    backups, converter::Converter, network_spec::network_specs, networks::Networks, origins::StackOrigins,
    payloads::payload_specs, ports::ChosenPorts, replication, service,
};
use compose::{
    At, Finding, Report,
    model::{Condition, Project, Service},
};
use proto::{
    error_detail,
    model::{Name, Problem},
    wire::{self, stack_dependency},
};
use tonic::Status;

/// The label that says which stack something belongs to. It is docker's, so that its tools find their way.
pub const NAMESPACE: &str = "com.docker.stack.namespace";

/// Returns the spec of a stack, which is incomplete if the report has errors.
pub fn stack_spec(project: &Project, stack: &str, report: &Report) -> wire::StackSpec {
    // Policies are sent separately, but their errors are reported with the others.
    backups::policies(project, stack, report);
    replication::policies(project, stack, report);
    convert(project, stack, &mut StackOrigins::default(), report)
}

/// Rewrites the managers' rejection of a stack with positions and Compose keys. A status without details stays as it is.
pub fn locate_rejection(status: Status, project: &Project, stack: &str, report: &Report) -> Status {
    let problems = error_detail::problems(&status).0;
    if problems.iter().all(|problem| problem.object.is_none()) {
        return status;
    }
    let locate = locator(project, stack, report);
    let line = |problem: &Problem| locate(problem).map_or_else(|| problem.to_string(), |it| it.to_string());
    Status::new(status.code(), problems.iter().map(line).collect::<Vec<_>>().join("\n"))
}

/// Returns a function that finds a problem in the Compose files, if they define its object.
///
/// `report` is the one that the project was loaded with, which redacts the values of variables.
pub(super) fn locator(
    project: &Project,
    stack: &str,
    report: &Report,
) -> impl Fn(&Problem) -> Option<Finding> {
    let mut origins = StackOrigins::default();
    convert(project, stack, &mut origins, &Report::default());
    move |problem| {
        let message = origins.get(problem.object.as_ref()?)?.explain(problem);
        Some(report.finding(&message.place, &message.path, &message.value))
    }
}

fn convert(project: &Project, stack: &str, origins: &mut StackOrigins, report: &Report) -> wire::StackSpec {
    if let Err(error) = Name::short(stack) {
        let place = project.name.as_ref().map(|name| (name.place.clone(), name.path.clone()));
        let (place, path) =
            place.unwrap_or_else(|| (compose::SourceLocation::outside("STACK"), Default::default()));
        report.error(&place, &path, error);
    }
    let networks = Networks::of_project(project, stack, report);
    let ports = ChosenPorts::of(project, stack, &[]);
    let stack_service = |service: &Service| {
        let mut cx = Converter::new(&service.key, report);
        let spec = service::service_spec(service, stack, project, &networks, &ports, &mut cx)?;
        origins.insert(wire::ErrorObject::new("service", &spec.name), cx.origins);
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
        networks: network_specs(project, stack, origins, report),
        payloads: payload_specs(project, stack, origins, report),
        variables: None,
    }
}

fn dependencies(service: &Service, project: &Project, stack: &str) -> Vec<wire::StackDependency> {
    let there = service.depends_on.iter().filter(|one| project.services.contains_key(&one.service.value));
    let dependency = |one: &compose::model::Dependency| wire::StackDependency {
        service: scoped(stack, &one.service),
        // A follower restarts with its owner anyway.
        restart: one.restart && service.follows.as_ref().is_none_or(|it| it.owner.value != one.service.value),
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

/// Returns the spec of the service with this key.
pub(super) fn spec_of<'a>(stack: &'a mut wire::StackSpec, key: &str) -> Option<&'a mut wire::ServiceSpec> {
    let name = scoped(&stack.name, key);
    stack.services.iter_mut().filter_map(|it| it.spec.as_mut()).find(|it| it.name == name)
}

/// Returns the cluster names of the volumes that have neither `name` nor `external`.
pub fn implicit_volumes(project: &Project, stack: &str) -> Vec<String> {
    let implicit = project.volumes.values().filter(|volume| volume.name.is_none() && !volume.external);
    implicit.map(|volume| scoped(stack, &volume.key)).collect()
}

/// Returns the cluster names of the volumes that are declared as `external`.
pub fn external_volumes(project: &Project, stack: &str) -> Vec<String> {
    let external = project.volumes.values().filter(|volume| volume.external);
    external.map(|volume| name_of(stack, &volume.key, volume.name.as_ref(), true)).collect()
}

/// The name of something in the cluster: its own, or one made of the stack's.
pub(super) fn name_of(stack: &str, key: &At<String>, name: Option<&At<String>>, external: bool) -> String {
    match name {
        Some(name) => name.value.clone(),
        None if external => key.value.clone(),
        None => scoped(stack, key),
    }
}

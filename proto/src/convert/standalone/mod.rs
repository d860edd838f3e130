//! Requests to create and update standalone containers.

pub(super) mod options;
mod ports;
#[cfg(test)]
mod tests;
mod update;

pub use options::{LinkRequest, References, VolumesFrom, options_to_wire};
pub use update::updated;

use super::container;
use crate::{
    model::{
        Name, Problems, ServiceSpec, TaskNetwork, field_path as field,
        standalone::{ContainerOptions, ContainerRestartPolicy},
    },
    wire,
};
use std::mem::{replace, take};

/// A validated request for a standalone container.
#[derive(Debug, Clone, PartialEq)]
pub struct ContainerRequest {
    /// Its spec. All ports are in host mode, and ephemeral ones have no published port.
    pub spec: ServiceSpec,
    /// Its options, without those that name other containers.
    pub options: ContainerOptions,
    /// The other containers that it names. The node resolves them.
    pub references: References,
    /// The options that were discarded.
    pub warnings: Vec<String>,
}

/// Validates the spec and the options of a standalone container. The spec's network attachments must have been removed.
pub fn container_request(
    mut spec: wire::ServiceSpec,
    options: wire::ContainerOptions,
    auto_remove: bool,
) -> Result<ContainerRequest, Problems> {
    let (mut problems, mut warnings) = (Problems::default(), Vec::new());
    // Services have stricter rules for the name, the ports and the environment.
    let name = problems.take(field::NAME, Name::of_container(&replace(&mut spec.name, "unnamed".to_owned())));
    let ports = ports::requested(&take(&mut spec.ports), &mut problems);
    let container = spec.task.as_mut().and_then(|task| task.container.as_mut());
    let env = container.map(|container| take(&mut container.env)).unwrap_or_default();
    container::check_variables(&env, &mut problems);
    let (options, references) = options::options(options, &mut problems);
    check_auto_remove(auto_remove, options.restart, &mut problems);
    let mut spec = match ServiceSpec::try_from(spec) {
        Ok(spec) => spec,
        Err(Problems(first)) => return Err(Problems([first, problems.0].concat())),
    };
    (spec.ports, spec.task.container.env) = (ports, env);
    spec.name = name.unwrap_or(spec.name);
    check_conflicts(&spec, &options, &references, &mut problems);
    check_reservation(&spec, &mut problems);
    if spec.task.container.kernel.is_some() {
        problems.add(field::KERNEL, "applies only to services: set the container's options instead");
    }
    if spec.task.network != TaskNetwork::Node && (!spec.ports.is_empty() || options.publish_all) {
        let mode = if spec.task.network == TaskNetwork::Host { "host" } else { "none" };
        warnings.push(format!("Published ports are discarded when using {mode} network mode"));
        spec.ports.clear();
    }
    problems.finish(ContainerRequest { spec, options, references, warnings })
}

fn check_auto_remove(auto_remove: bool, restart: ContainerRestartPolicy, problems: &mut Problems) {
    if auto_remove && restart != ContainerRestartPolicy::No {
        problems.add(
            field::RESTART,
            "conflicts with --rm, which removes the container when it exits: remove one of them",
        );
    }
}

fn check_reservation(spec: &ServiceSpec, problems: &mut Problems) {
    let reserved = spec.task.reservations.memory_bytes;
    if let Some(limit) = spec.task.limits.memory_bytes.filter(|limit| *limit < reserved) {
        problems.add(
            field::RESERVE_MEMORY.labeled("--memory-reservation"),
            format!("{reserved} bytes is more than the memory limit of {limit}"),
        );
    }
}

/// Rejects options that need a namespace which the container shares with another one.
fn check_conflicts(
    spec: &ServiceSpec,
    options: &ContainerOptions,
    references: &References,
    problems: &mut Problems,
) {
    let (container, has_links) = (&spec.task.container, !references.links.is_empty());
    let confinement = &container.confinement;
    if references.network.is_some() {
        let conflicts = [
            (field::NETWORK_MODE, spec.task.network != TaskNetwork::Node),
            (field::PUBLISH, !spec.ports.is_empty()),
            (field::PUBLISH_ALL, options.publish_all),
            (field::HOSTNAME, container.hostname.is_some()),
            (field::DNS, !container.dns.servers.is_empty()),
            (field::HOST.labeled("--add-host"), !container.hosts.is_empty()),
            (field::MAC_ADDRESS, confinement.mac_address.is_some()),
            (field::LINK, has_links),
        ];
        for (option, _) in conflicts.into_iter().filter(|(_, is_set)| *is_set) {
            problems.add(option, "conflicts with --network container:NAME: set it on that container instead");
        }
    }
    if has_links && spec.task.network == TaskNetwork::Host {
        problems.add(field::LINK, "conflicts with --network host: remove one of them");
    }
    if references.pid.is_some() && confinement.host_pid {
        problems.add(field::PID, "cannot be both host and container:NAME");
    }
    if references.ipc.is_some() && confinement.ipc != Default::default() {
        problems.add(field::IPC, "container:NAME cannot be combined with another mode");
    }
}

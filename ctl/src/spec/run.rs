//! The request that creates a standalone container, from the options of `run` and `create`.

use super::{Surroundings, create, each, endpoints, given, resources, task::memory_bytes};
use crate::{
    args::{
        run::CreateArgs,
        service::{self, ProcessArgs, TaskArgs, WaitArgs},
    },
    parse::{bind, entrypoint, publish, standalone, tmpfs},
};
use docker_core::container::builder::{Draft, DraftError, Namespace, is_standalone_mode};
use proto::{
    error_detail,
    model::{
        Name, Problems,
        field_path::{self as field, Field},
    },
    wire::{ContainerOptions, ContainerSpec, ContainerStdin, CreateContainerRequest, ServiceSpec, TaskSpec},
};
use std::path::Path;
use tonic::Status;

/// The fields whose flag in `run`, `create` and `update` differs from that in `service create`.
const NAMES: &[(Field, &str)] = &[
    (field::CONTAINER_LABEL, "--label"),
    (field::GROUP, "--group-add"),
    (field::HOST, "--add-host"),
    (field::LIMIT_CPU, "--cpus"),
    (field::LIMIT_MEMORY, "--memory"),
    (field::LIMIT_PIDS, "--pids-limit"),
    (field::RESERVE_MEMORY, "--memory-reservation"),
    (field::STOP_GRACE_PERIOD, "--stop-timeout"),
];

/// Rewrites the daemon's rejection of a container with the flags of `run`.
pub fn with_container_flags(status: Status) -> Status {
    error_detail::renamed(status, |path| {
        let (_, flag) =
            NAMES.iter().find(|(known, _)| field::ancestors(path).any(|it| it == known.path()))?;
        Some((*flag).to_owned())
    })
}

/// Builds the request, or returns all invalid options. Without `--name` the name is empty. Relative bind
/// sources are resolved against `directory`.
pub fn create_container(
    args: &CreateArgs,
    directory: &Path,
    surroundings: &Surroundings,
) -> Result<CreateContainerRequest, Problems> {
    let mut problems = Problems::default();
    let name = given(&mut problems, "--name", &args.name, Name::of_container);
    let mut options = container_options(args, &mut problems);
    let mut service = as_service(args, surroundings, &mut problems);
    let namespaces = &mut service.task.container.confinement;
    // The validation of a service would reject these.
    let pid = namespaces.pid.take_if(|mode| is_standalone_mode(Namespace::Pid, mode));
    let ipc = namespaces.ipc.take_if(|mode| is_standalone_mode(Namespace::Ipc, mode));
    let created = service_spec(&service, surroundings, &mut problems);
    let is_valid = created.is_some();
    let mut spec = created.unwrap_or_default();
    spec.name = name.map(String::from).unwrap_or_default();
    // The daemon validates the ports, because services have stricter rules.
    let port = |text: &str| publish::parse(&standalone::ephemeral_port(text).0);
    spec.ports = each(&mut problems, "--publish", &args.network.publish, port).concat();
    let task = spec.task.get_or_insert_default();
    set_resources(args, task, &mut options, &mut problems);
    let endpoints = endpoints::parse(&args.network, &mut problems);
    let container = task.container.get_or_insert_default();
    add_mounts(args, directory, container, &mut problems);
    let seconds = |text: &str| text.parse().map_err(|_| "expected a number of seconds, or -1 for no limit");
    let stop_timeout = given(&mut problems, "--stop-timeout", &args.stop_timeout, seconds);
    let confinement = container.confinement.get_or_insert_default();
    confinement.pid.extend(pid);
    confinement.ipc.extend(ipc);
    // For a service, an empty entrypoint selects the image's.
    if is_valid && args.container.entrypoint.is_some() && container.entrypoint.is_empty() {
        problems.take("--entrypoint", entrypoint::leave_out(container));
    }
    container.env.extend(unset_variables(&args.lists.env, &container.env));
    let draft = Draft {
        spec,
        options,
        network_mode: endpoints.first().map(|first| first.network.clone()).unwrap_or_default(),
        endpoints,
        links: args.network.links.clone(),
        stop_timeout,
        auto_remove: args.rm,
        init: args.init,
        stdin: if args.interactive { ContainerStdin::Once } else { ContainerStdin::None },
    };
    let request = draft.build(|error| report(error, &mut problems));
    problems.finish(request)
}

fn report(error: DraftError, problems: &mut Problems) {
    let format = "`container:` has no container: use container:NAME";
    let (option, message) = match error {
        DraftError::NoContainer(Namespace::Network) => ("--network", format),
        DraftError::NoContainer(Namespace::Pid) => ("--pid", format),
        DraftError::NoContainer(Namespace::Ipc) => ("--ipc", format),
        DraftError::AutoRemoveWithRestart => ("--restart", "conflicts with --rm: omit one of them"),
    };
    problems.add(option, message);
}

fn container_options(args: &CreateArgs, problems: &mut Problems) -> ContainerOptions {
    let exposed = each(problems, "--expose", &args.network.expose, standalone::exposed_ports);
    ContainerOptions {
        volumes_from: args.volumes_from.clone(),
        volume_driver: args.volume_driver.clone().unwrap_or_default(),
        domainname: args.network.domainname.clone().unwrap_or_default(),
        exposed_ports: exposed.concat(),
        publish_all: args.network.publish_all,
        host_port_ranges: args
            .network
            .publish
            .iter()
            .filter_map(|text| standalone::ephemeral_port(text).1)
            .collect(),
        ..Default::default()
    }
}

/// Converts the options that `service create` has too.
fn as_service(
    args: &CreateArgs,
    surroundings: &Surroundings,
    problems: &mut Problems,
) -> service::CreateArgs {
    let mut labels = file_labels(&args.label_files, surroundings, problems);
    labels.extend_from_slice(&args.labels);
    let mut lists = args.lists.clone();
    lists
        .confinement
        .devices
        .extend(given(problems, "--gpus", &args.gpus, standalone::gpus).unwrap_or_default());
    // `--memory-swap` is validated against it. An invalid value is reported with the other limits.
    let limit_memory = args.resources.memory.clone().filter(|size| memory_bytes(size).is_ok());
    let process = ProcessArgs {
        init: args.init,
        tty: Some(args.tty),
        isolation: args.isolation.clone(),
        ..Default::default()
    };
    service::CreateArgs {
        name: None,
        labels: Vec::new(),
        container_labels: labels,
        mode: "replicated".to_owned(),
        container: lists,
        groups: args.groups.clone(),
        hosts: args.network.hosts.clone(),
        secrets: Vec::new(),
        configs: Vec::new(),
        constraints: Vec::new(),
        preferences: Vec::new(),
        generic_resources: Vec::new(),
        publish: Vec::new(),
        routes: Vec::new(),
        networks: Vec::new(),
        task: TaskArgs { container: args.container.clone(), limit_memory, process, ..Default::default() },
        wait: WaitArgs { detach: None, quiet: false },
        image_and_command: args.image_and_command.clone(),
    }
}

fn file_labels(paths: &[String], surroundings: &Surroundings, problems: &mut Problems) -> Vec<String> {
    let read =
        |path: &str| (surroundings.read_file)(path).map_err(|error| format!("cannot read {path}: {error}"));
    let files = each(problems, "--label-file", paths, read);
    let lines = files.iter().flat_map(|file| file.lines()).map(str::trim_start);
    lines.filter(|line| !line.is_empty() && !line.starts_with('#')).map(str::to_owned).collect()
}

fn service_spec(
    args: &service::CreateArgs,
    surroundings: &Surroundings,
    problems: &mut Problems,
) -> Option<ServiceSpec> {
    match create(args, surroundings) {
        Ok(spec) => Some(spec),
        Err(more) => {
            for problem in more.0 {
                let renamed = NAMES.iter().find(|(known, _)| known.label() == problem.field);
                problems.add(renamed.map_or(problem.field.as_str(), |(_, name)| *name), &problem.message);
            }
            None
        }
    }
}

fn set_resources(
    args: &CreateArgs,
    task: &mut TaskSpec,
    options: &mut ContainerOptions,
    problems: &mut Problems,
) {
    let parsed = resources::parse(&args.resources, problems);
    let (requested, pids) = (parsed.limits.unwrap_or_default(), parsed.pids_limit.unwrap_or(0));
    if requested.memory_bytes > 0 || requested.nano_cpus > 0 || pids > 0 {
        let limits = task.limits.get_or_insert_default();
        (limits.memory_bytes, limits.nano_cpus, limits.pids) =
            (requested.memory_bytes, requested.nano_cpus, pids);
    }
    if parsed.memory_reservation_bytes > 0 {
        task.reservations.get_or_insert_default().memory_bytes = parsed.memory_reservation_bytes;
    }
    let mut cgroup = parsed.cgroup.unwrap_or_default();
    cgroup.oom_kill_disable = args.oom_kill_disable;
    cgroup.device_weights =
        each(problems, "--blkio-weight-device", &args.blkio_weight_device, standalone::device_weight);
    (options.cgroup, options.restart) = (Some(cgroup), parsed.restart);
}

fn add_mounts(args: &CreateArgs, directory: &Path, container: &mut ContainerSpec, problems: &mut Problems) {
    let volume = |text: &str| match text.starts_with('.') {
        true => bind::parse(&format!("{}/{text}", directory.display())),
        false => bind::parse(text),
    };
    container.mounts.extend(each(problems, "--volume", &args.volumes, volume));
    container.mounts.extend(each(problems, "--tmpfs", &args.tmpfs, tmpfs::parse));
}

/// Returns the names given as `-e NAME` that got no value. As in Docker, they remove the image's variable.
fn unset_variables(given: &[String], env: &[String]) -> Vec<String> {
    let has_value = |name: &str| env.iter().any(|variable| variable.split('=').next() == Some(name));
    given.iter().filter(|name| !name.contains('=') && !has_value(name)).cloned().collect()
}

#[cfg(test)]
mod tests;

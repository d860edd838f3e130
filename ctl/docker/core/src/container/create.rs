//! Request body of `/containers/create`: a standalone container, which runs on this node outside of services.

use crate::{
    container::{
        builder::{Draft, DraftError, Endpoint, Namespace},
        client_data::ClientData,
        config::Empty,
        host::{HostConfig, items},
        ports,
    },
    health::Healthcheck,
    network::connection::EndpointConfig,
};
use proto::{
    model::Problems,
    wire::{self, ContainerStdin, CreateContainerRequest, ServiceSpec},
};
use serde::Deserialize;
use std::collections::BTreeMap;

mod host;
#[cfg(test)]
mod tests;

/// Docker's `Config`, with the `HostConfig` and the `NetworkingConfig`.
#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct CreateBody {
    /// The image's name or ID.
    pub image: String,
    /// The host-dependent configuration.
    pub host_config: HostConfig,
    hostname: String,
    domainname: String,
    user: String,
    attach_stdin: bool,
    attach_stdout: bool,
    attach_stderr: bool,
    exposed_ports: BTreeMap<String, Empty>,
    tty: bool,
    open_stdin: bool,
    stdin_once: bool,
    env: Vec<String>,
    cmd: Option<OneOrMany>,
    healthcheck: Option<Healthcheck>,
    args_escaped: bool,
    volumes: BTreeMap<String, Empty>,
    working_dir: String,
    entrypoint: Option<OneOrMany>,
    network_disabled: bool,
    /// Of the first network. Newer clients set it in the endpoint.
    mac_address: String,
    on_build: Option<Vec<String>>,
    labels: BTreeMap<String, String>,
    stop_signal: String,
    /// Seconds; negative for no limit.
    stop_timeout: Option<i64>,
    shell: Vec<String>,
    networking_config: NetworkingConfig,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct NetworkingConfig {
    endpoints_config: BTreeMap<String, EndpointConfig>,
}

/// A list of strings, or a single string instead.
#[derive(Debug, Deserialize)]
#[serde(untagged)]
enum OneOrMany {
    One(String),
    Many(Vec<String>),
}

impl OneOrMany {
    fn to_vec(&self) -> Vec<String> {
        match self {
            OneOrMany::One(item) => vec![item.clone()],
            OneOrMany::Many(items) => items.clone(),
        }
    }
}

/// Converts the body, and returns a warning for each field that has no effect. With an empty name, the node generates one.
pub fn read(name: &str, mut body: CreateBody) -> Result<(CreateContainerRequest, Vec<String>), Problems> {
    let mut problems = Problems::default();
    let mut warnings = host::discard_ineffective(&mut body.host_config);
    let endpoints = body.networking_config.endpoints_config.values_mut();
    warnings.extend(endpoints.flat_map(EndpointConfig::discard_unsupported));
    let mut options = host::options(&body.host_config, &mut problems);
    let mut container = container_spec(&body, &mut problems);
    container.confinement = Some(wire::Confinement {
        mac_address: body.mac_address.clone(),
        ..host::confinement(&body.host_config)
    });
    let host = &body.host_config;
    let task = wire::TaskSpec {
        container: Some(container),
        devices: host::requested_devices(host, &mut problems),
        limits: Some(host.limits(&mut problems)),
        reservations: Some(wire::Resources { memory_bytes: host.memory_reservation, ..Default::default() }),
        log: host::log(&host.log_config, &mut problems),
        io: host.io_limits(),
        ..Default::default()
    };
    let spec = ServiceSpec {
        name: name.strip_prefix('/').unwrap_or(name).to_owned(),
        task: Some(task),
        ports: ports::bound(&host.port_bindings, &mut options, &mut problems),
        ..Default::default()
    };
    let exposed = problems.take_all("ExposedPorts", body.exposed_ports.keys().map(|port| ports::parse(port)));
    options.exposed_ports = exposed.into_iter().flat_map(ports::names).collect();
    options.domainname.clone_from(&body.domainname);
    let stdin = match (body.open_stdin, body.stdin_once) {
        (false, _) => ContainerStdin::None,
        (true, true) => ContainerStdin::Once,
        (true, false) => ContainerStdin::Kept,
    };
    let (stop_timeout, auto_remove, init) = (body.stop_timeout, host.auto_remove, host.init);
    let mut draft = Draft { spec, options, stop_timeout, auto_remove, init, stdin, ..Default::default() };
    if body.network_disabled {
        "none".clone_into(&mut draft.network_mode);
    } else {
        (draft.network_mode, draft.links) = (host.network_mode.clone(), items(&host.links));
        for (network, config) in body.networking_config.endpoints_config.clone() {
            let (aliases, options) = config.into_wire(&mut problems);
            draft.endpoints.push(Endpoint { network, aliases, options });
        }
    }
    draft.options.client_data =
        problems.take("HostConfig", serde_json::to_string(&client_data(body))).unwrap_or_default();
    let request = draft.build(|error| report(error, &mut problems));
    problems.finish((request, warnings))
}

fn report(error: DraftError, problems: &mut Problems) {
    let format = "invalid container format: expected container:<name|id>";
    let (field, message) = match error {
        DraftError::NoContainer(Namespace::Network) => ("HostConfig.NetworkMode", format),
        DraftError::NoContainer(Namespace::Pid) => ("HostConfig.PidMode", format),
        DraftError::NoContainer(Namespace::Ipc) => ("HostConfig.IpcMode", format),
        DraftError::AutoRemoveWithRestart => (
            "HostConfig.AutoRemove",
            "can't create 'AutoRemove' container with restart policy: remove --rm or --restart",
        ),
    };
    problems.add(field, message);
}

fn container_spec(body: &CreateBody, problems: &mut Problems) -> wire::ContainerSpec {
    let host = &body.host_config;
    let args = body.cmd.as_ref().map(OneOrMany::to_vec).unwrap_or_default();
    let entrypoint = match body.entrypoint.as_ref().map(OneOrMany::to_vec) {
        // In a spec, one empty string removes the image's entrypoint and keeps its command.
        Some(entrypoint) if entrypoint.is_empty() => vec![String::new()],
        // In this API it removes both.
        Some(entrypoint) if entrypoint == [""] && args.is_empty() => {
            problems.add(
                "Entrypoint",
                "No command specified: an empty entrypoint also clears the image's command",
            );
            entrypoint
        }
        entrypoint => entrypoint.unwrap_or_default(),
    };
    let dns = wire::DnsConfig {
        servers: items(&host.dns),
        searches: items(&host.dns_search),
        options: items(&host.dns_options),
    };
    for field in body.healthcheck.iter().flat_map(Healthcheck::too_short) {
        problems.add(format!("Healthcheck.{field}"), "cannot be less than 1ms: the unit is nanoseconds");
    }
    let health = body.healthcheck.clone().map(Healthcheck::into_wire);
    wire::ContainerSpec {
        image: body.image.clone(),
        entrypoint,
        args,
        env: body.env.clone(),
        labels: body.labels.clone().into_iter().collect(),
        workdir: body.working_dir.clone(),
        user: body.user.clone(),
        groups: items(&host.group_add),
        hostname: body.hostname.clone(),
        read_only: host.readonly_rootfs,
        mounts: host::mounts(host, body.volumes.keys(), problems),
        cap_add: items(&host.cap_add),
        cap_drop: items(&host.cap_drop),
        stop_signal: body.stop_signal.clone(),
        hosts: items(&host.extra_hosts),
        dns: Some(dns).filter(|dns| *dns != wire::DnsConfig::default()),
        ulimits: items(&host.ulimits).into_iter().map(super::Ulimit::into_text).collect(),
        sysctls: host.sysctls.iter().map(|(name, value)| format!("{name}={value}")).collect(),
        oom_score_adj: host.oom_score_adj,
        health: health.and_then(|probe| problems.take("Healthcheck", probe)).flatten(),
        tty: body.tty,
        ..Default::default()
    }
}

fn client_data(body: CreateBody) -> ClientData {
    ClientData {
        attach_stdin: body.attach_stdin,
        attach_stdout: body.attach_stdout,
        attach_stderr: body.attach_stderr,
        args_escaped: body.args_escaped,
        network_disabled: body.network_disabled,
        mac_address: body.mac_address,
        on_build: body.on_build,
        shell: body.shell,
        volumes: body.volumes.into_keys().collect(),
        stop_signal: body.stop_signal,
        stop_timeout: body.stop_timeout,
        host_config: Some(body.host_config),
    }
}

/// Whether an image is for `OS[/ARCH[/VARIANT]]`. The variant is not compared, because nodes have one image for each name.
pub fn fits_platform(platform: &str, os: &str, arch: &str) -> bool {
    let platform = platform.split('/').take(2).collect::<Vec<_>>().join("/");
    platform.parse::<proto::model::Platform>().is_ok_and(|platform| platform.fits(os, arch))
        || platform.eq_ignore_ascii_case(arch)
}

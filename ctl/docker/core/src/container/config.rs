//! Docker's `Config` of a container: its spec, merged with the configuration of its image.

use crate::{
    container::{client_data::ClientData, parts::KnownContainer},
    health::Healthcheck,
    json,
};
use proto::wire::{ContainerStdin, mount::Kind};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The value in Docker's sets of ports and volumes: `{}`.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Empty {}

/// The `config` object of an image.
#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub(crate) struct ImageConfig {
    pub labels: BTreeMap<String, String>,
    pub exposed_ports: BTreeMap<String, Empty>,
    user: String,
    env: Vec<String>,
    cmd: Vec<String>,
    entrypoint: Vec<String>,
    working_dir: String,
    volumes: BTreeMap<String, Empty>,
    stop_signal: String,
    healthcheck: Option<Healthcheck>,
}

impl ImageConfig {
    /// Returns that of a container's image, if its node reported it.
    pub fn of(known: &KnownContainer) -> Option<Self> {
        json::ENGINE.decode(known.details().image_config_json.as_bytes()).ok()
    }
}

/// The host-independent configuration of a container.
#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Config {
    hostname: String,
    domainname: String,
    user: String,
    attach_stdin: bool,
    attach_stdout: bool,
    attach_stderr: bool,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    exposed_ports: BTreeMap<String, Empty>,
    tty: bool,
    open_stdin: bool,
    stdin_once: bool,
    env: Vec<String>,
    cmd: Option<Vec<String>>,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    healthcheck: Option<Healthcheck>,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    args_escaped: bool,
    image: String,
    volumes: Option<BTreeMap<String, Empty>>,
    working_dir: String,
    entrypoint: Option<Vec<String>>,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    network_disabled: bool,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    mac_address: String,
    on_build: Option<Vec<String>>,
    labels: BTreeMap<String, String>,
    stop_signal: String,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    stop_timeout: Option<i64>,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    shell: Vec<String>,
}

impl Config {
    pub fn of(known: &KnownContainer) -> Self {
        let (spec, sent, stdin) = (known.spec(), ClientData::of(known), known.container.stdin());
        let program = known.container.program.clone().unwrap_or_default();
        let image = ImageConfig::of(known)
            .unwrap_or_else(|| ImageConfig { working_dir: program.workdir, ..Default::default() });
        let (entrypoint, cmd) = entrypoint_and_cmd(known);
        let mut volumes = image.volumes;
        let anonymous = spec.mounts.iter().filter(|it| it.kind() == Kind::Volume && it.source.is_empty());
        match sent.host_config {
            Some(_) => volumes.extend(sent.volumes.into_iter().map(|path| (path, Empty {}))),
            None => volumes.extend(anonymous.map(|mount| (mount.target.clone(), Empty {}))),
        }
        let healthcheck = match (spec.health.clone().map(Healthcheck::from), image.healthcheck) {
            (Some(own), Some(image)) => Some(own.or(image)),
            (own, image) => own.or(image),
        };
        let grace = spec.stop_grace_period_ms.and_then(|ms| i64::try_from(ms.div_ceil(1000)).ok());
        Config {
            hostname: first_set(&[&known.details().hostname, &program.hostname, &spec.hostname]),
            domainname: known.options().domainname.clone(),
            user: first_set(&[&spec.user, &image.user]),
            attach_stdin: sent.attach_stdin,
            attach_stdout: sent.attach_stdout,
            attach_stderr: sent.attach_stderr,
            exposed_ports: known.exposed_ports().into_iter().map(|port| (port, Empty {})).collect(),
            tty: spec.tty,
            // A service's container accepts input if it has a terminal.
            open_stdin: stdin != ContainerStdin::None || spec.tty && !known.is_standalone(),
            stdin_once: stdin == ContainerStdin::Once,
            env: env(known),
            cmd: Some(cmd).filter(|cmd| !cmd.is_empty()),
            healthcheck,
            args_escaped: sent.args_escaped,
            image: spec.image.clone(),
            volumes: Some(volumes).filter(|volumes| !volumes.is_empty()),
            working_dir: first_set(&[&spec.workdir, &image.working_dir]),
            entrypoint,
            network_disabled: sent.network_disabled,
            mac_address: sent.mac_address,
            on_build: sent.on_build,
            labels: known.labels(),
            stop_signal: first_set(&[&sent.stop_signal, &spec.stop_signal, &image.stop_signal]),
            stop_timeout: sent.stop_timeout.or(grace),
            shell: sent.shell,
        }
    }
}

fn first_set(values: &[&String]) -> String {
    values.iter().find(|value| !value.is_empty()).map(|value| value.as_str()).unwrap_or_default().to_owned()
}

/// Returns the executable and the arguments of a container's main process.
pub(crate) fn command_line(known: &KnownContainer) -> Vec<String> {
    let (entrypoint, cmd) = entrypoint_and_cmd(known);
    [entrypoint.unwrap_or_default(), cmd].concat()
}

fn entrypoint_and_cmd(known: &KnownContainer) -> (Option<Vec<String>>, Vec<String>) {
    let image = match (ImageConfig::of(known), &known.container.program) {
        (None, Some(program)) => return (None, program.args.clone()),
        (image, _) => image.unwrap_or_default(),
    };
    let spec = known.spec();
    let cmd = if spec.args.is_empty() { image.cmd } else { spec.args.clone() };
    match spec.entrypoint.as_slice() {
        [] => (Some(image.entrypoint).filter(|entrypoint| !entrypoint.is_empty()), cmd),
        [cleared] if cleared.is_empty() => (Some(Vec::new()), cmd),
        entrypoint => (Some(entrypoint.to_vec()), spec.args.clone()),
    }
}

/// Returns the container's variables, followed by those of the image that it does not override.
pub(crate) fn env(known: &KnownContainer) -> Vec<String> {
    let image = match (ImageConfig::of(known), &known.container.program) {
        // The spec of a service can contain templates.
        (image, Some(program)) if image.is_none() || !known.is_standalone() => return program.env.clone(),
        (image, _) => image.unwrap_or_default(),
    };
    let own = [known.spec().env.as_slice(), known.options().unset_env.as_slice()].concat();
    let is_overridden = |variable: &str| own.iter().any(|it| variable_name(it) == variable_name(variable));
    let inherited: Vec<String> = image.env.into_iter().filter(|variable| !is_overridden(variable)).collect();
    [own, inherited].concat()
}

fn variable_name(variable: &str) -> &str {
    variable.split_once('=').map_or(variable, |(name, _)| name)
}

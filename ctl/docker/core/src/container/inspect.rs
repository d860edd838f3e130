//! Response body for inspecting one container.

use crate::{
    container::{
        host::{HostConfig, PortBinding, bindings},
        list::{Mount, image, mounts, program},
        names::{is_own, runs},
        parts::{Endpoint, KnownContainer, health, labels, own_ports, slashed_name, state},
    },
    times::rfc3339,
};
use proto::wire::{ContainerSpec, ContainerStdin, Task, TaskStatus};
use serde::Serialize;
use std::collections::BTreeMap;

/// What Go writes for a time that has not come.
const NEVER: &str = "0001-01-01T00:00:00Z";

/// A container with all that is known of it.
#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct InspectedContainer {
    id: String,
    created: String,
    path: String,
    args: Vec<String>,
    state: State,
    image: String,
    name: String,
    restart_count: u32,
    driver: &'static str,
    platform: &'static str,
    #[serde(flatten)]
    paths: Paths,
    host_config: HostConfig,
    mounts: Vec<Mount>,
    config: Config,
    network_settings: NetworkSettings,
}

/// Files of a container on its node, which are for nobody else, and labels of systems that are not used.
#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "PascalCase")]
struct Paths {
    log_path: &'static str,
    hostname_path: &'static str,
    hosts_path: &'static str,
    resolv_conf_path: &'static str,
    mount_label: &'static str,
    process_label: &'static str,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
struct State {
    status: &'static str,
    running: bool,
    paused: bool,
    restarting: bool,
    #[serde(rename = "OOMKilled")]
    oom_killed: bool,
    dead: bool,
    pid: u32,
    exit_code: i32,
    error: String,
    started_at: String,
    finished_at: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    health: Option<Health>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
struct Health {
    status: &'static str,
    failing_streak: u32,
    log: Option<()>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
struct Config {
    hostname: String,
    domainname: &'static str,
    user: String,
    attach_stdin: bool,
    attach_stdout: bool,
    attach_stderr: bool,
    tty: bool,
    open_stdin: bool,
    stdin_once: bool,
    env: Vec<String>,
    cmd: Vec<String>,
    image: String,
    working_dir: String,
    entrypoint: Option<Vec<String>>,
    labels: BTreeMap<String, String>,
    stop_signal: String,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
struct NetworkSettings {
    ports: BTreeMap<String, Vec<PortBinding>>,
    networks: BTreeMap<String, Endpoint>,
    #[serde(flatten)]
    of_bridge: OfBridge,
}

/// A container's place in docker's own bridge, in which tasks are not; templates of people ask for it all the same.
#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "PascalCase")]
struct OfBridge {
    #[serde(rename = "IPAddress")]
    ip_address: &'static str,
    #[serde(rename = "IPPrefixLen")]
    ip_prefix_len: u8,
    gateway: &'static str,
    mac_address: &'static str,
}

impl From<&KnownContainer> for InspectedContainer {
    fn from(known: &KnownContainer) -> Self {
        let task = known.task();
        let spec = task.spec.clone().and_then(|spec| spec.task).unwrap_or_default();
        let config = Config::new(known, &task, spec.container.clone().unwrap_or_default());
        let ports = bindings(own_ports(&task));
        InspectedContainer {
            created: rfc3339(task.created_at),
            path: config.cmd.first().cloned().unwrap_or_default(),
            args: config.cmd.iter().skip(1).cloned().collect(),
            state: State::of(&task),
            image: image(&task),
            name: slashed_name(&task),
            restart_count: 0,
            driver: "overlay2",
            platform: "linux",
            paths: Paths::default(),
            host_config: HostConfig::new(spec, ports.clone())
                .removed_when_ended(known.container.remove_when_ended),
            mounts: mounts(&task),
            config,
            network_settings: NetworkSettings {
                ports,
                networks: known.endpoints(),
                of_bridge: OfBridge::default(),
            },
            id: task.id,
        }
    }
}

impl Config {
    fn new(known: &KnownContainer, task: &Task, spec: ContainerSpec) -> Self {
        let program = program(known);
        let stdin = known.container.stdin();
        Config {
            hostname: program.hostname,
            domainname: "",
            user: spec.user,
            attach_stdin: false,
            attach_stdout: false,
            attach_stderr: false,
            tty: spec.tty,
            // Those of services can be typed to where they have a terminal.
            open_stdin: stdin != ContainerStdin::None || spec.tty && !is_own(task),
            stdin_once: stdin == ContainerStdin::Once,
            env: program.env,
            cmd: program.args,
            image: image(task),
            working_dir: program.workdir,
            entrypoint: None,
            labels: labels(task),
            stop_signal: spec.stop_signal,
        }
    }
}

impl State {
    fn of(task: &Task) -> Self {
        let status: TaskStatus = task.status.clone().unwrap_or_default();
        let is_running = runs(task);
        let time = |at: Option<i64>| at.map_or_else(|| NEVER.to_owned(), rfc3339);
        State {
            status: state(task),
            running: is_running,
            paused: false,
            restarting: false,
            oom_killed: status.oom_killed,
            dead: false,
            pid: status.pid.filter(|_| is_running).unwrap_or_default(),
            exit_code: status.exit_code.unwrap_or_default(),
            started_at: time(status.running_at),
            finished_at: time(status.exit_code.map(|_| status.at)),
            health: status.health.as_ref().map(|_| Health {
                status: health(&status),
                failing_streak: 0,
                log: None,
            }),
            error: status.error,
        }
    }
}

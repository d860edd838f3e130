//! Response body for inspecting one container.

use crate::{
    container::{
        config::{Config, command_line},
        endpoint::NetworkSettings,
        host::HostConfig,
        mount_point::MountPoint,
        parts::KnownContainer,
    },
    times::rfc3339,
    version::ApiVersion,
};
use proto::wire::{ContainerSize, ContainerState, ProbeResult};
use serde::Serialize;
use std::collections::BTreeMap;

/// Go's zero time.
const NEVER: &str = "0001-01-01T00:00:00Z";
/// The storage driver that clients see.
const DRIVER: &str = "overlay2";
/// The first version whose network aliases do not include the short ID.
const ID_ALIAS_REMOVED: ApiVersion = ApiVersion(1, 45);

/// The full description of a container.
#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct InspectedContainer {
    id: String,
    created: String,
    path: String,
    args: Vec<String>,
    state: State,
    image: String,
    resolv_conf_path: String,
    hostname_path: String,
    hosts_path: String,
    log_path: String,
    name: String,
    restart_count: u32,
    driver: &'static str,
    platform: &'static str,
    mount_label: &'static str,
    process_label: &'static str,
    app_armor_profile: String,
    #[serde(rename = "ExecIDs")]
    exec_ids: Option<Vec<String>>,
    host_config: HostConfig,
    graph_driver: GraphDriver,
    #[serde(flatten)]
    size: Option<Size>,
    mounts: Vec<MountPoint>,
    config: Config,
    network_settings: NetworkSettings,
}

/// The disk usage of a container, in bytes.
#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Size {
    size_rw: u64,
    size_root_fs: u64,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct GraphDriver {
    name: &'static str,
    data: BTreeMap<String, String>,
}

impl GraphDriver {
    /// Returns the storage driver of all containers and images.
    pub(crate) fn overlay() -> Self {
        GraphDriver { name: DRIVER, data: BTreeMap::new() }
    }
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
    #[serde(skip_serializing_if = "crate::omit::empty")]
    health: Option<Health>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
struct Health {
    status: &'static str,
    failing_streak: usize,
    log: Vec<Probe>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
struct Probe {
    start: String,
    end: String,
    exit_code: i32,
    output: String,
}

impl From<&KnownContainer> for InspectedContainer {
    fn from(known: &KnownContainer) -> Self {
        let details = known.details();
        let mut command = command_line(known).into_iter();
        let mut security = known.spec().confinement.iter().flat_map(|it| &it.security_opts);
        let app_armor_profile = security.find_map(|option| option.strip_prefix("apparmor="));
        InspectedContainer {
            id: known.long_id(),
            created: rfc3339(known.task_ref().created_at),
            path: command.next().unwrap_or_default(),
            args: command.collect(),
            state: State::of(known),
            // Managers know only the image's name.
            image: if details.image_id.is_empty() { &known.spec().image } else { &details.image_id }.clone(),
            resolv_conf_path: details.resolv_conf_path.clone(),
            hostname_path: details.hostname_path.clone(),
            hosts_path: details.hosts_path.clone(),
            log_path: details.log_path.clone(),
            name: format!("/{}", known.name()),
            restart_count: details.restart_count,
            driver: DRIVER,
            platform: "linux",
            mount_label: "",
            process_label: "",
            app_armor_profile: app_armor_profile.unwrap_or_default().to_owned(),
            exec_ids: None,
            host_config: HostConfig::of(known),
            graph_driver: GraphDriver::overlay(),
            size: None,
            mounts: known.mounts(),
            config: Config::of(known),
            network_settings: NetworkSettings::of(known),
        }
    }
}

impl InspectedContainer {
    /// Adds the container's disk usage.
    pub fn with_size(self, size: Option<&ContainerSize>) -> Self {
        InspectedContainer { size: size.map(Size::from), ..self }
    }

    /// Adds the IDs of the container's unfinished execs.
    pub fn with_execs(self, ids: Vec<String>) -> Self {
        InspectedContainer { exec_ids: Some(ids).filter(|ids| !ids.is_empty()), ..self }
    }

    /// Adapts the response to a client's API version.
    pub fn for_version(mut self, version: ApiVersion) -> Self {
        if version < ID_ALIAS_REMOVED {
            self.network_settings.add_id_alias(&self.id);
        }
        self
    }
}

impl From<&ContainerSize> for Size {
    fn from(size: &ContainerSize) -> Self {
        Size { size_rw: size.writable_bytes, size_root_fs: size.root_bytes }
    }
}

impl State {
    fn of(known: &KnownContainer) -> Self {
        let (status, details) = (known.status(), known.details());
        let probe = |result: &ProbeResult| Probe {
            start: rfc3339(result.started_at),
            end: rfc3339(result.finished_at),
            exit_code: result.exit_code,
            output: result.output.clone(),
        };
        State {
            status: known.state_name(),
            running: known.is_running(),
            paused: known.state() == ContainerState::Paused,
            restarting: known.state() == ContainerState::Restarting,
            oom_killed: details.oom_killed || status.oom_killed,
            dead: false,
            pid: status.pid.filter(|_| known.has_process()).unwrap_or_default(),
            exit_code: known.exit_code(),
            error: if known.is_standalone() { details.error.clone() } else { status.error.clone() },
            started_at: timestamp(known.started_at()),
            finished_at: timestamp(known.finished_at()),
            health: status.health.as_ref().map(|_| Health {
                status: known.health(),
                failing_streak: known.failing_streak(),
                log: details.health_log.iter().map(probe).collect(),
            }),
        }
    }
}

/// Formats milliseconds since 1970. An absent or zero time is Go's zero time.
pub(crate) fn timestamp(at_ms: Option<i64>) -> String {
    at_ms.filter(|at| *at != 0).map_or_else(|| NEVER.to_owned(), rfc3339)
}

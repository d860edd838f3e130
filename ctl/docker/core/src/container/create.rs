//! Request body of `/containers/create`: a standalone container, which runs on this node outside of services.

use crate::{
    container::ports::{PortBinding, bound, publish_each},
    health::Healthcheck,
    io_limits::IoLimits,
    merge,
    mount::Mount,
    network::connection::EndpointConfig,
    options::{bind, entrypoint, log_driver, log_options, tmpfs},
    task_template::swappiness,
    unsupported::is_given,
};
use proto::{
    model::{ALL_DEVICES, Problems, device_kind},
    wire::{self, ContainerStdin, NetworkAttachment, ServiceSpec, TaskNetwork},
};
use serde::Deserialize;
use serde_json::Value;
use std::collections::BTreeMap;

/// A container that is to be made.
#[derive(Debug, Clone, PartialEq)]
pub struct NewContainer {
    /// The spec of its task; its name is given elsewhere.
    pub spec: ServiceSpec,
    /// Whether it goes once it has ended.
    pub remove_when_ended: bool,
    /// What it has to read.
    pub stdin: ContainerStdin,
    /// Whether the ports that its image names are published too.
    pub publishes_all: bool,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct Body {
    hostname: String,
    user: String,
    env: Vec<String>,
    cmd: OneOrMany,
    entrypoint: Option<OneOrMany>,
    image: String,
    tty: bool,
    open_stdin: bool,
    stdin_once: bool,
    working_dir: String,
    labels: BTreeMap<String, String>,
    volumes: BTreeMap<String, Value>,
    exposed_ports: BTreeMap<String, Value>,
    /// Newer clients say it of a network.
    mac_address: String,
    stop_signal: String,
    /// Seconds.
    stop_timeout: Option<u64>,
    healthcheck: Option<Healthcheck>,
    host_config: HostConfig,
    networking_config: NetworkingConfig,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct NetworkingConfig {
    endpoints_config: BTreeMap<String, EndpointConfig>,
}

/// Programs may say a list of one as its item.
#[derive(Debug, Deserialize)]
#[serde(untagged)]
enum OneOrMany {
    One(String),
    Many(Vec<String>),
}

impl Default for OneOrMany {
    fn default() -> Self {
        OneOrMany::Many(Vec::new())
    }
}

impl From<OneOrMany> for Vec<String> {
    fn from(items: OneOrMany) -> Self {
        match items {
            OneOrMany::One(item) => vec![item],
            OneOrMany::Many(items) => items,
        }
    }
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct HostConfig {
    auto_remove: bool,
    binds: Vec<String>,
    mounts: Vec<Mount>,
    tmpfs: BTreeMap<String, String>,
    port_bindings: BTreeMap<String, Vec<PortBinding>>,
    publish_all_ports: bool,
    network_mode: String,
    restart_policy: RestartPolicy,
    log_config: LogConfig,
    memory: u64,
    memory_reservation: u64,
    /// Of memory and swap together; -1 is no limit.
    memory_swap: i64,
    memory_swappiness: Option<i64>,
    #[serde(flatten)]
    io: IoLimits,
    nano_cpus: u64,
    pids_limit: i64,
    oom_score_adj: i32,
    ulimits: Vec<Ulimit>,
    sysctls: BTreeMap<String, String>,
    cap_add: Vec<String>,
    cap_drop: Vec<String>,
    group_add: Vec<String>,
    dns: Vec<String>,
    dns_options: Vec<String>,
    dns_search: Vec<String>,
    extra_hosts: Vec<String>,
    init: bool,
    readonly_rootfs: bool,
    privileged: bool,
    security_opt: Vec<String>,
    /// An empty list, if nothing is hidden.
    masked_paths: Option<Vec<String>>,
    devices: Vec<Device>,
    device_requests: Vec<DeviceRequest>,
    device_cgroup_rules: Vec<String>,
    shm_size: u64,
    pid_mode: String,
    ipc_mode: String,
    #[serde(rename = "UTSMode")]
    uts_mode: String,
    userns_mode: String,
    cgroupns_mode: String,
    cgroup_parent: String,
    runtime: String,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct RestartPolicy {
    name: String,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct LogConfig {
    r#type: String,
    config: BTreeMap<String, String>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct Ulimit {
    name: String,
    soft: i64,
    hard: i64,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct Device {
    path_on_host: String,
    path_in_container: String,
    cgroup_permissions: String,
}

/// Devices that are described for containers: what docker's client makes of `--gpus`, and of `--device KIND=NAME`.
#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct DeviceRequest {
    driver: String,
    /// -1 is all.
    count: i64,
    #[serde(rename = "DeviceIDs")]
    device_ids: Vec<String>,
    capabilities: Vec<Vec<String>>,
}

/// What stands for the networks that each node has by itself.
const OF_NODE: [&str; 5] = ["", "default", "bridge", "host", "none"];

const PROCESSORS: &str = "not supported: limit CPU with `--cpus`";
const SYSTEM_PATHS: &str = "custom masked and read-only paths are not supported: remove the field, or pass an empty list to unmask all paths";

/// Where it would stand, and what to say of it.
const UNSUPPORTED: &[(&str, &str)] = &[
    ("HostConfig/VolumesFrom", "not supported: mount the volumes by name"),
    ("HostConfig/Links", "links are not supported: use services on a shared network"),
    ("HostConfig/CpuShares", PROCESSORS),
    ("HostConfig/CpuPeriod", PROCESSORS),
    ("HostConfig/CpuQuota", PROCESSORS),
    ("HostConfig/CpusetCpus", PROCESSORS),
    ("HostConfig/CpusetMems", PROCESSORS),
    ("HostConfig/BlkioWeightDevice", "per-device weights are not supported: use `--blkio-weight`"),
    ("HostConfig/StorageOpt", "storage driver options are not supported: remove the field"),
    (
        "HostConfig/OomKillDisable",
        "the OOM killer cannot be disabled: use `--oom-score-adj`, or remove the field",
    ),
    ("HostConfig/MaskedPaths", SYSTEM_PATHS),
    ("HostConfig/ReadonlyPaths", SYSTEM_PATHS),
];

/// Reads it, or says everything that is wrong or can't be had.
pub fn read(sent: Value) -> Result<NewContainer, Problems> {
    let sent = merge::without_nulls(sent);
    let mut problems = Problems::default();
    for (path, why) in UNSUPPORTED.iter().filter(|(path, _)| is_given(&sent, path)) {
        problems.add(path.replace('/', "."), why);
    }
    let body: Body = serde_json::from_value(sent).map_err(|error| Problems::one("container", error))?;
    refuse_missing(&body.host_config, &mut problems);
    let (remove_when_ended, publishes_all) =
        (body.host_config.auto_remove, body.host_config.publish_all_ports);
    let stdin = match (body.open_stdin, body.stdin_once) {
        (false, _) => ContainerStdin::None,
        (true, true) => ContainerStdin::Once,
        (true, false) => ContainerStdin::Kept,
    };
    let spec = spec(body, &mut problems);
    problems.finish(NewContainer { spec, remove_when_ended, stdin, publishes_all })
}

/// What docker's containers can have and these can't yet.
fn refuse_missing(host: &HostConfig, problems: &mut Problems) {
    if !["", "no"].contains(&host.restart_policy.name.as_str()) {
        let why = "standalone containers have no restart policy: use `docker service create`";
        problems.add("HostConfig.RestartPolicy", why);
    }
    if host.network_mode.starts_with("container:") {
        let why = "cannot share the network namespace of another container: use an attachable network";
        problems.add("HostConfig.NetworkMode", why);
    }
}

fn spec(body: Body, problems: &mut Problems) -> ServiceSpec {
    let has_entrypoint = body.entrypoint.is_some();
    let host = body.host_config;
    let binds = host.binds.iter().map(|text| bind::parse(text));
    let mut mounts: Vec<wire::Mount> = problems.take_all("HostConfig.Binds", binds);
    mounts.extend(host.mounts.into_iter().map(|mount| mount.into_wire(problems)));
    let in_memory = host.tmpfs.iter().map(|(path, options)| tmpfs::mount(path, options));
    mounts.extend(problems.take_all("HostConfig.Tmpfs", in_memory));
    let is_mounted = |path: &String| mounts.iter().any(|mount| mount.target == *path);
    let anonymous: Vec<_> = body.volumes.into_keys().filter(|path| !is_mounted(path)).collect();
    mounts.extend(anonymous.into_iter().map(|target| wire::Mount {
        kind: wire::mount::Kind::Volume.into(),
        target,
        ..Default::default()
    }));
    let mut security_opts = host.security_opt;
    // What docker's client makes of `--security-opt systempaths=unconfined`.
    if host.masked_paths.is_some_and(|hidden| hidden.is_empty()) {
        security_opts.push("systempaths=unconfined".to_owned());
    }
    let endpoints = body.networking_config.endpoints_config;
    let mac_address = endpoints.values().map(EndpointConfig::mac_address).find(|address| !address.is_empty());
    let mac_address = mac_address.map_or(body.mac_address, str::to_owned);
    let confinement = wire::Confinement {
        privileged: host.privileged,
        devices: host.devices.into_iter().map(Device::into_text).collect(),
        device_cgroup_rules: host.device_cgroup_rules,
        pid: host.pid_mode,
        ipc: host.ipc_mode,
        uts: host.uts_mode,
        cgroupns: host.cgroupns_mode,
        userns: host.userns_mode,
        shm_size_bytes: (host.shm_size > 0).then_some(host.shm_size),
        security_opts,
        cgroup_parent: host.cgroup_parent,
        mac_address,
        runtime: host.runtime,
    };
    let dns = wire::DnsConfig { servers: host.dns, searches: host.dns_search, options: host.dns_options };
    let health = body.healthcheck.and_then(|check| problems.take("Healthcheck", check.into_wire()).flatten());
    let mut container = wire::ContainerSpec {
        image: body.image,
        entrypoint: body.entrypoint.unwrap_or_default().into(),
        args: body.cmd.into(),
        env: body.env,
        labels: body.labels.into_iter().collect(),
        workdir: body.working_dir,
        user: body.user,
        groups: host.group_add,
        hostname: body.hostname,
        read_only: host.readonly_rootfs,
        mounts,
        cap_add: host.cap_add,
        cap_drop: host.cap_drop,
        stop_signal: body.stop_signal,
        stop_grace_period_ms: body.stop_timeout.map(|seconds| seconds.saturating_mul(1000)),
        hosts: host.extra_hosts,
        dns: Some(dns).filter(|dns| *dns != wire::DnsConfig::default()),
        ulimits: host.ulimits.iter().map(|it| format!("{}={}:{}", it.name, it.soft, it.hard)).collect(),
        sysctls: host.sysctls.iter().map(|(name, value)| format!("{name}={value}")).collect(),
        oom_score_adj: host.oom_score_adj,
        health,
        confinement: Some(confinement).filter(|it| *it != wire::Confinement::default()),
        init: host.init,
        tty: body.tty,
        ..Default::default()
    };
    // What docker's client makes of `--entrypoint ""`.
    if container.entrypoint == [""] {
        problems.take("Entrypoint", entrypoint::leave_out(&mut container));
    } else if has_entrypoint && container.entrypoint.is_empty() {
        entrypoint::clear(&mut container);
    }
    let network = match host.network_mode.as_str() {
        "host" => TaskNetwork::Host,
        "none" => TaskNetwork::None,
        _ => TaskNetwork::Node,
    };
    let pids = u64::try_from(host.pids_limit).unwrap_or(0);
    let limits = wire::Resources {
        nano_cpus: host.nano_cpus,
        memory_bytes: host.memory,
        pids,
        memory_swap_bytes: host.memory_swap,
        memory_swappiness: host.memory_swappiness.and_then(|said| swappiness(said, problems)),
    };
    if (1..host.memory_reservation).contains(&host.memory) {
        let (reserved, limit) = (host.memory_reservation, host.memory);
        problems.add(
            "HostConfig.MemoryReservation",
            format!("the reservation of {reserved} bytes exceeds the memory limit of {limit}: lower it, or raise Memory"),
        );
    }
    let reservations = wire::Resources { memory_bytes: host.memory_reservation, ..Default::default() };
    let devices = host.device_requests.into_iter().map(DeviceRequest::into_texts);
    let devices = problems.take_all("HostConfig.DeviceRequests", devices).concat();
    let task = wire::TaskSpec {
        devices,
        container: Some(container),
        limits: Some(limits),
        reservations: Some(reservations),
        network: network.into(),
        attachments: attachments(&host.network_mode, endpoints, problems),
        log: host.log_config.into_wire(problems),
        io: host.io.into_wire(),
        ..Default::default()
    };
    let mut ports = bound(host.port_bindings, problems);
    if host.publish_all_ports {
        publish_each(body.exposed_ports.keys(), &mut ports);
    }
    ServiceSpec { task: Some(task), ports, ..Default::default() }
}

/// The networks of the cluster: the one that is named by itself comes first.
fn attachments(
    mode: &str,
    mut others: BTreeMap<String, EndpointConfig>,
    problems: &mut Problems,
) -> Vec<NetworkAttachment> {
    let first = others.remove_entry(mode).unwrap_or_else(|| (mode.to_owned(), EndpointConfig::default()));
    let all = std::iter::once(first).chain(others);
    let of_cluster = all.filter(|(name, _)| !OF_NODE.contains(&name.as_str()));
    of_cluster
        .map(|(network, config)| NetworkAttachment { network, aliases: config.aliases(problems) })
        .collect()
}

impl LogConfig {
    fn into_wire(self, problems: &mut Problems) -> Option<wire::LogConfig> {
        if self.r#type.is_empty() && self.config.is_empty() {
            return None;
        }
        let mut log = wire::LogConfig::from(&proto::model::log::LogConfig::default());
        if !self.r#type.is_empty() {
            let driver = problems.take("HostConfig.LogConfig.Type", log_driver::parse(&self.r#type));
            log.driver = driver.unwrap_or_default().into();
            log.named = true;
        }
        for (name, value) in &self.config {
            problems.take(
                "HostConfig.LogConfig.Config",
                log_options::apply(&format!("{name}={value}"), &mut log),
            );
        }
        Some(log)
    }
}

impl DeviceRequest {
    fn into_texts(self) -> Result<Vec<String>, String> {
        let Self { driver, count, device_ids, capabilities } = self;
        if driver == "cdi" {
            return Ok(device_ids);
        }
        let kind = device_kind(&driver, &capabilities.concat()).map_err(|error| error.to_string())?;
        match (count, &device_ids[..]) {
            (0, []) | (-1, _) => Ok(vec![format!("{kind}={ALL_DEVICES}")]),
            (0, names) => Ok(names.iter().map(|name| format!("{kind}={name}")).collect()),
            _ => {
                Err(format!("a device count is not supported: use --device {kind}=0, or --device {kind}=all"))
            }
        }
    }
}

impl Device {
    fn into_text(self) -> String {
        let Device { path_on_host, path_in_container, cgroup_permissions } = self;
        format!("{path_on_host}:{path_in_container}:{cgroup_permissions}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn devices_are_asked_for_as_by_dockers_client() {
        let devices = |request: Value| {
            let read = read(json!({ "Image": "nginx", "HostConfig": { "DeviceRequests": [request] } }));
            read.map(|read| read.spec.task.unwrap().devices.join(" ")).map_err(|error| error.to_string())
        };
        let gpu = json!([["gpu"]]);
        for (request, expected) in [
            (json!({ "Driver": "cdi", "Count": 0, "DeviceIDs": ["a.example/x=all"] }), "a.example/x=all"),
            (
                json!({ "Driver": "", "Count": -1, "DeviceIDs": null, "Capabilities": gpu }),
                "nvidia.com/gpu=all",
            ),
            (
                json!({ "Driver": "", "Count": 0, "DeviceIDs": ["0", "2"], "Capabilities": gpu }),
                "nvidia.com/gpu=0 nvidia.com/gpu=2",
            ),
        ] {
            assert_eq!(devices(request).unwrap(), expected);
        }
        let refused = devices(json!({ "Count": 2, "Capabilities": gpu })).unwrap_err();
        assert!(refused.contains("HostConfig.DeviceRequests: a device count is not supported"), "{refused}");
    }

    #[test]
    fn what_dockers_client_sends_makes_the_spec_of_one_task() {
        let sent = json!({
            "Hostname": "", "Tty": true, "OpenStdin": true, "StdinOnce": true, "Env": null, "Cmd": ["sh", "-c", "true"], "Entrypoint": null, "Image": "nginx",
            "Volumes": { "/cache": {}, "/data": {} }, "Labels": { "a": "b" },
            "HostConfig": {
                "Binds": ["db:/data"], "NetworkMode": "default", "AutoRemove": true, "PidsLimit": 0, "MemorySwappiness": -1,
                "PortBindings": { "80/tcp": [{ "HostIp": "0.0.0.0", "HostPort": "8080" }], "53/udp": [{ "HostIp": "", "HostPort": "" }] },
                "RestartPolicy": { "Name": "no", "MaximumRetryCount": 0 }, "Memory": 67108864, "ConsoleSize": [0, 0],
                "LogConfig": { "Type": "", "Config": {} }
            },
            "NetworkingConfig": { "EndpointsConfig": { "default": {} } }
        });
        let NewContainer { spec, remove_when_ended, stdin, publishes_all } = read(sent).unwrap();
        assert!(remove_when_ended && stdin == ContainerStdin::Once && !publishes_all);
        let ports: Vec<_> =
            spec.ports.iter().map(|port| (port.target, port.published, port.host_ip.as_str())).collect();
        assert_eq!(ports, [(53, 0, ""), (80, 8080, "")]);
        let task = spec.task.unwrap();
        assert_eq!((task.limits.unwrap().memory_bytes, task.log), (64 << 20, None));
        let container = task.container.unwrap();
        let mounts: Vec<_> =
            container.mounts.iter().map(|it| (it.source.as_str(), it.target.as_str())).collect();
        assert_eq!(mounts, [("db", "/data"), ("", "/cache")]);
        assert_eq!((container.args.len(), container.entrypoint.len(), container.confinement), (3, 0, None));
        assert!(container.tty);
    }

    #[test]
    fn an_empty_entrypoint_leaves_the_images_out() {
        let made = |command: &[&str]| {
            let sent = json!({ "Image": "x", "Entrypoint": [""], "Cmd": command });
            let container = read(sent)?.spec.task.unwrap().container.unwrap();
            Ok::<_, Problems>((container.entrypoint.join(" "), container.args.len()))
        };
        assert_eq!(made(&["sh", "-c"]), Ok(("sh -c".to_owned(), 0)));
        assert!(made(&[]).unwrap_err().to_string().starts_with("Entrypoint: "));
        let cleared = read(json!({ "Image": "x", "Entrypoint": [] })).unwrap();
        assert_eq!(cleared.spec.task.unwrap().container.unwrap().entrypoint, [""]);
    }

    #[test]
    fn swap_and_disks_are_limited_in_dockers_names() {
        let host = json!({
            "Memory": 67108864, "MemorySwap": 134217728, "MemorySwappiness": 0, "BlkioWeight": 300, "BlkioWeightDevice": [],
            "BlkioDeviceWriteBps": [{ "Path": "/dev/sda", "Rate": 1024 }]
        });
        let sent = json!({ "Image": "x", "HostConfig": host });
        let task = read(sent).unwrap().spec.task.unwrap();
        let limits = task.limits.unwrap();
        assert_eq!((limits.memory_swap_bytes, limits.memory_swappiness), (128 << 20, Some(0)));
        let io = task.io.unwrap();
        assert_eq!((io.weight, io.rates[0].device.as_str(), io.rates[0].per_second), (300, "/dev/sda", 1024));
    }

    #[test]
    fn options_of_dockers_run_are_honoured_or_refused() {
        let sent = json!({
            "Image": "x", "ExposedPorts": { "90/tcp": {}, "80/tcp": {} },
            "HostConfig": {
                "Tmpfs": { "/run": "rw,size=64m,mode=700" }, "MaskedPaths": [], "ReadonlyPaths": [], "OomKillDisable": false,
                "PublishAllPorts": true, "PortBindings": { "80/tcp": [{ "HostPort": "8080" }] }
            },
            "NetworkingConfig": { "EndpointsConfig": { "bridge": { "MacAddress": "02:42:ac:11:00:02" } } }
        });
        let made = read(sent).unwrap();
        let ports: Vec<_> = made.spec.ports.iter().map(|port| (port.target, port.published)).collect();
        assert_eq!((ports, made.publishes_all), (vec![(80, 8080), (90, 0)], true));
        let container = made.spec.task.unwrap().container.unwrap();
        let memory = &container.mounts[0];
        assert_eq!((memory.tmpfs_size_bytes, memory.tmpfs_mode), (Some(64 << 20), Some(0o700)));
        let confinement = container.confinement.unwrap();
        assert_eq!(confinement.security_opts, ["systempaths=unconfined"]);
        assert_eq!(confinement.mac_address, "02:42:ac:11:00:02");
        let host = json!({
            "StorageOpt": { "size": "1g" }, "OomKillDisable": true, "MaskedPaths": ["/proc/keys"], "Tmpfs": { "/x": "rbind" }
        });
        let problems = read(json!({ "Image": "x", "HostConfig": host })).unwrap_err();
        let fields: Vec<_> = problems.0.iter().map(|problem| problem.field.as_str()).collect();
        let of_host =
            ["StorageOpt", "OomKillDisable", "MaskedPaths", "Tmpfs"].map(|it| format!("HostConfig.{it}"));
        assert_eq!(fields, of_host);
    }

    #[test]
    fn the_networks_of_the_cluster_are_those_that_the_client_names() {
        let joined = |mode: &str, endpoints: Value| {
            let sent = json!({
                "Image": "x", "HostConfig": { "NetworkMode": mode }, "NetworkingConfig": { "EndpointsConfig": endpoints }
            });
            let attachments = read(sent).unwrap().spec.task.unwrap().attachments;
            attachments
                .iter()
                .map(|it| format!("{}:{}", it.network, it.aliases.join(",")))
                .collect::<Vec<_>>()
        };
        assert_eq!(joined("front", json!({})), ["front:"]);
        let two = json!({ "back": { "Aliases": null }, "front": { "Aliases": ["www"] } });
        assert_eq!(joined("front", two), ["front:www", "back:"]);
        assert_eq!(joined("bridge", json!({ "bridge": {} })), Vec::<String>::new());
    }

    #[test]
    fn what_can_not_be_had_is_refused_all_at_once() {
        let host = json!({
            "NetworkMode": "container:web", "RestartPolicy": { "Name": "always" }, "Binds": ["a:b:c:d"],
            "Memory": 16777216, "MemoryReservation": 33554432, "PortBindings": { "80/dccp": [{}] }
        });
        let problems = read(json!({ "Image": "x", "HostConfig": host })).unwrap_err();
        let fields: Vec<_> = problems.0.iter().map(|problem| problem.field.as_str()).collect();
        let of_host = ["RestartPolicy", "NetworkMode", "Binds", "MemoryReservation", "PortBindings"]
            .map(|it| format!("HostConfig.{it}"));
        assert_eq!(fields, of_host);
    }
}

//! Docker's `HostConfig`: the node resources that a container may use.

use crate::{
    container::{Ulimit, capabilities, parts::port_name, setting, ulimit},
    io_limits::IoLimits,
    options::tmpfs,
    task_template::log_options,
    words,
};
use proto::wire::{self, PublishedPort, TaskSpec};
use serde::Serialize;
use std::{borrow::Cow, collections::BTreeMap};

/// What a container may use of its node. A number of zero is no limit, an empty mode the usual one.
#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct HostConfig {
    network_mode: &'static str,
    log_config: LogConfig,
    restart_policy: RestartPolicy,
    port_bindings: BTreeMap<String, Vec<PortBinding>>,
    publish_all_ports: bool,
    auto_remove: bool,
    memory: u64,
    memory_reservation: u64,
    memory_swap: i64,
    #[serde(skip_serializing_if = "Option::is_none")]
    memory_swappiness: Option<u32>,
    #[serde(flatten)]
    io: IoLimits,
    nano_cpus: u64,
    pids_limit: Option<u64>,
    ulimits: Vec<Ulimit>,
    oom_score_adj: i32,
    shm_size: u64,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    tmpfs: BTreeMap<String, String>,
    cap_add: Vec<String>,
    cap_drop: Vec<String>,
    group_add: Vec<String>,
    security_opt: Vec<String>,
    sysctls: BTreeMap<String, String>,
    device_cgroup_rules: Vec<String>,
    dns: Vec<String>,
    dns_search: Vec<String>,
    dns_options: Vec<String>,
    extra_hosts: Vec<String>,
    init: bool,
    privileged: bool,
    readonly_rootfs: bool,
    cgroup_parent: String,
    cgroupns_mode: String,
    ipc_mode: String,
    pid_mode: String,
    #[serde(rename = "UTSMode")]
    uts_mode: String,
    userns_mode: String,
    runtime: String,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
struct LogConfig {
    r#type: &'static str,
    config: BTreeMap<Cow<'static, str>, String>,
}

impl From<&wire::LogConfig> for LogConfig {
    fn from(log: &wire::LogConfig) -> Self {
        LogConfig { r#type: words::log_driver(log.driver()), config: log_options(log) }
    }
}

/// A task is started once; its service makes another one.
#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "PascalCase")]
struct RestartPolicy {
    name: &'static str,
    maximum_retry_count: u32,
}

/// A port of the node that leads to a container.
#[derive(Debug, Clone, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct PortBinding {
    host_ip: String,
    host_port: String,
}

/// How large `/dev/shm` is if nothing else is asked for.
const SHM_SIZE: u64 = 64 << 20;

impl HostConfig {
    /// What the container of a task may use, whose ports lead to it alone.
    pub fn new(task: TaskSpec, port_bindings: BTreeMap<String, Vec<PortBinding>>) -> Self {
        let (limits, reserved) = (task.limits.unwrap_or_default(), task.reservations.unwrap_or_default());
        let container = task.container.unwrap_or_default();
        let confinement = container.confinement.unwrap_or_default();
        let dns = container.dns.unwrap_or_default();
        let tmpfs_mounts = container.mounts.iter().filter(|mount| mount.kind() == wire::mount::Kind::Tmpfs);
        HostConfig {
            network_mode: "default",
            log_config: LogConfig::from(&task.log.unwrap_or_default()),
            restart_policy: RestartPolicy::default(),
            port_bindings,
            publish_all_ports: false,
            auto_remove: false,
            memory: limits.memory_bytes,
            memory_reservation: reserved.memory_bytes,
            memory_swap: match limits.memory_swap_bytes {
                // There is no swap beside the memory.
                0 => i64::try_from(limits.memory_bytes).unwrap_or(i64::MAX),
                total => total,
            },
            memory_swappiness: limits.memory_swappiness,
            io: task.io.into(),
            nano_cpus: limits.nano_cpus,
            pids_limit: (limits.pids > 0).then_some(limits.pids),
            ulimits: container.ulimits.iter().filter_map(|text| text.parse().ok()).map(ulimit).collect(),
            oom_score_adj: container.oom_score_adj,
            shm_size: confinement.shm_size_bytes.unwrap_or(SHM_SIZE),
            tmpfs: tmpfs_mounts.map(|mount| (mount.target.clone(), tmpfs::options(mount))).collect(),
            cap_add: capabilities(&container.cap_add),
            cap_drop: capabilities(&container.cap_drop),
            group_add: container.groups,
            security_opt: confinement.security_opts,
            sysctls: container.sysctls.iter().filter_map(|text| setting(text)).collect(),
            device_cgroup_rules: confinement.device_cgroup_rules,
            dns: dns.servers,
            dns_search: dns.searches,
            dns_options: dns.options,
            extra_hosts: container.hosts,
            init: container.init,
            privileged: confinement.privileged,
            readonly_rootfs: container.read_only,
            cgroup_parent: confinement.cgroup_parent,
            cgroupns_mode: confinement.cgroupns,
            ipc_mode: confinement.ipc,
            pid_mode: confinement.pid,
            uts_mode: confinement.uts,
            userns_mode: confinement.userns,
            runtime: confinement.runtime,
        }
    }

    /// The same for a container that is removed once it has ended, or is not.
    pub fn removed_when_ended(self, auto_remove: bool) -> Self {
        HostConfig { auto_remove, ..self }
    }
}

/// Ports of a node by the container's port that each leads to.
pub fn bindings<'a>(ports: impl Iterator<Item = &'a PublishedPort>) -> BTreeMap<String, Vec<PortBinding>> {
    let binding = |port: &PublishedPort| {
        let binding = PortBinding { host_ip: port.host_ip.clone(), host_port: port.published.to_string() };
        (port_name(port), vec![binding])
    };
    ports.map(binding).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::wire::{ContainerSpec, Resources};
    use serde_json::json;

    #[test]
    fn limits_of_a_service_are_told_in_the_names_of_containers() {
        let limits =
            Resources { nano_cpus: 500_000_000, memory_bytes: 1 << 20, pids: 7, ..Default::default() };
        let container = ContainerSpec {
            cap_drop: vec!["CHOWN".into()],
            ulimits: vec!["nofile=10:20".into()],
            read_only: true,
            ..Default::default()
        };
        let task = TaskSpec { limits: Some(limits), container: Some(container), ..Default::default() };
        let told = serde_json::to_value(HostConfig::new(task, BTreeMap::new())).unwrap();
        for (name, value) in [
            ("NanoCpus", json!(500_000_000)),
            ("Memory", json!(1 << 20)),
            ("MemorySwap", json!(1 << 20)),
            ("PidsLimit", json!(7)),
            ("CapDrop", json!(["CAP_CHOWN"])),
            ("Ulimits", json!([{"Name": "nofile", "Hard": 20, "Soft": 10}])),
            ("ReadonlyRootfs", json!(true)),
            ("ShmSize", json!(67_108_864)),
        ] {
            assert_eq!(told[name], value, "{name}");
        }
    }
}

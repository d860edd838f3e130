//! The `HostConfig` of an existing container.

use super::{Device, DeviceRequest, DeviceWeight, HostConfig, LogConfig, SHM_SIZE};
use crate::{
    container::{capabilities, client_data::ClientData, parts::KnownContainer, setting, ulimit},
    io_limits::IoLimits,
    mount::Mount,
    options::tmpfs,
    task_template::log_options,
    words,
};
use proto::wire::{self, TaskNetwork, container_restart_policy::Condition, mount::Kind};
use proto::{container_id, model::confinement::OWN_RUNTIME};

impl HostConfig {
    /// Returns the `HostConfig` as it was sent, or else as the spec implies it, with defaults and current values.
    pub(crate) fn of(known: &KnownContainer) -> Self {
        let mut host = ClientData::of(known).host_config.unwrap_or_else(|| HostConfig::from_spec(known));
        host.fill_defaults(known);
        host.set_current_limits(known);
        host
    }

    fn from_spec(known: &KnownContainer) -> Self {
        let (task, spec, options) = (known.task_spec(), known.spec(), known.options());
        let confinement = spec.confinement.clone().unwrap_or_default();
        let dns = spec.dns.clone().unwrap_or_default();
        let (io, cgroup) = (IoLimits::from(task.io.clone()), options.cgroup.clone().unwrap_or_default());
        let (in_memory, mounts): (Vec<&wire::Mount>, Vec<&wire::Mount>) =
            spec.mounts.iter().partition(|mount| mount.kind() == Kind::Tmpfs);
        let log = log_options(&effective_log(known));
        let weight = |it: wire::DeviceWeight| DeviceWeight { path: it.path, weight: it.weight };
        let request = DeviceRequest {
            driver: "cdi".to_owned(),
            device_ids: task.devices.clone(),
            ..Default::default()
        };
        let mut host = HostConfig {
            log_config: LogConfig {
                r#type: String::new(),
                config: log.into_iter().map(|(name, value)| (name.into_owned(), value)).collect(),
            },
            network_mode: implied_network_mode(known),
            port_bindings: known.requested_bindings(),
            auto_remove: known.container.remove_when_ended,
            volume_driver: options.volume_driver.clone(),
            volumes_from: Some(options.volumes_from.clone()).filter(|names| !names.is_empty()),
            cap_add: Some(capabilities(&spec.cap_add)),
            cap_drop: Some(capabilities(&spec.cap_drop)),
            cgroupns_mode: confinement.cgroupns,
            dns: Some(dns.servers),
            dns_options: Some(dns.options),
            dns_search: Some(dns.searches),
            extra_hosts: Some(spec.hosts.clone()),
            group_add: Some(spec.groups.clone()),
            ipc_mode: confinement.ipc,
            oom_score_adj: spec.oom_score_adj,
            pid_mode: confinement.pid,
            privileged: confinement.privileged,
            publish_all_ports: options.publish_all,
            readonly_rootfs: spec.read_only,
            security_opt: Some(confinement.security_opts),
            tmpfs: in_memory.into_iter().map(|mount| (mount.target.clone(), tmpfs::options(mount))).collect(),
            uts_mode: confinement.uts,
            userns_mode: confinement.userns,
            shm_size: confinement.shm_size_bytes.unwrap_or_default(),
            sysctls: spec.sysctls.iter().filter_map(|text| setting(text)).collect(),
            runtime: confinement.runtime,
            cgroup_parent: confinement.cgroup_parent,
            blkio_weight_device: Some(cgroup.device_weights.into_iter().map(weight).collect()),
            blkio_device_read_bps: Some(io.blkio_device_read_bps),
            blkio_device_write_bps: Some(io.blkio_device_write_bps),
            blkio_device_read_iops: Some(io.blkio_device_read_iops),
            blkio_device_write_iops: Some(io.blkio_device_write_iops),
            devices: Some(confinement.devices.iter().map(|text| device(text)).collect()),
            device_cgroup_rules: Some(confinement.device_cgroup_rules),
            device_requests: (!task.devices.is_empty()).then(|| vec![request]),
            oom_kill_disable: cgroup.oom_kill_disable,
            ulimits: Some(spec.ulimits.iter().filter_map(|text| text.parse().ok()).map(ulimit).collect()),
            mounts: mounts.into_iter().cloned().map(Mount::from).collect(),
            masked_paths: options.masked_paths.clone().map(|list| list.paths),
            readonly_paths: options.readonly_paths.clone().map(|list| list.paths),
            ..Default::default()
        };
        if known.is_standalone() {
            "no".clone_into(&mut host.restart_policy.name);
        }
        host
    }

    /// Fills in the defaults, and replaces references to other containers with their resolved form.
    fn fill_defaults(&mut self, known: &KnownContainer) {
        let options = known.options();
        let follows = known.task_spec().follows.clone().unwrap_or_default();
        for (mode, container, joins_owner, default) in [
            (&mut self.network_mode, &options.network_container, follows.network, "default"),
            (&mut self.ipc_mode, &options.ipc_container, follows.ipc, "private"),
            (&mut self.pid_mode, &options.pid_container, follows.pid, ""),
        ] {
            let container = if joins_owner { &known.task_ref().owner_id } else { container };
            if !container.is_empty() {
                *mode = format!("container:{}", container_id::long(container));
            } else if mode.is_empty() {
                default.clone_into(mode);
            }
        }
        self.fill_node_defaults(known);
        let name = known.name();
        let links: Vec<String> =
            known.links().map(|(linked, alias)| format!("/{linked}:/{name}/{alias}")).collect();
        self.links = Some(links).filter(|links| !links.is_empty());
    }

    /// Adds the settings that come from the daemon's configuration, so that a copy of the container has them too.
    fn fill_node_defaults(&mut self, known: &KnownContainer) {
        let (log, spec) = (effective_log(known), known.spec());
        words::log_driver(log.driver()).clone_into(&mut self.log_config.r#type);
        let requested = log_options(&known.task_spec().log.clone().unwrap_or_default());
        for (name, value) in
            log_options(&log).into_iter().filter(|(name, value)| requested.get(name) != Some(value))
        {
            self.log_config.config.entry(name.into_owned()).or_insert(value);
        }
        let details = known.details();
        let cgroup_parent = spec.confinement.as_ref().map_or("", |it| &it.cgroup_parent);
        for (field, default) in [
            (&mut self.runtime, OWN_RUNTIME),
            (&mut self.cgroupns_mode, details.cgroupns.as_str()),
            (&mut self.cgroup_parent, cgroup_parent),
        ] {
            if field.is_empty() {
                default.clone_into(field);
            }
        }
        for (field, default) in [
            (&mut self.masked_paths, &details.masked_paths),
            (&mut self.readonly_paths, &details.readonly_paths),
        ] {
            if field.is_none() && !default.is_empty() {
                *field = Some(default.clone());
            }
        }
        self.init = Some(spec.init);
        if self.shm_size == 0 {
            self.shm_size = spec.confinement.as_ref().and_then(|it| it.shm_size_bytes).unwrap_or(SHM_SIZE);
        }
        for limit in spec.ulimits.iter().filter_map(|text| text.parse().ok()).map(ulimit) {
            let limits = self.ulimits.get_or_insert_default();
            if limits.iter().all(|sent| !sent.name.eq_ignore_ascii_case(&limit.name)) {
                limits.push(limit);
            }
        }
    }

    /// Sets the fields that an update can change.
    fn set_current_limits(&mut self, known: &KnownContainer) {
        let (task, options) = (known.task_spec(), known.options());
        let (limits, cgroup) = (task.limits.unwrap_or_default(), options.cgroup.clone().unwrap_or_default());
        let restart = options.restart.unwrap_or_default();
        // Docker keeps an empty name, which means `no`.
        if restart.condition() != Condition::No || !self.restart_policy.name.is_empty() {
            self.restart_policy = restart.into();
        }
        self.memory = limits.memory_bytes;
        self.memory_reservation = task.reservations.unwrap_or_default().memory_bytes;
        self.memory_swap = match limits.memory_swap_bytes {
            // The container has no swap.
            0 => i64::try_from(limits.memory_bytes).unwrap_or(i64::MAX),
            total => total,
        };
        self.memory_swappiness = limits.memory_swappiness.map(i64::from);
        self.nano_cpus = limits.nano_cpus;
        self.pids_limit = i64::try_from(limits.pids).ok().filter(|limit| *limit > 0);
        self.blkio_weight = task.io.as_ref().map_or(0, |io| io.weight);
        self.cpu_shares = cgroup.cpu_shares;
        self.cpu_period = cgroup.cpu_period_us;
        self.cpu_quota = cgroup.cpu_quota_us;
        self.cpu_realtime_period = cgroup.cpu_realtime_period_us;
        self.cpu_realtime_runtime = cgroup.cpu_realtime_runtime_us;
        self.cpuset_cpus = cgroup.cpuset_cpus;
        self.cpuset_mems = cgroup.cpuset_mems;
    }
}

/// Only the container's node knows its default log driver.
fn effective_log(known: &KnownContainer) -> wire::LogConfig {
    known.details().log.clone().or_else(|| known.task_spec().log.clone()).unwrap_or_default()
}

fn implied_network_mode(known: &KnownContainer) -> String {
    let first = known.details().endpoints.first().map(|endpoint| endpoint.network_name.as_str());
    let mode = match (known.task_spec().network(), first) {
        (TaskNetwork::Host, _) => "host",
        (TaskNetwork::None, _) => "none",
        (TaskNetwork::Node, Some(name)) if name != "bridge" && known.is_standalone() => name,
        (TaskNetwork::Node, _) => "default",
    };
    mode.to_owned()
}

/// Parses `HOST[:CONTAINER[:PERMISSIONS]]`.
fn device(text: &str) -> Device {
    let mut parts = text.split(':');
    let host = parts.next().unwrap_or_default();
    Device {
        path_on_host: host.to_owned(),
        path_in_container: parts.next().unwrap_or(host).to_owned(),
        cgroup_permissions: parts.next().unwrap_or("rwm").to_owned(),
    }
}

//! The options that only standalone containers have.

use super::ports;
use crate::{
    convert::bounds::{self, shown},
    model::{
        Alias, Problems, TaskId,
        field_path::{self as field, Field},
        io_limits::IO_WEIGHTS,
        standalone::{CgroupOptions, ContainerLink, ContainerOptions, ContainerRestartPolicy, DeviceWeight},
    },
    wire::{self, container_restart_policy::Condition},
};
use std::ops::RangeInclusive;

const CPU_SHARES: RangeInclusive<u64> = 2..=262_144;
/// The kernel's range for the CFS period. Its start is also the smallest quota.
const CPU_PERIOD_US: RangeInclusive<u64> = 1000..=1_000_000;
/// The kernel's limit for a NIS domain name.
pub(in crate::convert) const DOMAINNAME_BYTES_MAX: usize = 64;

/// The containers that a request names, each by its name, its ID or a prefix of the ID.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct References {
    /// The owner of the network namespace.
    pub network: Option<String>,
    /// The owner of the PID namespace.
    pub pid: Option<String>,
    /// The owner of the IPC namespace.
    pub ipc: Option<String>,
    /// The linked containers.
    pub links: Vec<LinkRequest>,
    /// The containers whose mounts are copied.
    pub volumes_from: Vec<VolumesFrom>,
}

/// A requested link.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LinkRequest {
    /// The linked container.
    pub container: String,
    /// The name by which it is reached.
    pub alias: String,
}

/// A container whose mounts are copied.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VolumesFrom {
    /// The container.
    pub container: String,
    /// Whether all copies are read-only. Otherwise each keeps its mode.
    pub read_only: bool,
}

/// Converts stored options. `name_of` returns the name of a linked container, if it still exists.
pub fn options_to_wire(
    options: &ContainerOptions,
    name_of: impl Fn(TaskId) -> Option<String>,
) -> wire::ContainerOptions {
    let id = |container: Option<TaskId>| container.map(|id| id.to_string()).unwrap_or_default();
    let paths = |paths: &Option<Vec<String>>| paths.clone().map(|paths| wire::PathList { paths });
    let link = |link: &ContainerLink| {
        format!("{}:{}", name_of(link.container).unwrap_or_else(|| link.container.to_string()), link.alias)
    };
    let range = |(target, range): (&String, &RangeInclusive<u16>)| {
        (target.clone(), wire::PortRange { first: u32::from(*range.start()), last: u32::from(*range.end()) })
    };
    wire::ContainerOptions {
        restart: Some(options.restart.into()),
        network_container: id(options.network_container),
        pid_container: id(options.pid_container),
        ipc_container: id(options.ipc_container),
        volumes_from: options.volumes_from.clone(),
        links: options.links.iter().map(link).collect(),
        cgroup: Some((&options.cgroup).into()),
        domainname: options.domainname.clone(),
        exposed_ports: options.exposed_ports.iter().cloned().collect(),
        publish_all: options.publish_all,
        masked_paths: paths(&options.masked_paths),
        readonly_paths: paths(&options.readonly_paths),
        volume_driver: options.volume_driver.clone(),
        unset_env: options.unset_env.clone(),
        client_data: options.client_data.clone(),
        host_port_ranges: options.host_port_ranges.iter().map(range).collect(),
    }
}

impl From<ContainerRestartPolicy> for wire::ContainerRestartPolicy {
    fn from(policy: ContainerRestartPolicy) -> Self {
        let (condition, max_retries) = match policy {
            ContainerRestartPolicy::No => (Condition::No, 0),
            ContainerRestartPolicy::Always => (Condition::Always, 0),
            ContainerRestartPolicy::UnlessStopped => (Condition::UnlessStopped, 0),
            ContainerRestartPolicy::OnFailure { max_retries } => (Condition::OnFailure, max_retries),
        };
        Self { condition: condition.into(), max_retries }
    }
}

impl From<&CgroupOptions> for wire::CgroupOptions {
    fn from(cgroup: &CgroupOptions) -> Self {
        let weight =
            |it: &DeviceWeight| wire::DeviceWeight { path: it.path.clone(), weight: it.weight.into() };
        Self {
            cpu_shares: cgroup.cpu_shares,
            cpu_period_us: cgroup.cpu_period_us,
            cpu_quota_us: cgroup.cpu_quota_us,
            cpu_realtime_period_us: cgroup.cpu_realtime_period_us,
            cpu_realtime_runtime_us: cgroup.cpu_realtime_runtime_us,
            cpuset_cpus: cgroup.cpuset_cpus.clone(),
            cpuset_mems: cgroup.cpuset_mems.clone(),
            oom_kill_disable: cgroup.oom_kill_disable,
            device_weights: cgroup.device_weights.iter().map(weight).collect(),
        }
    }
}

pub(super) fn options(
    wire: wire::ContainerOptions,
    problems: &mut Problems,
) -> (ContainerOptions, References) {
    bounds::count(field::LINK, wire.links.len(), problems);
    bounds::count(field::VOLUMES_FROM, wire.volumes_from.len(), problems);
    bounds::arguments(field::ENV, &wire.unset_env, problems);
    bounds::total(Field::key("client_data"), wire.client_data.len(), problems);
    if wire.domainname.len() > DOMAINNAME_BYTES_MAX || wire.domainname.contains(char::is_control) {
        let expected = format!("use at most {DOMAINNAME_BYTES_MAX} printable characters");
        problems.add(field::DOMAINNAME, format!("`{}` is not valid: {expected}", shown(&wire.domainname)));
    }
    let references = References {
        network: bounds::text(field::NETWORK_MODE, wire.network_container, problems),
        pid: bounds::text(field::PID, wire.pid_container, problems),
        ipc: bounds::text(field::IPC, wire.ipc_container, problems),
        links: problems.take_all(field::LINK, wire.links.iter().map(|text| link(text))),
        volumes_from: problems
            .take_all(field::VOLUMES_FROM, wire.volumes_from.iter().map(|text| volumes_from(text))),
    };
    let exposed =
        problems.take_all(field::EXPOSE, wire.exposed_ports.iter().map(|text| ports::exposed(text)));
    let options = ContainerOptions {
        restart: wire.restart.map(|policy| restart(policy, problems)).unwrap_or_default(),
        volumes_from: wire.volumes_from,
        cgroup: cgroup(wire.cgroup.unwrap_or_default(), problems),
        domainname: wire.domainname,
        exposed_ports: exposed.into_iter().collect(),
        publish_all: wire.publish_all,
        host_port_ranges: ports::ranges(wire.host_port_ranges, problems),
        masked_paths: wire.masked_paths.map(|list| paths(Field::key("MaskedPaths"), list, problems)),
        readonly_paths: wire.readonly_paths.map(|list| paths(Field::key("ReadonlyPaths"), list, problems)),
        volume_driver: bounds::text(field::VOLUME_DRIVER, wire.volume_driver, problems).unwrap_or_default(),
        unset_env: wire.unset_env,
        client_data: wire.client_data,
        ..ContainerOptions::default()
    };
    (options, references)
}

pub(super) fn restart(wire: wire::ContainerRestartPolicy, problems: &mut Problems) -> ContainerRestartPolicy {
    let policy = match Condition::try_from(wire.condition) {
        Ok(Condition::OnFailure) => {
            return ContainerRestartPolicy::OnFailure { max_retries: wire.max_retries };
        }
        Ok(Condition::No) => ContainerRestartPolicy::No,
        Ok(Condition::Always) => ContainerRestartPolicy::Always,
        Ok(Condition::UnlessStopped) => ContainerRestartPolicy::UnlessStopped,
        Err(_) => {
            let expected = "use no, always, unless-stopped or on-failure";
            problems.add(field::RESTART, format!("unknown policy {}: {expected}", wire.condition));
            ContainerRestartPolicy::No
        }
    };
    if wire.max_retries > 0 {
        problems.add(field::RESTART, "a maximum retry count can only be used with on-failure");
    }
    policy
}

pub(in crate::convert) fn cgroup(wire: wire::CgroupOptions, problems: &mut Problems) -> CgroupOptions {
    for (option, value, range) in [
        (field::CPU_SHARES, wire.cpu_shares, CPU_SHARES),
        (field::CPU_PERIOD, wire.cpu_period_us, CPU_PERIOD_US),
    ] {
        if value != 0 && !range.contains(&value) {
            problems.add(
                option,
                format!("{value} is out of range: must be from {} to {}", range.start(), range.end()),
            );
        }
    }
    let quota = wire.cpu_quota_us;
    if !matches!(quota, -1 | 0) && !u64::try_from(quota).is_ok_and(|quota| quota >= *CPU_PERIOD_US.start()) {
        problems.add(
            field::CPU_QUOTA,
            format!("{quota} is out of range: must be at least 1000, or -1 for no limit"),
        );
    }
    bounds::count(field::BLKIO_WEIGHT_DEVICE, wire.device_weights.len(), problems);
    CgroupOptions {
        cpu_shares: wire.cpu_shares,
        cpu_period_us: wire.cpu_period_us,
        cpu_quota_us: quota,
        cpu_realtime_period_us: wire.cpu_realtime_period_us,
        cpu_realtime_runtime_us: wire.cpu_realtime_runtime_us,
        cpuset_cpus: bounds::text(field::CPUSET_CPUS, wire.cpuset_cpus, problems).unwrap_or_default(),
        cpuset_mems: bounds::text(field::CPUSET_MEMS, wire.cpuset_mems, problems).unwrap_or_default(),
        oom_kill_disable: wire.oom_kill_disable,
        device_weights: problems
            .take_all(field::BLKIO_WEIGHT_DEVICE, wire.device_weights.into_iter().map(device_weight)),
    }
}

fn device_weight(wire::DeviceWeight { path, weight }: wire::DeviceWeight) -> Result<DeviceWeight, String> {
    if !path.starts_with("/dev/") || path.split('/').any(|part| part == "..") {
        return Err(format!("`{}` is not a block device path, such as /dev/sda", shown(&path)));
    }
    match u16::try_from(weight) {
        Ok(weight) if IO_WEIGHTS.contains(&weight) => Ok(DeviceWeight { path, weight }),
        _ => Err(format!(
            "{weight} is out of range: must be from {} to {}",
            IO_WEIGHTS.start(),
            IO_WEIGHTS.end()
        )),
    }
}

fn paths(option: Field, list: wire::PathList, problems: &mut Problems) -> Vec<String> {
    bounds::count(option, list.paths.len(), problems);
    for path in list.paths.iter().filter(|path| !path.starts_with('/')) {
        problems.add(option, format!("`{}` must be an absolute path", shown(path)));
    }
    list.paths.into_iter().filter_map(|path| bounds::text(option, path, problems)).collect()
}

/// Parses `CONTAINER[:ALIAS]`, or the form that Docker's `inspect` shows, `/CONTAINER:/SELF/ALIAS`.
pub(super) fn link(text: &str) -> Result<LinkRequest, String> {
    let (container, alias) = text.split_once(':').unwrap_or((text, crate::container_id::task_id(text)));
    let (container, alias) =
        (container.trim_start_matches('/'), alias.rsplit('/').next().unwrap_or_default());
    match alias.parse::<Alias>() {
        Ok(_) if !container.is_empty() => {
            Ok(LinkRequest { container: container.to_owned(), alias: alias.to_owned() })
        }
        _ => Err(format!("invalid link `{}`: expected CONTAINER or CONTAINER:ALIAS", shown(text))),
    }
}

/// Parses `CONTAINER[:MODE]`. As in Docker, the mode may include SELinux's `z` or `Z`.
pub(super) fn volumes_from(text: &str) -> Result<VolumesFrom, String> {
    let (container, mode) = text.split_once(':').unwrap_or((text, "rw"));
    let has = |flag: &str| mode.split(',').any(|given| given == flag);
    let is_known = mode.split(',').all(|flag| matches!(flag, "ro" | "rw" | "z" | "Z"));
    if container.is_empty() || !is_known || (has("ro") && has("rw")) {
        return Err(format!(
            "invalid value `{}`: expected CONTAINER, CONTAINER:ro or CONTAINER:rw",
            shown(text)
        ));
    }
    Ok(VolumesFrom { container: container.to_owned(), read_only: has("ro") })
}

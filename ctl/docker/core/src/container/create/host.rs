//! Converts the `HostConfig` of a create request.

use crate::{
    container::host::{Device, DeviceRequest, HostConfig, LogConfig, SHM_SIZE, items},
    options::{bind, log_driver, log_options, tmpfs},
};
use proto::{
    model::{ALL_DEVICES, Problems, device_kind},
    wire::{self, ContainerOptions, PathList},
};

/// Returns a warning for each field that is set and has no effect.
pub(super) fn discard_ineffective(host: &mut HostConfig) -> Vec<String> {
    let mut warnings = host.discard_kernel_memory();
    let has_device_options = host.device_requests.iter().flatten().any(|request| !request.options.is_empty());
    for (is_ignored, warning) in [
        (!host.cgroup.is_empty(), "Cgroup is ignored: use CgroupParent to put containers in one cgroup"),
        (has_device_options, "DeviceRequests.Options is ignored: configure the device in its CDI spec"),
        (
            !host.annotations.is_empty() && !host.runtime.is_empty(),
            "Annotations are stored, but not passed to the runtime",
        ),
    ] {
        if is_ignored {
            warnings.push(warning.to_owned());
        }
    }
    warnings
}

/// Returns the options that only standalone containers have, except those of ports and networks.
pub(super) fn options(host: &HostConfig, problems: &mut Problems) -> ContainerOptions {
    let restart = problems.take("HostConfig.RestartPolicy", host.restart_policy.to_wire()).flatten();
    if !host.storage_opt.is_empty() {
        problems.add("HostConfig.StorageOpt", "storage driver options are not supported: remove the field");
    }
    let paths = |list: &Option<Vec<String>>| {
        list.clone().filter(|_| !has_unconfined_paths(host)).map(|paths| PathList { paths })
    };
    ContainerOptions {
        restart,
        volumes_from: items(&host.volumes_from),
        cgroup: Some(host.cgroup_options()),
        publish_all: host.publish_all_ports,
        masked_paths: paths(&host.masked_paths),
        readonly_paths: paths(&host.readonly_paths),
        volume_driver: host.volume_driver.clone(),
        ..Default::default()
    }
}

/// Whether the lists are those that the Docker CLI sends for `--security-opt systempaths=unconfined`.
fn has_unconfined_paths(host: &HostConfig) -> bool {
    [&host.masked_paths, &host.readonly_paths].iter().all(|list| list.as_ref().is_some_and(Vec::is_empty))
}

pub(super) fn confinement(host: &HostConfig) -> wire::Confinement {
    let mut security_opts = items(&host.security_opt);
    if has_unconfined_paths(host) {
        security_opts.push("systempaths=unconfined".to_owned());
    }
    let has_own_shm = ["", "private", "shareable"].contains(&host.ipc_mode.as_str());
    wire::Confinement {
        privileged: host.privileged,
        devices: host.devices.iter().flatten().map(device).collect(),
        device_cgroup_rules: items(&host.device_cgroup_rules),
        pid: host.pid_mode.clone(),
        ipc: host.ipc_mode.clone(),
        uts: host.uts_mode.clone(),
        cgroupns: host.cgroupns_mode.clone(),
        userns: host.userns_mode.clone(),
        // Tools that copy a container send the default size with every IPC mode.
        shm_size_bytes: Some(host.shm_size).filter(|size| *size != 0 && (*size != SHM_SIZE || has_own_shm)),
        security_opts,
        cgroup_parent: host.cgroup_parent.clone(),
        mac_address: String::new(),
        runtime: host.runtime.clone(),
    }
}

/// Returns all mounts. Each path in `volumes` that nothing else covers gets an anonymous volume.
pub(super) fn mounts<'a>(
    host: &HostConfig,
    volumes: impl Iterator<Item = &'a String>,
    problems: &mut Problems,
) -> Vec<wire::Mount> {
    let binds = host.binds.iter().flatten().map(|text| bind::parse(text));
    let mut mounts: Vec<wire::Mount> = problems.take_all("HostConfig.Binds", binds);
    mounts.extend(host.mounts.iter().map(|mount| mount.clone().into_wire(problems)));
    let in_memory = host.tmpfs.iter().map(|(path, options)| tmpfs::mount(path, options));
    mounts.extend(problems.take_all("HostConfig.Tmpfs", in_memory));
    for path in volumes {
        if !mounts.iter().any(|mount| mount.target.trim_end_matches('/') == path.trim_end_matches('/')) {
            let kind = wire::mount::Kind::Volume.into();
            mounts.push(wire::Mount { kind, target: path.clone(), ..Default::default() });
        }
    }
    mounts
}

pub(super) fn log(sent: &LogConfig, problems: &mut Problems) -> Option<wire::LogConfig> {
    if sent.r#type.is_empty() && sent.config.is_empty() {
        return None;
    }
    let mut log = wire::LogConfig::from(&proto::model::log::LogConfig::default());
    if !sent.r#type.is_empty() {
        let driver = problems.take("HostConfig.LogConfig.Type", log_driver::parse(&sent.r#type));
        log.driver = driver.unwrap_or_default().into();
        log.named = true;
    }
    for (name, value) in &sent.config {
        problems
            .take("HostConfig.LogConfig.Config", log_options::apply(&format!("{name}={value}"), &mut log));
    }
    Some(log)
}

/// Returns the requested CDI devices, each as `KIND=NAME`.
pub(super) fn requested_devices(host: &HostConfig, problems: &mut Problems) -> Vec<String> {
    let requests = host.device_requests.iter().flatten().map(device_names);
    problems.take_all("HostConfig.DeviceRequests", requests).concat()
}

fn device_names(request: &DeviceRequest) -> Result<Vec<String>, String> {
    if request.driver == "cdi" {
        return Ok(request.device_ids.clone());
    }
    let kind =
        device_kind(&request.driver, &request.capabilities.concat()).map_err(|error| error.to_string())?;
    match (request.count, &request.device_ids[..]) {
        (0, []) | (-1, _) => Ok(vec![format!("{kind}={ALL_DEVICES}")]),
        (0, names) => Ok(names.iter().map(|name| format!("{kind}={name}")).collect()),
        // dockerd takes the first ones.
        (count @ 1..=64, []) => Ok((0..count).map(|index| format!("{kind}={index}")).collect()),
        _ => Err("invalid device count: use 1 to 64 or -1, or only device IDs".to_owned()),
    }
}

fn device(device: &Device) -> String {
    let Device { path_on_host: host, path_in_container: inside, cgroup_permissions: access } = device;
    let inside = if inside.is_empty() { host } else { inside };
    format!("{host}:{inside}:{}", if access.is_empty() { "rwm" } else { access })
}

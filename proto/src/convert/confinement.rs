//! How closely a container is confined.

use super::bounds::{self, shown};
use crate::{
    model::{
        Confinement, ContainerSpec, Problems, RolloutConfig, RolloutOrder, ServiceMode, TaskNetwork,
        TaskSpec,
        confinement::{
            CgroupNamespace, DeviceMapping, IpcNamespace, Security, is_host_pid, is_host_users, is_host_uts,
            runtime_name,
        },
        field_path::{self as field, Field},
    },
    wire,
};

/// The smallest `/dev/shm` in bytes: a page.
const SHM_BYTES_MIN: u64 = 4096;

/// What is said of a container; nothing, if it is confined as any other.
pub(super) fn to_wire(confinement: &Confinement) -> Option<wire::Confinement> {
    (*confinement != Confinement::default()).then(|| {
        let host = |is_host: bool| if is_host { "host".to_owned() } else { String::new() };
        let ipc = Some(confinement.ipc).filter(|ipc| *ipc != IpcNamespace::default());
        let cgroups = confinement.cgroup_namespace;
        wire::Confinement {
            privileged: confinement.privileged,
            devices: confinement.devices.iter().map(ToString::to_string).collect(),
            device_cgroup_rules: confinement.device_rules.iter().map(ToString::to_string).collect(),
            pid: host(confinement.host_pid),
            ipc: ipc.map(|ipc| ipc.to_string()).unwrap_or_default(),
            uts: host(confinement.host_uts),
            cgroupns: cgroups.map(|cgroups| cgroups.to_string()).unwrap_or_default(),
            userns: host(confinement.host_users),
            shm_size_bytes: confinement.shm_bytes,
            security_opts: confinement.security.options(),
            cgroup_parent: confinement.cgroup_parent.clone().unwrap_or_default(),
            mac_address: confinement.mac_address.map(|address| address.to_string()).unwrap_or_default(),
            runtime: confinement.runtime.clone().unwrap_or_default(),
        }
    })
}

/// Reads how closely a container is confined, noting every problem.
pub(super) fn confinement(wire: wire::Confinement, problems: &mut Problems) -> Confinement {
    let given = |text: String| Some(text).filter(|text| !text.is_empty());
    let cgroups = given(wire.cgroupns).map(|text| text.parse::<CgroupNamespace>());
    let address = given(wire.mac_address).map(|text| text.parse());
    let confinement = Confinement {
        privileged: wire.privileged,
        devices: devices(&wire.devices, problems),
        device_rules: {
            let (option, rules) = (field::DEVICE_CGROUP_RULE, wire.device_cgroup_rules);
            bounds::count(option, rules.len(), problems);
            problems.take_all(option, rules.iter().map(|text| text.parse()))
        },
        host_pid: problems.take(field::PID, is_host_pid(&wire.pid)).unwrap_or_default(),
        ipc: problems.take(field::IPC, wire.ipc.parse()).unwrap_or_default(),
        host_uts: problems.take(field::UTS, is_host_uts(&wire.uts)).unwrap_or_default(),
        cgroup_namespace: cgroups.and_then(|read| problems.take(field::CGROUPNS, read)),
        host_users: problems.take(field::USERNS, is_host_users(&wire.userns)).unwrap_or_default(),
        shm_bytes: wire.shm_size_bytes,
        security: security(&wire.security_opts, problems),
        cgroup_parent: given(wire.cgroup_parent).and_then(|path| cgroup_parent(&path, problems)),
        mac_address: address.and_then(|read| problems.take(field::MAC_ADDRESS, read)),
        runtime: problems.take(field::RUNTIME, runtime_name(&wire.runtime)).flatten(),
    };
    match (confinement.shm_bytes, confinement.ipc) {
        (Some(bytes), _) if bytes < SHM_BYTES_MIN => {
            problems.add(
                field::SHM_SIZE,
                format!("{bytes} bytes is too small: must be at least {SHM_BYTES_MIN}"),
            );
        }
        (Some(_), IpcNamespace::Host) => problems.add(
            field::SHM_SIZE,
            "conflicts with --ipc host, which uses the node's /dev/shm: remove one of them",
        ),
        (Some(_), IpcNamespace::None) => {
            problems.add(
                field::SHM_SIZE,
                "conflicts with --ipc none, which mounts no /dev/shm: remove one of them",
            );
        }
        _ => {}
    }
    confinement
}

/// Notes options of a container that its confinement makes impossible.
pub(super) fn check_container(container: &ContainerSpec, problems: &mut Problems) {
    let Confinement { host_uts, ipc, runtime, .. } = &container.confinement;
    if let (true, Some(runtime)) = (container.init, runtime) {
        problems
            .add(field::INIT, format!("not supported by runtime `{runtime}`: remove --init or --runtime"));
    }
    if *host_uts && container.hostname.is_some() {
        problems.add(
            field::HOSTNAME,
            "conflicts with --uts host, which uses the node's hostname: remove one of them",
        );
    }
    let own = container.sysctls.iter().enumerate().find(|(_, setting)| !setting.is_of_network());
    if let (IpcNamespace::Host, Some((nth, setting))) = (ipc, own) {
        let name = setting.name();
        problems.add_for_valid(
            field::SYSCTL,
            nth,
            format!("`{name}` would change the host with --ipc host: set it on the nodes instead"),
        );
    }
}

/// Notes a hardware address that several tasks would have at once, or none.
pub(super) fn check_address(
    mode: ServiceMode,
    task: &TaskSpec,
    rollouts: [&RolloutConfig; 2],
    problems: &mut Problems,
) {
    const OPTION: Field = field::MAC_ADDRESS;
    if task.container.confinement.mac_address.is_none() {
        return;
    }
    let is_one = match mode {
        ServiceMode::Replicated { replicas: at_once }
        | ServiceMode::ReplicatedJob { max_concurrent: at_once, .. } => at_once <= 1,
        ServiceMode::Global | ServiceMode::GlobalJob => false,
    };
    if !is_one {
        problems.add(
            OPTION,
            "multiple tasks would have the same MAC address: use one replica, or remove the option",
        );
    }
    if rollouts.iter().any(|config| config.order == RolloutOrder::StartFirst) {
        problems.add(OPTION, "with start-first, two tasks would have the same MAC address: use stop-first");
    }
    if task.network != TaskNetwork::Node {
        problems
            .add(OPTION, "conflicts with --network host or none: the container has no interface of its own");
    }
}

fn devices(texts: &[String], problems: &mut Problems) -> Vec<DeviceMapping> {
    const OPTION: Field = field::DEVICE;
    bounds::count(OPTION, texts.len(), problems);
    let devices: Vec<DeviceMapping> = problems.take_all(OPTION, texts.iter().map(|text| text.parse()));
    for (place, device) in devices.iter().enumerate() {
        if devices[..place].iter().any(|earlier| earlier.target == device.target) {
            problems.add_for_valid(
                OPTION,
                place,
                format!("duplicate container path `{}`", shown(&device.target)),
            );
        }
    }
    devices
}

fn security(texts: &[String], problems: &mut Problems) -> Security {
    const OPTION: Field = field::SECURITY_OPT;
    bounds::count(OPTION, texts.len(), problems);
    let mut security = Security::default();
    problems.take_all(OPTION, texts.iter().map(|text| security.set(text)));
    security
}

/// Validates a parent cgroup. As in Docker, a relative path also starts at the root cgroup.
pub fn cgroup_parent(path: &str, problems: &mut Problems) -> Option<String> {
    const OPTION: Field = field::CGROUP_PARENT;
    let inside = path.trim_matches('/');
    let is_part = |part: &str| {
        !["", ".", ".."].contains(&part)
            && part.len() <= 255
            && part.chars().all(|c| c.is_ascii_alphanumeric() || "._-@:\\".contains(c))
    };
    if inside.len() > bounds::TEXT_BYTES_MAX || !inside.split('/').all(is_part) {
        let message = format!(
            "invalid cgroup parent `{}`: expected a path below the root cgroup, such as /batch/night",
            shown(path)
        );
        problems.add(OPTION, message);
        return None;
    }
    Some(format!("/{inside}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(wire: wire::Confinement) -> (Confinement, String) {
        let mut problems = Problems::default();
        let read = confinement(wire, &mut problems);
        (read, problems.to_string())
    }

    #[test]
    fn what_is_not_given_is_as_for_any_container() {
        assert_eq!(read(wire::Confinement::default()), (Confinement::default(), String::new()));
        assert_eq!(to_wire(&Confinement::default()), None);
    }

    #[test]
    fn everything_that_is_wrong_is_named_with_its_option() {
        let texts = |texts: &[&str]| texts.iter().map(ToString::to_string).collect::<Vec<_>>();
        let (_, problems) = read(wire::Confinement {
            devices: texts(&["/dev/a", "/dev/b:/dev/a", "c"]),
            device_cgroup_rules: texts(&["x"]),
            pid: "container:a".into(),
            ipc: "shareable".into(),
            uts: "own".into(),
            cgroupns: "own".into(),
            userns: "private".into(),
            shm_size_bytes: Some(1),
            security_opts: texts(&["label=user:a", "magic"]),
            cgroup_parent: "/a/../b".into(),
            mac_address: "1".into(),
            runtime: "/bin/runc".into(),
            ..Default::default()
        });
        let options: Vec<&str> = problems.lines().filter_map(|line| line.split(':').next()).collect();
        let expected = [
            "--device",
            "--device",
            "--device-cgroup-rule",
            "--pid",
            "--ipc",
            "--uts",
            "--userns",
            "--security-opt",
            "--security-opt",
            "--cgroup-parent",
            "--cgroupns",
            "--mac-address",
            "--runtime",
            "--shm-size",
        ];
        let sorted = |mut list: Vec<&str>| {
            list.sort_unstable();
            list.join(" ")
        };
        assert_eq!(sorted(options), sorted(expected.to_vec()), "{problems}");
    }

    #[test]
    fn a_cgroup_is_named_from_the_root() {
        for path in ["batch/night", "/batch/night/"] {
            let (read, problems) =
                read(wire::Confinement { cgroup_parent: path.into(), ..Default::default() });
            assert_eq!((read.cgroup_parent.as_deref(), problems.as_str()), (Some("/batch/night"), ""));
        }
    }

    #[test]
    fn a_size_without_memory_of_its_own_is_a_problem() {
        for ipc in ["host", "none"] {
            let wire =
                wire::Confinement { ipc: ipc.into(), shm_size_bytes: Some(1 << 20), ..Default::default() };
            assert!(read(wire).1.contains(&format!("with --ipc {ipc}")));
        }
    }
}

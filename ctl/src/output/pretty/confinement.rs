//! How closely a container is confined, for people.

use crate::output::sizes;
use proto::wire::Confinement;

/// A line for whatever is not as for any container.
pub fn confinement(confinement: &Confinement) -> String {
    let Confinement { privileged, devices, device_cgroup_rules, security_opts, .. } = confinement;
    // A profile would fill the screen; `service inspect` has it.
    let option = |text: &String| match text.starts_with("seccomp={") {
        true => "seccomp=(custom profile)".to_owned(),
        false => text.clone(),
    };
    let lines = [
        ("Privileged", if *privileged { "true".to_owned() } else { String::new() }),
        ("Devices", devices.join(" ")),
        ("Device Cgroup Rules", device_cgroup_rules.join(", ")),
        ("PID Mode", confinement.pid.clone()),
        ("IPC Mode", confinement.ipc.clone()),
        ("UTS Mode", confinement.uts.clone()),
        ("Cgroup Namespace", confinement.cgroupns.clone()),
        ("User Namespace", confinement.userns.clone()),
        ("Shm Size", confinement.shm_size_bytes.map(sizes::binary).unwrap_or_default()),
        ("Security Options", security_opts.iter().map(option).collect::<Vec<_>>().join(" ")),
        ("Cgroup Parent", confinement.cgroup_parent.clone()),
        ("Mac Address", confinement.mac_address.clone()),
        ("Runtime", confinement.runtime.clone()),
    ];
    let lines = lines.iter().filter(|(_, value)| !value.is_empty());
    lines.map(|(name, value)| format!(" {name}: {value}\n")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_is_special_is_shown() {
        assert_eq!(confinement(&Confinement::default()), "");
        let special = Confinement {
            privileged: true,
            shm_size_bytes: Some(128 << 20),
            runtime: "runc".into(),
            security_opts: vec!["no-new-privileges".into(), "seccomp={}".into()],
            ..Default::default()
        };
        let expected = " Privileged: true\n Shm Size: 128MiB\n Security Options: no-new-privileges seccomp=(custom profile)\n Runtime: runc\n";
        assert_eq!(confinement(&special), expected);
    }
}

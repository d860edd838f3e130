//! The way back: what clients say of a container's confinement.

use super::{Confinement, Device, Privileges};
use base64::{Engine, prelude::BASE64_STANDARD};
use proto::{model::Problems, wire};

impl Confinement {
    /// Reads it, noting every problem; nothing, if it is as for any container.
    pub fn into_wire(self, problems: &mut Problems) -> Option<wire::Confinement> {
        let mut security_opts =
            self.privileges.map(|privileges| privileges.into_options(problems)).unwrap_or_default();
        if self.masked_paths.is_some() {
            security_opts.push("systempaths=unconfined".to_owned());
        }
        let confinement = wire::Confinement {
            privileged: self.privileged,
            devices: self.devices.into_iter().map(Device::into_text).collect(),
            device_cgroup_rules: self.device_cgroup_rules,
            pid: self.pid_mode,
            ipc: self.ipc_mode,
            uts: self.uts_mode,
            cgroupns: self.cgroupns_mode,
            userns: self.userns_mode,
            shm_size_bytes: self.shm_size,
            security_opts,
            cgroup_parent: self.cgroup_parent,
            mac_address: self.mac_address,
            runtime: self.runtime,
        };
        (confinement != wire::Confinement::default()).then_some(confinement)
    }
}

impl Device {
    fn into_text(self) -> String {
        let Device { path_on_host, path_in_container, cgroup_permissions } = self;
        format!("{path_on_host}:{path_in_container}:{cgroup_permissions}")
    }
}

impl Privileges {
    /// In the words of `--security-opt`.
    fn into_options(self, problems: &mut Problems) -> Vec<String> {
        let seccomp = self.seccomp.and_then(|seccomp| match &*seccomp.mode {
            "" | "default" => None,
            "custom" => problems.take("Privileges.Seccomp.Profile", profile(&seccomp.profile)),
            mode => Some(format!("seccomp={mode}")),
        });
        let apparmor = self.app_armor.and_then(|apparmor| match &*apparmor.mode {
            "" | "default" => None,
            "disabled" => Some("apparmor=unconfined".to_owned()),
            _ => Some(format!("apparmor={}", apparmor.profile)),
        });
        let label = self.selinux_context.filter(|context| context.disable);
        let no_new_privileges = self.no_new_privileges.then(|| "no-new-privileges".to_owned());
        let label = label.map(|_| "label=disable".to_owned());
        [no_new_privileges, seccomp, apparmor, label].into_iter().flatten().collect()
    }
}

fn profile(encoded: &str) -> Result<String, String> {
    let bytes = BASE64_STANDARD.decode(encoded).map_err(|error| format!("invalid base64: {error}"))?;
    String::from_utf8(bytes).map(|text| format!("seccomp={text}")).map_err(|_| "invalid UTF-8".to_owned())
}

//! How closely a container is confined: what docker's API has for services, and for the rest its names of a container's.

use base64::{Engine, prelude::BASE64_STANDARD};
use proto::{
    model::confinement::{DeviceMapping, Seccomp, Security, UNCONFINED},
    wire,
};
use serde::{Deserialize, Serialize};
use std::borrow::Cow;

mod read;

/// How closely a container is confined; what is as for any container is left out.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Confinement {
    #[serde(skip_serializing_if = "crate::omit::empty")]
    privileged: bool,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    privileges: Option<Privileges>,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    devices: Vec<Device>,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    device_cgroup_rules: Vec<String>,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    pid_mode: String,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    ipc_mode: String,
    #[serde(rename = "UTSMode", skip_serializing_if = "crate::omit::empty")]
    uts_mode: String,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    cgroupns_mode: String,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    userns_mode: String,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    shm_size: Option<u64>,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    cgroup_parent: String,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    mac_address: String,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    runtime: String,
    /// Empty lists, if nothing is hidden.
    #[serde(skip_serializing_if = "crate::omit::empty")]
    masked_paths: Option<[String; 0]>,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    readonly_paths: Option<[String; 0]>,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct Device {
    path_on_host: String,
    path_in_container: String,
    cgroup_permissions: String,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct Privileges {
    #[serde(rename = "SELinuxContext", skip_serializing_if = "crate::omit::empty")]
    selinux_context: Option<SeLinuxContext>,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    seccomp: Option<SeccompMode>,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    app_armor: Option<AppArmor>,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    no_new_privileges: bool,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct SeLinuxContext {
    disable: bool,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct SeccompMode {
    mode: Cow<'static, str>,
    /// In base64, as docker has it.
    #[serde(skip_serializing_if = "crate::omit::empty")]
    profile: String,
}

/// Docker's services have no profile of their own; its name is not docker's.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct AppArmor {
    mode: Cow<'static, str>,
    profile: String,
}

impl From<wire::Confinement> for Confinement {
    fn from(confinement: wire::Confinement) -> Self {
        let mut security = Security::default();
        for option in &confinement.security_opts {
            // What a newer manager knows is left out.
            let _ = security.set(option);
        }
        let device = |text: &String| {
            let DeviceMapping { host, target, access } = text.parse().ok()?;
            Some(Device {
                path_on_host: host,
                path_in_container: target,
                cgroup_permissions: access.to_string(),
            })
        };
        let shows_all = security.shows_system_paths.then_some([]);
        Confinement {
            privileged: confinement.privileged,
            devices: confinement.devices.iter().filter_map(device).collect(),
            device_cgroup_rules: confinement.device_cgroup_rules,
            pid_mode: confinement.pid,
            ipc_mode: confinement.ipc,
            uts_mode: confinement.uts,
            cgroupns_mode: confinement.cgroupns,
            userns_mode: confinement.userns,
            shm_size: confinement.shm_size_bytes,
            cgroup_parent: confinement.cgroup_parent,
            mac_address: confinement.mac_address,
            runtime: confinement.runtime,
            masked_paths: shows_all.clone(),
            readonly_paths: shows_all,
            privileges: privileges(security),
        }
    }
}

fn privileges(security: Security) -> Option<Privileges> {
    let rest = Security { shows_system_paths: false, ..security };
    (rest != Security::default()).then(|| Privileges {
        selinux_context: rest.has_no_label.then_some(SeLinuxContext { disable: true }),
        seccomp: match rest.seccomp {
            Seccomp::Usual => None,
            Seccomp::Unconfined => Some(SeccompMode { mode: "unconfined".into(), profile: String::new() }),
            Seccomp::Profile(own) => {
                Some(SeccompMode { mode: "custom".into(), profile: BASE64_STANDARD.encode(own.to_string()) })
            }
        },
        app_armor: rest.apparmor.map(|profile| match &*profile {
            UNCONFINED => AppArmor { mode: "disabled".into(), profile: String::new() },
            _ => AppArmor { mode: "custom".into(), profile },
        }),
        no_new_privileges: rest.no_new_privileges,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_confinement_has_dockers_names() {
        let texts = |texts: &[&str]| texts.iter().map(ToString::to_string).collect::<Vec<_>>();
        let confinement = wire::Confinement {
            devices: texts(&["/dev/sda:/dev/xvda:r"]),
            pid: "host".into(),
            security_opts: texts(&["no-new-privileges", "seccomp=unconfined", "systempaths=unconfined"]),
            ..Default::default()
        };
        let value = serde_json::to_value(Confinement::from(confinement)).unwrap();
        // Sorted by name.
        let expected = concat!(
            r#"{"Devices":[{"CgroupPermissions":"r","PathInContainer":"/dev/xvda","PathOnHost":"/dev/sda"}],"#,
            r#""MaskedPaths":[],"PidMode":"host","#,
            r#""Privileges":{"NoNewPrivileges":true,"Seccomp":{"Mode":"unconfined"}},"ReadonlyPaths":[]}"#,
        );
        assert_eq!(value.to_string(), expected);
    }
}

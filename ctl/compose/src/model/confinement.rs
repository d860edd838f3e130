//! How closely the containers of a service are confined.

use crate::{fields::Fields, place::At};

/// How closely the containers of a service are confined.
#[derive(Debug, Clone, PartialEq)]
pub struct Confinement {
    /// Whether they may do whatever root may on the node.
    pub privileged: Option<At<bool>>,
    /// Devices of the node, `HOST[:CONTAINER[:rwm]]` or `KIND=NAME`.
    pub devices: Vec<At<String>>,
    /// Devices by number.
    pub device_cgroup_rules: Vec<At<String>>,
    /// Whose processes they see.
    pub pid: Option<At<String>>,
    /// What they share memory with.
    pub ipc: Option<At<String>>,
    /// Whose host name they have.
    pub uts: Option<At<String>>,
    /// Which cgroups they see.
    pub cgroup: Option<At<String>>,
    /// Whose users they have.
    pub userns_mode: Option<At<String>>,
    /// The size of `/dev/shm`.
    pub shm_size: Option<At<String>>,
    /// What they are kept from.
    pub security_opt: Vec<At<String>>,
    /// The cgroup that theirs are in.
    pub cgroup_parent: Option<At<String>>,
    /// The hardware address.
    pub mac_address: Option<At<String>>,
    /// The program that runs them.
    pub runtime: Option<At<String>>,
}

/// Reads the keys that say so.
pub(super) fn read(fields: &Fields) -> Confinement {
    Confinement {
        privileged: fields.truth("privileged"),
        devices: devices(fields),
        device_cgroup_rules: fields.texts("device_cgroup_rules"),
        pid: fields.text("pid"),
        ipc: fields.text("ipc"),
        uts: fields.text("uts"),
        cgroup: fields.text("cgroup"),
        userns_mode: fields.text("userns_mode"),
        shm_size: fields.text_or_number("shm_size"),
        security_opt: fields.texts("security_opt"),
        cgroup_parent: fields.text("cgroup_parent"),
        mac_address: fields.text("mac_address"),
        runtime: fields.text("runtime"),
    }
}

/// Devices in their short form, or as maps.
fn devices(fields: &Fields) -> Vec<At<String>> {
    const KEY: &str = "devices";
    let is_map = |list: &[crate::Node]| list.iter().any(|one| one.as_map().is_some());
    if !fields.get(KEY).and_then(|node| node.as_list()).is_some_and(is_map) {
        return fields.texts(KEY);
    }
    let device = |one: Fields| {
        let (source, target) = (one.text("source"), one.text("target"));
        let permissions = one.text("permissions");
        let Some(source) = source else {
            one.report.error(one.place, &one.path, "a device is required: add source: /dev/...");
            return None;
        };
        one.finish();
        // What is no path has its vendor's.
        if !source.starts_with('/') && target.is_none() && permissions.is_none() {
            return Some(source);
        }
        let target = target.map_or_else(|| source.value.clone(), |target| target.value);
        let permissions = permissions.map_or_else(|| "rwm".to_owned(), |permissions| permissions.value);
        Some(source.with(format!("{}:{target}:{permissions}", source.value)))
    };
    fields.list(KEY).into_iter().filter_map(device).collect()
}

//! Converts the security options and namespaces of a service.

use super::converter::{Converter, unique, unless_default};
use crate::{
    parse::bytes,
    spec::confinement::{inline_profile, name_of},
};
use compose::model::Confinement;
use proto::{
    model::{
        confinement::{DeviceRule, Security},
        field_path as field,
    },
    wire,
};
use std::io;

/// Returns the options without the devices, or `None` if all have their defaults.
pub fn convert(keys: &Confinement, cx: &mut Converter) -> Option<wire::Confinement> {
    let rules = cx.entries(field::DEVICE_CGROUP_RULE, &keys.device_cgroup_rules, str::parse::<DeviceRule>);
    let options = cx.entries(field::SECURITY_OPT, &keys.security_opt, security_option);
    unless_default(wire::Confinement {
        privileged: cx.copy(field::PRIVILEGED, &keys.privileged).unwrap_or_default(),
        devices: Vec::new(),
        device_cgroup_rules: cx.strings(field::DEVICE_CGROUP_RULE, &unique(rules, PartialEq::eq)),
        pid: cx.text(field::PID, &keys.pid),
        ipc: cx.text(field::IPC, &keys.ipc),
        uts: cx.text(field::UTS, &keys.uts),
        cgroupns: cx.text(field::CGROUPNS, &keys.cgroup),
        userns: cx.text(field::USERNS, &keys.userns_mode),
        shm_size_bytes: cx.parse(field::SHM_SIZE, &keys.shm_size, bytes::parse).filter(|size| *size > 0),
        security_opts: cx.list(field::SECURITY_OPT, unique(options, |old, new| name_of(old) == name_of(new))),
        cgroup_parent: cx.text(field::CGROUP_PARENT, &keys.cgroup_parent),
        mac_address: cx.text(field::MAC_ADDRESS, &keys.mac_address),
        runtime: cx.text(field::RUNTIME, &keys.runtime),
    })
}

fn security_option(text: &str) -> Result<String, String> {
    // The loader has already read the profile files.
    let option = inline_profile(text, &|_| Err(io::ErrorKind::Unsupported.into()))?;
    Security::default().set(&option).map_err(|error| error.to_string())?;
    Ok(option)
}

//! The `ipv4_address` of a service's networks.

use super::{converter::Converter, networks::Networks};
use compose::{
    Report,
    model::{Project, Service},
};
use proto::{
    model::{cluster::FIXED_ADDRESS_LEVEL, field_path::NETWORK},
    wire::{StackSpec, TaskSpec},
};

/// Writes a service's fixed addresses into its spec. The managers check them against the network.
pub(super) fn set(service: &Service, networks: &Networks, task: &mut TaskSpec, cx: &mut Converter) {
    for attachment in &service.networks {
        let Some(address) = &attachment.ipv4_address else { continue };
        let name = networks.name(&attachment.network);
        match task.attachments.iter().position(|it| it.network == name) {
            None => cx.warn(address, format!("ignored: {name} is not a cluster network")),
            Some(_) if service.has_several_tasks() => {
                let message = "ignored: multiple tasks would have the same address: use one replica without \
                     autoscaling, or remove this key";
                cx.warn(address, message);
            }
            Some(index) => {
                cx.record_key(NETWORK.child("ipv4_address"), &name, address);
                task.attachments[index].ipv4_address = address.value.to_string();
            }
        }
    }
}

/// Returns whether any service of a project has a fixed address.
pub fn are_used(project: &Project) -> bool {
    project.services.values().flat_map(|service| &service.networks).any(|it| it.ipv4_address.is_some())
}

/// Removes the fixed addresses, with a warning, if the cluster cannot store them yet. An older leader would ignore them silently.
pub fn drop_unsupported(spec: &mut StackSpec, project: &Project, feature_level: u32, report: &Report) {
    if feature_level >= FIXED_ADDRESS_LEVEL {
        return;
    }
    let tasks = spec.services.iter_mut().filter_map(|service| service.spec.as_mut()?.task.as_mut());
    tasks.flat_map(|task| &mut task.attachments).for_each(|attachment| attachment.ipv4_address.clear());
    let attachments = project.services.values().flat_map(|service| &service.networks);
    for address in attachments.filter_map(|attachment| attachment.ipv4_address.as_ref()) {
        let message =
            format!("ignored: needs feature level {FIXED_ADDRESS_LEVEL}; upgrade all managers first");
        report.warn(&address.place, &address.path, message);
    }
}

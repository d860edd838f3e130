//! The `ipv4_address` of a service's networks.

use super::{converter::Converter, networks::Networks};
use compose::model::Service;
use proto::{model::field_path::NETWORK, wire::TaskSpec};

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

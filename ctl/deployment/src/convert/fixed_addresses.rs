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
            None => cx.reject(NETWORK, address, format!("{name} is not a cluster network: remove this key")),
            Some(_) if service.has_several_tasks() => {
                let message = "multiple tasks would have the same address: use one replica without \
                     autoscaling, or remove this key";
                cx.reject(NETWORK, address, message);
            }
            Some(index) => {
                cx.record_key(NETWORK.child("ipv4_address"), &name, address);
                task.attachments[index].ipv4_address = address.value.to_string();
            }
        }
    }
}

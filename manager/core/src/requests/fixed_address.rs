//! Validates the fixed IPv4 addresses of a service.
//!
//! These checks only give early errors. The state never allocates an address twice, so the loser of two concurrent requests
//! has a pending task that names the owner.

use crate::{
    ipam::{host_index, numbers_of_nodes},
    state::{IpamOwner, State},
};
use ipnet::Ipv4Net;
use proto::model::{Name, Network, RolloutOrder, Service, ServiceId, ServiceMode, ServiceSpec};
use std::net::Ipv4Addr;

/// The reason why a service cannot have a fixed address.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum FixedAddressError {
    /// The service is global, autoscaled, or has several replicas.
    #[error(
        "multiple tasks would have the same address: use one replica without autoscaling, or remove the address"
    )]
    SeveralTasks,
    /// Updates or rollbacks would overlap two tasks.
    #[error("with start-first, two tasks would have the same address: use stop-first")]
    StartFirst,
    /// The address is outside the subnet, or is its first, last or gateway address.
    #[error(
        "{address} is not a host address of network `{network}`: choose one in {subnet} other than the gateway, or set \
         the network's subnet"
    )]
    NotHost {
        /// The fixed address.
        address: Ipv4Addr,
        /// The network.
        network: Name,
        /// Its subnet.
        subnet: Ipv4Net,
    },
    /// The address has another owner.
    #[error(
        "{address} is in use by {owner} in network `{network}`: choose another address, or create the network again"
    )]
    InUse {
        /// The fixed address.
        address: Ipv4Addr,
        /// The network.
        network: Name,
        /// A description of the owner.
        owner: String,
    },
}

/// Rejects a spec whose fixed addresses cannot be assigned. `present` is the service that is being updated.
pub(super) fn check(
    state: &State,
    present: Option<&Service>,
    spec: &ServiceSpec,
) -> Result<(), FixedAddressError> {
    if !spec.task.has_fixed_address() {
        return Ok(());
    }
    let is_single = match spec.mode {
        ServiceMode::Replicated { replicas } => replicas <= 1,
        ServiceMode::ReplicatedJob { total, max_concurrent } => total.min(max_concurrent) <= 1,
        ServiceMode::Global | ServiceMode::GlobalJob => false,
    };
    if !is_single || spec.autoscale.is_some() {
        return Err(FixedAddressError::SeveralTasks);
    }
    if [spec.update.order, spec.rollback.order].contains(&RolloutOrder::StartFirst) {
        return Err(FixedAddressError::StartFirst);
    }
    for attachment in &spec.task.attachments {
        let (Some(address), Some(network)) = (attachment.ipv4_address, state.network(attachment.network))
        else {
            continue;
        };
        if present.is_some_and(|present| present.spec.task.fixed_address(network.id) == Some(address)) {
            continue;
        }
        let name = network.spec.name.clone();
        let Some(number) = host_index(network, address) else {
            return Err(FixedAddressError::NotHost { address, network: name, subnet: network.ipv4.subnet });
        };
        if let Some(owner) = other_owner(state, network, number, present.map(|present| present.id)) {
            return Err(FixedAddressError::InUse { address, network: name, owner });
        }
    }
    Ok(())
}

/// Describes the owner of a host index, unless it is the service itself or is about to release the address.
fn other_owner(state: &State, network: &Network, number: u32, own: Option<ServiceId>) -> Option<String> {
    let address = network.ipv4.address(number);
    if let Some((_, service)) = state.fixed_addresses_in(network.id).find(|(fixed, _)| *fixed == address) {
        return Some(format!("service `{}`", service.spec.name));
    }
    if numbers_of_nodes(state, network).contains(&number) {
        return Some("a node".to_owned());
    }
    let other = |id: ServiceId| state.service(id).filter(|service| Some(id) != own && !service.removing);
    match state.holder(network.id, number)? {
        IpamOwner::Service(id) => Some(format!("the VIP of service `{}`", other(id)?.spec.name)),
        IpamOwner::Task(id) => {
            let task = state.task(id)?;
            let service = other(task.service).filter(|service| service.task_version == task.task_version)?;
            Some(format!("a task of service `{}`", service.spec.name))
        }
        IpamOwner::Node(id) => Some(format!("the router of node {id}")),
        owner @ IpamOwner::Container(_) => Some(owner.to_string()),
    }
}

#[cfg(test)]
#[path = "fixed_address_tests.rs"]
mod tests;

//! IPAM index: the owner of each allocated address (host index) of a network, kept in sync with the objects
//! in the state.
//!
//! A task holds its numbers from when it is assigned until its end is confirmed, a service its virtual
//! addresses, a node the number of its router, a container beside the services what it was attached with.
//! Nothing that is held is ever given to anyone else.

use super::{
    ObjectId, Refusal, State,
    derived::tasks::holds_node,
    invariants::addresses::{is_host, is_usable},
    levels::FIXED_ADDRESS_LEVEL,
};
use proto::model::{NetworkId, NodeId, NodeLease, Service, ServiceId, Task, TaskId};
use serde::{Deserialize, Serialize};
use std::{fmt, net::Ipv4Addr};

/// Who holds a number.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum IpamOwner {
    /// A task.
    Task(TaskId),
    /// A service, as its virtual address.
    Service(ServiceId),
    /// A node, for its router.
    Node(NodeId),
    /// A container that people run beside the services.
    Container(TaskId),
}

impl fmt::Display for IpamOwner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            IpamOwner::Task(id) => write!(f, "task {id}"),
            IpamOwner::Service(id) => write!(f, "service {id}"),
            IpamOwner::Node(id) => write!(f, "node {id}"),
            IpamOwner::Container(id) => write!(f, "container {id}"),
        }
    }
}

impl State {
    /// Who holds a number of a network.
    pub fn holder(&self, network: NetworkId, number: u32) -> Option<IpamOwner> {
        self.numbers.get(&(network, number)).copied()
    }

    /// The numbers of a network that are held, in order, and by whom.
    pub fn held_in(&self, network: NetworkId) -> impl Iterator<Item = (u32, IpamOwner)> {
        let all = (network, 0)..=(network, u32::MAX);
        self.numbers.range(all).map(|(&(_, number), &holder)| (number, holder))
    }

    /// The blocks of a network that nodes hold, in order.
    pub fn blocks_in(&self, network: NetworkId) -> impl Iterator<Item = (u32, NodeId)> {
        let all = (network, 0)..=(network, u32::MAX);
        self.blocks.range(all).map(|(&(_, block), &node)| (block, node))
    }

    /// Returns the fixed addresses that services reserve in a network, whether or not a task holds them.
    pub fn fixed_addresses_in(&self, network: NetworkId) -> impl Iterator<Item = (Ipv4Addr, &Service)> {
        let services = self.services_with_fixed_address.iter().filter_map(move |&id| self.service(id));
        services.filter_map(move |service| Some((service.spec.task.fixed_address(network)?, &**service)))
    }

    /// Rejects a host index that cannot be allocated, or that has another owner.
    pub(super) fn check_number(
        &self,
        network: NetworkId,
        number: u32,
        wanted_by: IpamOwner,
    ) -> Result<(), Refusal> {
        let known = self.network(network).ok_or(Refusal::NotFound(ObjectId::Network(network)))?;
        // A task's fixed address may be outside the IP range.
        let may_be_fixed = matches!(wanted_by, IpamOwner::Task(_)) && self.has_level(FIXED_ADDRESS_LEVEL);
        let is_valid = match may_be_fixed {
            true => is_host(known, number),
            false => is_usable(known, number),
        };
        match self.holder(network, number) {
            _ if !is_valid => Err(Refusal::NoSuchNumber { network, number }),
            Some(holder) if holder != wanted_by => Err(Refusal::NumberTaken { network, number, holder }),
            _ => Ok(()),
        }
    }

    pub(super) fn hold(&mut self, network: NetworkId, number: u32, holder: IpamOwner) {
        self.numbers.insert_mut((network, number), holder);
    }

    /// Gives a number up, if that one holds it.
    pub(super) fn give_up(&mut self, network: NetworkId, number: u32, holder: IpamOwner) {
        if self.holder(network, number) == Some(holder) {
            self.numbers.remove_mut(&(network, number));
        }
    }

    /// Enters what a task holds, or takes it out once its end is confirmed.
    pub(super) fn index_numbers_of(&mut self, task: &Task) {
        for address in &task.addresses {
            match holds_node(task) {
                true => self.hold(address.network, address.number, IpamOwner::Task(task.id)),
                false => self.give_up(address.network, address.number, IpamOwner::Task(task.id)),
            }
        }
    }

    pub(super) fn index_lease(&mut self, network: NetworkId, node: NodeId, lease: &NodeLease) {
        self.hold(network, lease.number, IpamOwner::Node(node));
        for &block in &lease.blocks {
            self.blocks.insert_mut((network, block), node);
        }
    }

    pub(super) fn forget_lease(&mut self, network: NetworkId, node: NodeId, lease: &NodeLease) {
        self.give_up(network, lease.number, IpamOwner::Node(node));
        for &block in &lease.blocks {
            self.blocks.remove_mut(&(network, block));
        }
    }
}

//! What networks have left while tasks are placed, and the addresses that they get.

use crate::{
    allocator::no_free_address,
    ipam::{Numbers, host_index},
    state::{Change, IpamOwner, State, invariants::addresses::is_usable},
};
use proto::model::{Network, NetworkAddress, NetworkId, NetworkKind, NodeId, TaskSpec};
use std::{
    collections::{BTreeMap, BTreeSet},
    net::Ipv4Addr,
};

/// The numbers of the networks in which tasks were placed so far.
pub(super) struct Addresses<'a> {
    state: &'a State,
    numbers: BTreeMap<NetworkId, Numbers<'a>>,
    /// On each node, the numbers of its tasks that have ended.
    resting: BTreeMap<(NodeId, NetworkId), BTreeSet<u32>>,
}

/// What [`Addresses::scarce`] says of a state as it is. Most networks have more than one number left, which is soon found out.
pub(super) fn scarce_in<'a>(
    state: &'a State,
    task: &TaskSpec,
    networks: &[&'a Network],
) -> Result<Vec<Scarce<'a>>, String> {
    let has_two = |network: &&Network| {
        let mut held = state.held_in(network.id).map(|(number, _)| number).peekable();
        let mut free = network.ipv4.numbers().filter(|number| {
            while held.next_if(|held| held < number).is_some() {}
            is_usable(network, *number) && held.peek() != Some(number)
        });
        let reserved = state.fixed_addresses_in(network.id).count();
        // On such a link nodes have numbers of their own.
        !matches!(network.spec.kind, NetworkKind::Macvlan(_)) && free.nth(1 + reserved).is_some()
    };
    match !task.has_fixed_address() && networks.iter().all(has_two) {
        true => Ok(Vec::new()),
        false => Addresses::new(state).scarce(task, networks),
    }
}

/// A network that has one number left: none for a node that would have to be taken in.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Scarce<'a> {
    pub name: &'a str,
    /// The nodes that take part.
    pub members: BTreeSet<NodeId>,
}

impl<'a> Addresses<'a> {
    pub fn new(state: &'a State) -> Self {
        Self { state, numbers: BTreeMap::new(), resting: BTreeMap::new() }
    }

    /// Returns the networks of a task that only their current nodes have an address for. Fails with the task's status
    /// message if no node has one.
    pub fn scarce(&mut self, task: &TaskSpec, networks: &[&'a Network]) -> Result<Vec<Scarce<'a>>, String> {
        let mut scarce = Vec::new();
        for network in networks {
            let fixed = task.fixed_address(network.id);
            let fixed = fixed.map(|address| self.available(network, address)).transpose()?;
            let numbers = self.numbers_of(network);
            let is_scarce = match fixed {
                Some(number) => numbers.is_full_with(number),
                None if numbers.left() == 0 => return Err(no_free_address(network)),
                None => numbers.is_scarce(),
            };
            if is_scarce {
                scarce.push(Scarce { name: network.spec.name.as_str(), members: numbers.members() });
            }
        }
        Ok(scarce)
    }

    /// Returns the host index of a fixed address, or the status message of a task that has to wait for it.
    fn available(&mut self, network: &'a Network, address: Ipv4Addr) -> Result<u32, String> {
        let subject = format!("fixed address {address} in network {}", network.spec.name);
        let number =
            host_index(network, address).ok_or_else(|| format!("{subject} is not a host address"))?;
        match self.state.holder(network.id, number) {
            Some(owner @ IpamOwner::Task(_)) => Err(format!(
                "{subject} is in use by {owner}: waiting for it to stop; if its node is down for good, remove the node"
            )),
            Some(owner) => Err(format!("{subject} is in use by {owner}")),
            None if self.numbers_of(network).was_allocated(number) => Err(format!("{subject} is in use")),
            None => Ok(number),
        }
    }

    /// Leases a number for a task on a node in each of its networks, of which none is scarce there:
    /// the numbers, and what the node holds newly for that.
    pub fn lease(
        &mut self,
        node: NodeId,
        task: &TaskSpec,
        networks: &[&'a Network],
    ) -> (Vec<NetworkAddress>, Vec<Change>) {
        let (mut addresses, mut changes) = (Vec::new(), Vec::new());
        for network in networks {
            let resting = self.resting_on(node, network.id);
            let placed = match task.fixed_address(network.id).and_then(|address| host_index(network, address))
            {
                Some(number) => self.numbers_of(network).place_fixed(node, number),
                None => self.numbers_of(network).place(node, &resting),
            };
            let placed = placed.expect("scarce networks were looked at before the node was chosen");
            addresses.push(NetworkAddress { network: network.id, number: placed.number });
            if let Some(lease) = placed.lease {
                changes.push(Change::SetNodeLease { network: network.id, node, lease: Some(lease) });
            }
        }
        (addresses, changes)
    }

    fn numbers_of(&mut self, network: &'a Network) -> &mut Numbers<'a> {
        self.numbers.entry(network.id).or_insert_with(|| Numbers::of(self.state, network))
    }

    fn resting_on(&mut self, node: NodeId, network: NetworkId) -> BTreeSet<u32> {
        let state = self.state;
        let ended = || {
            let addresses = state.tasks_over_on(node).flat_map(|task| &task.addresses);
            addresses.filter(|address| address.network == network).map(|address| address.number).collect()
        };
        self.resting.entry((node, network)).or_insert_with(ended).clone()
    }
}

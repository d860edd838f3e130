//! Containers that people run on one node: what nodes ask for them in networks of the cluster.
//!
//! A container has its address from before it is made until it has ended. Only its node gives it back, unless that is removed or
//! was down for a day.

use super::{
    aliases::{self, AliasError},
    needs::{self, Leaving},
};
use crate::{
    allocator::no_free_address,
    ipam::Numbers,
    networks::{Table, hidden_by},
    state::{Change, State, Transaction},
};
use proto::model::{
    Alias, AttachedContainer, Name, Network, NetworkAddress, NetworkId, Node, NodeId, NodeState, TaskId,
    Timestamp,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    net::{IpAddr, Ipv4Addr},
};

/// Says why a container can't be in a network.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum AttachmentError {
    /// The network is for services only.
    #[error(
        "network `{0}` is not attachable, so standalone containers cannot join it: use a service, or \
         create the network with --attachable"
    )]
    NotAttachable(Name),
    /// The container would hold up what is to go.
    #[error(transparent)]
    Leaving(#[from] Leaving),
    /// A name is a service's.
    #[error(transparent)]
    Alias(#[from] AliasError),
    /// The network is used up.
    #[error("{0}")]
    NoFreeAddress(String),
    /// What it had belongs to others by now.
    #[error(
        "address {address} in network `{network}` was reassigned while node {node} was down: run a new container"
    )]
    Lost {
        /// Its address.
        address: Ipv4Addr,
        /// The network.
        network: Name,
        /// Its node.
        node: NodeId,
    },
    /// The network hides the node.
    #[error(
        "address {addr} of node {node} is in the subnet of network `{network}`: change it, or create the \
         network with another --subnet"
    )]
    NodeHidden {
        /// The node.
        node: NodeId,
        /// Its address.
        addr: IpAddr,
        /// The network.
        network: Name,
    },
    /// Nodes are told of containers as of services: under such an id it would take another's place.
    #[error("{0} is the ID of a service or task and cannot be used for a standalone container")]
    OfService(TaskId),
    /// Whoever asks may do so for its own containers only.
    #[error("container {0} belongs to another node")]
    OfOtherNode(TaskId),
    /// It was removed meanwhile.
    #[error("{0} no longer exists")]
    Gone(&'static str),
}

/// What a container is to have of one network.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Wanted {
    /// The network.
    pub network: NetworkId,
    /// Its names there beside its own.
    pub aliases: BTreeSet<Alias>,
    /// The number that it has already.
    pub number: Option<u32>,
}

/// What a container has.
#[derive(Debug, Clone, PartialEq)]
pub struct Attached {
    /// Its addresses, in the order in which they were asked for.
    pub addresses: Vec<NetworkAddress>,
    /// What gives them to it; `None` if it has them.
    pub transaction: Option<Transaction>,
}

/// Has a container of a node be in networks. Asked again, it has the same addresses.
pub fn attach(
    state: &State,
    now: Timestamp,
    node: NodeId,
    container: TaskId,
    name: &Name,
    wanted: &[Wanted],
) -> Result<Attached, AttachmentError> {
    let node = state.node(node).ok_or(AttachmentError::Gone("the node"))?;
    if state.task(container).is_some() || state.service(Table::service_of(container)).is_some() {
        return Err(AttachmentError::OfService(container));
    }
    let (mut addresses, mut changes) = (Vec::new(), Vec::new());
    for wanted in wanted {
        let network = state.network(wanted.network).ok_or(AttachmentError::Gone("the network"))?;
        let number = match network.containers.get(&container) {
            Some(known) if known.node != node.id => return Err(AttachmentError::OfOtherNode(container)),
            Some(known) => match wanted.number {
                Some(number) if number != known.number => return Err(lost(network, node, number)),
                Some(number) if node.status.state != NodeState::Down => number,
                // For its node it is there anew, and what that said before of giving it back is not meant for this one.
                _ => {
                    if wanted.number.is_none() {
                        check_names(state, network, name, wanted)?;
                    }
                    changes.push(attachment(network, node, known.number, (container, name), wanted, now));
                    known.number
                }
            },
            None => give(state, network, node, (container, name), wanted, now, &mut changes)?,
        };
        addresses.push(NetworkAddress { network: network.id, number });
    }
    let transaction = (!changes.is_empty()).then(|| Transaction::of(changes));
    Ok(Attached { addresses, transaction })
}

/// Gives a container a number in a network.
fn give(
    state: &State,
    network: &Network,
    node: &Node,
    (container, name): (TaskId, &Name),
    wanted: &Wanted,
    now: Timestamp,
    changes: &mut Vec<Change>,
) -> Result<u32, AttachmentError> {
    if !network.spec.attachable {
        return Err(AttachmentError::NotAttachable(network.spec.name.clone()));
    }
    needs::leaving_network(state, network.id, |_| false)?;
    if let Some(addr) = hidden_by(network, node) {
        let network = network.spec.name.clone();
        return Err(AttachmentError::NodeHidden { node: node.id, addr, network });
    }
    let mut numbers = Numbers::of(state, network);
    let placed = match wanted.number {
        // It runs, and nobody can tell it other names.
        Some(number) => numbers.place_at(node.id, number).ok_or_else(|| lost(network, node, number))?,
        None => {
            check_names(state, network, name, wanted)?;
            let placed = numbers.place(node.id, &BTreeSet::new());
            placed.ok_or_else(|| AttachmentError::NoFreeAddress(no_free_address(network)))?
        }
    };
    let lease = placed.lease.map(|lease| Change::SetNodeLease {
        network: network.id,
        node: node.id,
        lease: Some(lease),
    });
    changes.extend(lease);
    changes.push(attachment(network, node, placed.number, (container, name), wanted, now));
    Ok(placed.number)
}

fn check_names(state: &State, network: &Network, name: &Name, wanted: &Wanted) -> Result<(), AliasError> {
    let own = name.as_str().parse().ok();
    aliases::check_container(state, network, &wanted.aliases.iter().cloned().chain(own).collect())
}

fn attachment(
    network: &Network,
    node: &Node,
    number: u32,
    (container, name): (TaskId, &Name),
    wanted: &Wanted,
    asked_at: Timestamp,
) -> Change {
    let (node, name, aliases) = (node.id, name.clone(), wanted.aliases.clone());
    // Its edition follows from when that is applied.
    let attached = Box::new(AttachedContainer { node, number, name, aliases, asked_at, edition: 0 });
    Change::AttachContainer { network: network.id, container, attached }
}

fn lost(network: &Network, node: &Node, number: u32) -> AttachmentError {
    let (address, network) = (network.ipv4.address(number), network.spec.name.clone());
    AttachmentError::Lost { address, network, node: node.id }
}

/// Containers in networks, each with the edition in which it is there.
pub type Places = BTreeMap<(NetworkId, TaskId), u64>;

/// What comes of taking containers out of networks.
#[derive(Debug, Clone, PartialEq)]
pub struct Detached {
    /// What takes them out; `None` if there is nothing to be done.
    pub transaction: Option<Transaction>,
    /// Those that stay, as they are there in another edition than was named.
    pub others: Places,
}

/// Takes containers of a node out of networks, each in the edition that is named. Those of other nodes stay.
pub fn detach(state: &State, node: NodeId, places: &Places) -> Detached {
    let (mut changes, mut others) = (Vec::new(), Places::new());
    for (&(network, container), &edition) in places {
        let known = state.network(network).and_then(|network| network.containers.get(&container));
        match known.filter(|known| known.node == node).map(|known| known.edition) {
            Some(present) if present == edition => {
                changes.push(Change::DetachContainer { network, container, edition });
            }
            Some(present) => {
                others.insert((network, container), present);
            }
            None => {}
        }
    }
    Detached { transaction: (!changes.is_empty()).then(|| Transaction::of(changes)), others }
}

#[cfg(test)]
#[path = "attachment_tests.rs"]
mod tests;

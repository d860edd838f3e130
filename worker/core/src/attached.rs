//! The node's own containers in networks of the cluster: what the managers know of them, and what is to be said to that.
//!
//! Addresses are the managers' to give and the node's to give back. Either may have missed something: a container ended while no
//! manager could be reached, or the managers took the node for lost and gave its addresses to others.

use crate::tables::Tables;
use proto::model::{NetworkId, NodeId, Task, TaskId};
use std::collections::BTreeSet;

/// A container in a network.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct NetworkMembership {
    /// The container.
    pub container: TaskId,
    /// The network.
    pub network: NetworkId,
}

/// What there is to settle with the managers.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Unsettled {
    /// Places that nobody has any more: they are given back.
    pub over: BTreeSet<NetworkMembership>,
    /// Containers that have a place of which the managers do not know: they are asked whether it is still theirs.
    pub unknown: BTreeSet<TaskId>,
}

/// The places that the managers have told of for containers on a node that are of no service.
pub fn told(tables: &Tables, node: NodeId) -> BTreeSet<NetworkMembership> {
    let mut places = BTreeSet::new();
    for (network, table) in tables.iter() {
        // Each is told of as a service with its own id.
        for service in table.services.values() {
            let container = TaskId::from_bits(service.id.bits());
            if service.endpoints.get(&container).is_some_and(|endpoint| endpoint.node == node) {
                places.insert(NetworkMembership { container, network });
            }
        }
    }
    places
}

/// Compares what was told with the node's own containers.
pub fn unsettled<'a>(told: &BTreeSet<NetworkMembership>, own: impl Iterator<Item = &'a Task>) -> Unsettled {
    let mut unsettled = Unsettled { over: told.clone(), ..Unsettled::default() };
    for task in own.filter(|task| !task.status.state.is_terminal()) {
        for address in &task.addresses {
            let place = NetworkMembership { container: task.id, network: address.network };
            if !unsettled.over.remove(&place) {
                unsettled.unknown.insert(task.id);
            }
        }
    }
    unsettled
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::own_task::{self, Joined};
    use proto::{
        model::{NetworkAddress, TaskState, Timestamp},
        testing,
    };

    fn place(container: u128, network: u128) -> NetworkMembership {
        NetworkMembership { container: TaskId::from_bits(container), network: NetworkId::from_bits(network) }
    }

    fn container(id: u128, networks: &[u128], state: TaskState) -> Task {
        let joined = |&network: &u128| Joined {
            address: NetworkAddress { network: NetworkId::from_bits(network), number: 9 },
            aliases: BTreeSet::new(),
        };
        let spec = testing::sample(testing::task()).spec.as_ref().clone();
        let joined = networks.iter().map(joined).collect();
        let mut task = own_task::task(
            (TaskId::from_bits(id), NodeId::from_bits(1)),
            spec,
            joined,
            Default::default(),
            Timestamp(5),
        );
        task.status.state = state;
        task
    }

    #[test]
    fn what_has_ended_is_given_back_and_what_lives_is_asked_for_if_the_managers_do_not_know_it() {
        let own = [
            container(1, &[1, 2], TaskState::Running),
            container(2, &[1], TaskState::Failed),
            container(3, &[2], TaskState::Ready),
            container(4, &[], TaskState::Running),
        ];
        let told = [place(1, 1), place(1, 2), place(2, 1), place(5, 2)].into();
        let unsettled = unsettled(&told, own.iter());
        assert_eq!(unsettled.over, [place(2, 1), place(5, 2)].into());
        assert_eq!(unsettled.unknown, [TaskId::from_bits(3)].into());
    }
}

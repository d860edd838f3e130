//! Applying changes of which containers beside the services are in networks.

use super::{Refusal, put};
use crate::state::{Event, IpamOwner, ObjectId, State};
use proto::model::{AttachedContainer, NetworkId, NodeId, TaskId};

impl State {
    pub(super) fn attach_container(
        &mut self,
        id: NetworkId,
        container: TaskId,
        attached: &AttachedContainer,
    ) -> Result<Event, Refusal> {
        if self.node(attached.node).is_none() {
            return Err(Refusal::NotFound(ObjectId::Node(attached.node)));
        }
        self.check_number(id, attached.number, IpamOwner::Container(container))?;
        self.check_takes_part(id, attached.node)?;
        self.detach_container(id, container);
        self.hold(id, attached.number, IpamOwner::Container(container));
        let attached = AttachedContainer { edition: self.version(), ..attached.clone() };
        self.change_network(id, |network| drop(network.containers.insert(container, attached)));
        Ok(put(ObjectId::Network(id)))
    }

    /// Takes a container out, unless it was attached again since that was decided.
    pub(super) fn detach_edition(&mut self, id: NetworkId, container: TaskId, edition: u64) -> Option<Event> {
        let is_meant = self.network(id)?.containers.get(&container)?.edition == edition;
        if is_meant { self.detach_container(id, container) } else { None }
    }

    fn detach_container(&mut self, id: NetworkId, container: TaskId) -> Option<Event> {
        let number = self.network(id)?.containers.get(&container)?.number;
        self.give_up(id, number, IpamOwner::Container(container));
        self.change_network(id, |network| drop(network.containers.remove(&container)));
        Some(put(ObjectId::Network(id)))
    }

    /// Takes the containers of a node that is removed out of every network.
    pub(super) fn detach_all_of(&mut self, node: NodeId) {
        let attached = self.attached().remove(&node).unwrap_or_default().into_iter();
        let places: Vec<_> = attached.map(|(network, container, _)| (network, container)).collect();
        for (network, container) in places {
            self.detach_container(network, container);
        }
    }

    /// Whether a container that people run on a node is in a network.
    pub(super) fn has_attached(&self, network: NetworkId, node: NodeId) -> bool {
        self.network(network).is_some_and(|it| it.containers.values().any(|attached| attached.node == node))
    }
}

#[cfg(test)]
mod tests {
    use crate::{
        state::{Change, IpamOwner, ObjectId, Refusal, State, Transaction},
        testing::{TestHarness, network_spec, node, service},
    };
    use proto::model::{AttachedContainer, NetworkId, NodeId, NodeLease, TaskId};

    const CONTAINER: TaskId = TaskId::from_bits(70);

    /// A cluster with a network in which the first of two nodes runs a task.
    fn harness() -> (TestHarness, NetworkId, [NodeId; 2]) {
        let mut harness = TestHarness::new();
        let nodes = [1, 2].map(|number| harness.add(node(number)));
        let front = harness.add_network(network_spec("front"));
        harness.create(service("web").constraint("node.hostname==node-1").network(front));
        harness.settle();
        (harness, front, nodes)
    }

    fn attach(network: NetworkId, container: TaskId, node: NodeId, number: u32) -> Change {
        let name = "shell".parse().unwrap();
        let (aliases, asked_at) = Default::default();
        let attached = AttachedContainer { node, number, name, aliases, asked_at, edition: 0 };
        Change::AttachContainer { network, container, attached: Box::new(attached) }
    }

    /// Takes a container out as it is there now.
    fn detach(state: &State, network: NetworkId, container: TaskId) -> Change {
        let edition = state.network(network).unwrap().containers[&container].edition;
        Change::DetachContainer { network, container, edition }
    }

    fn refused(harness: &mut TestHarness, change: Change) -> Refusal {
        harness.state.apply(&Transaction::of(vec![change])).unwrap_err()
    }

    #[test]
    fn a_containers_number_is_nobody_elses_until_it_is_given_back() {
        let (mut harness, network, [node, other]) = harness();
        let by_task = harness.state.held_in(network).find(|(_, holder)| matches!(holder, IpamOwner::Task(_)));
        let (taken, holder) = by_task.unwrap();
        let refusal = refused(&mut harness, attach(network, CONTAINER, node, taken));
        assert_eq!(refusal, Refusal::NumberTaken { network, number: taken, holder });
        assert_eq!(
            refused(&mut harness, attach(network, CONTAINER, other, 9)),
            Refusal::NoLease { network, node: other }
        );

        harness.change(attach(network, CONTAINER, node, 9));
        let second = TaskId::from_bits(71);
        let holder = IpamOwner::Container(CONTAINER);
        let refusal = refused(&mut harness, attach(network, second, node, 9));
        assert_eq!(refusal, Refusal::NumberTaken { network, number: 9, holder });
        let lease = Some(NodeLease { number: 9, blocks: Default::default() });
        let refusal = refused(&mut harness, Change::SetNodeLease { network, node: other, lease });
        assert_eq!(refusal, Refusal::NumberTaken { network, number: 9, holder });

        let late = detach(&harness.state, network, CONTAINER);
        harness.change(attach(network, CONTAINER, node, 10));
        harness.change(late);
        harness.change(attach(network, second, node, 9));
        let detached = detach(&harness.state, network, second);
        harness.change(detached.clone());
        harness.change(detached);
        assert_eq!(
            (harness.state.holder(network, 9), harness.state.holder(network, 10)),
            (None, Some(holder))
        );
    }

    #[test]
    fn a_container_keeps_its_node_in_the_network_and_the_network_in_the_cluster() {
        let (mut harness, network, [node, _]) = harness();
        harness.change(attach(network, CONTAINER, node, 9));
        let web = harness.state.services().next().unwrap().id;
        harness.remove(web);
        harness.settle();
        let in_use = Refusal::InUse(ObjectId::Network(network));
        assert_eq!(refused(&mut harness, Change::SetNodeLease { network, node, lease: None }), in_use);
        assert_eq!(refused(&mut harness, Change::DeleteNetwork(network)), in_use);
        let restored = State::from_image(harness.state.to_image()).unwrap();
        assert_eq!(restored, harness.state);

        harness.remove_node(node);
        assert_eq!(harness.state.held_in(network).count(), 0);
        assert!(harness.state.network(network).unwrap().containers.is_empty());
    }
}

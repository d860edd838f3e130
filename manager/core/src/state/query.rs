//! Reading the state.

use super::{
    ObjectId, State, TaskKey,
    btree::Set,
    derived::services::{self, uses_network},
};
use proto::model::{
    AttachedContainer, Cluster, Id, Name, Network, NetworkId, Node, NodeId, Payload, PayloadId, PayloadKind,
    PayloadName, Service, ServiceId, ServiceSpec, SlotKey, Stack, StackId, Task, TaskId,
};
use std::{collections::BTreeMap, sync::Arc};

/// The smallest and the largest id.
const FIRST: u128 = 0;
const LAST: u128 = u128::MAX;

impl State {
    /// The number of transactions applied so far.
    pub fn version(&self) -> u64 {
        self.version
    }

    /// The version of an object; zero if it does not exist.
    pub fn version_of(&self, object: ObjectId) -> u64 {
        let version = match object {
            ObjectId::Cluster => self.cluster.as_ref().map(|cluster| cluster.version),
            ObjectId::Node(id) => self.node(id).map(|node| node.version),
            ObjectId::Service(id) => self.service(id).map(|service| service.version),
            ObjectId::ServiceSpec(id) => self.service(id).map(|service| service.spec_version),
            ObjectId::Task(id) => self.task(id).map(|task| task.version),
            ObjectId::Network(id) => self.network(id).map(|network| network.version),
            ObjectId::Payload(id) => self.payload(id).map(|payload| payload.version),
            ObjectId::Stack(id) => self.stack(id).map(|stack| stack.version),
            ObjectId::Certificate(id) => self.certificate_by_id(id).map(|record| record.version),
            ObjectId::Spare(id) => self
                .service(id)
                .map(|service| services::spare(self, service).map_or(u64::MAX, |slots| slots as u64)),
        };
        version.unwrap_or(0)
    }

    /// The cluster object; there is none before init.
    pub fn cluster(&self) -> Option<&Arc<Cluster>> {
        self.cluster.as_ref()
    }

    /// A node.
    pub fn node(&self, id: NodeId) -> Option<&Arc<Node>> {
        self.nodes.get(&id)
    }

    /// All nodes, by id.
    pub fn nodes(&self) -> impl Iterator<Item = &Arc<Node>> {
        self.nodes.values()
    }

    /// How many nodes there are.
    pub(crate) fn count_nodes(&self) -> usize {
        self.nodes.size()
    }

    /// The nodes that take part in the managers' group, by id: a few, however many nodes there are.
    pub fn managers(&self) -> impl Iterator<Item = &Arc<Node>> {
        self.managers.iter().filter_map(|&id| self.node(id))
    }

    /// The nodes that are not ready, by id.
    pub(crate) fn nodes_away(&self) -> impl Iterator<Item = &Arc<Node>> {
        self.nodes_away.iter().filter_map(|&id| self.node(id))
    }

    /// Whether a node is there, and not ready.
    pub(crate) fn is_away(&self, node: NodeId) -> bool {
        self.nodes_away.contains(&node)
    }

    /// The nodes that have taints with an age, or were made managers in the place of others, by id.
    pub(crate) fn nodes_aging(&self) -> impl Iterator<Item = &Arc<Node>> {
        self.nodes_aging.iter().filter_map(|&id| self.node(id))
    }

    /// Returns the nodes whose hosts are shutting down, or have not returned from a shutdown.
    pub(crate) fn nodes_shutting_down(&self) -> impl Iterator<Item = &Arc<Node>> {
        self.nodes_shutting_down.iter().filter_map(|&id| self.node(id))
    }

    /// A service.
    pub fn service(&self, id: ServiceId) -> Option<&Arc<Service>> {
        self.services.get(&id)
    }

    /// All services, by id.
    pub fn services(&self) -> impl Iterator<Item = &Arc<Service>> {
        self.services.values()
    }

    /// The services whose number of tasks follows their load, but those that are being removed.
    pub fn services_autoscaled(&self) -> impl Iterator<Item = &Arc<Service>> {
        self.services_autoscaled.iter().filter_map(|&id| self.service(id))
    }

    /// Whether it is one of those.
    pub fn is_autoscaled(&self, service: ServiceId) -> bool {
        self.services_autoscaled.contains(&service)
    }

    /// The service of that name that is not being removed.
    pub fn service_named(&self, name: &Name) -> Option<&Arc<Service>> {
        self.service_names.get(name).and_then(|id| self.services.get(id))
    }

    /// Returns whether any service has an ingress port or a forwarding route, so that every node joins the ingress network.
    pub fn is_ingress_used(&self) -> bool {
        !self.services_in_ingress.is_empty()
    }

    /// The services of which every node has a task, or had one: global ones and global jobs.
    pub(crate) fn services_everywhere(&self) -> impl Iterator<Item = ServiceId> {
        self.services_everywhere.iter().copied()
    }

    /// A network.
    pub fn network(&self, id: NetworkId) -> Option<&Arc<Network>> {
        self.networks.get(&id)
    }

    /// The network that carries the traffic of published ports.
    pub(crate) fn network_for_ports(&self) -> Option<&Arc<Network>> {
        self.networks_for_ports.iter().find_map(|&id| self.network(id))
    }

    /// All networks, by id.
    pub fn networks(&self) -> impl Iterator<Item = &Arc<Network>> {
        self.networks.values()
    }

    /// The services that are in a network by their spec, or by the one before, to which they may go back.
    pub fn services_in(&self, network: NetworkId) -> impl Iterator<Item = &Arc<Service>> {
        let network = self.network(network);
        let is_in = move |spec: &ServiceSpec| network.is_some_and(|network| uses_network(network, spec));
        self.services().filter(move |service| {
            is_in(&service.spec) || service.previous.as_ref().is_some_and(|it| is_in(&it.spec))
        })
    }

    /// The network of that name.
    pub fn network_named(&self, name: &Name) -> Option<&Arc<Network>> {
        self.network_names.get(name).and_then(|id| self.networks.get(id))
    }

    /// The containers that people run on each node, with the networks that they are in.
    pub fn attached(&self) -> BTreeMap<NodeId, Vec<(NetworkId, TaskId, &AttachedContainer)>> {
        let mut attached = BTreeMap::<_, Vec<_>>::new();
        for network in self.networks() {
            for (&container, known) in &network.containers {
                attached.entry(known.node).or_default().push((network.id, container, known));
            }
        }
        attached
    }

    /// A secret or config.
    pub fn payload(&self, id: PayloadId) -> Option<&Arc<Payload>> {
        self.payloads.get(&id)
    }

    /// All secrets and configs, by id.
    pub fn payloads(&self) -> impl Iterator<Item = &Arc<Payload>> {
        self.payloads.values()
    }

    /// Those that have several contents, by id.
    pub(crate) fn payloads_renewed(&self) -> impl Iterator<Item = &Arc<Payload>> {
        self.payloads_renewed.iter().filter_map(|&id| self.payload(id))
    }

    /// The secret or config of that name.
    pub fn payload_named(&self, kind: PayloadKind, name: &PayloadName) -> Option<&Arc<Payload>> {
        self.payload_names.get(&(kind, name.clone())).and_then(|id| self.payloads.get(id))
    }

    /// A stack.
    pub fn stack(&self, id: StackId) -> Option<&Arc<Stack>> {
        self.stacks.get(&id)
    }

    /// All stacks, by id.
    pub fn stacks(&self) -> impl Iterator<Item = &Arc<Stack>> {
        self.stacks.values()
    }

    /// The stack of that name. There are few, so they are not indexed by name.
    pub fn stack_named(&self, name: &Name) -> Option<&Arc<Stack>> {
        self.stacks().find(|stack| stack.spec.name == *name)
    }

    /// A task.
    pub fn task(&self, id: TaskId) -> Option<&Arc<Task>> {
        self.tasks.get(&TaskKey(id))
    }

    /// All tasks, those of a service side by side.
    pub fn tasks(&self) -> impl Iterator<Item = &Arc<Task>> {
        self.tasks.values()
    }

    /// How many tasks there are.
    pub fn count_tasks(&self) -> usize {
        self.tasks.size()
    }

    /// The tasks of a service, those of one slot side by side.
    pub fn tasks_of(&self, service: ServiceId) -> impl Iterator<Item = &Arc<Task>> {
        self.task_ids_of(service).filter_map(|id| self.task(*id))
    }

    /// How many tasks a service has.
    pub fn count_tasks_of(&self, service: ServiceId) -> usize {
        let of_slots = self.tasks_by_slot.get(&service).map_or(0, Set::size);
        of_slots + self.tasks_everywhere.get(&service).map_or(0, Set::size)
    }

    fn task_ids_of(&self, service: ServiceId) -> impl Iterator<Item = &TaskId> {
        let of_slots = self.tasks_by_slot.get(&service).into_iter().flat_map(Set::iter);
        let everywhere = self.tasks_everywhere.get(&service).into_iter().flat_map(Set::iter);
        of_slots.map(|(_, id)| id).chain(everywhere.map(|(_, id)| id))
    }

    /// The tasks of one slot of a service.
    pub fn tasks_in(&self, service: ServiceId, slot: SlotKey) -> impl Iterator<Item = &Arc<Task>> {
        self.task_ids_in(service, slot).filter_map(|id| self.task(id))
    }

    pub(super) fn task_ids_in(&self, service: ServiceId, slot: SlotKey) -> impl Iterator<Item = TaskId> {
        let (first, last) = (Id::from_bits(FIRST), Id::from_bits(LAST));
        let (of_number, of_node) = match slot {
            SlotKey::Replica(slot) => {
                let tasks = self.tasks_by_slot.get(&service);
                (tasks.map(|tasks| tasks.range((slot, first)..=(slot, last))), None)
            }
            SlotKey::Node(slot) => {
                let tasks = self.tasks_everywhere.get(&service);
                (None, tasks.map(|tasks| tasks.range((slot, first)..=(slot, last))))
            }
        };
        let ids = of_number.into_iter().flatten().map(|(_, id)| id);
        ids.chain(of_node.into_iter().flatten().map(|(_, id)| id)).copied()
    }

    /// The tasks on a node, ended ones included.
    pub fn tasks_on(&self, node: NodeId) -> impl Iterator<Item = &Arc<Task>> {
        let ids = self.on_nodes.get(&node).into_iter().flat_map(|on| on.tasks.iter());
        ids.filter_map(|id| self.task(*id))
    }

    /// The tasks on a node that have ended, or were given up.
    pub(crate) fn tasks_over_on(&self, node: NodeId) -> impl Iterator<Item = &Arc<Task>> {
        let (first, last) = ((node, Id::from_bits(0)), (node, Id::from_bits(u128::MAX)));
        self.tasks_over.range(first..=last).filter_map(|(_, id)| self.task(*id))
    }

    /// The tasks that wait for a node, those of a service side by side.
    pub fn tasks_unplaced(&self) -> impl Iterator<Item = &Arc<Task>> {
        self.tasks_unplaced.iter().filter_map(|(_, id)| self.task(*id))
    }
}

//! Node set of the scheduler: all nodes with their remaining capacity, and each one's task count for the
//! service being scheduled.
//!
//! A service's tasks are counted when its turn comes, so nothing has to be kept of where all others have theirs.

use super::{filter::Need, node_capacity::NodeCapacity};
use crate::{
    queries::{contacts::Liveness, failover::reachable_tasks_by_node},
    state::State,
};
use proto::model::{GenericResources, NodeId, ServiceId};
use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Deref,
};

/// How good a node is for a task whose service has none there, the least the best, and its place. The order is that of `spread::Score`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Rank(u64);

impl Rank {
    /// Worse than any.
    pub const NEVER: Self = Self(u64::MAX);

    /// The place of the node.
    pub fn place(self) -> usize {
        (self.0 & u64::from(u32::MAX)) as usize
    }
}

/// How busy a node is: its tasks, up to two million, and then what they have reserved.
fn busyness(room: &NodeCapacity<'_>) -> u32 {
    /// Enough for the thousandths of processors and of memory together.
    const BITS: u32 = 11;
    (room.tasks.min(u32::MAX >> BITS) << BITS) | ((1 << BITS) - 1 - room.free_permille)
}

/// In order of the nodes' ids.
pub(super) struct NodeSet<'a> {
    all: Vec<NodeCapacity<'a>>,
    /// How busy each is. Pools ask that of several nodes for each task, and by itself it stays in the processor's caches.
    busyness: Vec<u32>,
    /// The places of those that have tasks of the service whose turn it is.
    own: Vec<usize>,
    /// Where tasks were placed of the services that have more than one turn.
    returning: BTreeMap<ServiceId, Vec<usize>>,
}

impl<'a> Deref for NodeSet<'a> {
    type Target = [NodeCapacity<'a>];

    fn deref(&self) -> &[NodeCapacity<'a>] {
        &self.all
    }
}

impl<'a> NodeSet<'a> {
    /// What all nodes have left beside the tasks on them whose end is not confirmed.
    pub fn new(state: &'a State, liveness: &Liveness) -> Self {
        Self::made_of(state.nodes().map(|node| NodeCapacity::of(state, node, liveness)))
    }

    /// The same of some nodes, for tasks that can go nowhere else.
    pub fn of(state: &'a State, liveness: &Liveness, nodes: &BTreeSet<NodeId>) -> Self {
        let nodes = nodes.iter().filter_map(|node| state.node(*node));
        Self::made_of(nodes.map(|node| NodeCapacity::of(state, node, liveness)))
    }

    fn made_of(all: impl Iterator<Item = NodeCapacity<'a>>) -> Self {
        let all: Vec<NodeCapacity<'a>> = all.collect();
        Self {
            busyness: all.iter().map(busyness).collect(),
            all,
            own: Vec::new(),
            returning: BTreeMap::new(),
        }
    }

    /// The same where some services will have their turn more than once.
    pub fn with_returning(self, services: impl Iterator<Item = ServiceId>) -> Self {
        Self { returning: services.map(|service| (service, Vec::new())).collect(), ..self }
    }

    /// The place of a node.
    pub fn place_of(&self, node: NodeId) -> Option<usize> {
        self.all.binary_search_by_key(&node, |room| room.id).ok()
    }

    /// The rank of a node as it is now.
    pub fn rank(&self, place: usize) -> Rank {
        Rank((u64::from(self.busyness[place]) << u32::BITS) | place as u64)
    }

    /// The places of the nodes that have tasks of the service whose turn it is.
    pub fn own(&self) -> &[usize] {
        &self.own
    }

    /// Begins the turn of a service, which may have tasks already.
    pub fn turn_to(&mut self, state: &State, service: ServiceId, has_tasks: bool) {
        for place in self.own.drain(..) {
            self.all[place].own = 0;
        }
        if has_tasks {
            for (node, tasks) in reachable_tasks_by_node(state, service) {
                self.place_of(node).into_iter().for_each(|place| self.count(place, tasks));
            }
        }
        for place in self.returning.get(&service).cloned().unwrap_or_default() {
            self.count(place, 1);
        }
    }

    fn count(&mut self, place: usize, tasks: u32) {
        let room = &mut self.all[place];
        if room.own == 0 {
            self.own.push(place);
        }
        room.own += tasks;
    }

    /// Leases what a task needs on a node; gives the generic resources that are its own.
    pub fn take(&mut self, place: usize, need: &Need<'_>) -> GenericResources {
        self.note(place, need);
        let generic = self.all[place].take(need);
        self.busyness[place] = busyness(&self.all[place]);
        generic
    }

    /// Keeps room for a task that will have it when others have ended.
    pub fn promise(&mut self, state: &State, place: usize, need: &Need<'_>) {
        self.note(place, need);
        self.all[place].promise(state, need);
        self.busyness[place] = busyness(&self.all[place]);
    }

    fn note(&mut self, place: usize, need: &Need<'_>) {
        if self.all[place].own == 0 {
            self.own.push(place);
        }
        if let Some(placed) = self.returning.get_mut(&need.service) {
            placed.push(place);
        }
    }
}

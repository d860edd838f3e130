//! Node set of the scheduler: all nodes with their remaining capacity, and each one's task count for the
//! service being scheduled.
//!
//! A service's tasks are counted when its turn comes, so nothing has to be kept of where all others have theirs.

use super::{
    filter::{MemoryRule, Need},
    node_capacity::{NodeCapacity, Outgoing},
};
use crate::{
    queries::{contacts::Liveness, failover::reachable_tasks_by_node},
    state::{
        State,
        derived::tasks::{holds_node, is_live},
    },
};
use proto::model::{GenericResources, NodeId, ServiceId, Task};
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
    /// The places of those that have predecessors of the tasks being placed.
    outgoing: Vec<usize>,
    /// Whether a task on any of them has measured memory.
    has_measured: bool,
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
            has_measured: all.iter().any(|room| room.measured_bytes > 0),
            all,
            own: Vec::new(),
            outgoing: Vec::new(),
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
        for place in self.outgoing.drain(..) {
            self.all[place].outgoing = Outgoing::default();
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

    /// Notes the predecessors of a task of the current service.
    pub fn count_outgoing(&mut self, state: &State, task: &Task) {
        for old in state.tasks_in(task.service, task.slot).filter(|old| holds_node(old)) {
            let Some(place) = old.node.and_then(|node| self.place_of(node)) else { continue };
            let (room, bytes) =
                (&mut self.all[place], u128::from(state.unreserved_memory(old.service, &old.spec)));
            if is_live(old) {
                let is_update = old.task_version != task.task_version;
                room.outgoing.tasks =
                    (room.outgoing.tasks + u32::from(is_update)).min(room.own).min(room.tasks);
                room.outgoing.running_bytes += bytes;
            } else {
                room.outgoing.stopping_bytes += bytes;
            }
            self.outgoing.push(place);
        }
    }

    /// Returns whether the spread omits any task of the current service.
    pub fn has_outgoing(&self) -> bool {
        self.outgoing.iter().any(|&place| self.all[place].outgoing.tasks > 0)
    }

    /// Returns the strictest rule that can affect a task's node.
    pub fn memory_rule(&self, need: &Need<'_>) -> MemoryRule {
        if !self.has_measured && need.measured_bytes == 0 {
            MemoryRule::Ignored
        } else if self.outgoing.iter().any(|&place| self.all[place].outgoing.running_bytes > 0) {
            MemoryRule::Overlap
        } else {
            MemoryRule::Steady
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
        self.has_measured |= need.measured_bytes > 0;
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

//! Remaining capacity of a node for tasks.

use super::filter::Need;
use crate::{
    encryption,
    queries::contacts::Liveness,
    state::{Load, State, derived::tasks::is_live},
};
use proto::model::{GenericResource, GenericResources, Node, NodeId, Reservations, ServiceId, Task};
use std::{ops::Deref, sync::Arc};

#[cfg(test)]
thread_local! {
    /// How often a node was looked at, so that tests see whether that grows with tasks and nodes together.
    pub(super) static LOOKS: std::cell::Cell<usize> = const { std::cell::Cell::new(0) };
}

/// A node, and what it has left.
#[derive(Clone)]
pub(super) struct NodeCapacity<'a> {
    pub node: &'a Node,
    /// The node's id, and its processors and memory. Most tasks are placed without a look at the node itself, which among a hundred
    /// thousand means a wait for the memory.
    pub id: NodeId,
    total: Reservations,
    /// Whether it has a session with the leader.
    pub is_connected: bool,
    /// Whether the cluster encrypts its data path and the node has no registered key.
    pub lacks_key: bool,
    /// What no task has reserved.
    pub free: Reservations,
    /// The share of its processors and memory that is free, in thousandths of both together.
    pub free_permille: u32,
    /// Its tasks of the service whose turn it is, but those on their way out.
    pub own: u32,
    /// What no task has of its generic resources.
    pub generic: GenericResources,
    load: Load,
    /// What tasks were given of them since, and what was promised to others.
    given: Vec<(String, GenericResource)>,
}

impl Deref for NodeCapacity<'_> {
    type Target = Load;

    fn deref(&self) -> &Load {
        &self.load
    }
}

impl<'a> NodeCapacity<'a> {
    pub fn of(state: &'a State, node: &'a Arc<Node>, liveness: &Liveness) -> Self {
        #[cfg(test)]
        LOOKS.set(LOOKS.get() + 1);
        let said = node.description.as_ref();
        let total =
            said.map(|said| Reservations { nano_cpus: said.nano_cpus, memory_bytes: said.memory_bytes });
        let mut room = Self {
            node,
            id: node.id,
            total: total.unwrap_or_default(),
            is_connected: liveness.is_connected(node.id),
            lacks_key: encryption::lacks_key(state, node),
            free: Reservations::default(),
            free_permille: 0,
            own: 0,
            generic: GenericResources::new(),
            load: state.load_of(node.id),
            given: Vec::new(),
        };
        room.generic = room.left_of_generic(state);
        room.count_free();
        room
    }

    /// Leases what a new task of the service whose turn it is needs; gives the generic resources that are its own.
    pub fn take(&mut self, need: &Need<'_>) -> GenericResources {
        self.enter(need);
        let wanted = need.spec.task.generic.iter();
        let mut taken: GenericResources = wanted
            .filter_map(|(kind, &wanted)| Some((kind.clone(), self.generic.get_mut(kind)?.take(wanted)?)))
            .collect();
        let named: Vec<_> = self.named(need).collect();
        for (kind, devices) in named {
            self.generic.entry(kind.clone()).and_modify(|free| free.remove(&devices));
            taken.insert(kind, devices);
        }
        self.given.extend(taken.iter().map(|(kind, taken)| (kind.clone(), taken.clone())));
        taken
    }

    /// Keeps room for a task that will have it when others have ended: nobody else gets it meanwhile.
    pub fn promise(&mut self, state: &State, need: &Need<'_>) {
        self.enter(need);
        let wanted = need.spec.task.generic.iter();
        self.given.extend(wanted.map(|(kind, &wanted)| (kind.clone(), GenericResource::Count(wanted))));
        let named: Vec<_> = self.named(need).collect();
        self.given.extend(named);
        self.generic = self.left_of_generic(state);
    }

    /// What the node has of a kind, whoever it belongs to.
    pub fn offered(&self, kind: &str) -> Option<&GenericResource> {
        self.node.description.as_ref()?.generic.get(kind)
    }

    /// The devices that a task asks for by name, as far as the node has them.
    fn named(&self, need: &Need<'_>) -> impl Iterator<Item = (String, GenericResource)> {
        let choices = need.spec.task.rules.devices.iter();
        choices.filter_map(move |(kind, choice)| Some((kind.clone(), choice.among(self.offered(kind)?)?)))
    }

    /// Counts a task as gone that is on the node; `turn` is the service whose turn it is.
    pub fn let_go(&mut self, state: &State, task: &Task, turn: ServiceId) {
        self.load.leave(task, is_live(task));
        self.own -= u32::from(task.service == turn && is_live(task));
        self.reckon(state);
    }

    /// Counts it in again.
    pub fn hold(&mut self, state: &State, task: &Task, turn: ServiceId) {
        self.load.enter(task);
        self.own += u32::from(task.service == turn && is_live(task));
        self.reckon(state);
    }

    fn enter(&mut self, need: &Need<'_>) {
        self.load.add(need.spec);
        self.own += 1;
        self.count_free();
    }

    fn reckon(&mut self, state: &State) {
        self.count_free();
        if !self.generic.is_empty() {
            self.generic = self.left_of_generic(state);
        }
    }

    /// Works out what tasks leave of the node's processors and memory.
    fn count_free(&mut self) {
        let total = self.total;
        let left = |total: u64, held: u128| total.saturating_sub(u64::try_from(held).unwrap_or(u64::MAX));
        self.free = Reservations {
            nano_cpus: left(total.nano_cpus, self.load.nano_cpus),
            memory_bytes: left(total.memory_bytes, self.load.memory_bytes),
        };
        let share = |free: u64, total: u64| match free.checked_mul(1000) {
            Some(thousandfold) => thousandfold / total.max(1),
            None => free / (total / 1000).max(1),
        };
        let both =
            share(self.free.nano_cpus, total.nano_cpus) + share(self.free.memory_bytes, total.memory_bytes);
        self.free_permille = u32::try_from(both).expect("a share is no more than the whole");
    }

    /// What tasks leave of the node's generic resources.
    fn left_of_generic(&self, state: &State) -> GenericResources {
        let offered = self.node.description.as_ref().map(|description| &description.generic);
        let Some(mut generic) = offered.filter(|generic| !generic.is_empty()).cloned() else {
            return GenericResources::new();
        };
        let held = self.load.with_generic().filter_map(|id| state.task(id)).flat_map(|task| &task.generic);
        let given = self.given.iter().map(|(kind, given)| (kind, given));
        // Of named things those that have an owner come first: a number may be any of the others.
        let (named, counted): (Vec<_>, Vec<_>) =
            held.chain(given).partition(|(_, held)| matches!(held, GenericResource::Named(_)));
        for (kind, held) in named.into_iter().chain(counted) {
            generic.entry(kind.clone()).and_modify(|free| free.remove(held));
        }
        generic
    }
}

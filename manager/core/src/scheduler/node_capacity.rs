//! Remaining capacity of a node for tasks.

use super::filter::Need;
use crate::{
    encryption,
    queries::contacts::Liveness,
    state::{Load, State, derived::tasks::is_live},
};
use proto::model::{
    GenericResource, GenericResources, Node, NodeId, Reservations, ServiceId, ServiceSpec, Task,
};
use std::{borrow::Cow, collections::BTreeMap, ops::Deref, sync::Arc};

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
    /// The share of its CPUs and memory that is neither reserved nor measured as used, in thousandths of both together.
    pub free_permille: u32,
    /// Its tasks of the service whose turn it is, but those on their way out.
    pub own: u32,
    pub outgoing: Outgoing,
    /// What no task has of its generic resources.
    pub generic: GenericResources,
    sharers: Sharers,
    load: Load,
    /// The leases and promises that are not in the state yet.
    given: Vec<Lease>,
}

/// The predecessors on a node of the tasks that are being placed.
#[derive(Clone, Copy, Default)]
pub(super) struct Outgoing {
    /// Those that an update replaces start-first. They are among the node's tasks, but the spread does not count them.
    pub tasks: u32,
    /// The measured memory of those that stop after their replacement has started.
    pub running_bytes: u128,
    /// The measured memory of those that are stopping.
    pub stopping_bytes: u128,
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
            outgoing: Outgoing::default(),
            generic: GenericResources::new(),
            sharers: Sharers::default(),
            load: state.load_of(node.id),
            given: Vec::new(),
        };
        room.reckon(state);
        room
    }

    /// Leases what a new task of the current service and its followers need. Returns the task's generic resources.
    pub fn take(&mut self, need: &Need<'_>) -> GenericResources {
        self.own += 1;
        self.load.measured_bytes += u128::from(need.measured_bytes);
        let taken = self.lease(need.spec);
        need.followers.iter().for_each(|follower| drop(self.lease(follower)));
        taken
    }

    /// Leases what one task needs, and returns its generic resources.
    pub fn lease(&mut self, spec: &ServiceSpec) -> GenericResources {
        self.load.add(spec);
        self.count_free();
        let counted = spec.task.generic.iter();
        let mut taken: GenericResources = counted
            .filter_map(|(kind, &count)| Some((kind.clone(), self.choose(kind, count, spec)?)))
            .collect();
        taken.extend(self.named(spec));
        for (kind, devices) in &taken {
            self.generic.entry(kind.clone()).and_modify(|free| free.remove(devices));
            let lease = Lease::of(kind, devices.clone(), spec);
            self.sharers.add(&lease);
            self.given.push(lease);
        }
        taken
    }

    /// Reserves capacity for a task and its followers, which get it when other tasks have ended.
    pub fn promise(&mut self, state: &State, need: &Need<'_>) {
        self.own += 1;
        for spec in need.followers.iter().copied().chain([need.spec]) {
            self.load.add(spec);
            let counted =
                spec.task.generic.iter().map(|(kind, &count)| (kind.clone(), GenericResource::Count(count)));
            let wanted: Vec<_> = counted.chain(self.named(spec)).collect();
            self.given.extend(wanted.into_iter().map(|(kind, devices)| Lease::of(&kind, devices, spec)));
        }
        self.reckon(state);
    }

    /// Returns what a task can get of a kind: what is unused and, if it shares the kind, what only sharing tasks use.
    pub fn available(&self, kind: &str, spec: &ServiceSpec) -> Option<Cow<'_, GenericResource>> {
        match (self.generic.get(kind)?, self.offered(kind)?) {
            (GenericResource::Named(free), GenericResource::Named(offered)) if is_shared(kind, spec) => {
                let usable =
                    offered.iter().filter(|name| free.contains(*name) || self.sharers.count(kind, name) > 0);
                Some(Cow::Owned(GenericResource::Named(usable.cloned().collect())))
            }
            (free, _) => Some(Cow::Borrowed(free)),
        }
    }

    /// Chooses the least used devices of a kind.
    fn choose(&self, kind: &str, count: u64, spec: &ServiceSpec) -> Option<GenericResource> {
        match self.available(kind, spec)?.into_owned() {
            GenericResource::Named(names) if names.len() as u64 >= count => {
                let mut names = Vec::from_iter(names);
                names.sort_by_key(|name| self.sharers.count(kind, name));
                names.truncate(usize::try_from(count).ok()?);
                Some(GenericResource::Named(names.into_iter().collect()))
            }
            mut available => available.take(count),
        }
    }

    /// What the node has of a kind, whoever it belongs to.
    pub fn offered(&self, kind: &str) -> Option<&GenericResource> {
        self.node.description.as_ref()?.generic.get(kind)
    }

    /// The devices that a task asks for by name, as far as the node has them.
    fn named(&self, spec: &ServiceSpec) -> impl Iterator<Item = (String, GenericResource)> {
        let choices = spec.task.rules.devices.iter();
        choices.filter_map(move |(kind, choice)| {
            Some((
                kind.clone(),
                choice.resolve_aliases(kind, |kind| self.offered(kind)).among(self.offered(kind)?)?,
            ))
        })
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

    fn reckon(&mut self, state: &State) {
        self.count_free();
        self.count_generic(state);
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
        let unused = left(self.free.memory_bytes, self.load.measured_bytes);
        let both = share(self.free.nano_cpus, total.nano_cpus) + share(unused, total.memory_bytes);
        self.free_permille = u32::try_from(both).expect("a share is no more than the whole");
    }

    /// Computes which generic resources are unused, and how many tasks share each of the others.
    fn count_generic(&mut self, state: &State) {
        let offered = self.node.description.as_ref().map(|description| &description.generic);
        let Some(offered) = offered.filter(|generic| !generic.is_empty()) else { return };
        (self.generic, self.sharers) = (offered.clone(), Sharers::default());
        let tasks = self.load.with_generic().filter_map(|id| state.task(id));
        let held = tasks
            .flat_map(|task| task.generic.iter().map(|(kind, it)| Lease::of(kind, it.clone(), &task.spec)));
        let mut leases: Vec<Lease> = held.chain(self.given.iter().cloned()).collect();
        // Named leases come first, because a count may be any of the other devices.
        leases.sort_by_key(|lease| matches!(lease.devices, GenericResource::Count(_)));
        for lease in leases {
            self.sharers.add(&lease);
            self.generic.entry(lease.kind).and_modify(|free| free.remove(&lease.devices));
        }
    }
}

/// The generic resources of one kind that a task holds or was promised.
#[derive(Clone)]
struct Lease {
    kind: String,
    devices: GenericResource,
    is_shared: bool,
}

impl Lease {
    fn of(kind: &str, devices: GenericResource, spec: &ServiceSpec) -> Self {
        Self { kind: kind.to_owned(), devices, is_shared: is_shared(kind, spec) }
    }
}

fn is_shared(kind: &str, spec: &ServiceSpec) -> bool {
    spec.task.rules.shared_devices.contains(kind)
}

/// The number of tasks that share each device, by kind and name. Resources without names cannot be shared.
#[derive(Clone, Default)]
struct Sharers(BTreeMap<String, BTreeMap<String, u32>>);

impl Sharers {
    fn add(&mut self, lease: &Lease) {
        if let (GenericResource::Named(names), true) = (&lease.devices, lease.is_shared) {
            let counts = self.0.entry(lease.kind.clone()).or_default();
            names.iter().for_each(|name| *counts.entry(name.clone()).or_default() += 1);
        }
    }

    fn count(&self, kind: &str, name: &str) -> u32 {
        self.0.get(kind).and_then(|counts| counts.get(name)).copied().unwrap_or(0)
    }
}

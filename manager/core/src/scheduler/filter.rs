//! Whether a node fits a task, and the first reason why not.

#[cfg(test)]
use super::node_capacity::LOOKS;

use super::{
    addresses::Scarce,
    node_capacity::NodeCapacity,
    rules::{Rules, Says},
};
use crate::{
    networks::hidden_by,
    queries::{placement, taints},
    state::{State, host_ports, invariants::ports::PortNumber},
    volumes::Nodes,
};
use proto::model::{
    Availability, Constraint, Network, NodeId, NodeState, ServiceId, ServiceSpec, Task, TaskState, Timestamp,
};
use std::{
    cell::Cell,
    collections::{BTreeMap, BTreeSet},
    rc::Rc,
    sync::Arc,
};

/// So many failed tasks make a node be avoided. Docker's number is 5, of which a slot's history would hold no more.
const FAILURES_MAX: usize = 3;
/// How long after it was made a task that failed counts, in milliseconds; docker's time.
const FAILURES_COUNT_MS: i64 = 300_000;

/// What the tasks of a group need.
pub(super) struct Need<'a> {
    pub service: ServiceId,
    pub spec: &'a ServiceSpec,
    /// The specs of its followers, which must fit the same node.
    pub followers: Vec<&'a ServiceSpec>,
    /// The networks in which not every node can have another task.
    pub scarce: Vec<Scarce<'a>>,
    pub networks: Vec<&'a Network>,
    /// Nodes that are to be taken only if no other fits.
    pub avoid: BTreeSet<NodeId>,
    /// Whether others should rather make room elsewhere: tasks like it have run, so it is these nodes that are at fault.
    pub flees: bool,
    /// The node that its slot returns to, even under resource pressure.
    pub home: Option<NodeId>,
    /// Whether it may start on a drained node, which is still the primary of its data.
    pub ignores_drain: bool,
    /// A volume or host path that it needs, with the nodes that have it.
    pub data: Option<(String, Nodes)>,
    /// The fitting nodes that are best for its data, and for the services that share it.
    pub shortlist: Option<Nodes>,
    /// The memory that it and its followers use without having reserved it.
    pub measured_bytes: u64,
    /// How much room for measured memory a node must have. That is only a preference, so this is relaxed when no node has it.
    pub memory_rule: MemoryRule,
    pub rules: Rc<Rules<'a>>,
    /// What the soft rules may weigh together that a node breaks.
    pub cost_max: u32,
    /// The least that was more, on a node that was passed over for that.
    pub cost_next: Cell<u32>,
}

/// Which measured memory a node must have room for, from the strictest rule down.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum MemoryRule {
    /// Also that of a predecessor that runs until the task has started.
    Overlap,
    /// That of the tasks that stay.
    Steady,
    Ignored,
}

/// Why a node does not fit. In the order of the checks: what a node is comes before what it has left.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Unfit<'a> {
    Down,
    Unregistered,
    Drained,
    ShuttingDown,
    Paused,
    Disconnected,
    /// It lacks a volume or host path that the task needs.
    Data,
    /// Its disks or its memory are nearly full.
    Pressure,
    /// It cannot take part in encrypted overlay networks.
    NoTunnelKey,
    Platform,
    Runtime(&'a str),
    VolumePlugin(&'a str),
    Tainted,
    Constraint(&'a Constraint),
    Cpus,
    Memory,
    Port(PortNumber),
    Generic(&'a str),
    /// It lacks devices that are asked for by name, or has them, and others use them.
    Devices(&'a str, bool),
    MaxReplicas(u32),
    Rule(Says<'a>),
    Addresses(&'a str),
    /// Only under a [`MemoryRule`].
    MeasuredMemory,
    Hidden(&'a str),
    /// A follower does not fit beside the task.
    Follower(&'a str),
}

impl<'a> Need<'a> {
    pub fn of(task: &'a Task, scarce: Vec<Scarce<'a>>, networks: &[&'a Network]) -> Self {
        Self::of_spec(task.service, &task.spec, scarce, networks)
    }

    /// What a task of a service's spec needs.
    pub fn of_spec(
        service: ServiceId,
        spec: &'a ServiceSpec,
        scarce: Vec<Scarce<'a>>,
        networks: &[&'a Network],
    ) -> Self {
        Self {
            service,
            spec,
            followers: Vec::new(),
            scarce,
            networks: networks.to_vec(),
            avoid: BTreeSet::new(),
            flees: false,
            home: None,
            ignores_drain: false,
            data: None,
            shortlist: None,
            measured_bytes: 0,
            memory_rule: MemoryRule::Ignored,
            rules: Rc::default(),
            cost_max: 0,
            cost_next: Cell::new(u32::MAX),
        }
    }

    /// Adds what the service's followers need, and the measured memory of all.
    pub fn with_followers(self, state: &'a State) -> Self {
        let followers = state.followers_of(self.spec);
        let measured = followers.iter().map(|it| state.unreserved_memory(it.id, &it.spec));
        let measured_bytes =
            measured.fold(state.unreserved_memory(self.service, self.spec), u64::saturating_add);
        Self { followers: followers.into_iter().map(|it| &*it.spec).collect(), measured_bytes, ..self }
    }

    /// Returns the need of each follower by itself.
    pub fn of_followers(&self) -> impl Iterator<Item = Self> {
        self.followers.iter().map(|spec| Self::of_spec(self.service, spec, Vec::new(), &[]))
    }

    /// Has to keep to these rules too.
    pub fn under(self, rules: Rc<Rules<'a>>) -> Self {
        Self { rules, ..self }
    }

    /// Avoids the nodes that rejected a task like it: they may lack what nobody told of, such as an image or a link.
    /// And for a while those on which several failed, as may be the node's doing.
    pub fn avoiding_failures(self, state: &State, task_version: u64, now: Timestamp) -> Self {
        let (mut avoid, mut failures) = (BTreeSet::new(), BTreeMap::<NodeId, usize>::new());
        // By the leader's clock, since those of nodes differ.
        let after = Timestamp(now.0.saturating_sub(FAILURES_COUNT_MS));
        for other in state.failures_of(self.service, task_version, after) {
            let Some(node) = other.node else { continue };
            match other.status.state {
                TaskState::Rejected => _ = avoid.insert(node),
                _ => *failures.entry(node).or_default() += 1,
            }
        }
        let has_run = |other: &Arc<Task>| {
            let was_taken = other.node.is_some() && other.status.state != TaskState::Rejected;
            was_taken && other.status.running_at.is_some() && other.task_version == task_version
        };
        // Nobody is stopped for what fails everywhere.
        let flees = !avoid.is_empty() && failures.is_empty() && state.tasks_of(self.service).any(has_run);
        avoid.extend(failures.iter().filter(|(_, count)| **count >= FAILURES_MAX).map(|(node, _)| *node));
        Self { avoid, flees, ..self }
    }
}

/// Whether a node fits.
pub(super) fn check<'a>(room: &NodeCapacity<'_>, need: &Need<'a>) -> Result<(), Unfit<'a>> {
    check_node(room, need)?;
    check_room(room, need)
}

/// Every reason why a node does not fit, in the order of the checks.
pub(super) fn reasons<'a>(room: &NodeCapacity<'_>, need: &Need<'a>) -> Vec<Unfit<'a>> {
    let unmet = |constraint: &&Constraint| {
        placement::first_unmet(room.node, std::slice::from_ref(constraint)).is_some()
    };
    let constraints = need.spec.task.constraints.iter().filter(unmet).map(Unfit::Constraint);
    let of_node = state(room, need)
        .into_iter()
        .chain(data(room, need))
        .chain(tunnel_key(room, need))
        .chain(platform(room, need))
        .chain(runtime(room, need))
        .chain(volume_plugin(room, need))
        .chain(tainted(room, need))
        .chain(constraints)
        .chain(hidden(room, need));
    let of_room =
        [cpus(room, need), memory(room, need), port(room, need), generic(room, need), replicas(room, need)];
    let rules = need.rules.forbidding(room.node).map(Unfit::Rule);
    let followers = followers_on_node(room, need).or_else(|| followers_in_room(room, need));
    of_node
        .chain(of_room.into_iter().flatten())
        .chain(rules)
        .chain(addresses(room, need))
        .chain(followers)
        .collect()
}

/// Checks what placing other tasks does not change.
pub(super) fn check_node<'a>(room: &NodeCapacity<'_>, need: &Need<'a>) -> Result<(), Unfit<'a>> {
    #[cfg(test)]
    LOOKS.set(LOOKS.get() + 1);
    let unmet = || placement::first_unmet(room.node, &need.spec.task.constraints).map(Unfit::Constraint);
    state(room, need)
        .or_else(|| data(room, need))
        .or_else(|| tunnel_key(room, need))
        .or_else(|| platform(room, need))
        .or_else(|| runtime(room, need))
        .or_else(|| volume_plugin(room, need))
        .or_else(|| tainted(room, need))
        .or_else(unmet)
        .or_else(|| hidden(room, need))
        .or_else(|| followers_on_node(room, need))
        .map_or(Ok(()), Err)
}

/// Checks what each task placed takes away.
pub(super) fn check_room<'a>(room: &NodeCapacity<'_>, need: &Need<'a>) -> Result<(), Unfit<'a>> {
    check_room_by(room, need, || need.rules.forbidding(room.node).next())
}

/// The same of a node whose kind no rule forbids.
pub(super) fn check_room_among_kind<'a>(room: &NodeCapacity<'_>, need: &Need<'a>) -> Result<(), Unfit<'a>> {
    check_room_by(room, need, || need.rules.broken_by_node(room.id).find(|says| says.weight().is_none()))
}

fn check_room_by<'a>(
    room: &NodeCapacity<'_>,
    need: &Need<'a>,
    forbidding: impl FnOnce() -> Option<Says<'a>>,
) -> Result<(), Unfit<'a>> {
    #[cfg(test)]
    LOOKS.set(LOOKS.get() + 1);
    cpus(room, need)
        .or_else(|| memory(room, need))
        .or_else(|| port(room, need))
        .or_else(|| generic(room, need))
        .or_else(|| replicas(room, need))
        .or_else(|| forbidding().map(Unfit::Rule))
        .or_else(|| addresses(room, need))
        .or_else(|| followers_in_room(room, need))
        .or_else(|| measured_memory(room, need))
        .map_or(Ok(()), Err)
}

fn followers_on_node<'a>(room: &NodeCapacity<'_>, need: &Need<'a>) -> Option<Unfit<'a>> {
    need.of_followers()
        .find(|it| check_node(room, it).is_err())
        .map(|it| Unfit::Follower(it.spec.name.as_str()))
}

fn followers_in_room<'a>(room: &NodeCapacity<'_>, need: &Need<'a>) -> Option<Unfit<'a>> {
    let (_, follower, _) = first_unfit_follower(room, need)?;
    Some(Unfit::Follower(follower.spec.name.as_str()))
}

/// Returns the first follower that does not fit, with the capacity that its owner and the earlier followers leave, and the reason.
pub(super) fn first_unfit_follower<'r, 'a>(
    room: &NodeCapacity<'r>,
    need: &Need<'a>,
) -> Option<(NodeCapacity<'r>, Need<'a>, Unfit<'a>)> {
    need.followers.first()?;
    let mut left = room.clone();
    left.lease(need.spec);
    for follower in need.of_followers() {
        if let Err(unfit) = check(&left, &follower) {
            return Some((left, follower, unfit));
        }
        left.lease(follower.spec);
    }
    None
}

fn state<'a>(room: &NodeCapacity<'_>, need: &Need<'_>) -> Option<Unfit<'a>> {
    match (room.node.status.state, room.node.spec.availability) {
        (NodeState::Down, _) => Some(Unfit::Down),
        (NodeState::Unknown, _) => Some(Unfit::Unregistered),
        // The orchestrator has chosen the node of a proxy or follower, whatever its availability.
        (NodeState::Ready, _) if need.spec.task.edge || need.spec.task.follows.is_some() => {
            (!room.is_connected).then_some(Unfit::Disconnected)
        }
        (NodeState::Ready, _) if room.node.is_shutting_down() => Some(Unfit::ShuttingDown),
        (NodeState::Ready, Availability::Drain) if need.ignores_drain => {
            (!room.is_connected).then_some(Unfit::Disconnected)
        }
        (NodeState::Ready, Availability::Drain) => Some(Unfit::Drained),
        (NodeState::Ready, Availability::Pause) => Some(Unfit::Paused),
        (NodeState::Ready, Availability::Active) if !room.is_connected => Some(Unfit::Disconnected),
        // What is to make room may be the program that has filled the disk.
        (NodeState::Ready, Availability::Active) if need.home == Some(room.id) => None,
        (NodeState::Ready, Availability::Active) => {
            placement::pressure(room.node).is_some().then_some(Unfit::Pressure)
        }
    }
}

fn data<'a>(room: &NodeCapacity<'_>, need: &Need<'a>) -> Option<Unfit<'a>> {
    need.data.as_ref().is_some_and(|(_, nodes)| !nodes.contains(&room.id)).then_some(Unfit::Data)
}

fn hidden<'a>(room: &NodeCapacity<'_>, need: &Need<'a>) -> Option<Unfit<'a>> {
    let network = need.networks.iter().find(|network| hidden_by(network, room.node).is_some())?;
    Some(Unfit::Hidden(network.spec.name.as_str()))
}

fn tunnel_key<'a>(room: &NodeCapacity<'_>, need: &Need<'_>) -> Option<Unfit<'a>> {
    let is_in_overlay = || need.networks.iter().any(|network| network.spec.kind.has_routers());
    (room.lacks_key && is_in_overlay()).then_some(Unfit::NoTunnelKey)
}

fn platform<'a>(room: &NodeCapacity<'_>, need: &Need<'a>) -> Option<Unfit<'a>> {
    (!placement::has_platform(room.node, &need.spec.task)).then_some(Unfit::Platform)
}

fn runtime<'a>(room: &NodeCapacity<'_>, need: &Need<'a>) -> Option<Unfit<'a>> {
    placement::lacking_runtime(room.node, &need.spec.task).map(Unfit::Runtime)
}

fn volume_plugin<'a>(room: &NodeCapacity<'_>, need: &Need<'a>) -> Option<Unfit<'a>> {
    placement::lacking_plugin(room.node, &need.spec.task).map(Unfit::VolumePlugin)
}

fn tainted<'a>(room: &NodeCapacity<'_>, need: &Need<'_>) -> Option<Unfit<'a>> {
    let is_forbidden = taints::forbidding(room.node, &need.spec.task).next().is_some();
    (is_forbidden && !need.spec.task.edge && need.spec.task.follows.is_none()).then_some(Unfit::Tainted)
}

fn generic<'a>(room: &NodeCapacity<'_>, need: &Need<'a>) -> Option<Unfit<'a>> {
    let free = |kind: &str| room.available(kind, need.spec).map_or(0, |free| free.amount());
    let short = need.spec.task.generic.iter().find(|(kind, wanted)| **wanted > free(kind));
    short.map(|(kind, _)| Unfit::Generic(kind)).or_else(|| devices(room, need))
}

fn devices<'a>(room: &NodeCapacity<'_>, need: &Need<'a>) -> Option<Unfit<'a>> {
    need.spec.task.rules.devices.iter().find_map(|(kind, choice)| {
        let choice = choice.resolve_aliases(kind, |kind| room.offered(kind));
        let Some(named) = room.offered(kind).and_then(|offered| choice.among(offered)) else {
            return Some(Unfit::Devices(kind, false));
        };
        let are_free = room.available(kind, need.spec).is_some_and(|free| free.contains(&named));
        (!are_free).then_some(Unfit::Devices(kind, true))
    })
}

fn cpus<'a>(room: &NodeCapacity<'_>, need: &Need<'a>) -> Option<Unfit<'a>> {
    (need.spec.task.reservations.nano_cpus > room.free.nano_cpus).then_some(Unfit::Cpus)
}

fn memory<'a>(room: &NodeCapacity<'_>, need: &Need<'a>) -> Option<Unfit<'a>> {
    (need.spec.task.reservations.memory_bytes > room.free.memory_bytes).then_some(Unfit::Memory)
}

/// Checks whether a node would be overcommitted with the task, if measured memory were reserved.
fn measured_memory<'a>(room: &NodeCapacity<'_>, need: &Need<'a>) -> Option<Unfit<'a>> {
    let freed = match need.memory_rule {
        MemoryRule::Overlap => room.outgoing.stopping_bytes,
        MemoryRule::Steady => room.outgoing.stopping_bytes + room.outgoing.running_bytes,
        MemoryRule::Ignored => return None,
    };
    let wanted = u128::from(need.measured_bytes) + u128::from(need.spec.task.reservations.memory_bytes);
    (room.measured_bytes + wanted > u128::from(room.free.memory_bytes) + freed)
        .then_some(Unfit::MeasuredMemory)
}

fn port<'a>(room: &NodeCapacity<'_>, need: &Need<'a>) -> Option<Unfit<'a>> {
    host_ports(need.spec).find(|port| room.has_port(*port)).map(Unfit::Port)
}

fn replicas<'a>(room: &NodeCapacity<'_>, need: &Need<'a>) -> Option<Unfit<'a>> {
    let most = need.spec.task.max_replicas_per_node?;
    (room.own >= most).then_some(Unfit::MaxReplicas(most))
}

fn addresses<'a>(room: &NodeCapacity<'_>, need: &Need<'a>) -> Option<Unfit<'a>> {
    let network = need.scarce.iter().find(|network| !network.members.contains(&room.node.id))?;
    Some(Unfit::Addresses(network.name))
}

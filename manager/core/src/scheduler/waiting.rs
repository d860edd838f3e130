//! Waiting: what is remembered of tasks that found no node, so that one of them does not have every node looked at in each pass.
//!
//! Why a task finds none follows from each node by itself: from what the node is, what it has left, and what less important tasks have
//! there. So only nodes that differ since are looked at, until one of them may have the task, or what is told of it changes. Where a
//! rule is about other tasks any difference will do. This saves work and decides nothing.

use super::{
    addresses::{Scarce, scarce_in},
    affinity_peers::is_ruled,
    explain,
    filter::{self, Need},
    groups::{Group, Kind, kind},
    node_capacity::NodeCapacity,
    preemption::may_make_room,
};
use crate::{
    networks::networks_of,
    queries::{contacts::Liveness, failover::awaits_report, placement::pressure},
    scope::PAUSE_MAX,
    state::{
        State,
        derived::{
            claims,
            tasks::{holds_node, is_live},
        },
    },
    volumes,
};
use proto::model::{
    NetworkId, Node, NodeId, Preemption, Priority, Reservations, Service, ServiceId, ServiceScope,
    ServiceSpec, Task, TaskState, Timestamp, stack::stack_of,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

/// What is remembered of tasks that found no node.
#[derive(Debug, Clone, Default)]
pub(crate) struct Waiting(Option<Look>);

/// A look that left nothing to decide or to tell, and after which no room was kept for anybody.
#[derive(Debug, Clone)]
struct Look {
    state: State,
    liveness: Liveness,
    /// When all nodes were looked at for everybody. That is done again at times, should something have been overlooked.
    at: Timestamp,
    /// For each kind of tasks that found none, what nodes had left at the most that are too small.
    largest: BTreeMap<Kind, Reservations>,
}

impl Waiting {
    /// Those of some groups of which something else may come than at the last look.
    pub fn affected<'t, 'a>(
        &self,
        state: &State,
        now: Timestamp,
        liveness: &Liveness,
        groups: &[Group<'t, 'a>],
    ) -> Vec<Group<'t, 'a>> {
        let last = self.0.as_ref().filter(|last| now.since(last.at) < PAUSE_MAX);
        let Some(news) = last.and_then(|last| News::since(last, state, liveness)) else {
            return groups.to_vec();
        };
        let are_affected: Vec<bool> = groups.iter().map(|group| news.concern(group)).collect();
        // Where tasks go that find a node decides about those with rules.
        let is_any = are_affected.contains(&true);
        let all = groups.iter().zip(are_affected);
        let affected = all.filter(|(group, is_affected)| *is_affected || is_any && is_ruled(state, group[0]));
        affected.map(|(group, _)| *group).collect()
    }

    /// Notes that there was nothing to decide for these groups. Nodes were looked at for the affected ones, which may have been all: for
    /// those `largest` says what nodes have left at the most.
    pub fn note(
        &mut self,
        state: &State,
        now: Timestamp,
        liveness: &Liveness,
        groups: &[Group<'_, '_>],
        are_all: bool,
        largest: &BTreeMap<Kind, Reservations>,
    ) {
        let last = self.0.take().filter(|_| !are_all);
        let known = |kind: &Kind| largest.get(kind).or_else(|| last.as_ref()?.largest.get(kind)).copied();
        let kinds = groups.iter().map(|group| kind(group[0]));
        self.0 = Some(Look {
            state: state.clone(),
            liveness: liveness.clone(),
            at: last.as_ref().map_or(now, |last| last.at),
            largest: kinds.map(|kind| (kind, known(&kind).unwrap_or_default())).collect(),
        });
    }
}

/// What is different since the last look.
struct News<'a> {
    last: &'a Look,
    state: &'a State,
    /// The kinds of tasks of which some are new.
    kinds: BTreeSet<Kind>,
    /// The nodes that differ, or on which tasks do, in order: as they were and as they are.
    rooms: Vec<[NodeCapacity<'a>; 2]>,
    /// Whether there are other services, or some are asked for something else.
    has_services: bool,
    /// The lowest priority that any service has newly.
    lowest: Option<i32>,
}

impl<'a> News<'a> {
    /// Returns `None` if nodes were added or removed, or the stage of encryption or the volume backups changed.
    fn since(last: &'a Look, state: &'a State, liveness: &Liveness) -> Option<Self> {
        let stage = |state: &State| Some(state.cluster()?.encryption?.stage);
        if stage(&last.state) != stage(state) || last.state.backups() != state.backups() {
            return None;
        }
        let mut nodes: BTreeSet<NodeId> = BTreeSet::new();
        for (was, is) in state.nodes_since(&last.state) {
            nodes.insert(was.and(is)?.id);
        }
        if !Arc::ptr_eq(&last.liveness.contacts, &liveness.contacts) {
            let is_other =
                |node: &&Arc<Node>| last.liveness.is_connected(node.id) != liveness.is_connected(node.id);
            nodes.extend(state.nodes().filter(is_other).map(|node| node.id));
        }
        let mut kinds = BTreeSet::new();
        let place = |task: &Arc<Task>| Some((task.node.filter(|_| holds_node(task))?, is_live(task)));
        for (was, is) in state.tasks_since(&last.state) {
            kinds.extend(is.filter(|task| task.status.state < TaskState::Assigned).map(|task| kind(task)));
            let places = [was, is].map(|task| task.and_then(place));
            if places[0] != places[1] {
                nodes.extend(places.into_iter().flatten().map(|(node, _)| node));
            }
        }
        let rooms = nodes.into_iter().filter_map(|id| {
            let was = NodeCapacity::of(&last.state, last.state.node(id)?, &last.liveness);
            Some([was, NodeCapacity::of(state, state.node(id)?, liveness)])
        });
        let rooms = rooms.collect();
        let mut news = Self { last, state, kinds, rooms, has_services: false, lowest: None };
        for (was, is) in state.services_since(&last.state) {
            news.note_service(was, is);
        }
        Some(news)
    }

    fn note_service(&mut self, was: Option<&Arc<Service>>, is: Option<&Arc<Service>>) {
        let asked = |service: Option<&Arc<Service>>| {
            service.map(|service| (Arc::as_ptr(&service.spec), service.removing))
        };
        self.has_services |= asked(was) != asked(is);
        if standing(was) != standing(is) {
            self.lowest = self.lowest.into_iter().chain(is.map(|it| it.spec.cluster_priority())).min();
        }
    }

    /// Whether something else may come of looking for nodes for some alike tasks.
    fn concern(&self, group: Group<'_, '_>) -> bool {
        let (before, now, task) = (&self.last.state, self.state, group[0]);
        let Some(&largest) = self.last.largest.get(&kind(task)) else { return true };
        // These depend on the specs and the data of several services.
        if task.owner.is_some()
            || [before, now].iter().any(|state| !state.followers_of(&task.spec).is_empty())
        {
            return true;
        }
        let [was, is] = [before, now].map(|state| state.service(task.service));
        let spec = is.map_or(&*task.spec, |service| &service.spec);
        let priority = spec.priority;
        // A scoped priority changes the order of other groups, even while its own fits nowhere.
        if spec.cluster_priority() != priority.value {
            return true;
        }
        let is_less = |lowest| priority.preemption == Preemption::Lower && lowest < priority.value;
        if self.kinds.contains(&kind(task))
            || standing(was) != standing(is)
            || self.lowest.is_some_and(is_less)
        {
            return true;
        }
        if group.iter().any(|task| awaits_report(before, task) != awaits_report(now, task)) {
            return true;
        }
        if claims::claims(&task.spec).next().is_some()
            && !group.iter().all(|task| {
                [before, now].iter().all(|state| volumes::is_settled(state, &task.spec, task.slot))
            })
        {
            return true;
        }
        // Those of global services have their nodes, and others may return to their data.
        let may_be_bound = task.node.is_some() || claims::claims(&task.spec).any(|claim| claim.binds);
        let mut are_free = !may_be_bound;
        for task in group.iter().filter(|_| may_be_bound) {
            let [was, is] = [before, now].map(|state| bonds(state, task));
            if was != is || is.iter().any(|(_, node)| self.is_other(*node)) {
                return true;
            }
            are_free |= is.is_empty();
        }
        let scarce = match [before, now].map(|state| networks(state, task)) {
            [Ok(was), Ok(is)] if was == is => is.1,
            [Err(was), Err(is)] if was == is => return false,
            _ => return true,
        };
        if is_ruled(before, task) || is_ruled(now, task) {
            return self.has_services || !self.rooms.is_empty();
        }
        let need = Need::of(task, scarce, &networks_of(now, &task.spec).unwrap_or_default());
        are_free && self.rooms.iter().any(|rooms| self.counts(rooms, &need, largest, spec))
    }

    /// Whether a node differs.
    fn is_other(&self, node: NodeId) -> bool {
        self.rooms.binary_search_by_key(&node, |[_, room]| room.node.id).is_ok()
    }

    /// Whether it matters to a task that may go anywhere that a node differs.
    fn counts(
        &self,
        rooms: &[NodeCapacity<'a>; 2],
        need: &Need<'_>,
        largest: Reservations,
        spec: &ServiceSpec,
    ) -> bool {
        let [mut was, mut is] = rooms.clone();
        if need.spec.task.max_replicas_per_node.is_some() {
            was.own = own(&self.last.state, need.service, was.node.id);
            is.own = own(self.state, need.service, is.node.id);
        }
        match (filter::check(&was, need), filter::check(&is, need)) {
            // A slot may return to it.
            _ if pressure(is.node).is_some() => true,
            (Err(before), Err(unfit)) if before == unfit => {
                !explain::reads_alike(&was, &is, &unfit, largest)
                    || may_make_room(self.state, &is, need, spec)
            }
            _ => true,
        }
    }
}

/// Returns the inputs of a comparison of priorities.
fn standing(service: Option<&Arc<Service>>) -> Option<(Priority, &ServiceScope, Option<&str>)> {
    service.map(|it| (it.spec.priority, &it.spec.scope, stack_of(&it.spec.labels)))
}

/// The nodes that a task is bound to: its own, and those that have volumes of its slot, which are named.
pub(super) fn bonds<'a>(state: &State, task: &'a Task) -> Vec<(&'a str, NodeId)> {
    let own = task.node.map(|node| ("", node));
    own.into_iter().chain(state.homes_of(&task.spec, task.slot)).collect()
}

/// The networks of a task, and those of them in which not every node can have it; or what it waits for if none can.
fn networks<'a>(state: &'a State, task: &Task) -> Result<(Vec<NetworkId>, Vec<Scarce<'a>>), String> {
    let networks = networks_of(state, &task.spec).map_err(|missing| missing.to_string())?;
    let scarce = scarce_in(state, &task.spec.task, &networks)?;
    Ok((networks.iter().map(|network| network.id).collect(), scarce))
}

/// How many tasks of a service a node has, but those on their way out.
fn own(state: &State, service: ServiceId, node: NodeId) -> u32 {
    let own =
        state.tasks_on(node).filter(|task| task.service == service && holds_node(task) && is_live(task));
    own.map(|_| 1).sum()
}

//! Scheduler: chooses the node of each pending task, once and for good.
//!
//! ```text
//! pending tasks -> groups of alike tasks -> filter nodes -> spread -> score -> assign
//!                                               '------------------------> explain
//! ```
//!
//! Tasks of the same service and task version are alike. For each such group every node is filtered
//! once (`filter`); the fitting ones go into a tree by the group's spread preferences whose leaves
//! are ordered by score (`spread`). A task takes the best node, and only that node is looked at again,
//! so placing costs a logarithm of the number of nodes, not the number. Groups with the same wishes share
//! what is known of the nodes (`pools`). What a task reserves, the host
//! ports it publishes and its addresses (`addresses`) are leased from when it is assigned until the
//! agent confirms its end, or it is orphaned.
//!
//! Where a service reserves no memory, the memory that its tasks were measured to use is a preference (`choice`).
//!
//! Nodes that rejected a task of the version, or on which several have failed lately, are taken only if no other fits.
//!
//! Rules about where other tasks are, and about nodes that are only preferred, are in `rules`, `affinity_peers` and `choice`.
//!
//! A task with a volume or host path goes to a node that has its data, or waits (`returning`).
//!
//! An owner needs a node that also fits its followers. Their tasks are created next, and placed before all others.
//!
//! The most important services come first (`--priority`), then those that have waited longest. Where a task finds no room, less
//! important ones are stopped to make it (`preemption`).
//!
//! A task that finds no node stays pending, with a message that says why (`explain`). It is looked at again when something has changed
//! that may help it (`waiting`). A task of a global service has its node from the start; it is only checked whether it fits there now.
//! Where all tasks are bound to nodes no others are looked at.

mod addresses;
mod affinity_peers;
mod choice;
mod explain;
mod filter;
mod fits;
mod groups;
mod node_capacity;
mod node_loss;
mod node_set;
mod pools;
mod preemption;
mod pressure;
mod priority;
mod returning;
mod rules;
#[cfg(test)]
mod shared_devices_tests;
mod spread;
#[cfg(test)]
mod tests;
mod trial;
mod waiting;

use crate::{
    Decision,
    liveness::node_as_seen,
    networks::networks_of,
    queries::{contacts::Liveness, failover, replication::awaits_switchover, slots::last_node},
    state::{Change, State, invariants::holds::pending_reason},
    volumes::{self, Location, Sharing},
};
use addresses::Addresses;
use affinity_peers::AffinityPeers;
pub(crate) use affinity_peers::{is_affinity_target, packs};
pub(crate) use choice::regret;
use filter::{Need, Unfit};
pub use fits::{NodeFit, fits};
use groups::{Group, Kind};
use node_capacity::NodeCapacity;
pub(crate) use node_loss::stranded_tasks;
use node_set::NodeSet;
use pools::{Pools, Source};
use preemption::Preemption;
use proto::model::{
    DesiredState, GenericResources, Network, NodeId, Reservations, ServiceId, Task, Timestamp,
};
use std::collections::{BTreeMap, BTreeSet};
pub(crate) use trial::{TrialIds, try_replacements};
pub(crate) use waiting::Waiting;

/// Assigns pending tasks to nodes, or says why they find none.
///
/// The nodes are not expected to be unchanged: a task that is placed on one that is being drained at
/// the same time is moved by the enforcer, like those that were there before.
pub(crate) fn decide(state: &State, now: Timestamp, liveness: &Liveness) -> Decision {
    decide_again(state, now, liveness, &mut Waiting::default())
}

/// The same for who does so again and again: tasks that found no node are looked at when that may have changed.
pub(crate) fn decide_again(
    state: &State,
    now: Timestamp,
    liveness: &Liveness,
    waiting: &mut Waiting,
) -> Decision {
    decide_with(Pools::default(), state, now, liveness, waiting)
}

/// The same with these pools. What is decided depends neither on them nor on what is remembered.
fn decide_with<'a>(
    pools: Pools<'a>,
    state: &'a State,
    now: Timestamp,
    liveness: &Liveness,
    waiting: &mut Waiting,
) -> Decision {
    let tasks = groups::tasks(state);
    let groups = groups::of(state, &tasks);
    if groups.is_empty() {
        *waiting = Waiting::default();
        return Decision::default();
    }
    if let Some(until) = liveness.gathers_until(state, now) {
        let mut later = Decision::default();
        later.wake(until);
        return later;
    }
    let affected = waiting.affected(state, now, liveness, &groups);
    let are_all = affected.len() == groups.len();
    let mut placed = place(pools, state, now, liveness, affected);
    if placed.has_promised {
        *waiting = Waiting::default();
        // Where others end to make room there may be some for those as well that were left out.
        if !are_all {
            placed = place(Pools::default(), state, now, liveness, groups);
        }
    } else if placed.decision.is_empty() {
        waiting.note(state, now, liveness, &groups, are_all, &placed.largest);
    }
    placed.decision
}

/// What comes of looking for nodes.
#[derive(Default)]
struct Placed {
    decision: Decision,
    /// Whether room is kept for tasks that will have it when others have ended.
    has_promised: bool,
    /// What nodes have left at the most that are too small, for each kind of tasks that fits none.
    largest: BTreeMap<Kind, Reservations>,
}

/// Looks for nodes for some groups of tasks.
fn place<'a>(
    pools: Pools<'a>,
    state: &'a State,
    now: Timestamp,
    liveness: &Liveness,
    mut groups: Vec<Group<'_, 'a>>,
) -> Placed {
    if groups.is_empty() {
        return Placed::default();
    }
    let twice = groups.windows(2).filter(|pair| pair[0][0].service == pair[1][0].service);
    let returning: Vec<ServiceId> = twice.map(|pair| pair[0][0].service).collect();
    priority::sort(state, &mut groups);
    let gives_way = |task| groups::gives_way(groups::degraded_rollout(state, task), task);
    groups.sort_by_key(|group| (group[0].owner.is_none(), gives_way(group[0])));
    let rooms = match bound_to(state, &groups) {
        Some(nodes) => NodeSet::of(state, liveness, &nodes),
        None => NodeSet::new(state, liveness),
    };
    let mut placing = Placing {
        state,
        rooms: rooms.with_returning(returning.into_iter()),
        pools,
        addresses: Addresses::new(state),
        company: AffinityPeers::new(state, groups.iter().map(|group| &*group[0].spec)),
        preemption: Preemption::default(),
        sharing: None,
        now,
        placed: Placed::default(),
        said: Vec::new(),
    };
    for group in groups {
        placing.place(group);
    }
    let Placing { mut placed, said, .. } = placing;
    // Why the others wait depends on where these go, so it is told once nobody goes anywhere.
    if placed.decision.is_empty() {
        said.into_iter().for_each(|change| placed.decision.propose(None, [change]));
    }
    placed
}

/// The nodes of tasks that are all bound to one, so that no other need be looked at; `None` if any may go elsewhere, as one may whose
/// node is gone.
fn bound_to(state: &State, groups: &[Group<'_, '_>]) -> Option<BTreeSet<NodeId>> {
    let mut nodes = BTreeSet::new();
    for task in groups.iter().copied().flatten() {
        let bonds = waiting::bonds(state, task);
        if bonds.is_empty()
            || !volumes::is_settled(state, &task.spec, task.slot)
            || bonds.iter().any(|(_, node)| state.node(*node).is_none())
        {
            return None;
        }
        nodes.extend(bonds.into_iter().map(|(_, node)| node));
    }
    Some(nodes)
}

/// What is left after the tasks that were placed so far.
struct Placing<'a> {
    state: &'a State,
    rooms: NodeSet<'a>,
    pools: Pools<'a>,
    addresses: Addresses<'a>,
    company: AffinityPeers<'a>,
    preemption: Preemption,
    /// Built when the first task with a volume or host path is placed.
    sharing: Option<Sharing<'a>>,
    now: Timestamp,
    placed: Placed,
    /// What there is to tell of tasks that wait.
    said: Vec<Change>,
}

impl<'a> Placing<'a> {
    /// Places tasks that are alike.
    fn place(&mut self, group: &[&'a Task]) {
        let networks = match networks_of(self.state, &group[0].spec) {
            Ok(networks) => networks,
            Err(missing) => return self.say_all(group, &missing.to_string()),
        };
        let service = group[0].service;
        let has_others = group.len() < self.state.count_tasks_of(service);
        self.company.turn_to(service, &group[0].spec);
        self.rooms.turn_to(self.state, service, has_others);
        let unheld = group.iter().copied().filter(|task| !self.report_hold(task, task.node));
        let (preset, free): (Vec<&Task>, Vec<&Task>) = unheld.partition(|task| task.node.is_some());
        for task in preset {
            self.place_on_own_node(task, &networks);
        }
        free.iter().for_each(|task| self.rooms.count_outgoing(self.state, task));
        let free = self.return_to_data(free, &networks, has_others);
        self.place_free(&free, &networks, has_others, None);
    }

    /// Chooses the best node for each of some alike tasks. `has_others` is whether their service has further tasks.
    fn place_free(
        &mut self,
        free: &[&'a Task],
        networks: &[&'a Network],
        has_others: bool,
        location: Option<&Location<'_>>,
    ) {
        let mut chosen_from: Option<(Need<'a>, Source)> = None;
        for (nth, &task) in free.iter().enumerate() {
            let scarce = match self.addresses.scarce(&task.spec.task, networks) {
                Ok(scarce) => scarce,
                Err(message) => return self.say_all(&free[nth..], &message),
            };
            // Which nodes can have a task changes with the last number but one of a network.
            let known = chosen_from.take();
            let known = known.filter(|(need, _)| need.scarce == scarce && !need.rules.take_turned());
            let (mut need, mut source) = match known {
                Some(known) => known,
                None => {
                    let mut need = Need::of(task, scarce, networks)
                        .with_followers(self.state)
                        .under(self.company.rules());
                    if has_others {
                        need = need.avoiding_failures(self.state, task.task_version, self.now);
                    }
                    if let Some(location) = location {
                        returning::restrict(self.state, &self.rooms, &mut need, location);
                    }
                    need.memory_rule = self.rooms.memory_rule(&need);
                    let source = self.pools.source(&self.rooms, &need);
                    (need, source)
                }
            };
            let mut chosen = choice::take_best(&mut self.pools, &mut source, &mut self.rooms, &mut need);
            // Before it returns to a node that rejects it, others make room elsewhere.
            if chosen.is_none() && need.flees {
                let all: Vec<usize> = (0..self.rooms.len()).collect();
                if self.make_room(&[task], &need, &all).is_empty() {
                    chosen_from = Some((need, source));
                    continue;
                }
                need.flees = false;
                chosen = choice::take_best(&mut self.pools, &mut source, &mut self.rooms, &mut need);
            }
            let Some((chosen, generic)) = chosen else {
                // The others are like it, so none of them fits either.
                let all: Vec<usize> = (0..self.rooms.len()).collect();
                let rest = self.return_under_pressure(&free[nth..], &need);
                if rest.is_empty() {
                    return;
                }
                let left = self.make_room(&rest, &need, &all);
                if !left.is_empty() {
                    let (message, largest) = explain::no_suitable_node(&self.rooms, &need);
                    self.placed.largest.insert(groups::kind(task), largest);
                    self.say_all(left, &message);
                }
                return;
            };
            self.assign(task, chosen, networks, generic);
            chosen_from = Some((need, source));
        }
    }

    fn place_on_own_node(&mut self, task: &'a Task, networks: &[&'a Network]) {
        let Some(own) = task.node.and_then(|id| self.rooms.place_of(id)) else {
            return self.say(task, "its node was removed");
        };
        if !self.report_data_elsewhere(task) {
            self.place_on(task, own, networks, explain::own_node_unfit);
        }
    }

    /// Places a task on one node, or says why it does not fit.
    fn place_on(
        &mut self,
        task: &'a Task,
        own: usize,
        networks: &[&'a Network],
        explain: impl Fn(&NodeCapacity<'_>, &Need<'_>, &Unfit<'_>) -> String,
    ) {
        let scarce = match self.addresses.scarce(&task.spec.task, networks) {
            Ok(scarce) => scarce,
            Err(message) => return self.say(task, &message),
        };
        let mut need =
            Need::of(task, scarce, networks).with_followers(self.state).under(self.company.rules());
        let bound = self.state.homes_of(&task.spec, task.slot).next().map(|(_, node)| node);
        need.home = bound.or_else(|| last_node(self.state, task.service, task.slot, task.task_version));
        need.ignores_drain = awaits_switchover(self.state, &task.spec, task.slot, self.rooms[own].node);
        match filter::check(&self.rooms[own], &need) {
            Ok(()) => {
                let generic = self.rooms.take(own, &need);
                self.assign(task, own, networks, generic);
            }
            Err(unfit) => {
                if !self.make_room(&[task], &need, &[own]).is_empty() {
                    let message = explain(&self.rooms[own], &need, &unfit);
                    self.say(task, &message);
                }
            }
        }
    }

    fn assign(&mut self, task: &'a Task, place: usize, networks: &[&'a Network], generic: GenericResources) {
        if self.report_hold(task, Some(self.rooms[place].id)) {
            return;
        }
        let room = &self.rooms[place];
        self.company.join(task.service, room);
        if let Some(sharing) = &mut self.sharing {
            let followers = self.state.followers_of(&task.spec).into_iter().map(|it| &it.spec);
            followers.chain([&task.spec]).for_each(|spec| sharing.assign(spec, task.slot, room.id));
        }
        let (addresses, mut changes) = self.addresses.lease(room.id, &task.spec.task, networks);
        let assigned = Change::AssignTask { task: task.id, node: room.id, at: self.now, addresses, generic };
        let mut lost_nodes = Vec::new();
        if failover::is_substitute(task) {
            for old in
                self.state.tasks_in(task.service, task.slot).filter(|it| it.id != task.id && it.is_runnable())
            {
                changes.push(Change::SetDesired { task: old.id, desired: DesiredState::Shutdown });
                // If the node returns before the commit, its task is kept.
                lost_nodes.extend(old.node.and_then(|id| self.state.node(id)).map(|node| node_as_seen(node)));
            }
        }
        if changes.is_empty() {
            return self.placed.decision.propose(None, [assigned]);
        }
        changes.push(assigned);
        self.placed.decision.propose(lost_nodes, changes);
    }

    /// Returns whether a volume operation or a returned node keeps a task pending, and records the reason.
    fn report_hold(&mut self, task: &Task, node: Option<NodeId>) -> bool {
        if failover::awaits_report(self.state, task) {
            self.say(task, "waiting for the previous task's node to report whether it still runs");
            return true;
        }
        let Some(reason) = pending_reason(self.state, task, node) else { return false };
        self.say(task, &reason);
        true
    }

    fn say_all(&mut self, tasks: &[&Task], message: &str) {
        for task in tasks {
            self.say(task, message);
        }
    }

    fn say(&mut self, task: &Task, message: &str) {
        if task.status.message != message {
            let (message, at) = (message.to_owned(), self.now);
            self.said.push(Change::SetPending { task: task.id, message, at });
        }
    }
}

//! How unequally tasks are spread, and what a move gains.
//!
//! It is looked at level by level, as the scheduler does: over the values of each spread preference of a service, then over the
//! nodes by their tasks of the service, then over the nodes by all their tasks. At each level the measure is the sum of the
//! squares of the counts: a task that goes from where there are `n` to where there are `m` changes it by `2 (m - n + 1)`. A move
//! is better if the first level that it changes becomes smaller. The levels of all services together, compared like words in a
//! dictionary, then become smaller too.
//!
//! What is on its way to another node counts there alone: several tasks may be moved at the same time.

use crate::{
    queries::{placement, slots::Slots},
    state::{Change, State, Transaction},
};
use proto::model::{DesiredState, Node, NodeId, Preference, Service};
use std::{cmp::Ordering, collections::BTreeMap};

/// A node and the tasks on it.
pub(super) struct NodeTasks<'a> {
    pub node: &'a Node,
    /// Those of its tasks that go on: a job's are gone before a move would have been worth it.
    pub tasks: u32,
}

impl NodeTasks<'_> {
    /// Its name, as people know it.
    pub fn name(&self) -> String {
        name(self.node)
    }
}

/// A node's name, or its id if it has not said any.
pub(super) fn name(node: &Node) -> String {
    let said = node.description.as_ref().map(|said| said.hostname.clone());
    said.filter(|name| !name.is_empty()).unwrap_or_else(|| node.id.to_string())
}

/// What a move changes first.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Gain {
    over: Over,
    /// The tasks where it leaves, itself included.
    from: u32,
    /// The tasks where it goes.
    to: u32,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum Over {
    /// Two values of a property.
    Values { property: String, values: [String; 2] },
    /// The nodes, by the tasks of the service.
    Nodes,
    /// The nodes, by all tasks.
    AllTasks,
}

impl Gain {
    /// Orders gains, the largest first: what spreads a service better comes before what only spreads all tasks better.
    pub fn order(&self) -> (bool, i64) {
        (self.over == Over::AllTasks, i64::from(self.to) - i64::from(self.from))
    }

    /// What is gained, in words.
    pub fn reason(&self, service: &Service, from: &NodeTasks<'_>, to: &NodeTasks<'_>) -> String {
        let count = |count: u32| if count == 0 { "none".to_owned() } else { count.to_string() };
        let (more, fewer) = (count(self.from), count(self.to));
        let (name, [from, to]) = (&service.spec.name, [from.name(), to.name()]);
        match &self.over {
            Over::Values { property, values: [from, to] } => {
                let value = |value: &str| if value.is_empty() { "no value" } else { value }.to_owned();
                let (from, to) = (value(from), value(to));
                format!("of the tasks of {name}, {property} {from} had {more} and {to} {fewer}")
            }
            Over::Nodes => format!("{from} had {more} of the tasks of {name} and {to} {fewer}"),
            Over::AllTasks => format!("{from} had {more} tasks and {to} {fewer}"),
        }
    }
}

/// Where the tasks of a service are.
pub(super) struct Spread<'a> {
    by_node: BTreeMap<NodeId, u32>,
    preferences: &'a [Preference],
    /// How many there are below each value of the first preference, each value of the second one below that, and so on.
    branches: BTreeMap<Vec<String>, u32>,
}

impl<'a> Spread<'a> {
    pub fn of(state: &State, service: &'a Service, places: &[NodeTasks<'_>]) -> Self {
        let preferences = service.spec.task.preferences.as_slice();
        let by_node = state.tasks_of_by_node(service.id);
        let mut spread = Self { by_node, preferences, branches: BTreeMap::new() };
        if !preferences.is_empty() {
            for place in places {
                let (path, tasks) = (spread.path(place), spread.tasks_on(place));
                for depth in 1..=path.len() {
                    *spread.branches.entry(path[..depth].to_vec()).or_default() += tasks;
                }
            }
        }
        spread
    }

    fn tasks_on(&self, place: &NodeTasks<'_>) -> u32 {
        self.by_node.get(&place.node.id).copied().unwrap_or(0)
    }

    /// The values of a node for each preference.
    pub fn path(&self, place: &NodeTasks<'_>) -> Vec<String> {
        let value =
            |preference: &Preference| placement::value_of(place.node, &preference.spread).into_owned();
        self.preferences.iter().map(value).collect()
    }

    /// How full a node is among those with the same values.
    pub fn fullness(&self, place: &NodeTasks<'_>) -> impl Ord + use<> {
        (self.tasks_on(place), place.tasks, place.node.id)
    }

    /// What it gains to move a task from one node to another; `None` if that makes nothing better.
    pub fn gain(&self, from: &NodeTasks<'_>, to: &NodeTasks<'_>) -> Option<Gain> {
        let (left, reached) = (self.path(from), self.path(to));
        let parted = (1..=left.len()).filter(|&depth| left[..depth] != reached[..depth]);
        let values = parted.map(|depth| {
            let count = |path: &[String]| self.branches.get(&path[..depth]).copied().unwrap_or(0);
            let values = [left[depth - 1].clone(), reached[depth - 1].clone()];
            let over = Over::Values { property: self.preferences[depth - 1].spread.to_string(), values };
            Gain { over, from: count(&left), to: count(&reached) }
        });
        let nodes = Gain { over: Over::Nodes, from: self.tasks_on(from), to: self.tasks_on(to) };
        let first = values.chain([nodes]).find(|level| (level.to + 1).cmp(&level.from) != Ordering::Equal);
        match first {
            Some(level) => Some(level).filter(|level| level.to + 1 < level.from),
            None => {
                let all = Gain { over: Over::AllTasks, from: from.tasks, to: to.tasks };
                is_uneven(all.from, all.to).then_some(all)
            }
        }
    }
}

/// Whether one node has so many tasks more than another that a service which gains nothing itself is moved for that: two, and a
/// tenth of what it has. For one in fifty nobody restarts anything.
pub(super) fn is_uneven(from: u32, to: u32) -> bool {
    u64::from(from) >= u64::from(to) + 2 + u64::from(from) / 10
}

/// The state once each slot has passed to its newest task.
pub(super) fn taken_over(state: &State) -> State {
    let mut stops = Vec::new();
    for service in state.services() {
        let slots = Slots::of(state, service.id);
        let overtaken = slots.iter().flat_map(|slot| slot.overtaken());
        stops.extend(
            overtaken.map(|task| Change::SetDesired { task: task.id, desired: DesiredState::Shutdown }),
        );
    }
    let mut after = state.clone();
    after.apply(&Transaction::of(stops)).expect("any task may be told to stop");
    after
}

/// How unequally the tasks of a cluster are spread once the moves under way have come to their end: the levels of all services
/// together, then those of all tasks. Each move makes it smaller.
pub fn imbalance(state: &State) -> Vec<u64> {
    let state = &taken_over(state);
    let places: Vec<NodeTasks<'_>> = places(state);
    let mut levels: Vec<u64> = Vec::new();
    let mut add = |depth: usize, count: u32| {
        if levels.len() <= depth {
            levels.resize(depth + 1, 0);
        }
        levels[depth] += u64::from(count).pow(2);
    };
    for service in state.services() {
        let spread = Spread::of(state, service, &places);
        spread.branches.iter().for_each(|(path, &count)| add(path.len() - 1, count));
        spread.by_node.values().for_each(|&count| add(spread.preferences.len(), count));
    }
    levels.push(places.iter().map(|place| u64::from(place.tasks).pow(2)).sum());
    levels
}

/// All nodes, in order of their ids.
pub(super) fn places(state: &State) -> Vec<NodeTasks<'_>> {
    let mut of_jobs: BTreeMap<NodeId, u32> = BTreeMap::new();
    for job in state.services().filter(|service| service.spec.mode.is_job()) {
        for (node, tasks) in state.tasks_of_by_node(job.id) {
            *of_jobs.entry(node).or_default() += tasks;
        }
    }
    let tasks = |node| state.load_of(node).tasks - of_jobs.get(&node).copied().unwrap_or(0);
    state.nodes().map(|node| NodeTasks { node, tasks: tasks(node.id) }).collect()
}

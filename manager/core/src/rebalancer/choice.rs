//! Which tasks may be moved, and which of them are worth a try.

use super::{
    measure::{self, NodeTasks, Spread, is_uneven},
    order,
    pace::Pace,
};
use crate::{
    orchestrator::{must_leave, takes_tasks},
    queries::{
        budget::serves,
        contacts::Liveness,
        placement,
        slots::{SlotTasks, Slots},
    },
    scheduler,
    state::{
        State,
        derived::tasks::{holds_node, is_live, is_lost},
    },
};
use proto::model::{
    Availability, NodeId, RolloutState, Service, ServiceId, ServiceMode, SlotKey, Task, Timestamp,
};
use std::{collections::BTreeMap, sync::Arc};

/// A task stays once it was to be moved so often in vain: what it needs may be on no other node, such as an image that was built there.
const VAIN_MOVES_MAX: usize = 3;

/// What there is to gain, as `Gain::order` has it.
type Worth = (bool, i64);

/// A task that would be better elsewhere, as far as counting tells.
#[derive(Clone, Copy)]
pub(super) struct Candidate {
    gain: Worth,
    pub service: ServiceId,
    pub slot: SlotKey,
    /// The place of its node.
    pub from: usize,
}

/// The place of a candidate among the others: where most is to be gained comes first.
pub(super) type Rank = (Worth, ServiceId, SlotKey);

impl Candidate {
    pub fn rank(&self) -> Rank {
        (self.gain, self.service, self.slot)
    }
}

/// The nodes with their versions, and the places of the candidates.
pub(super) type Options = (Vec<(NodeId, u64)>, Vec<Rank>);

/// What may be moved.
pub(super) struct Movable<'a> {
    pub nodes: Nodes<'a>,
    /// In order of their ranks.
    pub candidates: Vec<Candidate>,
    /// When there may be more, as what would be moved has to stay until then.
    pub waits_until: Option<Timestamp>,
}

impl<'a> Movable<'a> {
    /// What may be moved of a state, which is as it will be when all moves under way have come to their end.
    pub fn of(ahead: &'a State, liveness: &Liveness, pace: &Pace) -> Self {
        let nodes = Nodes::of(ahead, liveness);
        let (mut candidates, mut waits_until) = (Vec::new(), None);
        let is_free = |service: &&Arc<Service>| may_change(ahead, service) && pace.at_once_of(service) > 0;
        for service in ahead.services().filter(is_free) {
            candidates.extend(nodes.candidates(ahead, service, pace, &mut waits_until));
        }
        candidates.sort_by_key(Candidate::rank);
        Self { nodes, candidates, waits_until }
    }

    /// What there is to choose from.
    pub fn options(&self) -> Options {
        let nodes = self.nodes.places.iter().map(|place| (place.node.id, place.node.version));
        (nodes.collect(), self.candidates.iter().map(Candidate::rank).collect())
    }
}

/// All nodes, and how full they are.
pub(super) struct Nodes<'a> {
    /// In order of their ids.
    pub places: Vec<NodeTasks<'a>>,
    /// The places of those that take tasks.
    open: Vec<usize>,
    /// The least tasks that one of these has.
    fewest: u32,
    /// The most tasks that any node has.
    most: u32,
}

impl<'a> Nodes<'a> {
    pub fn of(state: &'a State, liveness: &Liveness) -> Self {
        let places = measure::places(state);
        let takes = |place: &NodeTasks<'_>| takes_tasks(place.node) && liveness.is_connected(place.node.id);
        let open: Vec<usize> = (0..places.len()).filter(|&at| takes(&places[at])).collect();
        let fewest = open.iter().map(|&at| places[at].tasks).min().unwrap_or(u32::MAX);
        let most = places.iter().map(|place| place.tasks).max().unwrap_or(0);
        Self { places, open, fewest, most }
    }

    /// The tasks of a service that would be better elsewhere, one of each place that they would better go from. Where all have to stay it
    /// is noted until when.
    pub fn candidates(
        &self,
        ahead: &State,
        service: &Service,
        pace: &Pace,
        waits_until: &mut Option<Timestamp>,
    ) -> Vec<Candidate> {
        let slots = Slots::of(ahead, service.id);
        let on_nodes = free_tasks(ahead, service, &slots);
        let mut found = Vec::new();
        for (gain, from, tasks) in self.relieve(ahead, service, &on_nodes) {
            let until = |task: &&Task| pace.service_at(service.id).max(pace.task_at(task));
            let may_move = |task: &Task| pace.arrivals.as_ref().is_none_or(|it| it.may_move(task));
            match tasks.iter().rev().find(|task| until(task).is_none() && may_move(task)) {
                Some(task) => found.push(Candidate { gain, service: service.id, slot: task.slot, from }),
                None => *waits_until = tasks.iter().filter_map(until).chain(*waits_until).min(),
            }
        }
        found
    }

    /// Counts a task where it goes.
    pub fn pass(&mut self, from: NodeId, to: NodeId) {
        for place in &mut self.places {
            place.tasks += u32::from(place.node.id == to);
            place.tasks -= u32::from(place.node.id == from);
        }
    }

    /// From where tasks of a service would better go, as far as counting tells: what there is to gain, the place, and the tasks there.
    pub fn relieve<'b, 't>(
        &self,
        state: &State,
        service: &Service,
        on_nodes: &'b BTreeMap<NodeId, Vec<&'t Task>>,
    ) -> Vec<(Worth, usize, &'b Vec<&'t Task>)> {
        // Most services are spread well, which is seen without looking at all nodes.
        let are_alone = || {
            on_nodes.values().all(|free| free.len() == 1)
                && state.tasks_of_by_node(service.id).values().all(|&tasks| tasks == 1)
        };
        let is_even = service.spec.task.preferences.is_empty() && !is_uneven(self.most, self.fewest);
        if on_nodes.is_empty() || (is_even && are_alone()) {
            return Vec::new();
        }
        let spread = Spread::of(state, service, &self.places);
        let open = self.open.iter().map(|&at| &self.places[at]);
        let targets = emptiest(&spread, open.filter(|place| suits(place, service)));
        let full = fullest(&spread, &self.places, on_nodes).into_iter();
        let relieved = full.filter_map(|(from, tasks)| {
            let gains = targets.iter().filter_map(|to| spread.gain(&self.places[from], to));
            Some((gains.map(|gain| gain.order()).min()?, from, tasks))
        });
        relieved.collect()
    }
}

/// Whether tasks of a service may be moved, and nothing else is done with it. What was put on few nodes on purpose is not spread.
pub(super) fn may_change(state: &State, service: &Service) -> bool {
    let is_replicated = matches!(service.spec.mode, ServiceMode::Replicated { .. });
    let is_over = |state| matches!(state, RolloutState::Completed | RolloutState::RolledBack);
    is_replicated
        && !service.removing
        && !service.spec.stays
        && service.spec.task.follows.is_none()
        && state.followers_of(&service.spec).is_empty()
        && service.rollout.as_ref().is_none_or(|rollout| is_over(rollout.state))
        && !scheduler::packs(state, &service.spec)
        && !scheduler::is_affinity_target(state, service)
}

fn suits(place: &NodeTasks<'_>, service: &Service) -> bool {
    placement::suits(place.node, &service.spec.task)
}

/// The tasks of a service that are at rest and that nothing holds where they are, by their nodes.
fn free_tasks<'a>(state: &State, service: &Service, slots: &'a Slots<'_>) -> BTreeMap<NodeId, Vec<&'a Task>> {
    if order::held(state, service, slots).is_some() {
        return BTreeMap::new();
    }
    by_nodes(slots, |slot| {
        let in_vain = slot.tasks.iter().filter(|task| slot.was_moved_in_vain(task));
        is_at_rest(state, slot)
            && in_vain.count() < VAIN_MOVES_MAX
            && state.homes_of(&service.spec, slot.key).next().is_none()
    })
}

/// The live tasks of some slots by their nodes. What was connected by hand is connected to its task alone, and not among them.
pub(super) fn by_nodes<'a>(
    slots: &'a Slots<'_>,
    is_asked_for: impl Fn(&SlotTasks<'_>) -> bool,
) -> BTreeMap<NodeId, Vec<&'a Task>> {
    let mut on_nodes: BTreeMap<NodeId, Vec<&Task>> = BTreeMap::new();
    for slot in slots.iter().filter(is_asked_for) {
        for task in slot.live().filter(|task| task.connections.is_empty()) {
            task.node.into_iter().for_each(|node| on_nodes.entry(node).or_default().push(task));
        }
    }
    on_nodes
}

/// Whether a slot has one task, which serves, and nothing before it is still ending; or none at all.
pub(super) fn is_at_rest(state: &State, slot: &SlotTasks<'_>) -> bool {
    let mut live = slot.live();
    let is_well = match (live.next(), live.next()) {
        (None, _) => true,
        (Some(task), None) => serves(state, task) && !must_leave(state, task),
        (Some(_), Some(_)) => false,
    };
    is_well && slot.tasks.iter().all(|task| is_live(task) || !holds_node(task) || is_lost(state, task))
}

/// Of the nodes with the same values for all preferences, the one with most to give, and the tasks that it may give. Who pauses a
/// node wants it left as it is.
fn fullest<'a, 'b>(
    spread: &Spread<'_>,
    places: &[NodeTasks<'_>],
    on_nodes: &'b BTreeMap<NodeId, Vec<&'a Task>>,
) -> Vec<(usize, &'b Vec<&'a Task>)> {
    let mut fullest = BTreeMap::new();
    let is_open = |place: &NodeTasks<'_>| place.node.spec.availability != Availability::Pause;
    for (at, place) in places.iter().enumerate().filter(|(_, place)| is_open(place)) {
        let Some(tasks) = on_nodes.get(&place.node.id) else { continue };
        let known = fullest.entry(spread.path(place)).or_insert((at, tasks));
        if spread.fullness(place) > spread.fullness(&places[known.0]) {
            *known = (at, tasks);
        }
    }
    fullest.into_values().collect()
}

/// Of the nodes with the same values for all preferences, the one with fewest tasks.
fn emptiest<'b, 'a: 'b>(
    spread: &Spread<'_>,
    places: impl Iterator<Item = &'b NodeTasks<'a>>,
) -> Vec<&'b NodeTasks<'a>> {
    let mut emptiest = BTreeMap::new();
    for place in places {
        let known = emptiest.entry(spread.path(place)).or_insert(place);
        if spread.fullness(place) < spread.fullness(known) {
            *known = place;
        }
    }
    emptiest.into_values().collect()
}

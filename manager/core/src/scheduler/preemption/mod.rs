//! Preemption: where a task finds no room, less important ones on one node are stopped to make it.
//!
//! ```text
//! tasks without a node -> an offer of each node (`offer`, `victims`) -> the cheapest -> stop, and keep the room
//! ```
//!
//! What is promised, and looked at by the tests beside this and in `reconcile::properties`:
//!
//! - Only tasks of services with a lower priority are stopped, and none for a service with `--preemption never`.
//! - None is stopped on a node where the task would not fit without them: because of constraints, ports, or what more important
//!   tasks have there.
//! - None is stopped that could have stayed. Of all ways to make room the one is taken that breaks the fewest disruption budgets,
//!   then the one whose most important task is the least so, then the one with the fewest tasks.
//! - It comes to rest. Whatever is stopped is replaced by its own service, elsewhere or when there is room again, and may
//!   have others stopped for that; but each of these is less important than the one before. The room that comes free is kept for
//!   who waits for it, so that nobody slips in and has it made once more.
//!
//! Tasks that end anyway cost nothing: who would fit once they are gone waits for that, and has nobody stopped.
//!
//! What is decided here follows from the state alone: in the next pass the task finds the node again on which others end for it.

mod offer;
#[cfg(test)]
mod tests;
mod victims;

use super::{Placing, explain, filter::Need, node_capacity::NodeCapacity};
use crate::{
    decision::unchanged,
    queries::{
        budget::{Budget, as_seen},
        slots::SlotTasks,
    },
    state::{Change, Expect, ObjectId, State},
};
use offer::{Cost, Offer};
use proto::model::{
    Preemption as Policy, Preemptor, RolloutOrder, Service, ServiceId, ServiceSpec, Task, TaskId,
};
use std::collections::{BTreeMap, BTreeSet};

/// What is known of it while tasks are placed.
#[derive(Default)]
pub(super) struct Preemption {
    /// The lowest priority of any service, once somebody has asked.
    lowest: Option<i32>,
    /// What services can spare, those of them that are to keep some of their tasks up.
    budgets: BTreeMap<ServiceId, Budget>,
    /// The tasks that are stopped by what is being decided.
    stopped: BTreeSet<TaskId>,
}

impl Preemption {
    /// Returns whether a service preempts, and any other may have a lower priority.
    fn may_help(&mut self, state: &State, spec: &ServiceSpec) -> bool {
        let lowest = || state.services().map(|service| service.spec.cluster_priority()).min().unwrap_or(0);
        spec.priority.preemption == Policy::Lower
            && *self.lowest.get_or_insert_with(lowest) < spec.priority.value
    }

    /// Takes a task out of its service's budget; gives what has to be so still when that is committed. A budget that is used
    /// up does not keep the task.
    fn spend(&mut self, state: &State, victim: &Task) -> Vec<Expect> {
        let tasks: Vec<&Task> = state.tasks_in(victim.service, victim.slot).map(AsRef::as_ref).collect();
        let slot = SlotTasks { key: victim.slot, tasks: &tasks };
        let budget = self.budgets.get_mut(&victim.service);
        let granted = budget.and_then(|budget| budget.grant(state, &slot, RolloutOrder::StopFirst));
        // Those that this decision has changed already are not as they were seen.
        let is_untouched = |expect: &Expect| match expect.object {
            ObjectId::Task(id) => !self.stopped.contains(&id),
            _ => true,
        };
        granted.unwrap_or_default().into_iter().chain([as_seen(victim)]).filter(is_untouched).collect()
    }

    /// What a service can spare; `None` is any number.
    fn spare(&mut self, state: &State, service: &Service) -> Option<usize> {
        service.spec.min_available?;
        self.budgets.entry(service.id).or_insert_with(|| Budget::of(state, service)).spare()
    }
}

impl<'a> Placing<'a> {
    /// Makes room for tasks that are alike and fit none of these nodes now; gives those for which there is none to be made.
    pub(super) fn make_room<'t>(
        &mut self,
        tasks: &'t [&'a Task],
        need: &Need<'a>,
        among: &[usize],
    ) -> &'t [&'a Task] {
        let Some(service) = self.state.service(need.service) else { return tasks };
        let spec = &*service.spec;
        if !self.preemption.may_help(self.state, spec) {
            return tasks;
        }
        let mut offers = BTreeMap::new();
        for &place in among {
            self.ask(place, need, spec, &mut offers);
        }
        for (nth, &task) in tasks.iter().enumerate() {
            let Some((place, offer)) = self.cheapest(need, spec, &mut offers) else {
                return &tasks[nth..];
            };
            self.accept(task, place, &offer, need);
            self.ask(place, need, spec, &mut offers);
        }
        &[]
    }

    /// Notes what it would take to make room on a node.
    fn ask(&mut self, place: usize, need: &Need<'a>, spec: &ServiceSpec, offers: &mut Offers<'a>) {
        if let Some(offer) = Offer::of(self.state, &mut self.preemption, &self.rooms[place], need, spec) {
            offers.insert((offer.cost(), place), offer);
        }
    }

    /// Takes the cheapest offer out. What others were given meanwhile may have made one dearer, never cheaper: so only the
    /// first one has to be looked at again, until it stays the first.
    fn cheapest(
        &mut self,
        need: &Need<'a>,
        spec: &ServiceSpec,
        offers: &mut Offers<'a>,
    ) -> Option<(usize, Offer<'a>)> {
        loop {
            let ((cost, place), _) = offers.pop_first()?;
            self.ask(place, need, spec, offers);
            if let Some(offer) = offers.remove(&(cost, place)) {
                return Some((place, offer));
            }
        }
    }

    /// Has the tasks stopped that the offer names, and keeps what comes free.
    fn accept(&mut self, task: &Task, place: usize, offer: &Offer<'a>, need: &Need<'a>) {
        // The victim's users can read the name.
        let name_for = |victim: &Task| match victim.spec.scope.placement.covers(&task.spec) {
            true => format!("{}.{}", task.spec.name, task.slot),
            false => format!("task {} of another stack", task.id),
        };
        let mut expects: Vec<Expect> = Vec::new();
        for victim in &offer.victims {
            expects.extend(self.preemption.spend(self.state, victim.task));
            expects.extend(self.state.service(victim.task.service).and_then(|service| unchanged(service)));
        }
        if !offer.victims.is_empty() {
            expects.extend(self.state.service(task.service).and_then(|service| unchanged(service)));
        }
        let stop = |victim: &victims::Candidate<'_>| Change::PreemptTask {
            task: victim.task.id,
            preemptor: Box::new(Preemptor { task: task.id, name: name_for(victim.task) }),
        };
        let changes: Vec<Change> = offer.victims.iter().map(stop).collect();
        self.placed.decision.propose(expects, changes);
        self.placed.has_promised = true;
        self.preemption.stopped.extend(offer.victims.iter().map(|victim| victim.task.id));
        offer.victims.iter().for_each(|victim| self.company.part(victim.task));
        // Those that come after it keep to the rules as if it was there.
        self.company.join(task.service, &self.rooms[place]);
        self.rooms.promise(self.state, place, need);
        let message = explain::room_is_made(&self.rooms[place]);
        self.say(task, &message);
    }
}

/// What it would take to make room on each node, the least first.
type Offers<'a> = BTreeMap<(Cost, usize), Offer<'a>>;

/// Whether there may be room for a task on a node once others there have ended, or were stopped for it.
pub(super) fn may_make_room(
    state: &State,
    room: &NodeCapacity<'_>,
    need: &Need<'_>,
    spec: &ServiceSpec,
) -> bool {
    spec.priority.preemption == Policy::Lower
        && Offer::of(state, &mut Preemption::default(), room, need, spec).is_some()
}

/// On which node room would be made for one more task, and the tasks that would be stopped for that.
pub(super) fn foresee(
    state: &State,
    rooms: &[NodeCapacity<'_>],
    need: &Need<'_>,
    spec: &ServiceSpec,
) -> Option<(usize, Vec<String>)> {
    let mut preemption = Preemption::default();
    if !preemption.may_help(state, spec) {
        return None;
    }
    let offer = |(place, room)| Some((place, Offer::of(state, &mut preemption, room, need, spec)?));
    let offers = rooms.iter().enumerate().filter_map(offer);
    let (place, offer) = offers.min_by_key(|(place, offer)| (offer.cost(), *place))?;
    let name = |victim: &victims::Candidate<'_>| format!("{}.{}", victim.task.spec.name, victim.task.slot);
    Some((place, offer.victims.iter().map(name).collect()))
}

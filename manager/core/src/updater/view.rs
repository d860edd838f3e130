//! A rollout as it is now: what was begun, what is left, and how much more may be begun.

use super::{
    canary, error_rates,
    known::{Rank, Unfinished},
    preflight::{self, Obstacle},
    slot::{self, Observer},
    unplaced,
};
use crate::{
    Decision,
    decision::unchanged,
    moment::Moment,
    orchestrator::{followers::awaits_owner, global, handover::late_at, order_in},
    queries::{
        budget::{Budget, is_available},
        contacts::Liveness,
        followers::scaled_by,
        slots::{SlotTasks, Slots},
    },
    scope::Scope,
    state::{Change, Expect, State, derived::tasks::is_live},
};
use proto::model::{
    Availability, BegunSlots, IdSource, Rollout, RolloutConfig, RolloutCounts, RolloutOrder, RolloutState,
    Service, SlotKey, SlotProgress, SlotTally, Task, TaskId, TaskState, Timestamp,
};
use std::collections::{BTreeMap, BTreeSet};

#[cfg(test)]
thread_local! {
    /// How many slots were looked at, so that tests see whether a step of an update costs more in a larger service.
    pub(super) static LOOKS: std::cell::Cell<usize> = const { std::cell::Cell::new(0) };
}

/// A service's rollout as it is now.
pub(super) struct View<'a> {
    pub service: &'a Service,
    pub rollout: &'a Rollout,
    pub config: &'a RolloutConfig,
    pub moment: Moment,
    /// How many slots may be begun before a person promotes the update; `None` if all may.
    canaries: Option<usize>,
    /// The slots that were looked at, as far as they have come; `None` if they are not begun.
    pub seen: BTreeMap<SlotKey, Option<SlotProgress>>,
    /// How many of all slots have come how far.
    tally: SlotTally,
    /// All that are not done.
    pub known: Unfinished,
    /// Whether something began at a time that is still to come, by the clock of an earlier leader: then a slot may change at other
    /// times than it waits for.
    pub is_ahead: bool,
    /// A task that made a slot fail just now.
    pub culprit: Option<TaskId>,
    /// The number of slots with the new spec that stay pending, as they were before.
    pub excused: usize,
}

/// A slot that is next to be replaced.
struct Candidate<'a> {
    key: SlotKey,
    tasks: Vec<&'a Task>,
    order: RolloutOrder,
    /// The disruption budget's preconditions.
    spared: Vec<Expect>,
}

impl Candidate<'_> {
    fn slot(&self) -> SlotTasks<'_> {
        SlotTasks { key: self.key, tasks: &self.tasks }
    }
}

impl<'a> View<'a> {
    /// Looks at the slots in the scope, and at those whose time has come. What is remembered of the others is as it was.
    pub fn observe(
        state: &State,
        scope: &Scope,
        service: &'a Service,
        rollout: &'a Rollout,
        known: Option<Unfinished>,
        moment: Moment,
    ) -> Self {
        let config = match rollout.state {
            RolloutState::RollingBack => &service.spec.rollback,
            _ => &service.spec.update,
        };
        // Which slots are excused depends on all of them.
        let some = scope.some_of(service.id).filter(|_| known.is_some() && rollout.unplaced.is_none());
        let mut view = View {
            service,
            rollout,
            config,
            moment,
            canaries: canary::limit(service),
            seen: BTreeMap::new(),
            tally: rollout.slots.tally(),
            known: known.filter(|_| some.is_some()).unwrap_or_default(),
            is_ahead: false,
            culprit: None,
            excused: 0,
        };
        let looked_at: BTreeSet<SlotKey> = match some {
            Some(some) => some.iter().copied().chain(view.known.under_way.due(moment.now)).collect(),
            None => rollout.slots.keys().copied().collect(),
        };
        let slots = match some {
            Some(_) => Slots::made_of(looked_at.iter().flat_map(|&slot| state.tasks_in(service.id, slot))),
            None => Slots::of(state, service.id),
        };
        for &slot in &looked_at {
            view.known.unbegun.forget(slot);
            view.note(slot, None);
        }
        view.look_at(state, &slots);
        view
    }

    fn look_at(&mut self, state: &State, slots: &Slots<'_>) {
        let (service, config, started_at) = (self.service, self.config, self.rollout.started_at);
        let observer = Observer { state, service, config, started_at, moment: self.moment };
        let runs = |slot: &SlotTasks<'_>| slot.live().any(|task| task.status.state == TaskState::Running);
        for slot in slots.iter() {
            #[cfg(test)]
            LOOKS.set(LOOKS.get() + 1);
            let before = self.rollout.slots.get(&slot.key);
            let is_unplaced = unplaced::pending_task(state, &slot).is_some();
            let may_excuse = self.canaries.is_none() && self.excused < unplaced::allowed(self.rollout);
            if is_unplaced && may_excuse && !slot::is_outdated(&slot, service) {
                self.excused += 1;
                continue;
            }
            match observer.observe(&slot, before) {
                Some(progress) => self.take_in(&slot, before, progress),
                None if !slot::is_outdated(&slot, service) => {}
                None if can_begin(state, service, &slot) => {
                    let rank = match runs(&slot) {
                        _ if is_unplaced && self.canaries.is_some() => Rank::Unplaced,
                        true if !is_unplaced => Rank::Running,
                        _ => Rank::Idle,
                    };
                    let place = (rank, slot.key);
                    self.known.unbegun.outdated.insert(place);
                    if !is_available(state, &slot) {
                        self.known.unbegun.unserved.insert(place);
                    }
                }
                None => {
                    self.known.unbegun.left_out.insert(slot.key);
                }
            }
        }
    }

    fn take_in(&mut self, slot: &SlotTasks<'_>, before: Option<SlotProgress>, progress: SlotProgress) {
        self.note(slot.key, Some(progress));
        let task_of = |progress| match progress {
            Some(SlotProgress::Replacing { task, .. } | SlotProgress::Watching { task, .. }) => {
                slot.tasks.iter().copied().find(|known| known.id == task)
            }
            Some(SlotProgress::Done { .. }) | None => None,
        };
        if matches!(progress, SlotProgress::Done { failed: true, .. }) {
            let has_just_failed = before != Some(progress);
            let task = task_of(before)
                .or_else(|| slot::failed_current(slot, self.service).filter(|_| has_just_failed));
            self.culprit = self.culprit.or(task.map(|task| task.id));
        }
        if let Some(task) = task_of(Some(progress)).filter(|task| task.preflight) {
            self.known.under_way.preflights.insert(slot.key, task.id);
        }
        let is_unplaced = |task: &&Task| task.status.state == TaskState::Pending;
        if let Some(task) = task_of(Some(progress)).filter(is_unplaced) {
            self.known.under_way.unplaced.insert(slot.key, task.id);
        }
    }

    /// Notes how far a slot is; `None` if it is not begun.
    fn note(&mut self, slot: SlotKey, progress: Option<SlotProgress>) {
        let before = self.seen.insert(slot, progress).unwrap_or_else(|| self.rollout.slots.get(&slot));
        self.tally.change(before, progress);
        self.known.under_way.forget(slot);
        let (config, moment) = (self.config, self.moment);
        // From when on it lets another one be begun in its place.
        let free_at = |since: Timestamp| Some(moment.due(since + config.delay, config.delay));
        let (since, free_at, over_at) = match progress {
            None | Some(SlotProgress::Done { failed: false, .. }) => return,
            Some(SlotProgress::Replacing { since, .. }) => (since, None, late_at(config, since, moment)),
            Some(SlotProgress::Watching { since, .. }) => {
                (since, free_at(since), Some(slot::watched_until(config, since, moment)))
            }
            Some(SlotProgress::Done { at, failed: true }) => (at, free_at(at), None),
        };
        let until = free_at.into_iter().chain(over_at).filter(|at| *at > moment.now).min();
        self.known.under_way.wait(slot, until, free_at.is_none_or(|at| at > moment.now));
        self.is_ahead |= since > moment.now;
    }

    /// The slots begun, as far as they have come.
    pub fn begun(&self) -> BegunSlots {
        let mut begun = self.rollout.slots.clone();
        for (&slot, &progress) in &self.seen {
            begun.set(slot, progress);
        }
        begun
    }

    pub fn total(&self) -> usize {
        self.tally.begun + self.known.unbegun.outdated.len()
    }

    /// How many outdated slots are left out for now.
    pub fn left_out(&self) -> usize {
        self.known.unbegun.left_out.len()
    }

    /// The slots of which a share may fail: as long as there are only canaries, those.
    pub fn judged(&self) -> usize {
        self.canaries.map_or(self.total(), |canaries| canaries.clamp(1, self.total().max(1)))
    }

    pub fn counts(&self) -> RolloutCounts {
        let count = |number| u32::try_from(number).unwrap_or(u32::MAX);
        RolloutCounts { total: count(self.total()), done: count(self.done()), failed: count(self.failures()) }
    }

    pub fn failures(&self) -> usize {
        self.tally.failed
    }

    pub fn done(&self) -> usize {
        self.tally.done
    }

    /// Whether all slots that were begun are done.
    fn is_at_rest(&self) -> bool {
        self.tally.done == self.tally.begun
    }

    /// Whether every slot is done. Of a service without tasks the first ones show whether the new spec works.
    pub fn is_finished(&self, state: &State) -> bool {
        self.known.unbegun.outdated.is_empty() && self.is_at_rest() && !awaits_tasks(state, self.service)
    }

    /// Whether the canaries are done, and the other slots wait for a person.
    pub fn awaits_promotion(&self) -> bool {
        let all_begun = self.canaries.is_some_and(|canaries| self.tally.begun >= canaries);
        all_begun && !self.known.unbegun.outdated.is_empty() && self.is_at_rest()
    }

    /// Returns a slot whose node is still preparing its preflight task.
    pub fn pulling(&self, state: &State) -> Option<SlotKey> {
        let mut tasks = self.known.under_way.preflights.values().filter_map(|&id| state.task(id));
        tasks.find(|task| preflight::is_pulling(state, task)).map(|task| task.slot)
    }

    /// Replaces the next batch of outdated slots, or records what their replacements are waiting for.
    pub fn begin_slots(
        &mut self,
        state: &State,
        liveness: &Liveness,
        ids: &mut dyn IdSource,
        decision: &mut Decision,
    ) {
        if self.pulling(state).is_some() {
            return;
        }
        let (service, now) = (self.service, self.moment.now);
        let batch = self.next_batch(state, decision);
        let stopping = batch.iter().filter(|next| next.order == RolloutOrder::StopFirst).map(Candidate::slot);
        let checked = stopping.filter(|slot| preflight::applies(state, service, self.config, slot)).collect();
        let mut obstacles = preflight::check(state, service, checked, now, liveness);
        if obstacles.values().any(|obstacle| matches!(obstacle, Obstacle::Placement(_))) {
            decision.lacking.insert(service.id);
            liveness.gathers_until(state, now).into_iter().for_each(|at| decision.wake(at));
        }
        for next in batch {
            let key = next.key;
            let present: Option<&Task> =
                self.known.under_way.preflights.get(&key).and_then(|&id| state.task(id)).map(AsRef::as_ref);
            let progress = if let Some(obstacle) = obstacles.remove(&key) {
                let (changes, progress) =
                    preflight::record(state, service, (key, present), obstacle, now, ids);
                decision.propose(unchanged(service), changes);
                progress
            } else {
                let (mut changes, progress) = slot::begin(state, service, &next.slot(), next.order, now, ids);
                if let Some(task) = present {
                    changes.insert(0, Change::DeleteTask(task.id));
                }
                decision.propose(next.spared.into_iter().chain(unchanged(service)), changes);
                Some(progress)
            };
            if progress.is_some() {
                self.known.unbegun.forget(key);
                self.note(key, progress);
            }
        }
    }

    /// Selects the slots in preflight, and as many outdated ones as the parallelism and the disruption budget allow.
    fn next_batch<'s>(&self, state: &'s State, decision: &mut Decision) -> Vec<Candidate<'s>> {
        let service = self.service;
        let (mut batch, mut budget, mut place) = (Vec::new(), None::<Budget>, None);
        for (&slot, &task) in &self.known.under_way.preflights {
            if let Some(next) = self.admit(state, slot, &mut budget, decision) {
                batch.push(next);
            } else {
                let withdrawn = Change::SetRolloutSlot { service: service.id, slot, progress: None };
                decision.propose(unchanged(service), [withdrawn, Change::DeleteTask(task)]);
            }
        }
        let room = match self.config.parallelism {
            0 => usize::MAX,
            parallelism if error_rates::holds_batches(self, decision) => {
                (parallelism as usize).saturating_sub(self.tally.begun)
            }
            parallelism => (parallelism as usize).saturating_sub(self.known.under_way.busy()),
        };
        let canaries = self.canaries.map(|canaries| canaries.saturating_sub(self.tally.begun));
        let size = canaries.map_or(room, |canaries| canaries.min(room)).saturating_add(batch.len());
        let stops_first = self.config.order == RolloutOrder::StopFirst;
        while batch.len() < size {
            // Once the budget is used up, serving slots can be skipped.
            let is_used_up = stops_first && budget.as_ref().is_some_and(Budget::is_used_up);
            place = self.known.unbegun.next(place, is_used_up);
            let Some((_, key)) = place else { break };
            batch.extend(self.admit(state, key, &mut budget, decision));
        }
        batch
    }

    /// Charges a slot to the disruption budget. Returns `None` if its task has to stay for now.
    fn admit<'s>(
        &self,
        state: &'s State,
        key: SlotKey,
        budget: &mut Option<Budget>,
        decision: &mut Decision,
    ) -> Option<Candidate<'s>> {
        let service = self.service;
        let tasks = tasks_in(state, service, key);
        let slot = SlotTasks { key, tasks: &tasks };
        if is_bound(state, service, &slot)
            || awaits_owner(state, service, key)
            || !can_begin(state, service, &slot)
        {
            return None;
        }
        // A lost task that was kept would return with the old spec after the rollout.
        let may_stay_pending =
            self.rollout.unplaced.is_some() && unplaced::pending_task(state, &slot).is_some();
        let order = if may_stay_pending {
            RolloutOrder::StopFirst
        } else {
            order_in(state, service, key, self.config.order)
        };
        let Some(spared) =
            budget.get_or_insert_with(|| Budget::of(state, service)).grant(state, &slot, order)
        else {
            // The fallback to stop-first ends when any node has the host ports free.
            decision.lacking.extend((order != self.config.order).then_some(service.id));
            return None;
        };
        Some(Candidate { key, tasks, order, spared })
    }

    /// Since when the slots that are left wait for the service's disruption budget, if they do: it leaves none to take
    /// down, and nothing is under way that would change that.
    pub fn stuck_since(&self, state: &State) -> Option<Timestamp> {
        let &(_, first) = self.known.unbegun.outdated.first()?;
        if !self.is_at_rest() || self.known.under_way.busy() > 0 || self.awaits_promotion() {
            return None;
        }
        let tasks = tasks_in(state, self.service, first);
        let is_kept_up = is_available(state, &SlotTasks { key: first, tasks: &tasks })
            && order_in(state, self.service, first, self.config.order) == RolloutOrder::StopFirst;
        let is_stuck = is_kept_up && Budget::of(state, self.service).is_used_up();
        is_stuck.then(|| self.rollout.stuck_since.unwrap_or(self.moment.now))
    }

    /// When the rollout is given up for that.
    pub fn gives_up_at(&self, state: &State) -> Option<Timestamp> {
        late_at(self.config, self.stuck_since(state)?, self.moment)
    }

    /// Asks to be woken when a slot has been watched for long enough, or a delay is over.
    pub fn ask_to_be_woken(&self, state: &State, decision: &mut Decision) {
        let times = self.gives_up_at(state).into_iter().chain(self.known.under_way.next_at());
        times.for_each(|at| decision.wake(at));
    }
}

/// Whether a service has no task and is to get some: one that is idle does as it is updated.
fn awaits_tasks(state: &State, service: &Service) -> bool {
    let replicas = scaled_by(state, service).replicas();
    let is_to_have_some = service.spec.idle().is_some() || replicas.is_some_and(|wanted| wanted > 0);
    let is_given_up = !service.restarts.is_empty();
    is_to_have_some && !is_given_up && !state.tasks_of(service.id).any(|task| is_live(task))
}

fn tasks_in<'a>(state: &'a State, service: &Service, slot: SlotKey) -> Vec<&'a Task> {
    state.tasks_in(service.id, slot).map(AsRef::as_ref).collect()
}

/// Whether the slot's task has to stay: the next one could only go to the same node, because of its data, and that takes no
/// tasks now.
fn is_bound(state: &State, service: &Service, slot: &SlotTasks<'_>) -> bool {
    let is_closed = |home| state.node(home).is_some_and(|node| node.spec.availability == Availability::Pause);
    state.homes_of(&service.spec, slot.key).any(|(_, home)| is_closed(home)) && is_available(state, slot)
}

/// Whether the slot's task may be replaced: a global one is not stopped while its node would not take the new one.
pub(super) fn can_begin(state: &State, service: &Service, slot: &SlotTasks<'_>) -> bool {
    match slot.key {
        SlotKey::Node(node) if service.spec.task.follows.is_some() => !state.is_away(node),
        SlotKey::Replica(_) => true,
        SlotKey::Node(node) => state.node(node).is_some_and(|node| global::takes(node, &service.spec)),
    }
}

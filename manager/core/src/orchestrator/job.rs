//! Jobs: tasks that are to complete, each in a slot of its own, some of them at a time.
//!
//! A run begins when the service is created, and anew with each update, or at the times of its schedule ([`crate::cron`]); tasks
//! of earlier runs are stopped, and the last ones of each slot kept with their output, as those of any service are. A task that
//! completes stays as the record of that. One that ends otherwise is replaced in its slot after the restart policy's back-off,
//! where `any` means the same as `on-failure`; one that must leave its node, or loses it (see `failover`), is replaced without
//! counting as a failure. A run ends
//!
//! - with success, when every slot has completed;
//! - as failed, at its deadline, beyond its back-off limit, or when no slot is left that the policy lets go on.
//!
//! What still runs then is stopped, and after its time to live the service is removed. The run of a global job has a slot on
//! each node that fits, also on those that join after it has ended with success.

use super::{
    failover, global, must_leave, new_task,
    restart::{Verdict, judge, starts_at},
};
use crate::{
    Decision,
    decision::unchanged,
    moment::Moment,
    queries::slots::{self, SlotTasks, Slots},
    scope::Scope,
    state::{
        Change, NewRun, NewTask, State,
        derived::{
            services::run_spec,
            tasks::{holds_node, is_live, is_lost},
        },
    },
};
use proto::model::{
    DesiredState, GivenUp, IdSource, ImageWatch, JobEnd, JobRun, PreviousSpec, RestartCondition,
    RestartHistory, RestartPolicy, Service, ServiceMode, SlotKey, Task, TaskState, Timestamp,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

/// How long a one-off job waits for a node. Only a node notices that the job's client is gone.
const ONE_OFF_PLACEMENT_TIMEOUT: Duration = Duration::from_secs(60);

/// How long a run of a job waits for the registry.
pub(crate) const REGISTRY_TIMEOUT: Duration = Duration::from_secs(30);

/// A service as it is after a person asked for something: a job runs anew, whatever else is different.
pub fn begin(service: Service, now: Timestamp) -> Service {
    if !service.spec.mode.is_job() {
        return service;
    }
    let NewRun { task_version, run } = next_run(&service, now);
    Service { task_version, rollout: None, restarts: BTreeMap::new(), job: Some(run), ..service }
}

/// The run after the present one. If the job follows its image, the registry is asked for it first.
pub(crate) fn next_run(service: &Service, now: Timestamp) -> NewRun {
    let awaits_image = service.spec.image_updates.is_some();
    let run = JobRun { awaits_image, ..JobRun::begin(service.job.as_ref(), now) };
    NewRun { task_version: next_version(service), run }
}

/// A task version that no task had.
pub(crate) fn next_version(service: &Service) -> u64 {
    let previous = service.previous.iter().map(|before| before.task_version);
    let known = service.revisions.iter().map(|revision| revision.task_version).chain(previous);
    known.fold(service.version.max(service.task_version), u64::max) + 1
}

/// Moves the runs of all jobs on.
pub(crate) fn decide(state: &State, scope: &Scope, moment: Moment, ids: &mut dyn IdSource) -> Decision {
    let mut decision = Decision::default();
    for service in scope.services(state).filter(|service| !service.removing && service.spec.mode.is_job()) {
        decision.turn_to(service.id);
        let as_begun = |run: &PreviousSpec| Service { spec: run.spec.clone(), ..Service::clone(service) };
        let as_begun = run_spec(service).map(as_begun);
        let service = as_begun.as_ref().unwrap_or(service);
        let Some(run) = &service.job else { continue };
        let slots = Slots::of(state, service.id);
        leave_earlier(state, service, &slots, &mut decision);
        global::forget(state, service, |_| true, &mut decision);
        if run.awaits_image {
            await_image(service, run, moment, &mut decision);
            continue;
        }
        // With a schedule, nodes that join later wait for the next run.
        let is_open = service.spec.mode == ServiceMode::GlobalJob && service.spec.schedule.is_none();
        let goes_on = |end: &JobEnd| end.failure.is_none() && is_open;
        match &run.end {
            Some(end) if !goes_on(end) => stop_rest(service, &slots, &mut decision),
            _ => Run { state, service, run, moment }.carry_on(&slots, ids, &mut decision),
        }
        if let (Some(end), Some(ttl)) = (&run.end, service.spec.job.ttl) {
            outlive(service, moment.due(end.at + ttl, ttl), moment.now, &mut decision);
        }
    }
    decision
}

/// Stops the tasks of earlier runs, so that they are history, and removes those of slots that there are no more.
fn leave_earlier(state: &State, service: &Service, slots: &Slots<'_>, decision: &mut Decision) {
    let total = if let ServiceMode::ReplicatedJob { total, .. } = service.spec.mode { total } else { 0 };
    for task in slots.iter().flat_map(|slot| slot.tasks) {
        let is_earlier = task.task_version != service.task_version;
        let is_gone = match task.slot {
            SlotKey::Node(node) => state.node(node).is_none(),
            SlotKey::Replica(number) => is_earlier && number >= total,
        };
        let desired = match is_gone {
            true => DesiredState::Remove,
            false if is_earlier => DesiredState::Shutdown,
            false => continue,
        };
        if task.desired < desired {
            decision.propose(unchanged(service), [Change::SetDesired { task: task.id, desired }]);
        }
    }
}

/// Has a run begin with the image that was known if the registry takes too long.
fn await_image(service: &Service, run: &JobRun, moment: Moment, decision: &mut Decision) {
    let patience = REGISTRY_TIMEOUT;
    let until = moment.due(run.started_at + patience, patience);
    if until > moment.now {
        return decision.wake(until);
    }
    let reason = format!("the registry did not respond within {patience:?}");
    decision.propose(unchanged(service), begin_run(service, run, Some(&reason)));
}

fn stop_rest(service: &Service, slots: &Slots<'_>, decision: &mut Decision) {
    for task in slots.iter().flat_map(|slot| slot.live()).filter(|task| !task.status.state.is_terminal()) {
        decision.propose(unchanged(service), [stop(task)]);
    }
}

/// Removes the service once its time has come, as a person would.
fn outlive(service: &Service, at: Timestamp, now: Timestamp, decision: &mut Decision) {
    if at > now {
        return decision.wake(at);
    }
    let removed = Service { removing: true, rollout: None, updated_at: now, ..service.clone() };
    decision.propose(unchanged(service), [Change::PutService(Box::new(removed))]);
}

fn stop(task: &Task) -> Change {
    Change::SetDesired { task: task.id, desired: DesiredState::Shutdown }
}

/// A run that goes on.
struct Run<'a> {
    state: &'a State,
    service: &'a Service,
    run: &'a JobRun,
    moment: Moment,
}

/// How a slot stands.
enum Stand<'a> {
    Completed,
    /// It has a task that is under way.
    Active,
    /// It has one that ended before the time it was to be started at, which is waited for.
    Held(Timestamp),
    /// Its task's node is lost, or has to be left.
    Lost(&'a Task),
    /// Its task ended without completing.
    Failed(&'a Task),
    /// The policy allows no further task.
    GivenUp,
    Empty,
}

impl Run<'_> {
    fn carry_on(&self, slots: &Slots<'_>, ids: &mut dyn IdSource, decision: &mut Decision) {
        let by_key: BTreeMap<SlotKey, SlotTasks<'_>> = slots.iter().map(|slot| (slot.key, slot)).collect();
        let wanted = self.wanted();
        self.leave_others(&by_key, &wanted, decision);
        self.leave_completed(&by_key, decision);
        let (mut completed, mut active) = (0, 0);
        let mut run = self.run.clone();
        let mut waiting: Vec<(SlotKey, Timestamp)> = Vec::new();
        let mut empty: Vec<(SlotKey, Timestamp)> = Vec::new();
        for &key in &wanted {
            match by_key.get(&key).map_or_else(|| self.without_task(key), |slot| self.stand(slot)) {
                Stand::Completed => completed += 1,
                Stand::Active => active += 1,
                Stand::Held(until) => {
                    active += 1;
                    decision.wake(until);
                }
                Stand::Lost(task) => {
                    decision.propose(unchanged(self.service), [stop(task)]);
                    waiting.push((key, self.moment.now));
                }
                Stand::Failed(task) => {
                    run.failures = run.failures.saturating_add(1);
                    let at = self.fail(key, task, &run, decision);
                    waiting.extend(at.map(|at| (key, at)));
                }
                Stand::GivenUp => {}
                Stand::Empty => empty.push((key, self.moment.now)),
            }
        }
        waiting.append(&mut empty);
        let is_complete = completed == wanted.len() && (!wanted.is_empty() || !self.is_global());
        let is_stuck = active == 0 && waiting.is_empty() && !is_complete && !wanted.is_empty();
        match self.end(&run, is_complete, is_stuck, decision) {
            Some(end) if self.run.end.is_none() => {
                let run = JobRun { end: Some(end), ..run };
                let change = Change::SetJobRun { service: self.service.id, run };
                decision.propose(unchanged(self.service), [change]);
            }
            _ => {
                let room = self.max_concurrent().saturating_sub(active);
                for (key, at) in waiting.into_iter().take(room) {
                    let task = self.task(key, by_key.get(&key), at, ids);
                    decision.propose(unchanged(self.service), [Change::CreateTask(task)]);
                }
            }
        }
    }

    fn is_global(&self) -> bool {
        self.service.spec.mode == ServiceMode::GlobalJob
    }

    /// The slots that are to complete.
    fn wanted(&self) -> BTreeSet<SlotKey> {
        match self.service.spec.mode {
            ServiceMode::ReplicatedJob { total, .. } => (0..total).map(SlotKey::Replica).collect(),
            _ => {
                let fits = |node: &&std::sync::Arc<proto::model::Node>| global::accepts(node, self.service);
                self.state.nodes().filter(fits).map(|node| SlotKey::Node(node.id)).collect()
            }
        }
    }

    fn max_concurrent(&self) -> usize {
        match self.service.spec.mode {
            ServiceMode::ReplicatedJob { max_concurrent, .. } => max_concurrent as usize,
            _ => usize::MAX,
        }
    }

    /// Stops tasks on nodes that a global job has to leave, and those that failed on nodes that take none now: each gets a
    /// new one when it does again.
    fn leave_others(
        &self,
        by_key: &BTreeMap<SlotKey, SlotTasks<'_>>,
        wanted: &BTreeSet<SlotKey>,
        decision: &mut Decision,
    ) {
        for slot in by_key.iter().filter(|(key, _)| !wanted.contains(key)).map(|(_, slot)| slot) {
            match self.stand(slot) {
                Stand::Lost(task) | Stand::Failed(task) => {
                    decision.propose(unchanged(self.service), [stop(task)]);
                }
                Stand::Held(until) => decision.wake(until),
                Stand::Completed | Stand::Active | Stand::GivenUp | Stand::Empty => {}
            }
        }
    }

    /// Stops what still runs in slots that have completed: a node that was lost may come back with a task that had, while
    /// another one has taken its place.
    fn leave_completed(&self, by_key: &BTreeMap<SlotKey, SlotTasks<'_>>, decision: &mut Decision) {
        let completed = by_key.values().filter(|slot| matches!(self.stand(slot), Stand::Completed));
        for task in completed.flat_map(SlotTasks::live).filter(|task| !task.status.state.is_terminal()) {
            decision.propose(unchanged(self.service), [stop(task)]);
        }
    }

    fn stand<'a>(&self, slot: &SlotTasks<'a>) -> Stand<'a> {
        let of_run = |task: &&&Task| task.task_version == self.service.task_version;
        let mut tasks = slot.tasks.iter().filter(of_run);
        if tasks.any(|task| task.status.state == TaskState::Complete) {
            return Stand::Completed;
        }
        let live = slot.live().filter(|task| task.task_version == self.service.task_version);
        let Some(task) = live.max_by_key(|task| slots::age(task)) else { return self.without_task(slot.key) };
        match task.status.state {
            TaskState::Orphaned => Stand::Lost(task),
            _ if failover::has_died_with_node(self.state, task, self.moment) => Stand::Lost(task),
            ended if ended.is_terminal() => {
                match starts_at(self.service, task, self.moment).filter(|&at| at > self.moment.now) {
                    Some(until) => Stand::Held(until),
                    None => Stand::Failed(task),
                }
            }
            _ if failover::is_kept(self.state, slot, task) => Stand::Active,
            _ if is_lost(self.state, task) || must_leave(self.state, task) => Stand::Lost(task),
            _ => Stand::Active,
        }
    }

    fn without_task(&self, key: SlotKey) -> Stand<'static> {
        if slots::is_given_up(self.service, key) { Stand::GivenUp } else { Stand::Empty }
    }

    /// Stops a task that failed, and says when the next one may be started; `None` if there is none.
    fn fail(&self, key: SlotKey, task: &Task, run: &JobRun, decision: &mut Decision) -> Option<Timestamp> {
        let condition = match self.service.spec.task.restart.condition {
            RestartCondition::None => RestartCondition::None,
            RestartCondition::OnFailure | RestartCondition::Any => RestartCondition::OnFailure,
        };
        let policy = RestartPolicy { condition, ..self.service.spec.task.restart.clone() };
        let before = self.service.restarts.get(&key).cloned().unwrap_or_default();
        let (at, history) = match judge(&policy, &before, task, self.moment.now) {
            Verdict::Restart { at, history } => (Some(at), history),
            Verdict::GiveUp { reason } => {
                let given_up = GivenUp { task: task.id, task_version: task.task_version, reason };
                (None, RestartHistory { given_up: Some(given_up), ..before })
            }
        };
        let service = self.service.id;
        let history = Change::SetRestarts { service, slot: key, history: Some(history) };
        let run = Change::SetJobRun { service, run: run.clone() };
        decision.propose(unchanged(self.service), [stop(task), history, run]);
        at
    }

    /// How the run ends, if it does now; otherwise sees to it that its deadline is not missed.
    fn end(
        &self,
        run: &JobRun,
        is_complete: bool,
        is_stuck: bool,
        decision: &mut Decision,
    ) -> Option<JobEnd> {
        let config = self.service.spec.job;
        let is_unplaced = self.service.spec.is_one_off()
            && !self.state.tasks_of(self.service.id).any(|task| is_live(task) && task.node.is_some());
        let limit = if is_unplaced { Some(ONE_OFF_PLACEMENT_TIMEOUT) } else { config.deadline };
        let deadline = limit.map(|span| (span, self.moment.due(run.started_at + span, span)));
        let is_beyond = config.backoff_limit.is_some_and(|limit| run.failures > limit);
        let failure = match deadline {
            _ if is_complete => None,
            _ if is_beyond => Some(format!("{} tasks failed, which exceeds the backoff limit", run.failures)),
            Some((span, at)) if at <= self.moment.now => Some(format!("it did not complete within {span:?}")),
            _ if is_stuck => Some("the restart policy allows no more restarts".to_owned()),
            Some((_, at)) => {
                decision.wake(at);
                return None;
            }
            None => return None,
        };
        Some(JobEnd { at: self.moment.now, failure })
    }

    fn task(
        &self,
        key: SlotKey,
        slot: Option<&SlotTasks<'_>>,
        at: Timestamp,
        ids: &mut dyn IdSource,
    ) -> NewTask {
        let waits = slot.is_some_and(|slot| slot.tasks.iter().any(|task| holds_node(task)));
        let start_after = Some(at).filter(|&at| at > self.moment.now);
        // It is started by the handover.
        let desired =
            if waits || start_after.is_some() { DesiredState::Ready } else { DesiredState::Running };
        NewTask { start_after, ..new_task(self.service, key, desired, self.moment.now, ids) }
    }
}

/// Has a run of a job begin that waits for the registry. If that did not tell of the image, people are told why.
pub(crate) fn begin_run(service: &Service, run: &JobRun, unknown: Option<&str>) -> Vec<Change> {
    let begun = JobRun { awaits_image: false, ..run.clone() };
    let told = unknown.map(|reason| {
        let waits = Some(format!("{reason}: run {} uses the last known image", run.iteration));
        let watch = ImageWatch { waits, ..service.image_watch.as_deref().cloned().unwrap_or_default() };
        Change::SetImageWatch { service: service.id, watch: Box::new(watch) }
    });
    [Change::SetJobRun { service: service.id, run: begun }].into_iter().chain(told).collect()
}

#[cfg(test)]
#[path = "job_tests.rs"]
mod tests;

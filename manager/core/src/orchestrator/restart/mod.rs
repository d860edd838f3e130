//! Restart: what follows when a task has ended, or its node is lost.
//!
//! A task that ended is replaced as its service's restart policy says, after a delay that grows with
//! each failure in a row (`policy`). The history this rests on, and the decision that a slot gets no
//! further task, are kept in the service, so that a new leader goes on where the last one was.
//! A lost task that `failover` does not keep is replaced at once, which does not count as a restart. One whose
//! health check has failed counts as ended, unless it is spared (`unhealthy`).
//!
//! Where a task that serves would have to be stopped along with it, such as one that its ended successor was to replace, the
//! service's disruption budget (`queries::budget`) is asked, and nothing is done until that allows it.

mod policy;
mod unhealthy;

pub(crate) use policy::ran_for;
pub(super) use policy::{Verdict, judge};

use super::{failover, global, must_leave, order_in, replace, start_order};
use crate::{
    Decision,
    decision::unchanged,
    moment::Moment,
    queries::{
        budget::Budget,
        followers::by_owner,
        replication::was_killed_on_device,
        slots::{SlotTasks, age},
    },
    scope::Scope,
    state::{
        Change, NewTask, State,
        derived::{services::slot_spec, tasks::is_lost},
    },
};
use proto::model::{
    DesiredState, GivenUp, IdSource, RestartHistory, RolloutOrder, RolloutState, Service, SlotKey, Task,
    TaskState, Timestamp, restart_backoff::delay_after,
};

/// Replaces the tasks that ended or were lost.
pub(crate) fn decide(state: &State, scope: &Scope, moment: Moment, ids: &mut dyn IdSource) -> Decision {
    let mut decision = Decision::default();
    let is_running = |service: &&std::sync::Arc<Service>| !service.removing && !service.spec.mode.is_job();
    for service in scope.services(state).filter(is_running) {
        let mut budget = None;
        for slot in scope.slots(state, service.id).iter() {
            decision.turn_to_slot(service.id, slot.key);
            // A global task is not replaced on a node that takes no tasks.
            let is_follower = service.spec.task.follows.is_some();
            let in_place = match slot.key {
                _ if is_follower => true,
                SlotKey::Replica(_) => true,
                SlotKey::Node(node) => {
                    state.node(node).is_some_and(|node| global::may_fill(state, node, service))
                }
            };
            if !in_place {
                continue;
            }
            match held_until(state, service, &slot, moment) {
                Some(at) => decision.wake(at),
                None if is_follower => {
                    for tasks in &by_owner(&slot) {
                        let slot = SlotTasks { key: slot.key, tasks };
                        settle(state, service, &slot, &mut budget, moment.now, ids, &mut decision);
                    }
                }
                None => settle(state, service, &slot, &mut budget, moment.now, ids, &mut decision),
            }
        }
    }
    decision
}

/// What happened to a task.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Fate {
    Fine,
    Ended,
    Lost,
}

fn fate(state: &State, task: &Task) -> Fate {
    match task.status.state {
        TaskState::Orphaned => Fate::Lost,
        ended if ended.is_terminal() => Fate::Ended,
        _ if is_lost(state, task) => Fate::Lost,
        _ if task.status.is_unhealthy() => Fate::Ended,
        _ => Fate::Fine,
    }
}

/// Until when nothing is done about a task that could not even be prepared: it ended before it was to
/// be started, and one made in its place now would end as soon.
fn held_until(state: &State, service: &Service, slot: &SlotTasks<'_>, moment: Moment) -> Option<Timestamp> {
    let ended = slot.live().filter(|task| fate(state, task) == Fate::Ended && !is_rolled_back(service, task));
    ended.filter_map(|task| starts_at(service, task, moment)).filter(|&at| at > moment.now).max()
}

/// Whether a rollback is replacing the task's spec. Its failure is then no reason to delay a task of the restored spec.
fn is_rolled_back(service: &Service, task: &Task) -> bool {
    task.task_version != service.task_version
        && service.rollout.as_ref().is_some_and(|rollout| rollout.state == RolloutState::RollingBack)
}

/// When a task may be started that has to wait for that.
pub(super) fn starts_at(service: &Service, task: &Task, moment: Moment) -> Option<Timestamp> {
    let failures = service.restarts.get(&task.slot).map_or(0, |history| history.streak.saturating_sub(1));
    let delay = delay_after(service.spec.task.restart.delay, failures);
    task.start_after.map(|at| moment.due(at, delay))
}

fn settle(
    state: &State,
    service: &Service,
    slot: &SlotTasks<'_>,
    budget: &mut Option<Budget>,
    now: Timestamp,
    ids: &mut dyn IdSource,
    decision: &mut Decision,
) {
    let is_spared = |task: &Task| !is_lost(state, task) && unhealthy::is_spared(state, service, task);
    if slot.live().any(is_spared) {
        decision.wait(service.id, slot.key);
    }
    let over = |task: &&Task| {
        fate(state, task) != Fate::Fine && !failover::is_kept(state, slot, task) && !is_spared(task)
    };
    let stop = |task: &Task| Change::SetDesired { task: task.id, desired: DesiredState::Shutdown };
    // Of two tasks of which one replaces the other, the newer one decides.
    let newest_over = slot.live().filter(over).max_by_key(|task| age(task));
    let Some(task) = newest_over else { return };
    let survivors: Vec<&Task> = slot.live().filter(|task| !over(task)).collect();
    let (_, wanted) = slot_spec(service, slot.key);
    let is_heir = |task: &Task| task.task_version == wanted && !must_leave(state, task);
    if survivors.iter().any(|task| is_heir(task)) {
        // A replacement is there already.
        let stopped: Vec<Change> = slot.live().filter(over).map(stop).collect();
        return decision.propose(unchanged(service), stopped);
    }
    // A task that is out of date or has to move keeps the slot while its successor is tried again, as
    // long as the two may run at once: the spec may have changed since the first try.
    let order = if survivors.is_empty() {
        RolloutOrder::StopFirst
    } else {
        order_in(state, service, slot.key, order_of(service))
    };
    let before = service.restarts.get(&slot.key).cloned().unwrap_or_default();
    let verdict = match fate(state, task) {
        // Its history stays as it is.
        Fate::Lost => Verdict::Restart { at: now, history: before.clone() },
        Fate::Ended | Fate::Fine => judge(&service.spec.task.restart, &before, task, now),
    };
    // A node that gives up a replicated device kills its tasks. Like the loss of a node, that must not end the slot.
    let verdict = match verdict {
        Verdict::GiveUp { .. } if was_killed_on_device(state, task) => {
            Verdict::Restart { at: now + service.spec.task.restart.delay, history: before.clone() }
        }
        verdict => verdict,
    };
    let leaves = survivors.iter().any(|task| must_leave(state, task));
    let as_if = match &verdict {
        Verdict::Restart { .. } => order,
        Verdict::GiveUp { .. } if leaves => RolloutOrder::StopFirst,
        Verdict::GiveUp { .. } => RolloutOrder::StartFirst,
    };
    let budget = budget.get_or_insert_with(|| Budget::of(state, service));
    let Some(serving) = budget.grant(state, slot, as_if) else {
        // The fallback to stop-first ends when any node has the host ports free.
        decision.lacking.extend((order != order_of(service)).then_some(service.id));
        return decision.wait(service.id, slot.key);
    };
    let changes = match verdict {
        Verdict::Restart { at, history } => {
            let (mut changes, new) = replace(state, service, slot, order, now, ids);
            changes.extend(set_history(service, slot.key, history));
            // It is prepared during the delay, and started by the handover.
            let new = if fate(state, task) == Fate::Lost || is_rolled_back(service, task) {
                new
            } else if at > now {
                NewTask { start_after: Some(at), desired: DesiredState::Ready, ..new }
            } else {
                start_order::defer(state, service, new)
            };
            changes.push(Change::CreateTask(new));
            changes
        }
        Verdict::GiveUp { reason } => {
            // Nor is there another successor for a task that has to move: it is stopped as well.
            let stopped = slot.live().filter(|task| over(task) || must_leave(state, task));
            let mut changes: Vec<Change> = stopped.map(stop).collect();
            if survivors.iter().all(|task| must_leave(state, task)) {
                let given_up = GivenUp { task: task.id, task_version: task.task_version, reason };
                let history = RestartHistory { given_up: Some(given_up), ..before };
                changes.extend(set_history(service, slot.key, history));
            }
            changes
        }
    };
    decision.propose(serving.into_iter().chain(unchanged(service)), changes);
}

/// Which task of a slot acts first, as the rollout in progress or else the update policy has it.
fn order_of(service: &Service) -> RolloutOrder {
    match service.rollout.as_ref().map(|rollout| rollout.state) {
        Some(RolloutState::RollingBack | RolloutState::RollbackPaused) => service.spec.rollback.order,
        _ => service.spec.update.order,
    }
}

/// Records a slot's history, if it is not what is known already. An empty one need not be kept.
fn set_history(service: &Service, slot: SlotKey, history: RestartHistory) -> Option<Change> {
    let history = Some(history).filter(|history| *history != RestartHistory::default());
    let is_known = history.as_ref() == service.restarts.get(&slot);
    let change = Change::SetRestarts { service: service.id, slot, history };
    (!is_known).then_some(change)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        queries::contacts::Liveness,
        testing::{BROKEN_IMAGE, MISSING_IMAGE, ServiceBuilder, TestHarness, node, service},
    };
    use proto::model::{FailureAction, RestartCondition, RestartPolicy, RolloutConfig, ServiceId};
    use std::time::Duration;

    fn harness(service: ServiceBuilder) -> (TestHarness, ServiceId) {
        let mut harness = TestHarness::new();
        harness.add(node(1));
        harness.add(node(2));
        let web = harness.create(service);
        harness.settle();
        (harness, web)
    }

    fn history(harness: &TestHarness, service: ServiceId) -> RestartHistory {
        harness.service(service).restarts.get(&SlotKey::Replica(1)).cloned().unwrap_or_default()
    }

    #[test]
    fn a_task_that_failed_is_replaced_in_its_slot_after_the_delay() {
        let (mut harness, web) = harness(service("web"));
        harness.fail_one(web);
        harness.pass();
        let new = harness.live(web)[0].clone();
        assert_eq!((new.slot, new.desired), (SlotKey::Replica(1), DesiredState::Ready));
        assert_eq!(new.start_after, Some(harness.now + Duration::from_secs(5)));
        assert_eq!(harness.settle(), Duration::from_secs(5));
        assert_eq!(harness.live(web)[0].status.state, TaskState::Running);
        assert_eq!(harness.live(web)[0].id, new.id);
    }

    #[test]
    fn a_crash_loop_slows_down() {
        let (mut harness, web) = harness(service("web").replicas(0).image(BROKEN_IMAGE));
        harness.scale(web, 1);
        harness.run_for(Duration::from_secs(600));
        // After 0, 5, 15, 35, 75, 155 and 315 s; the next one would be after 615 s.
        assert_eq!(history(&harness, web).streak, 7);
    }

    #[test]
    fn a_task_that_can_not_be_prepared_is_not_tried_again_before_its_time() {
        let (mut harness, web) = harness(service("web").replicas(0).image(MISSING_IMAGE));
        harness.scale(web, 1);
        harness.run_for(Duration::from_secs(600));
        assert_eq!(history(&harness, web).streak, 7);
    }

    #[test]
    fn a_slot_that_is_given_up_stays_empty_and_says_why() {
        let policy = |policy: &mut RestartPolicy| policy.condition = RestartCondition::OnFailure;
        let (mut harness, web) = harness(service("web").restart(policy));
        let task = harness.live(web)[0].clone();
        harness.report(&task, TaskState::Complete);
        harness.settle();
        assert_eq!((harness.tasks(web).len(), harness.live(web).len()), (1, 0));
        let given_up = history(&harness, web).given_up.unwrap();
        assert_eq!(
            (given_up.task, given_up.reason.as_str()),
            (task.id, "it completed, and the restart condition is on-failure")
        );
    }

    #[test]
    fn a_completed_replica_outlasts_its_node_and_runs_again_only_in_an_update() {
        let (mut harness, id) =
            harness(service("migrate").restart(|it| it.condition = RestartCondition::OnFailure));
        let completed = |harness: &TestHarness| {
            harness.tasks(id).iter().filter(|task| harness.service(id).is_completed_by(task)).count()
        };
        let task = harness.live(id)[0].clone();
        harness.report(&task, TaskState::Complete);
        assert_eq!(completed(&harness), 1);
        for disturb in [TestHarness::drain, TestHarness::remove_node] {
            disturb(&mut harness, task.node.unwrap());
            harness.settle();
            assert_eq!((completed(&harness), harness.tasks(id).len()), (1, 1));
        }
        harness.update_image(id, "migrate:2");
        harness.settle();
        assert_eq!((completed(&harness), harness.live(id).len()), (0, 1));
    }

    #[test]
    fn the_number_of_attempts_is_bounded() {
        let (mut harness, web) = harness(service("web").restart(|policy| policy.max_attempts = 2));
        for _ in 0..3 {
            harness.fail_one(web);
            harness.settle();
        }
        assert_eq!((harness.tasks(web).len(), harness.live(web).len()), (3, 0));
    }

    #[test]
    fn an_update_gives_a_slot_another_chance() {
        let (mut harness, web) =
            harness(service("web").restart(|policy| policy.condition = RestartCondition::None));
        harness.fail_one(web);
        harness.settle();
        harness.update_image(web, "app:2");
        harness.settle();
        assert_eq!(harness.live(web)[0].status.state, TaskState::Running);
        assert_eq!(history(&harness, web), RestartHistory::default());
    }

    #[test]
    fn the_tasks_of_a_lost_node_are_replaced_at_once_and_not_counted() {
        let (mut harness, web) = harness(service("web"));
        let lost = harness.live(web)[0].node.unwrap();
        harness.offline.insert(lost);
        let took = harness.settle();
        assert_eq!(took, Duration::from_secs(3));
        let new = harness.live(web)[0].clone();
        assert_eq!((new.status.state, new.node != Some(lost)), (TaskState::Running, true));
        assert_eq!(history(&harness, web), RestartHistory::default());
    }

    #[test]
    fn the_task_before_stays_if_its_successor_is_lost_with_its_node() {
        let (mut harness, web) = harness(service("web").order(RolloutOrder::StartFirst));
        let old = harness.live(web)[0].clone();
        harness
            .edit_node(old.node.unwrap(), |node| node.spec.availability = proto::model::Availability::Pause);
        harness.update_image(web, "app:2");
        harness.pass();
        harness.agents_obey();
        let successor = harness.live(web).into_iter().find(|task| task.id != old.id).unwrap();
        assert_eq!(successor.status.state, TaskState::Running);
        harness.offline.insert(successor.node.unwrap());
        harness.now = harness.now + Duration::from_secs(3);
        harness.pass();
        assert_eq!(harness.state.task(old.id).unwrap().desired, DesiredState::Running);
        assert_eq!(harness.state.task(successor.id).unwrap().desired, DesiredState::Shutdown);
        assert_eq!(harness.live(web).len(), 2);
    }

    #[test]
    fn a_node_that_comes_back_stops_what_was_replaced() {
        let (mut harness, web) = harness(service("web"));
        let lost = harness.live(web)[0].node.unwrap();
        harness.offline.insert(lost);
        harness.settle();
        harness.offline.remove(&lost);
        harness.settle();
        let mut states = harness.states(web);
        states.sort();
        assert_eq!(states, [TaskState::Running, TaskState::Shutdown]);
    }

    #[test]
    fn two_tasks_do_not_share_a_slot_any_more_once_the_old_one_is_to_stop_first() {
        let both_at_once = |config: &mut RolloutConfig| {
            (config.parallelism, config.failure_action) = (0, FailureAction::Continue);
        };
        let (mut harness, web) = harness(
            service("web")
                .replicas(2)
                .order(RolloutOrder::StartFirst)
                .update(both_at_once)
                .restart(|policy| policy.delay = Duration::ZERO),
        );
        harness.update_image(web, BROKEN_IMAGE);
        harness.run_for(Duration::from_secs(1));
        harness.update(web, |spec| {
            spec.task.container.image = "app:2".into();
            (spec.update.parallelism, spec.update.order) = (1, RolloutOrder::StopFirst);
            spec.update.delay = Duration::from_secs(30);
        });
        for _ in 0..90 {
            harness.pass();
            harness.agents_obey();
            let live = harness.live(web);
            let running = live.iter().filter(|task| task.status.state == TaskState::Running);
            assert!(running.count() <= 2, "{live:?}");
            harness.now = harness.now + Duration::from_millis(500);
        }
        assert!(harness.live(web).iter().all(|task| task.spec.task.container.image == "app:2"));
    }

    #[test]
    fn the_delay_survives_a_change_of_leader() {
        let (mut harness, web) = harness(service("web"));
        harness.fail_one(web);
        harness.pass();
        harness.liveness = Liveness { leader_since: harness.now, ..Default::default() };
        harness.now = Timestamp(harness.now.0 + 4_999);
        harness.pass();
        assert_eq!(harness.live(web)[0].desired, DesiredState::Ready);
        harness.now = Timestamp(harness.now.0 + 1);
        harness.pass();
        assert_eq!(harness.live(web)[0].desired, DesiredState::Running);
    }
}

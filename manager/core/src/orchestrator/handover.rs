//! Handover: passes a slot from one task to the next.
//!
//! A replacement that was made with the wish `ready` is started once
//!
//! - its delay is over,
//! - its stack no longer holds it for `depends_on`, if it is a follower, which is assigned at once to reserve its capacity,
//! - no new volume of it is about to be converted for replication,
//! - its dependencies are up, if it is a restart (`start_order`), and
//! - every task before it in the slot has ended, or can't be waited for: its node is gone or down, or
//!   it has not ended [`OLD_TASK_WAIT`] after its grace period. Where both write to the same volume of a node, that node lets
//!   the replacement wait on.
//!
//! Where the replacement starts first, the tasks before it are stopped once it runs, except for a `standby`. One that was to be moved
//! for a better spread stays if its replacement takes longer than the progress deadline of the service's updates.

use super::{must_leave, restart, standby::is_standby, start_order};
use crate::{
    Decision,
    decision::unchanged,
    moment::Moment,
    queries::followers::stop_time,
    queries::{
        budget::{as_seen, serves},
        failover::is_substitute,
        slots::{self, SlotTasks},
    },
    scope::Scope,
    state::{
        Change, State,
        derived::{
            services::{runs_beside, slot_spec},
            tasks::{holds_node, is_live, is_lost, runs},
        },
        invariants::holds::is_fenced,
    },
};
use proto::model::{DesiredState, RolloutConfig, RolloutOrder, Service, Task, Timestamp};
use std::{cell::OnceCell, time::Duration};

/// How long a task may take to end beyond its grace period before its replacement starts anyway.
pub const OLD_TASK_WAIT: Duration = Duration::from_secs(60);

/// Time that a new leader waits for status reports before a task counts as late. After an outage of the managers, all would be.
const NEW_LEADER_GRACE: Duration = Duration::from_secs(60);

/// Returns the time before which a higher layer does not let a task start.
type StartDelay = fn(&State, &Task, Moment) -> Option<Timestamp>;

/// Starts the replacements whose time has come, and stops what they replace.
pub(crate) fn decide(state: &State, scope: &Scope, moment: Moment, delay: StartDelay) -> Decision {
    let mut decision = Decision::default();
    for service in scope.services(state).filter(|service| !service.removing) {
        let dependencies_met_at = OnceCell::new();
        for slot in scope.slots(state, service.id).iter() {
            decision.turn_to_slot(service.id, slot.key);
            start_ready(state, service, &slot, &dependencies_met_at, delay, moment, &mut decision);
            // A follower's tasks end with their owners.
            if slot.tasks.len() > 1 && service.spec.task.follows.is_none() {
                stop_replaced(state, service, &slot, moment, &mut decision);
            }
        }
    }
    decision
}

fn start_ready(
    state: &State,
    service: &Service,
    slot: &SlotTasks<'_>,
    dependencies_met_at: &OnceCell<Option<Timestamp>>,
    delay: StartDelay,
    moment: Moment,
    decision: &mut Decision,
) {
    let is_held_back = |task: &&Task| task.desired == DesiredState::Ready && !task.status.state.is_terminal();
    for task in slot.live().filter(is_held_back) {
        if task.owner.is_some() && state.stacks().any(|stack| stack.waiting.contains(&service.id)) {
            decision.lacking.insert(service.id);
            decision.wait(service.id, slot.key);
            continue;
        }
        // A task that starts beside a running one need not wait for an older one, which may drain for hours.
        let overlaps = task.spec.update.order == RolloutOrder::StartFirst
            && task.owner.is_none()
            && slot.live().any(|other| runs(state, other));
        let predecessors = slot.tasks.iter().filter(|other| other.id != task.id && !overlaps);
        let waits_until = predecessors.filter_map(|other| blocks_until(state, task, other)).max();
        let mut at =
            waits_until.max(restart::starts_at(service, task, moment)).max(delay(state, task, moment));
        if at <= Some(moment.now)
            && let Some(deadline) = start_order::deadline(task, moment)
        {
            let met_at = dependencies_met_at.get_or_init(|| start_order::met_at(state, service, moment));
            at = Some(met_at.map_or(deadline, |at| at.min(deadline)));
            // Changes of other services do not put the slot in scope.
            decision.lacking.insert(service.id);
            decision.wait(service.id, slot.key);
        }
        match at {
            Some(at) if at > moment.now => decision.wake(at),
            _ => {
                let start = Change::SetDesired { task: task.id, desired: DesiredState::Running };
                decision.propose(unchanged(service), [start]);
            }
        }
    }
}

/// Returns until when a task waits for another one of its slot to end; `None` if it does not.
pub(crate) fn blocks_until(state: &State, task: &Task, other: &Task) -> Option<Timestamp> {
    let is_ending =
        !is_live(other) && holds_node(other) && !is_lost(state, other) && !is_fenced(state, other);
    is_ending.then(|| task.created_at + stop_time(state, other).saturating_add(OLD_TASK_WAIT))
}

fn stop_replaced(
    state: &State,
    service: &Service,
    slot: &SlotTasks<'_>,
    moment: Moment,
    decision: &mut Decision,
) {
    let (_, wanted) = slot_spec(service, slot.key);
    let is_current = |task: &Task| task.task_version == wanted;
    // If all have to leave and none is current, one of them is enough until a successor finds a node.
    let is_stranded = || slot.live().all(|task| !is_current(task) && must_leave(state, task));
    let has_taken_over = |task: &&Task| runs(state, task) && (!must_leave(state, task) || is_stranded());
    let heirs = slot.live().filter(has_taken_over);
    // During canary steps, a version that was superseded before it had passed gives way to the one that has.
    let is_stable = |task: &Task| runs_beside(service).is_some_and(|it| it.task_version == task.task_version);
    let Some(heir) = heirs.max_by_key(|task| (is_current(task), is_stable(task), slots::age(task))) else {
        return;
    };
    // One that runs but is out of date, as the next update came before it did, still takes the place
    // of those before it.
    let is_before = |task: &Task| {
        !is_current(task) && (slots::age(task) < slots::age(heir) || is_stable(heir) && !is_stable(task))
    };
    // Nor does one that is not ready, while the other is.
    let is_kept = |task: &Task| serves(state, task) && !serves(state, heir);
    // One that is to go on elsewhere runs until it does. The next one has as long for that as in an update.
    let awaited_until = |task: &Task| late_at(&service.spec.update, task.moved.as_ref()?.at, moment);
    let is_awaited = |task: &Task| {
        let is_newer = is_current(task) && slots::age(task) > slots::age(heir);
        let is_late = awaited_until(task).is_some_and(|at| at <= moment.now);
        // A node with a new binary gets a second proxy of the same spec, whose startup probe bounds the wait.
        let is_successor = task.moved.is_some() || task.spec.task.edge;
        is_newer && is_successor && !is_late && !must_leave(state, task)
    };
    slot.live().filter(|task| is_awaited(task)).filter_map(awaited_until).for_each(|at| decision.wake(at));
    let is_replaced = |task: &&Task| {
        let is_over = is_current(heir) || is_before(task);
        task.id != heir.id && is_over && !is_kept(task) && !is_awaited(task) && !is_substitute(task)
    };
    for task in slot.live().filter(is_replaced) {
        if is_current(heir) && is_standby(state, service, task) {
            // The end of a release does not put the slot in scope.
            decision.lacking.insert(service.id);
            decision.wait(service.id, slot.key);
            continue;
        }
        let stop = Change::SetDesired { task: task.id, desired: DesiredState::Shutdown };
        // The heir may fail at the same moment.
        decision.propose([as_seen(heir)].into_iter().chain(unchanged(service)), [stop]);
    }
}

/// Returns the progress deadline of a slot whose task is not running yet, if there is one.
pub(crate) fn late_at(config: &RolloutConfig, since: Timestamp, moment: Moment) -> Option<Timestamp> {
    let deadline = config.progress_deadline;
    let earliest = moment.leader_since + deadline.min(NEW_LEADER_GRACE);
    (!deadline.is_zero()).then(|| earliest.max(moment.due(since + deadline, deadline)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{TestHarness, node, service};
    use proto::model::{NodeId, RolloutOrder, ServiceId};

    /// A service whose one task is being replaced; the agents have not done anything about it yet.
    fn replacing(order: RolloutOrder) -> (TestHarness, ServiceId, NodeId) {
        let mut harness = TestHarness::new();
        let node = harness.add(node(1));
        let web = harness.create(service("web").order(order));
        harness.settle();
        harness.now = harness.now + Duration::from_secs(1);
        harness.update_image(web, "app:2");
        harness.pass();
        (harness, web, node)
    }

    /// What is wanted of the task with that image.
    fn wish(harness: &TestHarness, web: ServiceId, image: &str) -> DesiredState {
        let tasks = harness.tasks(web);
        tasks.iter().find(|task| task.spec.task.container.image == image).unwrap().desired
    }

    #[test]
    fn a_replacement_is_held_back_until_the_task_before_has_ended() {
        let (mut harness, web, _) = replacing(RolloutOrder::StopFirst);
        assert_eq!(
            (wish(&harness, web, "app:1"), wish(&harness, web, "app:2")),
            (DesiredState::Shutdown, DesiredState::Ready)
        );
        harness.agents_obey();
        harness.pass();
        assert_eq!(wish(&harness, web, "app:2"), DesiredState::Running);
    }

    #[test]
    fn a_task_that_does_not_end_is_waited_for_a_minute_beyond_its_grace_period() {
        let (mut harness, web, _) = replacing(RolloutOrder::StopFirst);
        harness.now = harness.now + Duration::from_millis(69_999);
        let decision = harness.pass();
        assert_eq!(wish(&harness, web, "app:2"), DesiredState::Ready);
        assert_eq!(decision.wake_at, Some(harness.now + Duration::from_millis(1)));
        harness.now = harness.now + Duration::from_millis(1);
        harness.pass();
        assert_eq!(wish(&harness, web, "app:2"), DesiredState::Running);
    }

    #[test]
    fn a_task_on_a_node_that_is_down_is_not_waited_for() {
        let (mut harness, web, node) = replacing(RolloutOrder::StopFirst);
        harness.offline.insert(node);
        harness.now = harness.now + Duration::from_secs(3);
        harness.pass();
        assert_eq!(wish(&harness, web, "app:2"), DesiredState::Running);
    }

    #[test]
    fn with_start_first_a_task_is_stopped_when_its_replacement_runs() {
        let (mut harness, web, _) = replacing(RolloutOrder::StartFirst);
        assert_eq!(
            (wish(&harness, web, "app:1"), wish(&harness, web, "app:2")),
            (DesiredState::Running, DesiredState::Running)
        );
        harness.agents_obey();
        harness.pass();
        assert_eq!(
            (wish(&harness, web, "app:1"), wish(&harness, web, "app:2")),
            (DesiredState::Shutdown, DesiredState::Running)
        );
    }

    #[test]
    fn a_slot_keeps_one_of_two_outdated_tasks_that_both_have_to_leave() {
        let mut harness = TestHarness::new();
        let only = harness.add(node(1).label("disk", "ssd"));
        let spec = service("web").replicas(2).order(RolloutOrder::StartFirst).parallelism(0);
        let web = harness.create(spec.constraint("node.labels.disk==ssd"));
        harness.settle();
        harness.update_image(web, "app:2");
        harness.pass();
        while harness.agents_obey() {}
        harness.edit_node(only, |node| node.spec.labels.clear());
        harness
            .update(web, |spec| (spec.task.container.image, spec.update.parallelism) = ("app:3".into(), 1));
        harness.settle();
        assert_eq!(harness.live(web).iter().filter(|task| runs(&harness.state, task)).count(), 2);
    }
}

//! A leader's clock was a month ahead, and another manager leads now whose clock is right: nothing is waited for any longer.

use super::*;
use crate::{
    cluster::{backups, membership::MANAGER_LABEL},
    liveness::{CALL_TIME_MAX, ORPHANED_AFTER},
    replacement::ELIGIBLE,
    testing::{MISSING_IMAGE, ServiceBuilder, TestHarness, node, service},
};
use proto::model::{
    Generation, NodeId, NodeState, Role, RolloutOrder, RolloutState, ServiceId, SlotKey, TaskState,
};

const AHEAD: Duration = Duration::from_secs(30 * 86_400);
const MINUTE: Duration = Duration::from_secs(60);

/// A cluster whose leader's clock is ahead.
fn ahead(nodes: u32) -> TestHarness {
    let mut harness = TestHarness::new();
    harness.now = harness.now + AHEAD;
    harness.liveness.leader_since = harness.now;
    (1..=nodes).for_each(|number| {
        harness.add(node(number));
    });
    harness
}

/// The same with a service that runs.
fn running(nodes: u32, service: ServiceBuilder) -> (TestHarness, ServiceId) {
    let mut harness = ahead(nodes);
    let id = harness.create(service);
    harness.settle();
    (harness, id)
}

/// Another manager leads from now on.
fn set_right(harness: &mut TestHarness) {
    harness.now = Timestamp(harness.now.0 - i64::try_from(AHEAD.as_millis()).unwrap());
    harness.liveness = Liveness { leader_since: harness.now, ..Liveness::default() };
}

#[test]
fn a_wait_that_a_clock_ahead_has_begun_counts_from_when_the_leader_began() {
    let leader_since = Timestamp(1_000_000);
    let moment = Moment { now: leader_since + 2 * MINUTE, leader_since };
    let begun = |at: Timestamp, length| moment.due(at + length, length);
    assert_eq!(begun(moment.now, MINUTE), moment.now + MINUTE);
    assert_eq!(begun(Timestamp(0), MINUTE), Timestamp(0) + MINUTE);
    let later = moment.now + AHEAD;
    assert_eq!(begun(later, MINUTE), leader_since + MINUTE, "it is over");
    assert_eq!(begun(later, 5 * MINUTE), leader_since + 5 * MINUTE);
}

#[test]
fn a_task_that_ended_is_replaced_after_its_delay() {
    for service in [service("web").replicas(1), service("job").job(1, 1)] {
        let (mut harness, id) = running(1, service);
        harness.fail_one(id);
        harness.pass();
        set_right(&mut harness);
        assert_eq!(harness.settle(), Duration::from_secs(5));
        assert_eq!(harness.live(id)[0].status.state, TaskState::Running);
    }
}

#[test]
fn a_task_that_could_not_be_prepared_is_tried_again() {
    let (mut harness, id) = running(1, service("web").replicas(0).image(MISSING_IMAGE));
    harness.scale(id, 1);
    harness.run_for(MINUTE);
    let streak = |harness: &TestHarness| harness.service(id).restarts[&SlotKey::Replica(1)].streak;
    let before = streak(&harness);
    set_right(&mut harness);
    harness.run_for(2 * MINUTE);
    assert!(streak(&harness) > before);
}

#[test]
fn restarts_do_not_count_for_longer_than_their_window() {
    let (mut harness, id) = running(
        1,
        service("web").replicas(1).restart(|policy| (policy.max_attempts, policy.window) = (1, MINUTE)),
    );
    harness.fail_one(id);
    harness.settle();
    set_right(&mut harness);
    harness.run_for(2 * MINUTE);
    harness.fail_one(id);
    harness.settle();
    assert_eq!(harness.live(id).len(), 1);
}

#[test]
fn a_job_ends_at_its_deadline_and_goes_after_its_time_to_live() {
    // Longer than the bench waits for anything before the clock is set right.
    let deadline = 120 * MINUTE;
    let (mut harness, id) = running(1, service("job").job(1, 1).bounded(|job| job.deadline = Some(deadline)));
    set_right(&mut harness);
    harness.run_for(deadline);
    harness.settle();
    assert!(harness.service(id).job.as_ref().unwrap().end.is_some());

    let (mut harness, id) = running(1, service("job").job(1, 1).bounded(|job| job.ttl = Some(MINUTE)));
    let task = harness.live(id)[0].clone();
    harness.report(&task, TaskState::Complete);
    harness.pass();
    set_right(&mut harness);
    harness.run_for(MINUTE);
    assert!(harness.state.service(id).is_none());
}

#[test]
fn a_rollout_goes_on_after_its_delay_and_its_monitor_period() {
    let (mut harness, id) = running(
        3,
        service("web").replicas(2).update(|config| (config.delay, config.monitor) = (MINUTE, 2 * MINUTE)),
    );
    harness.update_image(id, "app:2");
    harness.run_for(Duration::from_secs(1));
    set_right(&mut harness);
    // One after the other, each watched as long as is asked for.
    assert_eq!(harness.settle(), 3 * MINUTE);
    assert_eq!(harness.service(id).rollout.as_ref().unwrap().state, RolloutState::Completed);
}

#[test]
fn a_rollout_whose_task_does_not_run_is_given_up_at_its_deadline() {
    let (mut harness, id) =
        running(1, service("web").replicas(1).update(|config| config.progress_deadline = 5 * MINUTE));
    harness.update(id, |spec| {
        spec.task.reservations.memory_bytes = 16 << 30;
        spec.task.container.image = "app:2".into();
    });
    harness.pass();
    set_right(&mut harness);
    harness.run_for(5 * MINUTE);
    assert_eq!(harness.service(id).rollout.as_ref().unwrap().state, RolloutState::Paused);
}

#[test]
fn a_drain_ends_at_its_deadline() {
    let service = service("web").replicas(1).update(|config| config.order = RolloutOrder::StartFirst);
    let (mut harness, _) = running(1, service);
    let drained = NodeId::from_bits(1);
    harness.drain_within(drained, MINUTE);
    harness.pass();
    set_right(&mut harness);
    let runs = |harness: &TestHarness| {
        harness.state.tasks_on(drained).any(|task| task.status.state == TaskState::Running)
    };
    harness.run_for(MINUTE - Duration::from_secs(1));
    assert!(runs(&harness), "there is no other node");
    harness.run_for(Duration::from_secs(2));
    assert!(!runs(&harness));
}

#[test]
fn the_tasks_of_a_node_that_is_down_are_lost_after_a_day() {
    let (mut harness, _) = running(1, service("web").replicas(1));
    let down = NodeId::from_bits(1);
    harness.offline.insert(down);
    harness.run_for(MINUTE);
    set_right(&mut harness);
    harness.run_for(ORPHANED_AFTER);
    harness.pass();
    assert!(harness.state.tasks_on(down).all(|task| task.status.state == TaskState::Orphaned));
}

#[test]
fn a_node_that_has_not_called_since_a_founding_is_down_after_its_time() {
    let mut harness = ahead(1);
    let since = Some(harness.now);
    harness.edit_cluster(|cluster| {
        cluster.generation = Generation { number: 2, since, ..Generation::default() }
    });
    harness.offline.insert(NodeId::from_bits(1));
    set_right(&mut harness);
    harness.run_for(CALL_TIME_MAX);
    harness.pass();
    assert_eq!(harness.state.node(NodeId::from_bits(1)).unwrap().status.state, NodeState::Down);
}

#[test]
fn a_manager_that_is_down_is_replaced_after_its_time() {
    let mut harness = ahead(0);
    harness.edit_cluster(|cluster| cluster.spec.replace_managers_after = 10 * MINUTE);
    for number in 1..=3 {
        harness.add(node(number).manager());
    }
    let successor = harness.add(node(4).label(MANAGER_LABEL, ELIGIBLE));
    harness.offline.insert(NodeId::from_bits(3));
    harness.run_for(MINUTE);
    set_right(&mut harness);
    harness.run_for(10 * MINUTE);
    harness.pass();
    assert_eq!(harness.state.node(successor).unwrap().spec.role, Role::Manager);
}

#[test]
fn the_next_backup_is_made_after_the_interval() {
    let mut harness = ahead(0);
    let last = backups::begin(&harness.state, harness.now, || "key".into()).unwrap();
    harness.apply(&last);
    set_right(&mut harness);
    let cluster = harness.state.cluster().unwrap();
    let due = backups::due_at(cluster, harness.now + MINUTE, harness.now);
    assert_eq!(due, Some(harness.now + cluster.spec.backup_interval));
}

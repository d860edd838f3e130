//! Jobs from their first task to their end.

use super::*;
use crate::testing::{ServiceBuilder, TestHarness, node, service};
use proto::model::{Availability, NodeId, ServiceId};
use std::time::Duration;

fn harness(job: ServiceBuilder) -> (TestHarness, ServiceId) {
    let mut harness = TestHarness::new();
    harness.add(node(1));
    harness.add(node(2));
    let job = harness.create(job);
    harness.settle();
    (harness, job)
}

/// Lets every running task end so.
fn all_end(harness: &mut TestHarness, job: ServiceId, state: TaskState) {
    for task in running(harness, job) {
        harness.report(&task, state);
    }
    harness.settle();
}

fn running(harness: &TestHarness, job: ServiceId) -> Vec<std::sync::Arc<Task>> {
    let mut live = harness.live(job);
    live.retain(|task| task.status.state == TaskState::Running);
    live
}

fn run(harness: &TestHarness, job: ServiceId) -> JobRun {
    harness.service(job).job.clone().unwrap()
}

fn failure(harness: &TestHarness, job: ServiceId) -> Option<String> {
    run(harness, job).end.unwrap().failure
}

fn numbers(harness: &TestHarness, job: ServiceId) -> Vec<String> {
    running(harness, job).iter().map(|task| task.slot.to_string()).collect()
}

#[test]
fn a_job_runs_some_tasks_at_a_time_until_all_have_completed_and_keeps_them() {
    let (mut harness, job) = harness(service("job").job(5, 2));
    assert_eq!(numbers(&harness, job), ["0", "1"]);
    for expected in [vec!["2", "3"], vec!["4"], vec![]] {
        all_end(&mut harness, job, TaskState::Complete);
        assert_eq!(numbers(&harness, job), expected);
    }
    assert_eq!((failure(&harness, job), harness.states(job)), (None, vec![TaskState::Complete; 5]));
    assert!(harness.pass().is_empty());
}

#[test]
fn a_task_that_fails_is_tried_again_in_its_slot_after_the_delay() {
    let (mut harness, job) = harness(service("job").job(2, 1));
    let task = running(&harness, job)[0].clone();
    harness.report(&task, TaskState::Failed);
    assert_eq!(harness.settle(), Duration::from_secs(5));
    assert_eq!((numbers(&harness, job), run(&harness, job).failures), (vec!["0".to_owned()], 1));
    all_end(&mut harness, job, TaskState::Complete);
    all_end(&mut harness, job, TaskState::Complete);
    assert_eq!(failure(&harness, job), None);
}

#[test]
fn beyond_the_back_off_limit_the_run_fails_and_the_rest_is_stopped() {
    let (mut harness, job) = harness(service("job").job(3, 2).bounded(|job| job.backoff_limit = Some(1)));
    for _ in 0..2 {
        let task = running(&harness, job)[0].clone();
        harness.report(&task, TaskState::Failed);
        harness.settle();
    }
    let failure = failure(&harness, job).unwrap();
    assert_eq!(failure, "2 tasks failed, which exceeds the backoff limit");
    assert_eq!(numbers(&harness, job), Vec::<String>::new());
}

#[test]
fn at_the_deadline_the_run_fails_and_is_stopped() {
    let minute = Some(Duration::from_secs(60));
    let (mut harness, job) = harness(service("job").job(1, 1).bounded(|job| job.deadline = minute));
    harness.run_for(Duration::from_secs(61));
    assert_eq!(failure(&harness, job).unwrap(), "it did not complete within 60s");
    assert_eq!(harness.states(job), [TaskState::Shutdown]);
}

#[test]
fn a_run_that_the_policy_lets_not_go_on_fails_when_the_others_have_ended() {
    let never = |policy: &mut RestartPolicy| policy.condition = RestartCondition::None;
    let (mut harness, job) = harness(service("job").job(2, 2).restart(never));
    let task = running(&harness, job)[0].clone();
    harness.report(&task, TaskState::Failed);
    harness.settle();
    assert_eq!((numbers(&harness, job).len(), run(&harness, job).end), (1, None));
    all_end(&mut harness, job, TaskState::Complete);
    assert_eq!(failure(&harness, job).unwrap(), "the restart policy allows no more restarts");
}

#[test]
fn each_update_runs_it_anew_and_stops_what_ran_before() {
    let (mut harness, job) = harness(service("job").job(1, 1));
    all_end(&mut harness, job, TaskState::Complete);
    harness.update(job, |_| {});
    harness.settle();
    assert_eq!((numbers(&harness, job).len(), run(&harness, job).iteration), (1, 2));
    assert!(harness.service(job).rollout.is_none());
    harness.update_image(job, "app:2");
    harness.settle();
    let tasks = harness.live(job);
    assert_eq!((tasks.len(), tasks[0].spec.task.container.image.as_str()), (1, "app:2"));
    harness.rollback(job);
    harness.settle();
    assert_eq!((run(&harness, job).iteration, numbers(&harness, job).len()), (4, 1));
}

#[test]
fn the_last_tasks_of_earlier_runs_are_kept_in_each_slot_that_is_left() {
    let (mut harness, job) = harness(service("job").job(3, 3));
    harness.edit_cluster(|cluster| cluster.spec.task_history_limit = 2);
    let mut kept = Vec::new();
    for total in [3, 3, 3, 1] {
        all_end(&mut harness, job, TaskState::Complete);
        harness.update(job, |spec| spec.mode = ServiceMode::ReplicatedJob { total, max_concurrent: 3 });
        harness.settle();
        kept.push(harness.tasks(job).len() - numbers(&harness, job).len());
    }
    assert_eq!(kept, [3, 6, 6, 2]);
}

#[test]
fn a_job_that_has_ended_is_removed_after_its_time_to_live() {
    let hour = Some(Duration::from_secs(3600));
    let (mut harness, job) = harness(service("job").job(1, 1).bounded(|job| job.ttl = hour));
    let task = running(&harness, job)[0].clone();
    harness.report(&task, TaskState::Complete);
    harness.run_for(Duration::from_secs(3599));
    assert!(harness.state.service(job).is_some());
    harness.run_for(Duration::from_secs(2));
    harness.settle();
    assert!(harness.state.service(job).is_none());
}

#[test]
fn a_task_of_a_lost_or_drained_node_is_made_anew_elsewhere_and_is_no_failure() {
    let (mut harness, job) = harness(service("job").job(1, 1));
    let lose = |harness: &mut TestHarness, node| {
        harness.offline.insert(node);
    };
    for leave in [TestHarness::drain as fn(&mut TestHarness, NodeId), lose] {
        let node = running(&harness, job)[0].node.unwrap();
        leave(&mut harness, node);
        harness.settle();
        assert_ne!(running(&harness, job)[0].node.unwrap(), node);
        harness.edit_node(node, |node| node.spec.availability = Availability::Active);
        harness.offline.clear();
        harness.settle();
    }
    assert_eq!(run(&harness, job).failures, 0);
}

#[test]
fn a_global_job_completes_once_on_every_node_and_on_those_that_join() {
    let (mut harness, job) = harness(service("job").global_job());
    assert_eq!(running(&harness, job).len(), 2);
    all_end(&mut harness, job, TaskState::Complete);
    assert_eq!((failure(&harness, job), running(&harness, job).len()), (None, 0));
    let third = harness.add(node(3));
    harness.settle();
    assert_eq!(running(&harness, job)[0].node, Some(third));
    all_end(&mut harness, job, TaskState::Complete);
    assert_eq!(harness.states(job), [TaskState::Complete; 3]);
}

#[test]
fn a_new_secret_is_no_wish_for_another_run() {
    let mut harness = TestHarness::new();
    harness.add(node(1));
    let key = harness.add_secret("key", "one");
    let used = harness.payload(key);
    let job = harness.create(service("job").job(2, 1).secret(&used));
    harness.settle();
    all_end(&mut harness, job, TaskState::Complete);
    harness.update_payload(key, "two", proto::model::Roll::Restart);
    harness.settle();
    assert_eq!((run(&harness, job).iteration, harness.states(job).len()), (1, 2));
}

#[test]
fn what_failed_on_a_node_that_takes_no_tasks_now_is_tried_again_when_it_does() {
    let (mut harness, job) = harness(service("job").global_job());
    let task = running(&harness, job)[0].clone();
    let node = task.node.unwrap();
    let make = |harness: &mut TestHarness, availability| {
        harness.edit_node(node, |node| node.spec.availability = availability);
    };
    harness.report(&task, TaskState::Failed);
    make(&mut harness, Availability::Pause);
    harness.settle();
    assert_eq!(harness.state.task(task.id).unwrap().desired, DesiredState::Shutdown);
    assert_eq!(running(&harness, job).len(), 1);
    make(&mut harness, Availability::Active);
    harness.settle();
    assert_eq!(running(&harness, job).len(), 2);
}

#[test]
fn a_task_that_had_completed_on_a_lost_node_ends_the_one_in_its_place() {
    let (mut harness, job) = harness(service("job").job(1, 1));
    let lost = running(&harness, job)[0].clone();
    harness.offline.insert(lost.node.unwrap());
    harness.settle();
    let second = running(&harness, job).into_iter().find(|task| task.id != lost.id).unwrap();
    harness.offline.clear();
    harness.report(&lost, TaskState::Complete);
    harness.settle();
    assert_eq!(harness.state.task(second.id).unwrap().status.state, TaskState::Shutdown);
    assert_eq!(failure(&harness, job), None);
}

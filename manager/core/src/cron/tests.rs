//! Jobs on a schedule in a cluster in memory.

use super::*;
use crate::{
    reconcile::Reconciler,
    requests::job::start,
    testing::{ServiceBuilder, TestHarness, node, service},
};
use proto::{
    convert::cron_labels::ENABLE,
    model::{Overlap, ServiceId, Task, TaskState},
};
use std::sync::Arc;

const MINUTE: Duration = Duration::from_secs(60);
const HOUR: Duration = Duration::from_secs(3600);

/// A cluster with a job each full hour; it is a quarter past midnight.
fn hourly(change: impl FnOnce(ServiceBuilder) -> ServiceBuilder) -> (TestHarness, ServiceId) {
    let mut harness = TestHarness::new();
    harness.add(node(1));
    let id = harness.create(change(service("report").job(1, 1).at("0 * * * *")));
    harness.run_for(Duration::ZERO);
    (harness, id)
}

fn iteration(harness: &TestHarness, id: ServiceId) -> Option<u64> {
    harness.service(id).job.as_ref().map(|run| run.iteration)
}

fn complete(harness: &mut TestHarness, id: ServiceId) {
    let task = harness.live(id)[0].clone();
    harness.report(&task, TaskState::Complete);
    harness.run_for(Duration::ZERO);
}

#[test]
fn a_job_runs_at_its_times_and_neither_when_it_is_created_nor_when_it_is_changed() {
    let (mut harness, id) = hourly(|job| job);
    assert_eq!((iteration(&harness, id), harness.tasks(id).len()), (None, 0));
    harness.run_for(HOUR);
    assert_eq!(iteration(&harness, id), Some(1));
    let first = harness.live(id)[0].clone();
    complete(&mut harness, id);
    harness.update_image(id, "report:2");
    harness.run_for(MINUTE);
    assert_eq!((iteration(&harness, id), harness.live(id)[0].id), (Some(1), first.id));
    harness.run_for(HOUR);
    assert_eq!(iteration(&harness, id), Some(2));
    assert_eq!(harness.live(id)[0].spec.task.container.image, "report:2");
    let cron = harness.service(id).cron.clone().unwrap();
    let ended = |run: &CronRun| matches!(&run.outcome, CronOutcome::Begun(run) if run.end.is_some());
    assert_eq!(cron.runs.iter().map(ended).collect::<Vec<_>>(), [true, false]);
}

#[test]
fn a_run_that_is_under_way_goes_on_as_it_was_begun_whatever_is_changed() {
    let (mut harness, id) = hourly(|job| job.job(3, 1).image("report:1"));
    harness.run_for(HOUR);
    for image in ["report:2", "report:3"] {
        harness.update(id, |spec| {
            spec.task.container.image = image.into();
            spec.task.constraints = vec!["node.hostname==elsewhere".parse().unwrap()];
        });
    }
    for _ in 0..3 {
        let is_running = |task: &Arc<Task>| task.status.state == TaskState::Running;
        let task = harness.live(id).into_iter().find(is_running).expect("the next slot has its turn");
        assert_eq!(task.spec.task.container.image, "report:1");
        harness.report(&task, TaskState::Complete);
        harness.run_for(Duration::ZERO);
    }
    harness.run_for(HOUR);
    assert_eq!((iteration(&harness, id), harness.live(id).len()), (Some(2), 1));
    assert_eq!(harness.live(id)[0].spec.task.container.image, "report:3");
}

#[test]
fn a_run_that_is_under_way_is_replaced_only_if_that_is_asked_for() {
    for (overlap, expected) in [(Overlap::Skip, 1), (Overlap::Replace, 2), (Overlap::Queue, 1)] {
        let (mut harness, id) = hourly(|job| job.scheduled(|schedule| schedule.overlap = overlap));
        harness.run_for(2 * HOUR);
        assert_eq!(iteration(&harness, id), Some(expected), "{overlap:?}");
        assert_eq!(harness.live(id).len(), 1);
        if overlap == Overlap::Queue {
            complete(&mut harness, id);
            assert_eq!(iteration(&harness, id), Some(2));
        }
    }
}

#[test]
fn a_person_starts_a_job_unless_it_is_under_way() {
    let (mut harness, id) = hourly(|job| job);
    let begin = |harness: &mut TestHarness| {
        let started = start(&harness.service(id), harness.now).map_err(|error| error.to_string())?;
        harness.apply(&started);
        harness.run_for(Duration::ZERO);
        Ok::<_, String>(())
    };
    begin(&mut harness).unwrap();
    assert_eq!((iteration(&harness, id), harness.live(id).len()), (Some(1), 1));
    assert!(begin(&mut harness).unwrap_err().contains("has not finished"));
    harness.update(id, |spec| spec.task.force_update += 1);
    harness.run_for(Duration::ZERO);
    assert_eq!(iteration(&harness, id), Some(2));
    complete(&mut harness, id);
    begin(&mut harness).unwrap();
    assert_eq!(iteration(&harness, id), Some(3));
    let web = harness.create(service("web"));
    assert!(start(&harness.service(web), harness.now).unwrap_err().to_string().contains("not a job"));
}

#[test]
fn a_run_that_a_person_asked_for_waits_however_long_or_is_refused() {
    let queued = |suspended| {
        let (mut harness, id) = hourly(|job| {
            job.scheduled(|schedule| {
                (schedule.overlap, schedule.suspended) = (Overlap::Queue, suspended);
                schedule.start_deadline = Some(MINUTE);
            })
        });
        for _ in 0..2 {
            let started = start(&harness.service(id), harness.now);
            harness.apply(&started.map_err(|error| error.to_string())?);
            harness.run_for(Duration::ZERO);
        }
        harness.run_for(5 * MINUTE);
        complete(&mut harness, id);
        Ok::<_, String>(iteration(&harness, id))
    };
    assert_eq!(queued(false), Ok(Some(2)));
    assert!(queued(true).unwrap_err().contains("has not finished"));
}

#[test]
fn going_back_across_a_forced_run_begins_none() {
    let (mut harness, id) = hourly(|job| job);
    harness.update(id, |spec| spec.task.force_update += 1);
    assert_eq!(iteration(&harness, id), Some(1));
    for _ in ["back", "and forward again"] {
        harness.rollback(id);
        assert_eq!(iteration(&harness, id), Some(1));
    }
}

#[test]
fn a_job_that_is_resumed_makes_up_for_nothing() {
    let (mut harness, id) = hourly(|job| job);
    let suspend = |harness: &mut TestHarness, suspended| {
        harness.update(id, |spec| spec.schedule.as_mut().unwrap().suspended = suspended);
    };
    suspend(&mut harness, true);
    harness.run_for(3 * HOUR);
    assert_eq!((iteration(&harness, id), next_run(&harness.service(id))), (None, None));
    suspend(&mut harness, false);
    harness.run_for(MINUTE);
    assert_eq!(iteration(&harness, id), None);
    assert_eq!(next_run(&harness.service(id)), Some(Timestamp(0) + 4 * HOUR));
}

#[test]
fn no_run_starts_in_standby() {
    use crate::{backups::transaction, state::records::backups::BackupChange};
    let (mut harness, id) = hourly(|job| job);
    for is_standby in [true, false] {
        harness.apply(&transaction(vec![BackupChange::SetStandby(is_standby)]));
        harness.run_for(HOUR);
        assert_eq!(iteration(&harness, id).is_none(), is_standby);
    }
}

#[test]
fn going_back_resumes_no_job() {
    let (mut harness, id) = hourly(|job| job);
    harness.update_image(id, "report:2");
    harness.update(id, |spec| spec.schedule.as_mut().unwrap().suspended = true);
    harness.rollback(id);
    let spec = harness.service(id).spec.clone();
    assert_ne!(spec.task.container.image, "report:2", "that a job is suspended is nothing to go back from");
    assert!(spec.schedule.as_ref().unwrap().suspended);
}

#[test]
fn the_label_that_suspended_a_job_resumes_it() {
    let (mut harness, id) = hourly(|job| job.label(ENABLE, "false").scheduled(|it| it.suspended = true));
    let is_suspended = |harness: &TestHarness| harness.service(id).spec.schedule.as_ref().unwrap().suspended;
    harness.update(id, |spec| drop(spec.labels.insert(ENABLE.into(), "true".into())));
    assert!(!is_suspended(&harness));
    harness.update(id, |spec| spec.schedule.as_mut().unwrap().suspended = true);
    assert!(is_suspended(&harness), "a person's word counts as long as the label stays");
}

#[test]
fn a_schedule_goes_by_the_machines_clock() {
    let (mut harness, id) = hourly(|job| job);
    // Somebody puts it forward to ten minutes to the full hour.
    harness.liveness.wall_ahead_ms = 33 * 60_000;
    harness.run_for(5 * MINUTE);
    assert_eq!(iteration(&harness, id), None);
    harness.run_for(10 * MINUTE);
    assert_eq!(iteration(&harness, id), Some(1));
}

#[test]
fn a_leader_notices_with_its_next_pass_that_its_clock_was_set() {
    let (mut harness, id) = hourly(|job| job);
    let (mut leader, mut liveness) = (Reconciler::default(), harness.liveness.clone());
    for (minutes, expected) in [(0, None), (50, Some(1))] {
        liveness.wall_ahead_ms = minutes * 60_000;
        harness.decide(|state, now, ids| leader.pass(state, now, ids, &liveness));
        assert_eq!(iteration(&harness, id), expected);
    }
}

#[test]
fn a_failing_run_gives_way_to_its_fix_at_the_next_time() {
    let (mut harness, id) = hourly(|job| job.image(crate::testing::BROKEN_IMAGE));
    harness.run_for(2 * HOUR);
    harness.update_image(id, "report:2");
    harness.run_for(MINUTE);
    assert_eq!(iteration(&harness, id), Some(1));
    harness.run_for(HOUR);
    assert_eq!(iteration(&harness, id), Some(2));
    assert_eq!(harness.live(id)[0].spec.task.container.image, "report:2");
}

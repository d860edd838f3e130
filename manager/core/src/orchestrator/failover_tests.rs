use crate::{
    reconcile,
    requests::{data, service::Control},
    scheduler::TrialIds,
    testing::{ServiceBuilder, TestHarness, node, service},
};
use proto::model::{DesiredState, NodeState, RestartCondition, RolloutOrder, Task, TaskId, TaskState};
use std::{sync::Arc, time::Duration};

const OUTAGE: Duration = Duration::from_secs(30);

/// Runs one task on the only node.
fn running(service: ServiceBuilder) -> (TestHarness, Arc<Task>) {
    let mut harness = TestHarness::new();
    harness.add(node(1).label("zone", "a"));
    let id = harness.create(service);
    harness.settle();
    let task = harness.live(id).remove(0);
    (harness, task)
}

fn disconnect(harness: &mut TestHarness, task: &Task) {
    harness.offline.extend(task.node);
    harness.run_for(OUTAGE);
}

/// Returns the live tasks after the node has returned, and has reported `end`.
fn reconnect(harness: &mut TestHarness, task: &Task, end: Option<TaskState>) -> Vec<TaskId> {
    harness.offline.clear();
    harness.pass();
    end.into_iter().for_each(|end| harness.report(task, end));
    harness.run_for(OUTAGE);
    harness.live(task.service).iter().map(|task| task.id).collect()
}

#[test]
fn a_task_that_nothing_replaced_is_kept_when_its_node_returns() {
    let db = || service("db");
    for db in [db(), db().volume("rows"), db().job(1, 1), db().global(), db().global_job()] {
        let (mut harness, task) = running(db);
        disconnect(&mut harness, &task);
        assert_eq!(harness.state.served(task.service).serving, 0);
        reconnect(&mut harness, &task, None);
        assert_eq!(harness.tasks(task.service), [task]);
    }
}

#[test]
fn an_outage_does_not_continue_a_paused_update() {
    let (mut harness, task) = running(service("db").volume("rows"));
    harness.update_image(task.service, "app:2");
    harness.control(task.service, Control::Pause).unwrap();
    disconnect(&mut harness, &task);
    assert_eq!(reconnect(&mut harness, &task, None), [task.id]);
}

#[test]
fn a_lost_task_does_not_keep_its_replacement_out_of_its_zone() {
    let (mut harness, task) = running(service("db").max_per("node.labels.zone=1"));
    disconnect(&mut harness, &task);
    let other = harness.add(node(2).label("zone", "a"));
    harness.pass();
    assert_eq!(Vec::from_iter(harness.live(task.service).iter().map(|it| it.node)), [Some(other)]);
}

#[test]
fn a_task_that_died_with_its_node_is_replaced_under_any_policy_but_a_completed_one_is_not() {
    for (end, replacements) in [(TaskState::Failed, 1), (TaskState::Complete, 0)] {
        let (mut harness, task) = running(service("db").restart(|it| it.condition = RestartCondition::None));
        disconnect(&mut harness, &task);
        assert_eq!(reconnect(&mut harness, &task, Some(end)).len(), replacements, "{end}");
    }
}

#[test]
fn a_job_that_died_with_its_node_runs_again_under_any_policy() {
    for job in [service("job").job(1, 1), service("job").global_job()] {
        let (mut harness, task) = running(job.restart(|it| it.condition = RestartCondition::None));
        disconnect(&mut harness, &task);
        assert_eq!(reconnect(&mut harness, &task, Some(TaskState::Failed)).len(), 1);
    }
}

#[test]
fn an_update_during_the_outage_replaces_the_task() {
    for order in [RolloutOrder::StopFirst, RolloutOrder::StartFirst] {
        let (mut harness, task) = running(service("db").order(order));
        disconnect(&mut harness, &task);
        harness.update_image(task.service, "app:2");
        harness.pass();
        let [new] = reconnect(&mut harness, &task, None)[..] else { panic!("one task is left") };
        assert_eq!(harness.state.task(new).unwrap().spec.task.container.image, "app:2");
    }
}

#[test]
fn an_assignment_is_rejected_if_the_node_returns_before_its_commit() {
    let (mut harness, task) = running(service("db"));
    disconnect(&mut harness, &task);
    harness.add(node(2));
    let decision = reconcile::pass(&harness.state, harness.now, &mut TrialIds::default(), &harness.liveness);
    harness.edit_node(task.node.unwrap(), |node| node.status.state = NodeState::Ready);
    assert!(decision.transactions.iter().any(|it| harness.state.apply(it).is_err()));
    assert_eq!(reconnect(&mut harness, &task, None), [task.id]);
}

#[test]
fn leaving_the_data_stops_the_lost_task() {
    let (mut harness, task) = running(service("db").volume("rows"));
    disconnect(&mut harness, &task);
    harness.apply(&data::leave(&harness.state, &harness.service(task.service), None).unwrap());
    assert_eq!(harness.state.task(task.id).unwrap().desired, DesiredState::Shutdown);
}

//! What taints do to the tasks of services.

use crate::testing::{ServiceBuilder, TestHarness, node, service};
use proto::model::{Availability, NodeId, ServiceId, Task, TaskState};
use std::{collections::BTreeSet, time::Duration};

/// Two nodes, of which the first gets a taint once a service runs on both.
fn tainted(taint: &str, web: ServiceBuilder) -> (TestHarness, ServiceId, NodeId) {
    let mut harness = TestHarness::new();
    let first = harness.add(node(1));
    harness.add(node(2));
    let web = harness.create(web);
    harness.settle();
    harness.taint(first, &[taint]);
    (harness, web, first)
}

fn running_on(harness: &TestHarness, service: ServiceId, node: NodeId) -> usize {
    let runs_here = |task: &Task| task.node == Some(node) && task.status.state == TaskState::Running;
    harness.live(service).iter().filter(|task| runs_here(task)).count()
}

#[test]
fn new_tasks_go_elsewhere_and_those_that_are_there_stay() {
    let (mut harness, web, first) = tainted("gpu=yes:NoSchedule", service("web").replicas(2));
    harness.scale(web, 6);
    harness.settle();
    assert_eq!((running_on(&harness, web, first), harness.live(web).len()), (1, 6));
    let train = harness.create(service("train").replicas(4).toleration("gpu"));
    harness.settle();
    assert_eq!(running_on(&harness, train, first), 2);
}

#[test]
fn with_no_execute_tasks_leave_within_the_budget_of_their_service() {
    let web = service("web").replicas(4).parallelism(0).min_available("3");
    let (mut harness, web, first) = tainted("broken:NoExecute", web);
    harness.pass();
    let running = |harness: &TestHarness| {
        harness.live(web).iter().filter(|task| task.status.state == TaskState::Running).count()
    };
    assert_eq!(running(&harness), 3);
    harness.settle();
    assert_eq!((running_on(&harness, web, first), running(&harness)), (0, 4));
}

#[test]
fn a_task_stays_for_as_long_as_it_tolerates_the_taint() {
    let web = service("web").replicas(2).toleration("broken:NoExecute,seconds=300");
    let (mut harness, web, first) = tainted("broken:NoExecute", web);
    harness.run_for(Duration::from_secs(299));
    assert_eq!(running_on(&harness, web, first), 1);
    // Another one does not begin its time anew.
    harness.taint(first, &["broken:NoExecute", "old:NoSchedule"]);
    harness.run_for(Duration::from_secs(2));
    harness.settle();
    assert_eq!((running_on(&harness, web, first), harness.live(web).len()), (0, 2));
}

#[test]
fn a_taint_that_is_gone_in_time_drives_nobody_away() {
    let web = service("web").replicas(2).toleration("broken:NoExecute,seconds=300");
    let (mut harness, web, first) = tainted("broken:NoExecute", web);
    harness.run_for(Duration::from_secs(200));
    harness.taint(first, &[]);
    harness.run_for(Duration::from_secs(200));
    harness.taint(first, &["broken:NoExecute"]);
    harness.run_for(Duration::from_secs(200));
    assert_eq!(running_on(&harness, web, first), 1);
}

#[test]
fn global_services_keep_off_tainted_nodes_too() {
    let (mut harness, agent, first) = tainted("a:NoSchedule", service("agent").global());
    harness.settle();
    assert_eq!(running_on(&harness, agent, first), 1);
    let late = harness.create(service("late").global());
    harness.settle();
    let nodes: BTreeSet<_> = harness.live(late).iter().filter_map(|task| task.node).collect();
    assert_eq!(nodes, BTreeSet::from([NodeId::from_bits(2)]));
    harness.taint(first, &["a:NoExecute"]);
    harness.settle();
    assert_eq!((running_on(&harness, agent, first), harness.live(agent).len()), (0, 1));
}

#[test]
fn with_no_execute_tasks_leave_a_paused_node_too() {
    let (mut harness, web, first) = tainted("a:NoSchedule", service("web").replicas(2));
    let agent = harness.create(service("agent").global().toleration("a:NoSchedule"));
    harness.settle();
    harness.edit_node(first, |node| node.spec.availability = Availability::Pause);
    harness.settle();
    assert_eq!((running_on(&harness, web, first), running_on(&harness, agent, first)), (1, 1));
    harness.taint(first, &["a:NoExecute"]);
    harness.settle();
    assert_eq!((running_on(&harness, web, first), running_on(&harness, agent, first)), (0, 0));
    assert_eq!((harness.live(web).len(), harness.live(agent).len()), (2, 1));
}

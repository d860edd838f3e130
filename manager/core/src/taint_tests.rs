//! What taints do to the tasks of services.

use crate::testing::{Bench, ServiceBuilder, node, service};
use proto::model::{Availability, NodeId, ServiceId, Task, TaskState};
use std::{collections::BTreeSet, time::Duration};

/// Two nodes, of which the first gets a taint once a service runs on both.
fn tainted(taint: &str, web: ServiceBuilder) -> (Bench, ServiceId, NodeId) {
    let mut bench = Bench::new();
    let first = bench.add(node(1));
    bench.add(node(2));
    let web = bench.create(web);
    bench.settle();
    bench.taint(first, &[taint]);
    (bench, web, first)
}

fn running_on(bench: &Bench, service: ServiceId, node: NodeId) -> usize {
    let runs_here = |task: &Task| task.node == Some(node) && task.status.state == TaskState::Running;
    bench.live(service).iter().filter(|task| runs_here(task)).count()
}

#[test]
fn new_tasks_go_elsewhere_and_those_that_are_there_stay() {
    let (mut bench, web, first) = tainted("gpu=yes:NoSchedule", service("web").replicas(2));
    bench.scale(web, 6);
    bench.settle();
    assert_eq!((running_on(&bench, web, first), bench.live(web).len()), (1, 6));
    let train = bench.create(service("train").replicas(4).toleration("gpu"));
    bench.settle();
    assert_eq!(running_on(&bench, train, first), 2);
}

#[test]
fn with_no_execute_tasks_leave_within_the_budget_of_their_service() {
    let web = service("web").replicas(4).parallelism(0).min_available("3");
    let (mut bench, web, first) = tainted("broken:NoExecute", web);
    bench.pass();
    let running =
        |bench: &Bench| bench.live(web).iter().filter(|task| task.status.state == TaskState::Running).count();
    assert_eq!(running(&bench), 3);
    bench.settle();
    assert_eq!((running_on(&bench, web, first), running(&bench)), (0, 4));
}

#[test]
fn a_task_stays_for_as_long_as_it_tolerates_the_taint() {
    let web = service("web").replicas(2).toleration("broken:NoExecute,seconds=300");
    let (mut bench, web, first) = tainted("broken:NoExecute", web);
    bench.run_for(Duration::from_secs(299));
    assert_eq!(running_on(&bench, web, first), 1);
    // Another one does not begin its time anew.
    bench.taint(first, &["broken:NoExecute", "old:NoSchedule"]);
    bench.run_for(Duration::from_secs(2));
    bench.settle();
    assert_eq!((running_on(&bench, web, first), bench.live(web).len()), (0, 2));
}

#[test]
fn a_taint_that_is_gone_in_time_drives_nobody_away() {
    let web = service("web").replicas(2).toleration("broken:NoExecute,seconds=300");
    let (mut bench, web, first) = tainted("broken:NoExecute", web);
    bench.run_for(Duration::from_secs(200));
    bench.taint(first, &[]);
    bench.run_for(Duration::from_secs(200));
    bench.taint(first, &["broken:NoExecute"]);
    bench.run_for(Duration::from_secs(200));
    assert_eq!(running_on(&bench, web, first), 1);
}

#[test]
fn global_services_keep_off_tainted_nodes_too() {
    let (mut bench, agent, first) = tainted("a:NoSchedule", service("agent").global());
    bench.settle();
    assert_eq!(running_on(&bench, agent, first), 1);
    let late = bench.create(service("late").global());
    bench.settle();
    let nodes: BTreeSet<_> = bench.live(late).iter().filter_map(|task| task.node).collect();
    assert_eq!(nodes, BTreeSet::from([NodeId::from_bits(2)]));
    bench.taint(first, &["a:NoExecute"]);
    bench.settle();
    assert_eq!((running_on(&bench, agent, first), bench.live(agent).len()), (0, 1));
}

#[test]
fn with_no_execute_tasks_leave_a_paused_node_too() {
    let (mut bench, web, first) = tainted("a:NoSchedule", service("web").replicas(2));
    let agent = bench.create(service("agent").global().toleration("a:NoSchedule"));
    bench.settle();
    bench.edit_node(first, |node| node.spec.availability = Availability::Pause);
    bench.settle();
    assert_eq!((running_on(&bench, web, first), running_on(&bench, agent, first)), (1, 1));
    bench.taint(first, &["a:NoExecute"]);
    bench.settle();
    assert_eq!((running_on(&bench, web, first), running_on(&bench, agent, first)), (0, 0));
    assert_eq!((bench.live(web).len(), bench.live(agent).len()), (2, 1));
}

//! Who makes room for whom.

use crate::testing::{MISSING_IMAGE, MISSING_ON_FIRST_IMAGE, ServiceBuilder, TestHarness, node, service};
use proptest::prelude::*;
use proto::model::{NodeId, RolloutOrder, ServiceId, Task, TaskState};
use std::{collections::BTreeSet, sync::Arc, time::Duration};

const GIB: u64 = 1 << 30;

/// A cluster of nodes with so many GiB, on which services run that ask for some.
fn harness(nodes: &[u64]) -> TestHarness {
    let mut harness = TestHarness::new();
    for (number, gib) in (1..).zip(nodes) {
        harness.add(node(number).resources(4, gib * GIB));
    }
    harness
}

fn run(harness: &mut TestHarness, spec: ServiceBuilder) -> ServiceId {
    let id = harness.create(spec);
    harness.settle();
    id
}

/// The tasks that were stopped for others, by name, and for whom.
fn made_room(harness: &TestHarness) -> Vec<String> {
    let text = |task: &Arc<Task>| {
        let preemptor = task.preempted_by.as_ref()?;
        Some(format!("{}.{} for {}", task.spec.name, task.slot, preemptor.name))
    };
    let mut all: Vec<String> = harness.state.tasks().filter_map(text).collect();
    all.sort();
    all
}

fn runs(harness: &TestHarness, service: ServiceId) -> usize {
    harness.live(service).iter().filter(|task| task.status.state == TaskState::Running).count()
}

#[test]
fn the_least_important_task_goes_and_comes_back_when_there_is_room() {
    let mut harness = harness(&[4]);
    let web = run(&mut harness, service("web").memory(2 * GIB).priority(1));
    let batch = run(&mut harness, service("batch").memory(2 * GIB));
    let db = run(&mut harness, service("db").memory(2 * GIB).priority(5));
    assert_eq!(made_room(&harness), ["batch.1 for db.1"]);
    assert_eq!((runs(&harness, db), runs(&harness, web), runs(&harness, batch)), (1, 1, 0));
    let waits = harness.live(batch)[0].clone();
    assert!(waits.status.message.contains("out of memory"), "{}", waits.status.message);
    harness.remove(db);
    harness.settle();
    assert_eq!(runs(&harness, batch), 1);
}

#[test]
fn nobody_makes_room_for_an_equal_or_for_who_wants_none_made() {
    let mut harness = harness(&[2]);
    run(&mut harness, service("web").memory(2 * GIB).priority(1));
    run(&mut harness, service("batch").priority(-1));
    let equal = run(&mut harness, service("equal").memory(GIB).priority(1));
    let modest = run(&mut harness, service("modest").memory(GIB).priority(9).never_preempts());
    assert_eq!((made_room(&harness), runs(&harness, equal), runs(&harness, modest)), (vec![], 0, 0));
}

#[test]
fn nobody_is_stopped_where_the_task_could_not_run_anyway() {
    let mut harness = harness(&[4, 4]);
    let first = NodeId::from_bits(1);
    harness.edit_node(first, |node| drop(node.spec.labels.insert("disk".into(), "ssd".into())));
    run(&mut harness, service("web").replicas(2).host_port(80).priority(5));
    run(&mut harness, service("batch").replicas(2).memory(3 * GIB));
    for spec in [
        service("pinned").constraint("node.labels.disk==nvme"),
        service("taken").host_port(80),
        service("large").memory(5 * GIB),
    ] {
        run(&mut harness, spec.priority(5));
    }
    assert_eq!(made_room(&harness), [""; 0]);
    run(&mut harness, service("here").constraint("node.labels.disk==ssd").memory(2 * GIB).priority(5));
    let stopped = harness.state.tasks().find(|task| task.preempted_by.is_some()).unwrap().clone();
    assert_eq!(stopped.node, Some(first));
}

#[test]
fn a_port_is_given_up_for_who_matters_more() {
    let mut harness = harness(&[4, 4]);
    run(&mut harness, service("web").replicas(2).host_port(80));
    let agent = run(&mut harness, service("agent").global().host_port(80).priority(1));
    assert_eq!((runs(&harness, agent), made_room(&harness).len()), (2, 2));
}

#[test]
fn a_budget_is_kept_as_long_as_others_can_go() {
    let mut harness = harness(&[4]);
    let web = service("web").memory(2 * GIB).min_available("1").order(RolloutOrder::StartFirst);
    let web = run(&mut harness, web);
    // Else it would have the other one stopped in its turn.
    let cache = run(&mut harness, service("cache").memory(2 * GIB).priority(3).never_preempts());
    run(&mut harness, service("db").memory(2 * GIB).priority(5));
    assert_eq!((runs(&harness, web), runs(&harness, cache)), (1, 0));
    // Now there is nobody else.
    run(&mut harness, service("queue").memory(2 * GIB).priority(5));
    assert_eq!(made_room(&harness), ["cache.1 for db.1", "web.1 for queue.1"]);
}

#[test]
fn what_comes_free_is_kept_for_who_waits_for_it() {
    let mut harness = harness(&[4]);
    let batch = run(&mut harness, service("batch").replicas(3).memory(GIB));
    let db = harness.create(service("db").memory(3 * GIB).priority(5));
    harness.pass();
    let waits = &harness.live(db)[0].status;
    assert_eq!(waits.message, "waiting for capacity on node node-1, where other tasks are being stopped");
    // There is a GiB free, which two others would like to have.
    let small = harness.create(service("small").replicas(2).memory(GIB));
    harness.pass();
    assert!(harness.live(small).iter().all(|task| task.node.is_none()));
    harness.settle();
    assert_eq!((runs(&harness, db), runs(&harness, batch) + runs(&harness, small)), (1, 1));
    assert_eq!(made_room(&harness).len(), 2);
}

#[test]
fn who_gets_the_room_of_a_task_that_ends_anyway_has_nobody_stopped() {
    let mut harness = harness(&[4, 4]);
    let db = run(&mut harness, service("db").replicas(1).memory(3 * GIB).priority(5));
    run(&mut harness, service("batch").memory(3 * GIB));
    harness.update_image(db, "app:2");
    harness.settle();
    assert_eq!((made_room(&harness), runs(&harness, db)), (vec![], 1));
}

#[test]
fn nobody_is_stopped_whom_the_task_has_to_be_near() {
    let mut harness = harness(&[2]);
    let db = run(&mut harness, service("db").memory(GIB));
    run(&mut harness, service("web").memory(2 * GIB).affinity("service==db").priority(5));
    assert_eq!((made_room(&harness), runs(&harness, db)), (vec![], 1));
    run(&mut harness, service("batch").memory(GIB));
    run(&mut harness, service("api").memory(GIB).affinity("service==db").priority(5));
    assert_eq!(made_room(&harness), ["batch.1 for api.1"]);
}

#[test]
fn less_important_tasks_that_want_to_be_apart_keep_nobody_away() {
    let mut harness = harness(&[4]);
    run(&mut harness, service("batch").anti_affinity("service==db"));
    run(&mut harness, service("cache"));
    let db = run(&mut harness, service("db").priority(5));
    assert_eq!((made_room(&harness), runs(&harness, db)), (vec!["batch.1 for db.1".to_owned()], 1));
}

#[test]
fn nobody_is_stopped_for_tasks_that_keep_away_from_one_another() {
    let mut harness = harness(&[3]);
    run(&mut harness, service("batch").replicas(3).memory(GIB));
    let db = service("db").replicas(3).memory(GIB).anti_affinity("service==db").priority(5);
    let db = run(&mut harness, db);
    assert_eq!((made_room(&harness).len(), runs(&harness, db)), (1, 1));
}

#[test]
fn others_make_room_for_a_task_that_runs_elsewhere_and_is_rejected_where_there_is_room() {
    let mut harness = harness(&[4, 2]);
    run(&mut harness, service("batch").constraint("node.hostname==node-2").memory(GIB));
    let web =
        harness.create(service("web").image(MISSING_ON_FIRST_IMAGE).replicas(2).memory(GIB).priority(5));
    harness.run_for(Duration::from_secs(60));
    assert_eq!((made_room(&harness), runs(&harness, web)), (vec!["batch.1 for web.1".to_owned()], 2));
}

#[test]
fn nobody_is_stopped_for_a_task_that_has_never_run() {
    let mut harness = harness(&[4, 1]);
    run(&mut harness, service("batch").constraint("node.hostname==node-2").memory(GIB));
    harness.create(service("web").image(MISSING_IMAGE).memory(GIB).priority(5));
    harness.run_for(Duration::from_secs(60));
    assert_eq!(made_room(&harness), [""; 0]);
}

#[test]
fn each_priority_moves_the_one_below_and_then_it_rests() {
    let mut harness = harness(&[2, 2, 2]);
    let services: Vec<ServiceId> = (0..3)
        .map(|n| run(&mut harness, service(&format!("s{n}")).replicas(3).memory(2 * GIB).priority(n)))
        .collect();
    let counts: Vec<usize> = services.iter().map(|&id| runs(&harness, id)).collect();
    assert_eq!(counts, [0, 0, 3]);
    assert_eq!(made_room(&harness).len(), 6);
}

#[test]
fn people_are_told_beforehand_who_would_be_stopped() {
    let mut harness = harness(&[2]);
    run(&mut harness, service("batch").replicas(2).memory(GIB));
    let db = run(&mut harness, service("db").replicas(0).memory(2 * GIB).priority(1));
    let fits =
        crate::scheduler::fits(&harness.state, &harness.service(db), &harness.liveness, harness.now).unwrap();
    let mut told = fits[0].makes_room.clone();
    told.sort();
    assert_eq!((told, fits[0].is_next), (vec!["batch.1".to_owned(), "batch.2".to_owned()], false));
}

#[test]
fn a_job_goes_on_elsewhere_and_has_not_failed() {
    let mut harness = harness(&[2]);
    let job = run(&mut harness, service("job").job(1, 1).memory(GIB).priority(-5));
    run(&mut harness, service("db").memory(2 * GIB));
    assert_eq!(made_room(&harness), ["job.0 for db.1"]);
    assert_eq!(
        harness.service(job).job.as_ref().map(|run| (run.failures, run.end.is_none())),
        Some((0, true))
    );
    assert_eq!(harness.live(job).len(), 1);
}

/// What runs: its size in GiB, and its priority.
type Running = (u64, i32);

/// The least important way to make room on any node, found by trying all of them: the highest priority that has to go, and how
/// many tasks; `None` if there is no way.
fn cheapest(nodes: &[(u64, Vec<Running>)], wanted: u64, priority: i32) -> Option<(i32, u32)> {
    let ways = nodes.iter().flat_map(|(total, tasks)| {
        let used: u64 = tasks.iter().map(|(gib, _)| gib).sum();
        (1u32..1 << tasks.len()).filter_map(move |chosen| {
            let gone =
                || tasks.iter().enumerate().filter(|(n, _)| chosen >> n & 1 == 1).map(|(_, task)| *task);
            let freed: u64 = gone().map(|(gib, _)| gib).sum();
            let highest = gone().map(|(_, priority)| priority).max()?;
            (highest < priority && used - freed + wanted <= *total).then_some((highest, chosen.count_ones()))
        })
    });
    ways.min()
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(128))]

    #[test]
    fn as_few_and_as_unimportant_tasks_go_as_will_do(
        sizes in prop::collection::vec(2u64..9, 1..4),
        running in prop::collection::vec((1u64..5, -2i32..3), 0..9),
        wanted in 1u64..9,
        priority in -2i32..4,
    ) {
        let mut harness = harness(&sizes);
        for (number, (gib, priority)) in running.iter().enumerate() {
            // What finds no room takes nobody's place, and is not there when it comes to it.
            let spec = service(&format!("s{number}")).memory(gib * GIB).priority(*priority).never_preempts();
            let id = run(&mut harness, spec);
            if runs(&harness, id) == 0 {
                harness.remove(id);
                harness.settle();
            }
        }
        let on = |harness: &TestHarness, id: NodeId| -> Vec<Running> {
            let tasks = harness.state.tasks_on(id).filter(|task| task.is_runnable());
            tasks.map(|task| (task.spec.task.reservations.memory_bytes / GIB, task.spec.priority.value)).collect()
        };
        let nodes: Vec<(u64, Vec<Running>)> =
            (1u128..).zip(&sizes).map(|(n, gib)| (*gib, on(&harness, NodeId::from_bits(n)))).collect();
        let fits = nodes.iter().any(|(total, tasks)| tasks.iter().map(|(gib, _)| gib).sum::<u64>() + wanted <= *total);
        let db = run(&mut harness, service("db").memory(wanted * GIB).priority(priority));
        let stopped: Vec<Arc<Task>> =
            harness.state.tasks().filter(|task| task.preempted_by.is_some()).cloned().collect();
        let expected = if fits { None } else { cheapest(&nodes, wanted, priority) };
        let highest = stopped.iter().map(|task| task.spec.priority.value).max();
        prop_assert_eq!(highest, expected.map(|(highest, _)| highest));
        // Where the least important are of several priorities, more of these may go rather than fewer of the others.
        let priorities: BTreeSet<i32> = stopped.iter().map(|task| task.spec.priority.value).collect();
        if priorities.len() == 1 && nodes.len() == 1 {
            prop_assert_eq!(Some(stopped.len() as u32), expected.map(|(_, count)| count));
        }
        prop_assert_eq!(runs(&harness, db), usize::from(fits || expected.is_some()));
        let on_nodes: BTreeSet<Option<NodeId>> = stopped.iter().map(|task| task.node).collect();
        prop_assert!(on_nodes.len() <= 1, "tasks were stopped on several nodes");
        // None of them would have fitted beside it.
        if let Some(Some(id)) = on_nodes.first() {
            let total = sizes[id.bits() as usize - 1];
            let now: u64 = on(&harness, *id).iter().map(|(gib, _)| gib).sum();
            let smallest = stopped.iter().map(|task| task.spec.task.reservations.memory_bytes / GIB).min();
            prop_assert!(now + smallest.unwrap_or(0) > total, "one could have stayed");
        }
    }
}

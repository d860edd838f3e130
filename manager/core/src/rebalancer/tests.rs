//! Which tasks are moved, and which are not.

use super::*;
use crate::{
    state::Change,
    testing::{BROKEN_ON_FIRST_IMAGE, ServiceBuilder, TestHarness, node, service},
};
use proto::model::{
    Availability, Confinement, MountKind, PlacementStrategy, RebalanceMode, RolloutOrder, ServiceId,
    TaskState,
};
use std::{collections::BTreeMap, time::Duration};

/// Draws ids that the bench does not.
#[derive(Default)]
pub(super) struct OtherIds(u128);

impl IdSource for OtherIds {
    fn next_bits(&mut self) -> u128 {
        self.0 += 1;
        self.0
    }
}

/// Returns a host directory that does not bind its task to a node.
pub(super) fn folder(source: &str) -> MountKind {
    MountKind::Bind {
        source: source.to_owned(),
        options: proto::model::BindOptions { anywhere: true, ..Default::default() },
    }
}

const MINUTE: Duration = Duration::from_secs(60);

/// Services that have come to rest on two nodes, and another node that has just joined.
pub(super) fn joined(services: impl IntoIterator<Item = ServiceBuilder>) -> (TestHarness, Vec<ServiceId>) {
    let mut harness = TestHarness::new();
    harness.add(node(1).label("zone", "a"));
    harness.add(node(2).label("zone", "b"));
    let ids = services.into_iter().map(|service| harness.create(service)).collect();
    harness.settle();
    harness.add(node(3).label("zone", "b"));
    harness.settle();
    (harness, ids)
}

pub(super) fn ask(harness: &mut TestHarness) {
    let (_, transaction) = begin(&harness.state, harness.now).unwrap();
    harness.apply(&transaction.expect("nobody has asked before"));
}

/// The tasks of a service on each node.
pub(super) fn on_nodes(harness: &TestHarness, service: ServiceId) -> Vec<u32> {
    let by_node = harness.state.tasks_of_by_node(service);
    harness.state.nodes().map(|node| by_node.get(&node.id).copied().unwrap_or(0)).collect()
}

pub(super) fn planned(harness: &TestHarness) -> Vec<Move> {
    plan(&harness.state, harness.now, &harness.liveness, &mut OtherIds::default()).moves
}

#[test]
fn a_node_that_joins_gets_tasks_when_a_person_asks_for_it_and_not_before() {
    let (mut harness, ids) = joined([service("web").replicas(6)]);
    assert_eq!(on_nodes(&harness, ids[0]), [3, 3, 0]);
    let reasons: Vec<String> = planned(&harness).into_iter().map(|one| one.reason).collect();
    assert_eq!(
        reasons,
        ["node-2 had 3 of the tasks of web and node-3 none", "node-1 had 3 of the tasks of web and node-3 1"]
    );
    ask(&mut harness);
    harness.settle();
    assert_eq!((on_nodes(&harness, ids[0]), harness.live(ids[0]).len()), (vec![2, 2, 2], 6));
    assert_eq!((harness.state.cluster().unwrap().rebalancing_since, planned(&harness)), (None, vec![]));
    let made = made_since(&harness.state, harness.now);
    assert!(made.moves.len() == 2 && made.moves.iter().all(|one| one.is_done), "{made:?}");
}

#[test]
fn a_task_serves_until_its_replacement_does_whatever_order_its_service_has() {
    for order in [RolloutOrder::StopFirst, RolloutOrder::StartFirst] {
        let (mut harness, ids) = joined([service("web").replicas(6).parallelism(0).order(order)]);
        ask(&mut harness);
        while harness.state.cluster().unwrap().rebalancing_since.is_some() {
            harness.pass();
            let live = harness.live(ids[0]);
            assert!(live.iter().filter(|task| task.status.state == TaskState::Running).count() >= 6);
            harness.agents_obey();
        }
        assert_eq!(on_nodes(&harness, ids[0]), [2, 2, 2]);
    }
}

#[test]
fn a_replacement_that_takes_a_while_to_start_is_waited_for() {
    let (mut harness, ids) = joined([service("web").replicas(6)]);
    ask(&mut harness);
    for _ in 0..3 {
        harness.pass();
        assert_eq!(harness.live(ids[0]).len(), 7);
    }
    // Its node has to be left before it runs there.
    harness.drain(NodeId::from_bits(3));
    harness.settle();
    assert_eq!(on_nodes(&harness, ids[0]), [3, 3, 0]);
}

#[test]
fn gradual_moves_wait_for_the_tasks_and_for_one_another() {
    let (mut harness, ids) = joined([service("web").replicas(6), service("api").replicas(6)]);
    harness.edit_cluster(|cluster| {
        cluster.spec.rebalance.mode = RebalanceMode::Gradual;
        cluster.spec.rebalance.min_uptime = 10 * MINUTE;
        cluster.spec.rebalance.cooldown = MINUTE;
        cluster.spec.rebalance.service_cooldown = 5 * MINUTE;
    });
    let began = harness.now;
    let moved = |harness: &mut TestHarness, until: Duration| {
        harness.run_for((began + until).since(harness.now));
        made_since(&harness.state, began).moves.len()
    };
    assert_eq!(moved(&mut harness, 9 * MINUTE), 0);
    assert_eq!(moved(&mut harness, 10 * MINUTE + MINUTE / 2), 1);
    assert_eq!(moved(&mut harness, 12 * MINUTE), 2);
    assert_eq!(moved(&mut harness, 14 * MINUTE), 2);
    assert_eq!(moved(&mut harness, 17 * MINUTE), 4);
    assert_eq!(moved(&mut harness, 300 * MINUTE), 4);
    assert_eq!(ids.iter().map(|id| on_nodes(&harness, *id)).collect::<Vec<_>>(), [[2, 2, 2], [2, 2, 2]]);
}

#[test]
fn what_has_to_stay_stays() {
    let (mut harness, ids) = joined([
        service("only-one-that-writes").mount(folder("/srv/data")),
        service("left-alone").replicas(6).stays(),
        service("has-data").replicas(6).volume("data"),
        service("pinned").replicas(6).constraint("node.labels.zone==a"),
        service("everywhere").global(),
        service("packed").replicas(6).strategy(PlacementStrategy::BinPack),
        service("followed").replicas(6),
        service("follower").affinity("service==followed").stays(),
    ]);
    assert_eq!(planned(&harness), vec![]);
    let before: Vec<_> = ids.iter().map(|id| on_nodes(&harness, *id)).collect();
    ask(&mut harness);
    harness.settle();
    assert_eq!(ids.iter().map(|id| on_nodes(&harness, *id)).collect::<Vec<_>>(), before);
    harness.update(ids[1], |spec| spec.stays = false);
    ask(&mut harness);
    harness.settle();
    assert_eq!(on_nodes(&harness, ids[1]), [2, 2, 2]);
}

#[test]
fn what_can_not_be_there_twice_is_held_and_the_plan_says_why() {
    let address = Confinement { mac_address: "02:00:00:00:00:01".parse().ok(), ..Confinement::default() };
    let (harness, _) = joined([
        service("folder").mount(folder("/srv/data")),
        service("address").confined(address),
        service("volume").volume("data"),
        service("other-volume").volume("other"),
    ]);
    let plan = plan(&harness.state, harness.now, &harness.liveness, &mut OtherIds::default());
    let held: BTreeMap<String, String> = plan.held.into_iter().collect();
    let expected = [
        ("address", "its replacement would have the same --mac-address at the same time"),
        (
            "folder",
            "its replacement would write to `/srv/data` at the same time; allow that with --update-order start-first",
        ),
        ("other-volume", "its data is in volume `other` of its node"),
        ("volume", "its data is in volume `data` of its node"),
    ];
    let expected = expected.map(|(name, why)| (name.to_owned(), why.to_owned()));
    assert_eq!((plan.moves, held), (vec![], expected.into()));
}

#[test]
fn a_task_is_stopped_first_only_where_it_alone_writes() {
    let stop_first = |one: ServiceBuilder| {
        // The others fill the nodes, and stay.
        let (harness, _) = joined([one, service("a").stays(), service("b").stays(), service("c").stays()]);
        planned(&harness).iter().map(|one| one.stops_first).collect::<Vec<_>>()
    };
    assert_eq!(stop_first(service("web").host_port(80)), [false]);
    let writes = |source: &str| service("web").replicas(6).mount(folder(source));
    assert_eq!(stop_first(writes("/srv/data")), [false, false]);
    assert_eq!(stop_first(writes("/srv/{{.Task.Slot}}")), [true, true]);
}

#[test]
fn a_paused_node_gives_nothing_and_the_tasks_of_jobs_do_not_count() {
    let (mut harness, _) = joined([service("web").replicas(2).order(RolloutOrder::StartFirst)]);
    harness.create(service("job").job(20, 20).constraint("node.hostname==node-1"));
    harness.settle();
    assert_eq!(planned(&harness), vec![]);
    let (mut harness, _) = joined([service("web").replicas(6)]);
    for node in [1, 2].map(NodeId::from_bits) {
        harness.edit_node(node, |node| node.spec.availability = Availability::Pause);
    }
    assert_eq!(planned(&harness), vec![]);
}

#[test]
fn nothing_is_moved_to_where_its_rules_like_it_less() {
    // The node has no room for both the task and its replacement.
    let in_zone = service("web").replicas(2).memory(3 << 30).affinity("node.labels.zone==a,weight=1");
    let (harness, ids) = joined([in_zone]);
    assert_eq!((on_nodes(&harness, ids[0]), planned(&harness)), (vec![2, 0, 0], vec![]));
    // Zone b has as many as it may have, and would have one more for a while: a task has to be stopped first.
    let bounded = |order| service("web").replicas(6).max_per("node.labels.zone=3").order(order);
    for (order, moves) in [(RolloutOrder::StartFirst, vec![]), (RolloutOrder::StopFirst, vec![true])] {
        let (harness, _) = joined([bounded(order)]);
        let stops_first: Vec<bool> = planned(&harness).iter().map(|one| one.stops_first).collect();
        assert_eq!(stops_first, moves);
    }
}

/// A person asks for moves, and of more services than one look tries out no task fits on the node that has just joined; of another one
/// they do.
fn with_large_ones(other: ServiceBuilder) -> (TestHarness, ServiceId) {
    let mut harness = TestHarness::new();
    for n in 1..=2 {
        harness.add(node(n).resources(4, 1 << 40));
    }
    for n in 0..=TRIES_MAX {
        harness.create(service(&format!("large{n}")).replicas(6).memory(2 << 30));
    }
    let other = harness.create(other);
    harness.settle();
    harness.add(node(3).resources(4, 1 << 30));
    harness.settle();
    ask(&mut harness);
    (harness, other)
}

fn moves_a_task(decision: &Decision) -> bool {
    let mut changes = decision.transactions.iter().flat_map(|transaction| &transaction.changes);
    changes.any(|change| matches!(change, Change::CreateTask(_)))
}

#[test]
fn what_is_tried_in_vain_keeps_nobody_else_from_being_moved() {
    let (harness, _) = with_large_ones(service("web").replicas(4));
    let (mut search, mut ids) = (Search::default(), OtherIds::default());
    let mut look =
        || search.after(Decision::default(), &harness.state, harness.now, &mut ids, &harness.liveness);
    let first = look();
    assert_eq!((first.is_empty(), first.wake_at), (true, Some(harness.now)));
    assert!(moves_a_task(&look()));
}

#[test]
fn what_may_be_moved_only_since_others_are_tried_is_moved_before_the_request_is_done() {
    let (mut harness, web) = with_large_ones(service("web").replicas(8).stays());
    let (mut search, mut ids) = (Search::default(), OtherIds::default());
    let mut look = |harness: &TestHarness| {
        search.after(Decision::default(), &harness.state, harness.now, &mut ids, &harness.liveness)
    };
    assert!(look(&harness).is_empty());
    // It has more to gain than those that were tried.
    harness.update(web, |spec| spec.stays = false);
    let last = look(&harness);
    assert_eq!((last.is_empty(), last.wake_at), (true, Some(harness.now)));
    assert!(moves_a_task(&look(&harness)));
}

#[test]
fn many_small_services_are_spread_over_the_nodes_though_each_has_one_task() {
    let small = |n: u32| service(&format!("s{n}"));
    let (mut harness, _) = joined((0..12).map(small));
    ask(&mut harness);
    harness.settle();
    let tasks: Vec<u32> = harness.state.nodes().map(|node| harness.state.load_of(node.id).tasks).collect();
    assert_eq!(tasks, [4, 4, 4]);
}

#[test]
fn zones_come_before_nodes() {
    let (mut harness, ids) = joined([service("web").replicas(8).spread("zone")]);
    assert_eq!(on_nodes(&harness, ids[0]), [4, 4, 0]);
    ask(&mut harness);
    harness.settle();
    assert_eq!(on_nodes(&harness, ids[0]), [4, 2, 2]);
}

#[test]
fn where_a_task_fails_none_is_moved_again() {
    let mut harness = TestHarness::new();
    harness.add(node(2));
    harness.add(node(3));
    let web = service("web").replicas(6).image(BROKEN_ON_FIRST_IMAGE).order(RolloutOrder::StartFirst);
    let web = harness.create(web);
    harness.settle();
    harness.add(node(1));
    ask(&mut harness);
    harness.settle();
    assert_eq!((on_nodes(&harness, web), planned(&harness)), (vec![0, 3, 3], vec![]));
    assert_eq!(harness.state.cluster().unwrap().rebalancing_since, None);
}

#[test]
fn a_node_that_lost_its_power_gets_tasks_when_it_is_back() {
    let mut harness = TestHarness::new();
    let nodes = [1, 2, 3].map(|number| harness.add(node(number)));
    let web = harness.create(service("web").replicas(6));
    harness.settle();
    let lost: Vec<_> = harness.live(web).into_iter().filter(|task| task.node == Some(nodes[2])).collect();
    harness.offline.insert(nodes[2]);
    harness.now = harness.now + MINUTE;
    harness.settle();
    assert_eq!(on_nodes(&harness, web), [3, 3, 0]);
    // This is what it says of containers that went with the power.
    lost.iter().for_each(|task| harness.report(task, TaskState::Failed));
    harness.offline.remove(&nodes[2]);
    ask(&mut harness);
    harness.settle();
    assert_eq!(on_nodes(&harness, web), [2, 2, 2]);
}

#[test]
fn a_task_that_no_other_node_can_run_is_left_alone_after_a_few_tries() {
    let mut harness = TestHarness::new();
    harness.edit_cluster(|cluster| cluster.spec.task_history_limit = 0);
    let home = harness.add(node(1));
    let web = harness.create(service("web").replicas(2));
    harness.settle();
    for number in 2..10 {
        harness.add(node(number));
    }
    ask(&mut harness);
    let mut tries = 0;
    for _ in 0..100 {
        harness.pass();
        for task in harness.live(web).into_iter().filter(|task| task.node != Some(home)) {
            harness.report(&task, TaskState::Rejected);
            tries += 1;
        }
    }
    assert!((1..=6).contains(&tries), "{tries} tries for two tasks");
    assert_eq!((on_nodes(&harness, web)[0], harness.state.cluster().unwrap().rebalancing_since), (2, None));
}

#[test]
fn a_task_stays_if_its_replacement_does_not_start_in_time() {
    let (mut harness, ids) = joined([service("web").replicas(6)]);
    ask(&mut harness);
    harness.pass();
    let stopped = stop(&harness.state, harness.now).unwrap();
    harness.apply(&stopped);
    for (seconds, tasks) in [(599, 7), (1, 6)] {
        harness.now = harness.now + Duration::from_secs(seconds);
        harness.pass();
        assert_eq!(harness.live(ids[0]).len(), tasks);
    }
    assert!(harness.live(ids[0]).iter().all(|task| task.moved.is_none()));
}

#[test]
fn a_move_whose_task_ran_for_a_moment_only_was_not_made() {
    let (mut harness, ids) = joined([service("web").replicas(6)]);
    ask(&mut harness);
    harness.pass();
    let moved = harness.live(ids[0]).into_iter().find(|task| task.moved.is_some()).unwrap();
    harness.report(&moved, TaskState::Running);
    harness.report(&moved, TaskState::Failed);
    harness.pass();
    let told = made_since(&harness.state, harness.now).moves;
    assert_eq!(told.iter().map(|one| one.is_done).collect::<Vec<_>>(), [false]);
}

#[test]
fn a_move_that_was_decided_before_its_task_failed_is_refused() {
    let (mut harness, ids) = joined([service("web").replicas(6)]);
    ask(&mut harness);
    let drawn = &mut OtherIds::default();
    let late = after(Decision::default(), &harness.state, harness.now, drawn, &harness.liveness);
    let moved = late.transactions[0].changes.iter().find_map(|change| match change {
        Change::CreateTask(new) => Some(new.slot),
        _ => None,
    });
    let task = harness.live(ids[0]).into_iter().find(|task| Some(task.slot) == moved).unwrap();
    harness.report(&task, TaskState::Failed);
    assert!(harness.state.apply(&late.transactions[0]).is_err());
}

#[test]
fn moves_that_were_asked_for_can_be_stopped() {
    let (mut harness, ids) = joined([service("web").replicas(6)]);
    ask(&mut harness);
    harness.pass();
    let stopped = stop(&harness.state, harness.now).unwrap();
    harness.apply(&stopped);
    harness.settle();
    assert_eq!((on_nodes(&harness, ids[0]).iter().max(), harness.live(ids[0]).len()), (Some(&3), 6));
    assert_eq!(stop(&harness.state, harness.now), None);
}

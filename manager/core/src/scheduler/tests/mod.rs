//! Where tasks go, and what is said if they go nowhere.

mod addresses;
mod costs;
mod measured_memory;
mod oracle;
mod pools;
mod rules;
mod rules_kept;
mod updates;
mod waiting;

use crate::{
    queries::contacts::Liveness,
    state::Change,
    testing::{
        BROKEN_ON_FIRST_IMAGE, MISSING_ON_FIRST_IMAGE, NodeBuilder, ServiceBuilder, TestHarness, node,
        service,
    },
};
use proto::model::{
    Availability, ClusterSpec, Confinement, MountKind, Node, NodeId, NodeState, ServiceId, TaskState,
    VolumeOptions, VolumePlugin,
};
use std::{collections::BTreeMap, time::Duration};

const GIB: u64 = 1 << 30;

fn harness(nodes: impl IntoIterator<Item = NodeBuilder>) -> TestHarness {
    let mut harness = TestHarness::new();
    for node in nodes {
        harness.add(node);
    }
    harness
}

/// Makes a service and lets one pass place its tasks; says how many are on each node, by its number.
fn placed(harness: &mut TestHarness, service: ServiceBuilder) -> BTreeMap<u128, usize> {
    let id = harness.create(service);
    harness.pass();
    per_node(harness, id)
}

fn per_node(harness: &TestHarness, id: ServiceId) -> BTreeMap<u128, usize> {
    let mut counts = BTreeMap::new();
    for node in harness.live(id).iter().filter_map(|task| task.node) {
        *counts.entry(node.bits()).or_default() += 1;
    }
    counts
}

/// What is said of a service's first task that waits.
fn said(harness: &TestHarness, name: &str) -> String {
    let id = harness.state.service_named(&name.parse().unwrap()).unwrap().id;
    let tasks = harness.live(id);
    tasks
        .iter()
        .find(|task| task.status.state == TaskState::Pending)
        .expect("a task waits")
        .status
        .message
        .to_string()
}

#[test]
fn the_tasks_of_a_service_are_spread_over_the_nodes() {
    let mut harness = harness((1..=3).map(node));
    assert_eq!(placed(&mut harness, service("web").replicas(7)), BTreeMap::from([(1, 3), (2, 2), (3, 2)]));
}

#[test]
fn a_node_with_fewer_tasks_of_the_service_comes_before_one_with_fewer_tasks() {
    let mut harness = harness((1..=2).map(node));
    placed(&mut harness, service("db").replicas(3).constraint("node.id==0000000000000000000000001"));
    let web = harness.create(service("web").replicas(1));
    harness.pass();
    assert_eq!(per_node(&harness, web), BTreeMap::from([(2, 1)]));
    harness.scale(web, 2);
    harness.pass();
    assert_eq!(per_node(&harness, web), BTreeMap::from([(1, 1), (2, 1)]));
}

#[test]
fn among_equal_nodes_the_one_with_more_left_is_taken() {
    let mut harness = harness((1..=2).map(node));
    placed(&mut harness, service("db").memory(6 * GIB));
    placed(&mut harness, service("cache").memory(GIB));
    assert_eq!(placed(&mut harness, service("web")), BTreeMap::from([(2, 1)]));
}

#[test]
fn a_task_on_its_way_out_is_none_to_spread_against() {
    let mut harness = harness((1..=3).map(node));
    let id = harness.create(service("web").replicas(3));
    harness.settle();
    let before: BTreeMap<_, _> = harness.live(id).iter().map(|task| (task.slot, task.node)).collect();
    harness.update_image(id, "app:2");
    harness.settle();
    let after: BTreeMap<_, _> = harness.live(id).iter().map(|task| (task.slot, task.node)).collect();
    assert_eq!(after, before);
}

#[test]
fn branches_of_a_preference_get_equal_shares_whatever_their_size() {
    let zones = [(1, "a"), (2, "a"), (3, "a"), (4, "b")].map(|(n, zone)| node(n).label("zone", zone));
    let mut harness = harness(zones.into_iter().chain([node(5)]));
    let counts = placed(&mut harness, service("web").replicas(9).spread("zone"));
    assert_eq!(counts, BTreeMap::from([(1, 1), (2, 1), (3, 1), (4, 3), (5, 3)]));
}

#[test]
fn preferences_form_a_hierarchy() {
    let rack = |n, zone, rack| node(n).label("zone", zone).label("rack", rack);
    let mut harness = harness([rack(1, "a", "1"), rack(2, "a", "2"), rack(3, "a", "2"), rack(4, "b", "3")]);
    let counts = placed(&mut harness, service("web").replicas(8).spread("zone").spread("rack"));
    assert_eq!(counts, BTreeMap::from([(1, 2), (2, 1), (3, 1), (4, 4)]));
}

#[test]
fn a_full_branch_leaves_the_rest_to_the_others() {
    let nodes = [node(1).label("zone", "a").resources(4, GIB), node(2).label("zone", "b")];
    let mut harness = harness(nodes);
    let counts = placed(&mut harness, service("web").replicas(5).spread("zone").memory(GIB));
    assert_eq!(counts, BTreeMap::from([(1, 1), (2, 4)]));
}

#[test]
fn a_task_without_a_node_says_why_with_the_commonest_reason_first() {
    let mut harness = harness([
        node(1).label("disk", "ssd").resources(4, GIB),
        node(2).label("disk", "ssd").resources(4, GIB * 12 / 10),
    ]);
    for n in 3..=5 {
        harness.add(node(n));
    }
    placed(&mut harness, service("web").constraint("node.labels.disk==ssd").memory(2 * GIB));
    assert_eq!(
        said(&harness, "web"),
        "no suitable node (0 of 5 nodes: 3 lack node.labels.disk==ssd; 2 out of memory (needs 2 GiB, largest free 1.1 GiB))"
    );
}

#[test]
fn each_reason_has_its_words() {
    let mut harness = harness((1..=6).map(node));
    let id = |n: u32| NodeId::from_bits(n.into());
    harness.drain(id(1));
    harness.edit_node(id(2), |node| node.spec.availability = Availability::Pause);
    harness.edit_node(id(3), |node| node.status.state = NodeState::Down);
    harness.offline.insert(id(3));
    std::sync::Arc::make_mut(&mut harness.liveness.contacts).remove(&id(3));
    harness.add(node(7).unregistered());
    let at = |n: u32| format!("node.hostname==node-{n}");
    placed(&mut harness, service("proxy").host_port(80).constraint(&at(4)));
    placed(
        &mut harness,
        service("web").constraint("node.hostname!=node-6").host_port(80).max_per_node(1).replicas(2),
    );
    assert_eq!(
        said(&harness, "web"),
        "no suitable node (0 of 7 nodes: 2 have port 80/tcp in use; 1 down; 1 not registered yet; 1 drained; 1 paused; 1 excluded by node.hostname!=node-6)"
    );
    placed(&mut harness, service("one").constraint(&at(5)).max_per_node(1).replicas(2));
    assert!(said(&harness, "one").ends_with("1 has the maximum replicas per node, 1)"));
    let cpus = |spec: ServiceBuilder| spec.constraint(&at(5)).cpus(4500);
    placed(&mut harness, cpus(service("busy")));
    assert!(said(&harness, "busy").ends_with("1 out of CPUs (needs 4.5, most free 4))"));
}

#[test]
fn without_nodes_that_is_what_is_said() {
    let mut harness = harness([]);
    placed(&mut harness, service("web"));
    assert_eq!(said(&harness, "web"), "no suitable node (there are no nodes)");
}

#[test]
fn a_message_is_written_once_and_again_when_it_changes() {
    let mut harness = harness([]);
    placed(&mut harness, service("web"));
    assert!(harness.pass().is_empty());
    harness.add(node(1).label("x", "y"));
    harness.edit_node(NodeId::from_bits(1), |node| node.spec.availability = Availability::Pause);
    assert!(!harness.pass().is_empty());
    assert_eq!(said(&harness, "web"), "no suitable node (0 of 1 node: 1 paused)");
}

#[test]
fn a_global_task_waits_for_room_on_its_own_node() {
    let mut harness = harness([node(1), node(2).resources(4, GIB)]);
    placed(&mut harness, service("agent").global().memory(2 * GIB));
    assert_eq!(
        said(&harness, "agent"),
        "no capacity on its node node-2: out of memory (needs 2 GiB, largest free 1 GiB)"
    );
}

#[test]
fn what_a_task_holds_is_free_when_its_end_is_confirmed_and_not_before() {
    let mut harness = harness([node(1)]);
    let old = harness.create(service("old").host_port(80));
    harness.settle();
    harness.remove(old);
    let new = harness.create(service("new").host_port(80));
    harness.pass();
    assert_eq!(said(&harness, "new"), "no suitable node (0 of 1 node: 1 has port 80/tcp in use)");
    harness.settle();
    assert_eq!(harness.states(new), [TaskState::Running]);
}

#[test]
fn devices_that_are_asked_for_by_name_are_one_tasks_at_a_time() {
    let mut harness = harness([node(1), node(2).generic(&["a.example/card=x", "a.example/card=y"])]);
    let own = |harness: &TestHarness, id| {
        harness.live(id)[0].generic.get("a.example/card").map(ToString::to_string)
    };
    let one = harness.create(service("one").device("a.example/card=y"));
    harness.settle();
    assert_eq!(own(&harness, one).as_deref(), Some("y"));
    let all = harness.create(service("all").device("a.example/card=all"));
    harness.pass();
    assert_eq!(
        said(&harness, "all"),
        "no suitable node (0 of 2 nodes: 1 lacks a.example/card=all; 1 has a.example/card=all in use)"
    );
    harness.remove(one);
    harness.settle();
    assert_eq!(own(&harness, all).as_deref(), Some("x,y"));
    placed(&mut harness, service("any").generic("a.example/card", 1));
    assert!(said(&harness, "any").ends_with("2 short of a.example/card (needs 1, most free 0))"));
}

#[test]
fn a_task_of_a_service_that_is_removed_gets_no_node() {
    let mut harness = harness([]);
    let web = harness.create(service("web"));
    harness.pass();
    harness.add(node(1));
    harness.remove(web);
    assert!(crate::scheduler::decide(&harness.state, harness.now, &harness.liveness).is_empty());
}

#[test]
fn a_task_keeps_its_node() {
    let mut harness = harness((1..=2).map(node));
    let id = harness.create(service("web"));
    harness.pass();
    let task = harness.live(id)[0].clone();
    let other = NodeId::from_bits(3 - task.node.unwrap().bits());
    harness.change(Change::AssignTask {
        task: task.id,
        node: other,
        at: harness.now,
        addresses: vec![],
        generic: Default::default(),
    });
    assert_eq!(harness.live(id)[0].node, task.node);
}

#[test]
fn a_new_leader_gives_the_nodes_a_heartbeat_period_to_call_and_then_uses_those_that_did() {
    let mut harness = harness((1..=2).map(node));
    harness.pass();
    harness.liveness = Liveness { leader_since: harness.now, ..Liveness::default() };
    harness.offline.insert(NodeId::from_bits(1));
    assert_eq!(placed(&mut harness, service("web").replicas(2)), BTreeMap::new());
    harness.now = harness.now + ClusterSpec::default().heartbeat_period;
    harness.pass();
    let web = harness.state.service_named(&"web".parse().unwrap()).unwrap().id;
    assert_eq!(per_node(&harness, web), BTreeMap::from([(2, 2)]));
}

#[test]
fn when_all_nodes_have_called_a_new_leader_waits_for_nothing() {
    let mut harness = harness((1..=2).map(node));
    harness.pass();
    harness.liveness = Liveness { leader_since: harness.now, ..Liveness::default() };
    assert_eq!(placed(&mut harness, service("web").replicas(2)), BTreeMap::from([(1, 1), (2, 1)]));
}

#[test]
fn a_node_without_a_session_gets_no_new_tasks() {
    let mut harness = harness([node(1)]);
    harness.pass();
    let node = NodeId::from_bits(1);
    harness.contact(node).connected = false;
    harness.offline.insert(node);
    placed(&mut harness, service("web"));
    assert_eq!(said(&harness, "web"), "no suitable node (0 of 1 node: 1 disconnected)");
}

#[test]
fn a_node_short_of_disk_space_keeps_its_tasks_and_gets_others_once_there_is_room() {
    let mut harness = harness([node(1)]);
    let web = harness.create(service("web"));
    harness.settle();
    let full = |harness: &mut TestHarness, pressure: &str| {
        let of_node = |node: &mut Node| node.description.as_mut().unwrap().disk.pressure = pressure.into();
        harness.edit_node(NodeId::from_bits(1), of_node);
    };
    full(&mut harness, "/data is 96 % full");
    placed(&mut harness, service("db"));
    harness.settle();
    assert_eq!(
        said(&harness, "db"),
        "no suitable node (0 of 1 node: 1 under resource pressure (/data is 96 % full))"
    );
    assert_eq!(harness.states(web), [TaskState::Running]);
    full(&mut harness, "");
    harness.settle();
    let db = harness.state.service_named(&"db".parse().unwrap()).unwrap().id;
    assert_eq!(harness.states(db), [TaskState::Running]);
}

#[test]
fn a_node_that_rejected_a_task_gets_another_only_if_no_other_node_fits() {
    let mut harness = harness([node(1), node(2)]);
    let web = harness.create(service("web").replicas(3).image(MISSING_ON_FIRST_IMAGE));
    harness.run_for(Duration::from_secs(60));
    assert_eq!(per_node(&harness, web), [(2, 3)].into());
    assert!(harness.live(web).iter().all(|task| task.status.state == TaskState::Running));
    let rejected = |harness: &TestHarness, id| {
        harness.state.tasks_of(id).filter(|task| task.status.state == TaskState::Rejected).count()
    };
    assert!(rejected(&harness, web) <= 3, "each slot is tried there once at most");
    let db = harness.create(service("db").image(MISSING_ON_FIRST_IMAGE).constraint("node.hostname==node-1"));
    harness.run_for(Duration::from_secs(60));
    assert!(rejected(&harness, db) > 1, "there is no other node");
}

#[test]
fn a_node_on_which_a_service_keeps_failing_is_avoided_for_a_while() {
    let mut harness = harness([node(1), node(2)]);
    // The second node is taken, so the first one has the fewest tasks each time.
    let busy = harness.create(service("busy").replicas(3).constraint("node.hostname==node-2"));
    harness.settle();
    let web = harness.create(service("web").image(BROKEN_ON_FIRST_IMAGE));
    harness.run_for(Duration::from_secs(200));
    assert_eq!(per_node(&harness, web), [(2, 1)].into());
    assert_eq!(harness.live(web)[0].status.state, TaskState::Running);
    let failed = harness.tasks(web).iter().filter(|task| task.status.state == TaskState::Failed).count();
    assert_eq!(failed, 3);
    assert_eq!(harness.live(busy).len(), 3);
    // Another version may well run there.
    harness.update_image(web, "app:2");
    harness.settle();
    assert_eq!(per_node(&harness, web), [(1, 1)].into());
}

#[test]
fn a_task_goes_where_the_plugin_of_its_volume_is() {
    let mut harness = harness((1..=3).map(node));
    harness.edit_node(NodeId::from_bits(2), |node| {
        node.description.as_mut().unwrap().volume_plugins.insert("netapp".into());
    });
    let of = |name: &str| {
        let plugin = VolumePlugin { name: name.into(), options: BTreeMap::new() };
        let options = VolumeOptions { plugin: Some(plugin), ..Default::default() };
        MountKind::Volume { name: Some(name.into()), options }
    };
    let web = service("web").replicas(2).mount(of("netapp"));
    assert_eq!(placed(&mut harness, web), BTreeMap::from([(2, 2)]));
    assert_eq!(placed(&mut harness, service("db").mount(of("rexray"))), BTreeMap::new());
    let expected =
        "no suitable node (0 of 3 nodes: 3 lack volume plugin rexray, which must be running there)";
    assert_eq!(said(&harness, "db"), expected);
}

#[test]
fn a_task_goes_where_its_runtime_is() {
    let mut harness = harness((1..=3).map(node));
    harness.edit_node(NodeId::from_bits(2), |node| {
        node.description.as_mut().unwrap().runtimes.insert("runsc".into());
    });
    let under = |name: &str| Confinement { runtime: Some(name.into()), ..Default::default() };
    assert_eq!(
        placed(&mut harness, service("web").replicas(2).confined(under("runsc"))),
        BTreeMap::from([(2, 2)])
    );
    assert_eq!(placed(&mut harness, service("db").confined(under("kata"))), BTreeMap::new());
    let expected = "no suitable node (0 of 3 nodes: 3 lack runtime kata, see `shoal daemon --add-runtime`)";
    assert_eq!(said(&harness, "db"), expected);
}

#[test]
fn a_slot_returns_to_its_node_under_pressure_only_if_no_other_fits() {
    for (web, has_spare) in
        [(service("web"), false), (service("web").global(), false), (service("web"), true)]
    {
        let mut harness = TestHarness::new();
        let full = harness.add(node(1));
        let web = harness.create(web);
        harness.settle();
        let expected = if has_spare { harness.add(node(2)) } else { full };
        harness.edit_node(full, |node| node.description.as_mut().unwrap().disk.pressure = "full".into());
        harness.fail_one(web);
        harness.settle();
        let live = Vec::from_iter(harness.live(web).iter().map(|task| (task.node, task.status.state)));
        assert_eq!(live, [(Some(expected), TaskState::Running)]);
    }
}

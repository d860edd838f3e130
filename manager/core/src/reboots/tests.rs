use super::*;
use crate::testing::{BROKEN_IMAGE, TestHarness, node, service};
use proptest::{collection, prelude::*};
use proto::model::NodeId;
use proto::model::reboots::HostStatus;

const MINUTE: Duration = Duration::from_secs(60);

fn id(number: u128) -> NodeId {
    NodeId::from_bits(number)
}

/// Returns a cluster that node 1 leads, with a gigabyte on each node.
fn cluster(managers: u32, workers: u32) -> TestHarness {
    let mut harness = TestHarness::new();
    for number in 1..=managers + workers {
        let plain = node(number).resources(4, 1 << 30);
        let id = harness.add(if number <= managers { plain.manager() } else { plain });
        boot(&mut harness, id);
    }
    harness.liveness.leader = Some(id(1));
    harness.run_for(MINUTE);
    harness
}

fn edit_host(harness: &mut TestHarness, id: NodeId, edit: impl FnOnce(&mut HostStatus)) {
    harness.edit_node(id, |node| edit(node.description.as_mut().unwrap().host.get_or_insert_default()));
}

fn boot(harness: &mut TestHarness, id: NodeId) {
    harness.offline.remove(&id);
    harness.edit_node(id, |node| node.description.as_mut().unwrap().is_shutting_down = false);
    let boot_id = harness.state.version().to_string();
    edit_host(harness, id, |host| *host = HostStatus { boot_id, can_reboot: true, needs_reboot: false });
}

fn ask(harness: &mut TestHarness, numbers: &[u128]) -> Result<Vec<String>, RebootError> {
    let nodes = Vec::from_iter(numbers.iter().map(|number| &**harness.state.node(id(*number)).unwrap()));
    let (transaction, pauses) = request(&harness.state, &nodes, harness.now, &harness.liveness)?;
    harness.apply(&transaction);
    Ok(pauses)
}

fn round(harness: &TestHarness) -> RebootRound {
    harness.state.cluster().unwrap().reboots.clone().unwrap_or_default()
}

/// Returns the running nodes whose current boot is to end.
fn due(harness: &TestHarness) -> Vec<NodeId> {
    let is_due = |node: &Node| {
        ordered(&harness.state, node.id).is_some_and(|boot| host(node).unwrap().boot_id == boot)
    };
    harness
        .state
        .nodes()
        .filter(|node| is_due(node) && !harness.offline.contains(&node.id))
        .map(|it| it.id)
        .collect()
}

fn power_off(harness: &mut TestHarness, id: NodeId) {
    harness.shut_down(id);
    harness.run_for(Duration::from_secs(5));
    harness.offline.insert(id);
    harness.run_for(MINUTE);
}

/// Obeys the orders of a round, and returns the nodes in the order of their reboots.
fn obey(harness: &mut TestHarness) -> Vec<u128> {
    let mut rebooted = Vec::new();
    harness.run_for(MINUTE);
    while let [id] = due(harness)[..] {
        power_off(harness, id);
        assert_eq!(due(harness), [], "one node is away at a time");
        boot(harness, id);
        rebooted.push(id.bits());
        harness.run_for(MINUTE);
    }
    rebooted
}

#[test]
fn nodes_reboot_one_at_a_time_and_the_leader_last() {
    let mut harness = cluster(3, 1);
    harness.create(service("db").volume("data").constraint("node.hostname==node-4"));
    harness.create(service("web").replicas(4));
    harness.settle();
    assert_eq!(
        ask(&mut harness, &[1, 2, 3, 4, 4]).unwrap(),
        ["db pauses while node-4 reboots: data is only there"]
    );
    assert_eq!(ask(&mut harness, &[1]), Err(RebootError::Busy));
    assert_eq!(obey(&mut harness), [2, 3, 4, 1]);
    assert!(round(&harness).ended_at.is_some() && round(&harness).errors.is_empty());
}

#[test]
fn a_reboot_that_would_cost_the_quorum_or_a_movable_service_is_rejected() {
    let rejection = |harness: &mut TestHarness| match ask(harness, &[1]) {
        Err(RebootError::Node(_, obstacle)) => Some(obstacle),
        _ => None,
    };
    assert_eq!(rejection(&mut cluster(1, 0)), None);
    assert_eq!(rejection(&mut cluster(2, 0)), Some(Obstacle::Quorum));

    let mut harness = cluster(3, 0);
    harness.offline.insert(id(3));
    harness.run_for(MINUTE);
    assert_eq!(rejection(&mut harness), Some(Obstacle::Quorum));

    let mut harness = cluster(1, 1);
    for name in ["a", "b"] {
        harness.create(service(name).memory(700 << 20));
    }
    harness.settle();
    assert!(matches!(rejection(&mut harness), Some(Obstacle::Capacity(_))));
    edit_host(&mut harness, id(1), |host| host.can_reboot = false);
    assert_eq!(rejection(&mut harness), Some(Obstacle::NoCommand));
}

#[test]
fn the_round_stops_at_a_node_that_ignores_the_order_stays_away_or_does_not_recover() {
    for (steps, expected) in
        [(0, "did not shut down"), (1, "did not return"), (2, "service web has fewer tasks")]
    {
        let mut harness = cluster(1, 2);
        let web = harness.create(service("web").constraint("node.hostname==node-2"));
        harness.settle();
        ask(&mut harness, &[2, 3]).unwrap();
        harness.run_for(MINUTE);
        if steps > 0 {
            power_off(&mut harness, id(2));
        }
        if steps > 1 {
            harness.update_image(web, BROKEN_IMAGE);
            boot(&mut harness, id(2));
        }
        harness.run_for(REBOOT_TIMEOUT + MINUTE);
        let round = round(&harness);
        assert!(round.errors.concat().contains(expected), "{round:?}");
        assert_eq!((round.pending, due(&harness)), (vec![id(3)], vec![]));
    }
}

#[test]
fn a_window_reboots_the_nodes_that_ask_for_it_once() {
    let mut harness = cluster(1, 2);
    let set_time = |harness: &mut TestHarness, day: i64, hour: i64| {
        harness.liveness.wall_ahead_ms = (day * 24 + hour) * 3_600_000 - harness.now.0;
    };
    let asks = |harness: &mut TestHarness| edit_host(harness, id(3), |host| host.needs_reboot = true);
    harness.edit_cluster(|cluster| cluster.spec.reboot_window = Some("0 3 * * *".parse().unwrap()));
    set_time(&mut harness, 20_000, 5);
    asks(&mut harness);
    assert_eq!(obey(&mut harness), [0; 0]);
    set_time(&mut harness, 20_001, 3);
    assert_eq!(obey(&mut harness), [3]);
    asks(&mut harness);
    assert_eq!(obey(&mut harness), [0; 0]);
}

#[test]
fn a_window_that_closes_reports_the_nodes_that_it_left_out() {
    let mut harness = cluster(1, 2);
    harness.edit_cluster(|cluster| cluster.spec.reboot_window = Some("0 3 * * *".parse().unwrap()));
    harness.liveness.wall_ahead_ms = ((20_000 * 24 + 4) * 60 + 58) * 60_000 - harness.now.0;
    for number in [2, 3] {
        edit_host(&mut harness, id(number), |host| host.needs_reboot = true);
    }
    harness.run_for(MINUTE);
    power_off(&mut harness, id(2));
    harness.run_for(2 * MINUTE);
    boot(&mut harness, id(2));
    assert_eq!(obey(&mut harness), [0; 0]);
    let errors = round(&harness).errors;
    assert!(matches!(&errors[..], [it] if it.starts_with("the window closed before node-3:")), "{errors:?}");
}

#[test]
fn no_window_follows_a_node_that_has_not_recovered() {
    let mut harness = cluster(1, 2);
    let web = harness.create(service("web").constraint("node.hostname==node-2"));
    harness.settle();
    harness.edit_cluster(|cluster| cluster.spec.reboot_window = Some("*/5 * * * *".parse().unwrap()));
    [2, 3]
        .into_iter()
        .for_each(|number| edit_host(&mut harness, id(number), |host| host.needs_reboot = true));
    harness.run_for(MINUTE);
    power_off(&mut harness, id(2));
    harness.update_image(web, BROKEN_IMAGE);
    boot(&mut harness, id(2));
    harness.run_for(2 * REBOOT_TIMEOUT);
    assert_eq!((round(&harness).current.map(|it| it.node), obey(&mut harness)), (Some(id(2)), vec![]));
}

#[test]
fn a_reboot_keeps_the_minimum_availability_of_tasks_that_cannot_move() {
    let mut harness = cluster(1, 2);
    harness.create(service("store").replicas(3).volume("data-{{.Task.Slot}}").min_available("2"));
    harness.settle();
    harness.offline.insert(id(3));
    harness.run_for(MINUTE);
    assert_eq!(
        ask(&mut harness, &[2]),
        Err(RebootError::Node("node-2".into(), Obstacle::Budget("store".into())))
    );
}

#[test]
fn a_round_waits_while_another_host_shuts_down() {
    let mut harness = cluster(1, 2);
    ask(&mut harness, &[2]).unwrap();
    harness.shut_down(id(3));
    assert_eq!(obey(&mut harness), [0; 0]);
    boot(&mut harness, id(3));
    assert_eq!(obey(&mut harness), [2]);
}

#[test]
fn a_restored_cluster_does_not_continue_a_round() {
    let mut harness = cluster(1, 2);
    ask(&mut harness, &[2, 3]).unwrap();
    harness.run_for(MINUTE);
    harness.edit_cluster(|cluster| cluster.generation.number += 1);
    assert_eq!((due(&harness), obey(&mut harness)), (vec![], vec![]));
    assert!(round(&harness).ended_at.is_some());
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 32, ..proto::testing::seeded() })]

    /// Each step has an event, a node and a duration in seconds.
    #[test]
    fn at_most_one_node_is_away_by_order(steps in collection::vec((0..6, 1..=4_u128, 1..120_u64), 1..30)) {
        let mut harness = cluster(3, 1);
        harness.create(service("web").replicas(3));
        let mut away = Vec::new();
        for (event, number, seconds) in steps {
            match event {
                0 | 1 => drop(ask(&mut harness, &[1, 2, 3, 4])),
                2 => (harness.liveness.leader, harness.liveness.leader_since) = (Some(id(number)), harness.now),
                _ => away.drain(..).for_each(|id| boot(&mut harness, id)),
            }
            harness.run_for(Duration::from_secs(seconds));
            for id in due(&harness) {
                power_off(&mut harness, id);
                away.push(id);
            }
            prop_assert!(away.len() <= 1, "{away:?}");
        }
    }
}

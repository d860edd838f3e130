use crate::{
    replacement::*,
    testing::{TestHarness, node, service},
};
use proptest::{collection, prelude::*, sample::select};
use proto::model::{ManagerStatus, RootRotation};

const AFTER: Duration = Duration::from_secs(600);
/// Enough for a node that has gone to be found down.
const MOMENT: Duration = Duration::from_secs(4);

/// So many managers, workers after them of which the last ones are eligible, and the setting.
fn harness(managers: u32, workers: u32, eligible: u32) -> (TestHarness, Vec<NodeId>) {
    let mut harness = TestHarness::new();
    harness.edit_cluster(|cluster| cluster.spec.replace_managers_after = AFTER);
    let all = (1..=managers + workers).map(|number| match number {
        number if number <= managers => node(number).manager(),
        number if number > managers + workers - eligible => node(number).label(MANAGER_LABEL, ELIGIBLE),
        number => node(number),
    });
    let ids = all.collect::<Vec<_>>().into_iter().map(|node| harness.add(node)).collect();
    (harness, ids)
}

fn managers(harness: &TestHarness) -> Vec<u128> {
    let managers = harness.state.nodes().filter(|node| node.spec.role == Role::Manager);
    managers.map(|node| node.id.bits()).collect()
}

fn message(harness: &TestHarness, id: NodeId) -> String {
    harness.state.node(id).unwrap().status.message.clone()
}

/// The group does what the roles say.
fn group_follows(harness: &mut TestHarness) {
    for id in harness.state.nodes().map(|node| node.id).collect::<Vec<_>>() {
        let is_there = !harness.offline.contains(&id);
        harness.edit_node(id, |node| match node.spec.role {
            Role::Worker => node.manager = None,
            Role::Manager if is_there => {
                node.manager = Some(ManagerStatus { raft_id: 1, addr: "192.0.2.1:2377".into() });
            }
            Role::Manager => {}
        });
    }
    harness.run_for(Duration::from_secs(1));
}

#[test]
fn an_eligible_worker_takes_the_place_of_a_manager_that_is_down_for_long() {
    let (mut harness, ids) = harness(3, 2, 1);
    harness.offline.insert(ids[2]);
    harness.run_for(AFTER);
    assert_eq!(managers(&harness), [1, 2, 3]);
    // It counts from when the node was found to be down.
    harness.run_for(MOMENT);
    assert_eq!(managers(&harness), [1, 2, 3, 5], "the lost one stays until the group has its successor");
    group_follows(&mut harness);
    assert_eq!(managers(&harness), [1, 2, 5]);
    assert_eq!(message(&harness, ids[2]), "was down for 600s, so node-5 was promoted to replace it");
    assert_eq!(message(&harness, ids[4]), "promoted to replace manager node-3, which was down for 600s");
}

#[test]
fn the_lost_manager_has_no_vote_beside_its_successor() {
    let (mut harness, ids) = harness(3, 1, 1);
    harness.offline.insert(ids[2]);
    harness.run_for(AFTER + MOMENT);
    let make_room = |harness: &TestHarness| make_room(&harness.state, ids[3], harness.now, &harness.liveness);
    let room = make_room(&harness).expect("the successor has the whole log");
    harness.apply(&room);
    assert_eq!(managers(&harness), [1, 2, 4]);
    assert_eq!(message(&harness, ids[2]), "was down for 600s, so node-4 was promoted to replace it");
    assert_eq!(make_room(&harness), None, "it is a manager like any other");
}

#[test]
fn a_successor_that_does_not_get_into_the_group_gives_way_to_the_next_one() {
    let (mut harness, ids) = harness(3, 2, 2);
    harness.offline.insert(ids[2]);
    harness.run_for(AFTER + MOMENT);
    assert_eq!(managers(&harness), [1, 2, 3, 4]);
    harness.run_for(ENTRY_TIME_MAX + LOOK_AGAIN);
    assert_eq!(managers(&harness), [1, 2, 3, 5]);
    assert!(message(&harness, ids[3]).starts_with("failed to replace manager node-3"));
    // Neither is tried again and again.
    harness.run_for(ENTRY_TIME_MAX + LOOK_AGAIN);
    assert_eq!(managers(&harness), [1, 2, 3]);
    harness.run_for(REST - 2 * ENTRY_TIME_MAX);
    assert_eq!(managers(&harness), [1, 2, 3]);
    harness.run_for(ENTRY_TIME_MAX);
    assert_eq!(managers(&harness), [1, 2, 3, 4]);
}

#[test]
fn a_successor_is_not_needed_if_the_lost_manager_is_back_before_it_is_in_the_group() {
    let (mut harness, ids) = harness(3, 1, 1);
    harness.offline.insert(ids[2]);
    harness.run_for(AFTER + MOMENT);
    assert_eq!(managers(&harness), [1, 2, 3, 4]);
    harness.offline.clear();
    harness.run_for(LOOK_AGAIN);
    assert_eq!(managers(&harness), [1, 2, 3]);
    assert_eq!(message(&harness, ids[3]), "no longer needed to replace manager node-3");
}

#[test]
fn people_who_demote_a_successor_or_the_lost_manager_have_the_last_word() {
    for (demoted, left) in [(2, vec![1, 2, 4]), (3, vec![1, 2, 3])] {
        let (mut harness, ids) = harness(3, 1, 1);
        harness.offline.insert(ids[2]);
        harness.run_for(AFTER + MOMENT);
        harness.edit_node(ids[demoted], |node| node.spec.role = Role::Worker);
        harness.run_for(LOOK_AGAIN);
        assert_eq!(managers(&harness), left);
    }
}

#[test]
fn the_time_in_which_the_cluster_was_off_is_no_managers_fault() {
    let (mut harness, ids) = harness(3, 1, 1);
    harness.offline.insert(ids[2]);
    harness.run_for(MOMENT);
    harness.now = harness.now + 10 * AFTER;
    harness.liveness = Liveness { leader_since: harness.now, ..Liveness::default() };
    harness.run_for(CALL_TIME_MAX - Duration::from_secs(1));
    assert_eq!(managers(&harness), [1, 2, 3]);
    harness.run_for(Duration::from_secs(1));
    assert_eq!(managers(&harness), [1, 2, 3, 4]);
}

#[test]
fn a_manager_that_answers_in_the_group_stays_though_its_agent_is_silent() {
    let (mut harness, ids) = harness(3, 1, 1);
    harness.offline.insert(ids[2]);
    harness.run_for(AFTER);
    let now = harness.now + MOMENT;
    let mut liveness = harness.liveness.clone();
    assert!(!decide(&harness.state, now, &liveness).is_empty());
    liveness.managers.insert(ids[2]);
    assert!(decide(&harness.state, now, &liveness).is_empty());
    // Two of three have to take the new one in, whatever their agents say.
    liveness.managers = [ids[0]].into();
    assert!(decide(&harness.state, now, &liveness).is_empty());
}

#[test]
fn nobody_is_replaced_unless_people_asked_for_it_and_named_someone() {
    for (eligible, after) in [(0, AFTER), (1, Duration::ZERO)] {
        let (mut harness, ids) = harness(3, 2, eligible);
        harness.edit_cluster(|cluster| cluster.spec.replace_managers_after = after);
        harness.offline.insert(ids[2]);
        harness.run_for(2 * AFTER);
        assert_eq!(managers(&harness), [1, 2, 3]);
    }
}

#[test]
fn managers_are_replaced_one_after_the_other() {
    let (mut harness, ids) = harness(5, 2, 2);
    harness.offline.extend([ids[0], ids[1]]);
    harness.run_for(AFTER + MOMENT);
    assert_eq!(managers(&harness), [1, 2, 3, 4, 5, 6]);
    group_follows(&mut harness);
    assert_eq!(managers(&harness), [2, 3, 4, 5, 6], "the group has not let the first go yet");
    group_follows(&mut harness);
    assert_eq!(managers(&harness), [2, 3, 4, 5, 6, 7]);
    group_follows(&mut harness);
    assert_eq!(managers(&harness), [3, 4, 5, 6, 7]);
}

#[test]
fn it_waits_for_a_rotation_of_the_root_certificate() {
    let (mut harness, ids) = harness(3, 1, 1);
    harness.offline.insert(ids[2]);
    let cluster = harness.state.cluster().unwrap().clone();
    let rotation = RootRotation {
        root_ca: cluster.root_ca.clone(),
        key_id: "new".into(),
        cross_pem: String::new(),
        join_tokens: cluster.join_tokens.clone(),
        began_at: harness.now,
        deadline: harness.now + 10 * AFTER,
    };
    harness.edit_cluster(|cluster| cluster.root_rotation = Some(rotation));
    harness.run_for(2 * AFTER);
    let liveness = harness.liveness.clone();
    assert!(decide(&harness.state, harness.now, &liveness).is_empty());
    harness.edit_cluster(|cluster| cluster.root_rotation = None);
    harness.run_for(Duration::from_secs(1));
    assert_eq!(managers(&harness), [1, 2, 3, 4]);
}

#[test]
fn the_successor_is_where_no_other_manager_is_if_services_tell_what_that_means() {
    let mut harness = TestHarness::new();
    harness.edit_cluster(|cluster| cluster.spec.replace_managers_after = AFTER);
    for (number, zone) in [(1, "a"), (2, "b"), (3, "c")] {
        harness.add(node(number).manager().label("zone", zone));
    }
    for (number, zone) in [(4, "a"), (5, "b"), (6, "c")] {
        harness.add(node(number).label("zone", zone).label(MANAGER_LABEL, ELIGIBLE));
    }
    harness.create(service("web").spread("zone"));
    harness.offline.insert(NodeId::from_bits(3));
    harness.run_for(AFTER + MOMENT);
    assert_eq!(managers(&harness), [1, 2, 3, 6]);
}

/// Managers and workers of which some are down, being drained or not eligible, or on their way in or out of the group.
fn clusters() -> impl Strategy<Value = TestHarness> {
    let role = select(vec![Role::Worker, Role::Manager]);
    let availability = select(vec![Availability::Active, Availability::Pause, Availability::Drain]);
    let one = (role, availability, any::<bool>(), 0..4u8, 0..8u8, 0..1_200u64);
    collection::vec(one, 1..9).prop_map(|nodes| {
        let mut harness = TestHarness::new();
        harness.edit_cluster(|cluster| cluster.spec.replace_managers_after = AFTER);
        for (number, (role, availability, eligible, down, moves, silent)) in (1..).zip(nodes) {
            let label = if eligible { ELIGIBLE } else { "no" };
            let id = harness.add(node(number).label(MANAGER_LABEL, label));
            let place = ManagerStatus { raft_id: number.into(), addr: format!("192.0.2.{number}:2377") };
            let since = harness.now;
            harness.edit_node(id, |node| {
                (node.spec.role, node.spec.availability) = (role, availability);
                node.manager = ((role == Role::Manager) != (moves == 0)).then_some(place);
                node.status.since = since + Duration::from_secs(silent);
                if down == 0 {
                    node.status.state = NodeState::Down;
                }
            });
            harness.contact(id).connected = down != 0;
            if down != 0 && harness.state.node(id).unwrap().manager.is_some() {
                harness.liveness.managers.insert(id);
            }
        }
        harness.now = harness.now + Duration::from_secs(1_200);
        harness
    })
}

/// Lets it decide; names the nodes whose roles have changed, as they were.
fn step(harness: &mut TestHarness) -> Vec<std::sync::Arc<Node>> {
    let (before, liveness) = (harness.state.clone(), harness.liveness.clone());
    harness.decide(|state, now, _| decide(state, now, &liveness));
    let is_other =
        |node: &&std::sync::Arc<Node>| node.spec.role != harness.state.node(node.id).unwrap().spec.role;
    before.nodes().filter(is_other).cloned().collect()
}

proptest! {
    #[test]
    fn who_is_named_comes_before_who_is_lost_goes_and_a_majority_is_there(harness in clusters()) {
        let mut harness = harness;
        let came = step(&mut harness);
        prop_assert!(came.len() <= 1);
        let Some(new) = came.first() else { return Ok(()) };
        prop_assert_eq!((new.spec.role, new.status.state), (Role::Worker, NodeState::Ready));
        prop_assert_eq!(new.spec.labels[MANAGER_LABEL].as_str(), ELIGIBLE);
        prop_assert!(new.spec.availability != Availability::Drain && new.manager.is_none());
        prop_assert!(step(&mut harness).is_empty(), "the group has not taken it in");

        let place = ManagerStatus { raft_id: 99, addr: "192.0.2.99:2377".into() };
        harness.edit_node(new.id, |node| node.manager = Some(place));
        harness.liveness.managers.insert(new.id);
        let went = step(&mut harness);
        prop_assert_eq!(went.len(), 1);
        prop_assert_eq!((went[0].spec.role, went[0].status.state), (Role::Manager, NodeState::Down));
        prop_assert!(harness.now.since(went[0].status.since) >= AFTER);
        let stay: Vec<_> = harness.state.nodes().filter(|node| node.spec.role == Role::Manager).collect();
        let there = stay.iter().filter(|node| harness.liveness.managers.contains(&node.id)).count();
        prop_assert!(there * 2 > stay.len());
        if went[0].manager.is_some() {
            prop_assert!(step(&mut harness).is_empty(), "the group has not let the lost one go");
        }
    }
}

#[test]
fn a_manager_that_joins_at_the_address_of_an_unreachable_one_replaces_it() {
    let (mut harness, ids) = harness(4, 0, 0);
    let addr = "198.51.100.3:2377";
    harness.edit_node(ids[2], |node| node.manager.as_mut().unwrap().addr = addr.into());
    harness.edit_node(ids[3], |node| node.manager = None);
    let demotion = |reachable: &[NodeId]| {
        demote_predecessor(&harness.state, ids[3], addr, &reachable.iter().copied().collect(), harness.now)
    };
    assert_eq!(demotion(&ids[..3]), Ok(None), "it has moved to another address");
    let transaction = demotion(&ids[..2]).unwrap().unwrap();
    harness.apply(&transaction);
    assert_eq!(managers(&harness), [1, 2, 4]);
}

//! Containers beside the services that come into networks and leave them.

use super::*;
use crate::{
    liveness::ORPHANED_AFTER,
    requests::network,
    state::IpamOwner,
    testing::{TestHarness, network_in, network_spec, node, service},
};
use proto::model::NetworkSpec;
use std::time::Duration;

const CONTAINER: TaskId = TaskId::from_bits(70);

/// A cluster of two nodes with an attachable network in which service `web` is, also called `www`.
fn harness() -> (TestHarness, NetworkId, [NodeId; 2]) {
    let mut harness = TestHarness::new();
    let nodes = [1, 2].map(|number| harness.add(node(number)));
    let back = harness.add_network(NetworkSpec { attachable: true, ..network_in("back", "10.9.0.0/24") });
    let web = harness.create(service("web").network(back));
    harness.update(web, |spec| spec.task.attachments[0].aliases = ["www".parse().unwrap()].into());
    harness.settle();
    (harness, back, nodes)
}

fn asked(
    harness: &TestHarness,
    network: NetworkId,
    node: NodeId,
    (container, name): (TaskId, &str),
    number: Option<u32>,
) -> Result<Attached, AttachmentError> {
    let wanted = Wanted { network, aliases: BTreeSet::new(), number };
    attach(&harness.state, harness.now, node, container, &name.parse().unwrap(), &[wanted])
}

/// Takes the container out as it is there now.
fn detached(harness: &TestHarness, network: NetworkId, node: NodeId) -> Option<Transaction> {
    let places = detach(&harness.state, node, &[((network, CONTAINER), 0)].into()).others;
    detach(&harness.state, node, &places).transaction
}

/// Attaches a container; its number.
fn attached(harness: &mut TestHarness, network: NetworkId, node: NodeId, container: TaskId) -> u32 {
    let made = asked(harness, network, node, (container, "shell"), None).unwrap();
    made.transaction.iter().for_each(|transaction| harness.apply(transaction));
    made.addresses[0].number
}

#[test]
fn a_container_asks_twice_and_has_one_address_until_its_node_gives_it_back() {
    let (mut harness, back, [node, other]) = harness();
    let number = attached(&mut harness, back, node, CONTAINER);
    let again = asked(&harness, back, node, (CONTAINER, "shell"), Some(number)).unwrap();
    assert_eq!((again.addresses[0].number, again.transaction), (number, None));
    let stranger = asked(&harness, back, other, (CONTAINER, "shell"), None);
    assert_eq!(stranger, Err(AttachmentError::OfOtherNode(CONTAINER)));
    assert_eq!(detached(&harness, back, other), None, "it is none of its");
    let late = detached(&harness, back, node).unwrap();
    // It has left, and comes back before that was told.
    assert_eq!(attached(&mut harness, back, node, CONTAINER), number);
    harness.apply(&late);
    assert_eq!(harness.state.holder(back, number), Some(IpamOwner::Container(CONTAINER)));
    harness.apply(&detached(&harness, back, node).unwrap());
    assert_eq!(harness.state.holder(back, number), None);
}

#[test]
fn a_container_does_not_pass_for_a_service_or_its_task() {
    let (harness, back, [node, _]) = harness();
    let task = harness.state.tasks().next().unwrap();
    for id in [task.id, TaskId::from_bits(task.service.bits())] {
        assert_eq!(asked(&harness, back, node, (id, "shell"), None), Err(AttachmentError::OfService(id)));
    }
}

#[test]
fn what_a_container_can_not_have_is_said_with_what_to_do() {
    let (mut harness, back, [node, _]) = harness();
    let closed = harness.add_network(network_spec("closed"));
    let tiny = harness.add_network(NetworkSpec { attachable: true, ..network_in("tiny", "10.8.0.0/29") });
    for bits in 1..=4 {
        attached(&mut harness, tiny, node, TaskId::from_bits(bits));
    }
    for (network, name, says) in [
        (closed, "shell", "create the network with --attachable"),
        (back, "web", "name `web` already resolves to service `web`"),
        (back, "WWW", "name `WWW` already resolves to service `web`"),
        (tiny, "shell", "network tiny has no free address (5 of 5 used)"),
    ] {
        let refused = asked(&harness, network, node, (CONTAINER, name), None).unwrap_err().to_string();
        assert!(refused.contains(says), "{refused}");
    }
}

#[test]
fn a_network_with_a_container_in_it_stays_and_says_whose_it_is() {
    let (mut harness, back, [node, _]) = harness();
    attached(&mut harness, back, node, CONTAINER);
    let web = harness.state.services().next().unwrap().id;
    harness.remove(web);
    harness.settle();
    let removal =
        |harness: &TestHarness| network::remove(&harness.state, harness.state.network(back).unwrap());
    let refused = removal(&harness).unwrap_err().to_string();
    assert!(refused.contains("container `shell` on node node-1"), "{refused}");
    harness.apply(&detached(&harness, back, node).unwrap());
    harness.settle();
    assert!(removal(&harness).is_ok());
}

#[test]
fn a_node_that_was_away_for_a_day_has_its_containers_addresses_back_unless_others_have_them() {
    let (mut harness, back, [node, other]) = harness();
    let number = attached(&mut harness, back, node, CONTAINER);
    harness.offline.insert(node);
    harness.run_for(Duration::from_secs(3600));
    assert_eq!(harness.state.holder(back, number), Some(IpamOwner::Container(CONTAINER)), "it may run on");
    harness.run_for(ORPHANED_AFTER);
    harness.pass();
    assert_eq!(harness.state.holder(back, number), None);

    let asks = |harness: &TestHarness| asked(harness, back, node, (CONTAINER, "shell"), Some(number));
    let again = asks(&harness).unwrap();
    assert_eq!(again.addresses[0].number, number);
    // Somebody else comes first.
    let taken = asked(&harness, back, other, (TaskId::from_bits(71), "shell"), Some(number)).unwrap();
    harness.apply(&taken.transaction.unwrap());
    assert!(harness.state.apply(&again.transaction.unwrap()).is_err());
    assert!(matches!(asks(&harness), Err(AttachmentError::Lost { .. })));
}

#[test]
fn a_node_that_asks_before_it_calls_again_keeps_what_it_gets() {
    let (mut harness, back, [node, _]) = harness();
    let number = attached(&mut harness, back, node, CONTAINER);
    harness.offline.insert(node);
    harness.run_for(ORPHANED_AFTER + Duration::from_secs(3600));
    harness.pass();
    assert_eq!(harness.state.holder(back, number), None);
    let again = asked(&harness, back, node, (CONTAINER, "shell"), Some(number)).unwrap();
    harness.apply(&again.transaction.unwrap());
    harness.pass();
    assert_eq!(harness.state.holder(back, number), Some(IpamOwner::Container(CONTAINER)));
}

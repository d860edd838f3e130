//! Containers beside the services that come into networks and leave them.

use super::*;
use crate::{
    liveness::ORPHANED_AFTER,
    requests::network,
    state::Holder,
    testing::{Bench, network_in, network_spec, node, service},
};
use proto::model::NetworkSpec;
use std::time::Duration;

const CONTAINER: TaskId = TaskId::from_bits(70);

/// A cluster of two nodes with an attachable network in which service `web` is, also called `www`.
fn bench() -> (Bench, NetworkId, [NodeId; 2]) {
    let mut bench = Bench::new();
    let nodes = [1, 2].map(|number| bench.add(node(number)));
    let back = bench.add_network(NetworkSpec { attachable: true, ..network_in("back", "10.9.0.0/24") });
    let web = bench.create(service("web").network(back));
    bench.update(web, |spec| spec.task.attachments[0].aliases = ["www".parse().unwrap()].into());
    bench.settle();
    (bench, back, nodes)
}

fn asked(
    bench: &Bench,
    network: NetworkId,
    node: NodeId,
    (container, name): (TaskId, &str),
    number: Option<u32>,
) -> Result<Attached, AttachmentError> {
    let wanted = Wanted { network, aliases: BTreeSet::new(), number };
    attach(&bench.state, bench.now, node, container, &name.parse().unwrap(), &[wanted])
}

/// Takes the container out as it is there now.
fn detached(bench: &Bench, network: NetworkId, node: NodeId) -> Option<Transaction> {
    let places = detach(&bench.state, node, &[((network, CONTAINER), 0)].into()).others;
    detach(&bench.state, node, &places).transaction
}

/// Attaches a container; its number.
fn attached(bench: &mut Bench, network: NetworkId, node: NodeId, container: TaskId) -> u32 {
    let made = asked(bench, network, node, (container, "shell"), None).unwrap();
    made.transaction.iter().for_each(|transaction| bench.apply(transaction));
    made.addresses[0].number
}

#[test]
fn a_container_asks_twice_and_has_one_address_until_its_node_gives_it_back() {
    let (mut bench, back, [node, other]) = bench();
    let number = attached(&mut bench, back, node, CONTAINER);
    let again = asked(&bench, back, node, (CONTAINER, "shell"), Some(number)).unwrap();
    assert_eq!((again.addresses[0].number, again.transaction), (number, None));
    let stranger = asked(&bench, back, other, (CONTAINER, "shell"), None);
    assert_eq!(stranger, Err(AttachmentError::OfOtherNode(CONTAINER)));
    assert_eq!(detached(&bench, back, other), None, "it is none of its");
    let late = detached(&bench, back, node).unwrap();
    // It has left, and comes back before that was told.
    assert_eq!(attached(&mut bench, back, node, CONTAINER), number);
    bench.apply(&late);
    assert_eq!(bench.state.holder(back, number), Some(Holder::Container(CONTAINER)));
    bench.apply(&detached(&bench, back, node).unwrap());
    assert_eq!(bench.state.holder(back, number), None);
}

#[test]
fn a_container_does_not_pass_for_a_service_or_its_task() {
    let (bench, back, [node, _]) = bench();
    let task = bench.state.tasks().next().unwrap();
    for id in [task.id, TaskId::from_bits(task.service.bits())] {
        assert_eq!(asked(&bench, back, node, (id, "shell"), None), Err(AttachmentError::OfService(id)));
    }
}

#[test]
fn what_a_container_can_not_have_is_said_with_what_to_do() {
    let (mut bench, back, [node, _]) = bench();
    let closed = bench.add_network(network_spec("closed"));
    let tiny = bench.add_network(NetworkSpec { attachable: true, ..network_in("tiny", "10.8.0.0/29") });
    for bits in 1..=4 {
        attached(&mut bench, tiny, node, TaskId::from_bits(bits));
    }
    for (network, name, says) in [
        (closed, "shell", "create the network with --attachable"),
        (back, "web", "name `web` leads to service `web`"),
        (back, "WWW", "name `WWW` leads to service `web`"),
        (tiny, "shell", "network tiny has no free address (5 of 5 used)"),
    ] {
        let refused = asked(&bench, network, node, (CONTAINER, name), None).unwrap_err().to_string();
        assert!(refused.contains(says), "{refused}");
    }
}

#[test]
fn a_network_with_a_container_in_it_stays_and_says_whose_it_is() {
    let (mut bench, back, [node, _]) = bench();
    attached(&mut bench, back, node, CONTAINER);
    let web = bench.state.services().next().unwrap().id;
    bench.remove(web);
    bench.settle();
    let removal = |bench: &Bench| network::remove(&bench.state, bench.state.network(back).unwrap());
    let refused = removal(&bench).unwrap_err().to_string();
    assert!(refused.contains("container `shell` on node node-1"), "{refused}");
    bench.apply(&detached(&bench, back, node).unwrap());
    bench.settle();
    assert!(removal(&bench).is_ok());
}

#[test]
fn a_node_that_was_away_for_a_day_has_its_containers_addresses_back_unless_others_have_them() {
    let (mut bench, back, [node, other]) = bench();
    let number = attached(&mut bench, back, node, CONTAINER);
    bench.offline.insert(node);
    bench.run_for(Duration::from_secs(3600));
    assert_eq!(bench.state.holder(back, number), Some(Holder::Container(CONTAINER)), "it may run on");
    bench.run_for(ORPHANED_AFTER);
    bench.pass();
    assert_eq!(bench.state.holder(back, number), None);

    let asks = |bench: &Bench| asked(bench, back, node, (CONTAINER, "shell"), Some(number));
    let again = asks(&bench).unwrap();
    assert_eq!(again.addresses[0].number, number);
    // Somebody else comes first.
    let taken = asked(&bench, back, other, (TaskId::from_bits(71), "shell"), Some(number)).unwrap();
    bench.apply(&taken.transaction.unwrap());
    assert!(bench.state.apply(&again.transaction.unwrap()).is_err());
    assert!(matches!(asks(&bench), Err(AttachmentError::Lost { .. })));
}

#[test]
fn a_node_that_asks_before_it_calls_again_keeps_what_it_gets() {
    let (mut bench, back, [node, _]) = bench();
    let number = attached(&mut bench, back, node, CONTAINER);
    bench.offline.insert(node);
    bench.run_for(ORPHANED_AFTER + Duration::from_secs(3600));
    bench.pass();
    assert_eq!(bench.state.holder(back, number), None);
    let again = asked(&bench, back, node, (CONTAINER, "shell"), Some(number)).unwrap();
    bench.apply(&again.transaction.unwrap());
    bench.pass();
    assert_eq!(bench.state.holder(back, number), Some(Holder::Container(CONTAINER)));
}

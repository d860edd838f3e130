//! Tasks that wait are looked at again when that may help them, and all that is decided is as if they always were.

use super::{
    GIB, harness,
    pools::{MORE_WISHES, WISHES, any_node, cluster},
};
use crate::{
    scheduler::{self, Waiting, groups},
    testing::{TestHarness, node, service},
};
use proptest::{
    collection::vec,
    option,
    prelude::*,
    sample::{Index, select},
};
use proto::model::{Availability, NodeId};

/// Something that happens to a node.
type Event = fn(&mut TestHarness, NodeId);

const EVENTS: [Event; 6] = [
    |harness, id| harness.edit_node(id, |node| node.spec.availability = Availability::Pause),
    |harness, id| harness.edit_node(id, |node| node.spec.availability = Availability::Active),
    |harness, id| harness.edit_node(id, |node| drop(node.spec.labels.insert("disk".into(), "ssd".into()))),
    |harness, id| harness.taint(id, &["gpu:NoSchedule"]),
    |harness, id| harness.taint(id, &[]),
    |harness, id| harness.contact(id).connected = false,
];

proptest! {
    #![proptest_config(ProptestConfig::with_cases(256))]

    #[test]
    fn what_is_decided_does_not_depend_on_what_is_remembered(
        nodes in vec(any_node(), 1..8),
        services in vec(vec(select([&WISHES[..], &MORE_WISHES].concat()), 0..3), 2..8),
        rounds in vec((vec(option::of(0u32..6), 8), option::of((any::<Index>(), select(EVENTS.to_vec())))), 1..8),
    ) {
        let (mut harness, services) = cluster(nodes, services);
        let nodes: Vec<NodeId> = harness.state.nodes().map(|node| node.id).collect();
        let mut waiting = Waiting::default();
        for (replicas, event) in rounds {
            for (&service, replicas) in services.iter().zip(replicas) {
                replicas.into_iter().for_each(|replicas| harness.scale(service, replicas));
            }
            harness.hear_all();
            event.into_iter().for_each(|(node, happen)| happen(&mut harness, *node.get(&nodes)));
            for _ in 0..4 {
                harness.fill_slots();
                let (state, now, liveness) = (&harness.state, harness.now, &harness.liveness);
                let again = scheduler::decide_again(state, now, liveness, &mut waiting);
                prop_assert_eq!(&again, &scheduler::decide(state, now, liveness));
                again.transactions.iter().for_each(|transaction| harness.apply(transaction));
                harness.agents_obey();
            }
            harness.pass();
        }
    }
}

/// Whether nodes are looked at for any task that waits.
fn looks(harness: &TestHarness, waiting: &Waiting) -> bool {
    let tasks = groups::tasks(&harness.state);
    let groups = groups::of(&harness.state, &tasks);
    assert!(!groups.is_empty(), "a task waits");
    !waiting.affected(&harness.state, harness.now, &harness.liveness, &groups).is_empty()
}

#[test]
fn a_task_that_waits_is_looked_at_again_when_a_node_differs_that_may_take_it() {
    let mut harness = harness([node(1).resources(4, 8 * GIB), node(2).resources(4, 12 * GIB)]);
    harness.create(service("large").memory(16 * GIB).priority(1));
    let web = harness.create(service("web").memory(GIB).constraint("node.hostname==node-1"));
    harness.settle();
    let mut waiting = Waiting::default();
    assert!(looks(&harness, &waiting), "nothing is known yet");
    let decided = scheduler::decide_again(&harness.state, harness.now, &harness.liveness, &mut waiting);
    assert!(decided.is_empty());
    harness.scale(web, 3);
    harness.settle();
    assert!(!looks(&harness, &waiting), "the node has no room for it either way");
    harness.edit_node(NodeId::from_bits(1), |node| {
        node.description.get_or_insert_default().memory_bytes = 32 * GIB;
    });
    assert!(looks(&harness, &waiting));
}

#[test]
fn a_task_that_waits_is_looked_at_again_when_others_matter_less_than_they_did() {
    let mut harness = harness([node(1).resources(4, 8 * GIB)]);
    let web = harness.create(service("web").memory(5 * GIB).priority(1));
    harness.create(service("db").memory(5 * GIB).priority(1));
    harness.settle();
    let mut waiting = Waiting::default();
    scheduler::decide_again(&harness.state, harness.now, &harness.liveness, &mut waiting);
    assert!(!looks(&harness, &waiting));
    harness.update(web, |spec| spec.priority.value = 0);
    assert!(looks(&harness, &waiting));
}

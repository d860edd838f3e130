//! Pools against looking at all nodes for each group of tasks: whatever services ask for, the same is decided.

use super::{GIB, harness};
use crate::{
    scheduler::{self, Pools, Waiting},
    testing::{MISSING_ON_FIRST_IMAGE, NodeBuilder, ServiceBuilder, TestHarness, node, service},
};
use proptest::{collection::vec, option, prelude::*, sample::select};
use proto::model::{PlacementStrategy, ServiceId};

type Wish = fn(ServiceBuilder) -> ServiceBuilder;

/// What a service asks for. The first ones are what a pool knows of.
pub(super) const WISHES: [Wish; 20] = [
    |service| service.memory(GIB),
    |service| service.memory(GIB * 3 / 4),
    |service| service.cpus(700),
    |service| service.constraint("node.labels.disk==ssd"),
    |service| service.spread("zone"),
    |service| service.host_port(80),
    |service| service.toleration("old"),
    |service| service.toleration("gpu"),
    |service| service.max_per_node(1),
    |service| service.generic("ssd", 1),
    |service| service.generic("a.example/card", 1),
    |service| service.strategy(PlacementStrategy::BinPack),
    |service| service.affinity("service==s0,within=node.labels.zone"),
    |service| service.anti_affinity("service==s1,weight=3"),
    |service| service.anti_affinity("service==s2"),
    |service| service.anti_affinity("service==s0,weight=2,within=node.labels.zone"),
    |service| service.anti_affinity("service==s1,within=node.labels.zone"),
    |service| service.affinity("service==s1,weight=4"),
    |service| service.affinity("node.labels.disk==ssd,weight=5"),
    |service| service.max_per("node.labels.zone=2"),
];

/// What has others stopped, fails, or has no place beside another wish.
pub(super) const MORE_WISHES: [Wish; 4] = [
    |service| service.device("a.example/card=y"),
    |service| service.priority(1),
    |service| service.priority(2).never_preempts(),
    |service| service.image(MISSING_ON_FIRST_IMAGE),
];

/// A node: its zone, whether it has a fast disk, its size and its taints.
pub(super) type Kind = (u8, bool, u64, &'static [&'static str]);

pub(super) fn any_node() -> impl Strategy<Value = Kind> {
    let taints: [&[&str]; 4] =
        [&[], &[], &["old:PreferNoSchedule"], &["gpu:NoSchedule", "old:PreferNoSchedule"]];
    (0u8..3, any::<bool>(), 1u64..9, select(taints.to_vec()))
}

fn node_of(n: u32, zone: u8, has_ssd: bool, gib: u64) -> NodeBuilder {
    let node = node(n).label("zone", &zone.to_string()).label("disk", if has_ssd { "ssd" } else { "hdd" });
    node.resources(gib / 2 + 1, gib * GIB).generic(&["ssd=2", "a.example/card=x", "a.example/card=y"])
}

/// A cluster of such nodes with services that have no tasks yet, `s0` and so on.
pub(super) fn cluster(nodes: Vec<Kind>, services: Vec<Vec<Wish>>) -> (TestHarness, Vec<ServiceId>) {
    let mut harness = harness([]);
    for (n, (zone, has_ssd, gib, taints)) in (1..).zip(nodes) {
        let id = harness.add(node_of(n, zone, has_ssd, gib));
        harness.taint(id, taints);
    }
    let create = |(n, wishes): (usize, Vec<Wish>)| {
        let service = service(&format!("s{n}")).replicas(0);
        harness.create(wishes.into_iter().fold(service, |service, wish| wish(service)))
    };
    let services = services.into_iter().enumerate().map(create).collect();
    (harness, services)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(512))]

    #[test]
    fn what_is_decided_does_not_depend_on_pools(
        nodes in vec(any_node(), 1..10),
        services in vec(vec(select([&WISHES[..], &MORE_WISHES].concat()), 0..3), 2..8),
        rounds in vec(vec(option::of(0u32..6), 8), 1..5),
    ) {
        let (mut harness, services) = cluster(nodes, services);
        for round in rounds {
            for (&service, replicas) in services.iter().zip(round) {
                replicas.into_iter().for_each(|replicas| harness.scale(service, replicas));
            }
            harness.fill_slots();
            harness.hear_all();
            let decide = |pools| {
                let waiting = &mut Waiting::default();
                scheduler::decide_with(pools, &harness.state, harness.now, &harness.liveness, waiting)
            };
            prop_assert_eq!(decide(Pools::default()), decide(Pools::none()));
            for _ in 0..3 {
                harness.pass();
                harness.agents_obey();
            }
        }
    }
}

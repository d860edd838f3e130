//! Rules of placement against all that may happen: hard ones are never broken by a placement, soft ones only if nothing else fits,
//! and nobody waits who could be placed.

use super::{GIB, harness, per_node};
use crate::{
    scheduler::fits,
    testing::{NodeBuilder, ServiceBuilder, TestHarness, node, service},
};
use proptest::{collection, option, prelude::*, sample::select};
use proto::model::{Node, ServiceId, TaskState};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

const NAMES: [&str; 3] = ["a", "b", "c"];

/// A rule of one of the services: how it is given, whom it is about, and what is together.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Rule {
    Near(&'static str, bool),
    Far(&'static str, bool),
    AtMost(u32),
}

impl Rule {
    fn add(self, service: ServiceBuilder) -> ServiceBuilder {
        let text = |name, by_rack| match by_rack {
            true => format!("service.labels.name=={name},within=node.labels.rack"),
            false => format!("service=={name}"),
        };
        match self {
            Rule::Near(name, by_rack) => service.affinity(&text(name, by_rack)),
            Rule::Far(name, by_rack) => service.anti_affinity(&text(name, by_rack)),
            Rule::AtMost(most) => service.max_per(&format!("node.labels.rack={most}")),
        }
    }
}

fn rule() -> impl Strategy<Value = Rule> {
    let name = || select(NAMES.to_vec());
    prop_oneof![
        (name(), any::<bool>()).prop_map(|(name, by_rack)| Rule::Near(name, by_rack)),
        (name(), any::<bool>()).prop_map(|(name, by_rack)| Rule::Far(name, by_rack)),
        (1u32..4).prop_map(Rule::AtMost),
    ]
}

/// Nodes in racks, some of which do not say in which.
fn nodes() -> impl Strategy<Value = Vec<NodeBuilder>> {
    let one = (option::weighted(0.9, 0u8..3), 1u64..5);
    collection::vec(one, 1..7).prop_map(|nodes| {
        let built = nodes.iter().zip(1..).map(|((rack, gib), n)| {
            let node = node(n).resources(4, gib * GIB);
            match rack {
                Some(rack) => node.label("rack", &rack.to_string()),
                None => node,
            }
        });
        built.collect()
    })
}

fn rack(node: &Node) -> Option<String> {
    node.spec.labels.get("rack").cloned()
}

/// The nodes of a service's tasks, one for each.
fn nodes_of(harness: &TestHarness, service: ServiceId) -> Vec<Arc<Node>> {
    let nodes = harness.live(service);
    nodes.iter().filter_map(|task| harness.state.node(task.node?).cloned()).collect()
}

fn are_together(one: &Node, other: &Node, by_rack: bool) -> bool {
    if by_rack { rack(one).is_some() && rack(one) == rack(other) } else { one.id == other.id }
}

/// Whether a rule of a service is kept, worked out by looking at every pair of tasks. Tasks only come, so it is so for ever.
fn is_kept(harness: &TestHarness, services: &BTreeMap<&str, ServiceId>, own: &str, rule: Rule) -> bool {
    let tasks = nodes_of(harness, services[own]);
    let others = |name| nodes_of(harness, services[name]);
    match rule {
        Rule::Near(name, by_rack) if name == own => {
            let racks: BTreeSet<_> = tasks.iter().map(|node| rack(node)).collect();
            let ids: BTreeSet<_> = tasks.iter().map(|node| node.id).collect();
            if by_rack { racks.len() <= 1 && !racks.contains(&None) } else { ids.len() <= 1 }
        }
        Rule::Near(name, by_rack) => {
            let others = others(name);
            tasks.iter().all(|task| others.iter().any(|other| are_together(task, other, by_rack)))
        }
        Rule::Far(name, by_rack) => {
            let together = |task: &Node, others: &[Arc<Node>]| {
                others.iter().filter(|other| are_together(task, other, by_rack)).count()
            };
            let others = others(name);
            tasks.iter().all(|task| together(task, &others) <= usize::from(name == own))
        }
        Rule::AtMost(most) => {
            let mut counts = BTreeMap::<_, u32>::new();
            tasks.iter().for_each(|node| *counts.entry(rack(node)).or_default() += 1);
            counts.values().all(|count| *count <= most)
        }
    }
}

/// A cluster with one task of a service.
fn with_db(nodes: Vec<NodeBuilder>) -> (TestHarness, ServiceId) {
    let mut harness = harness(nodes);
    let db = harness.create(service("db"));
    harness.pass();
    (harness, db)
}

fn waits(harness: &TestHarness, service: ServiceId) -> bool {
    harness.live(service).iter().any(|task| task.status.state == TaskState::Pending)
}

proptest! {
    #[test]
    fn hard_rules_are_never_broken_and_nobody_waits_in_vain(
        nodes in nodes(),
        rules in collection::vec((0usize..3, rule()), 0..5),
        rounds in collection::vec((0usize..3, 1u32..5), 1..6),
    ) {
        let mut harness = harness(nodes);
        let mut services = BTreeMap::new();
        for (nth, name) in NAMES.into_iter().enumerate() {
            let own = rules.iter().filter(|(of, _)| *of == nth);
            let spec = service(name).label("name", name).replicas(0).memory(GIB / 2);
            services.insert(name, harness.create(own.fold(spec, |spec, (_, rule)| rule.add(spec))));
        }
        for (which, more) in rounds {
            let id = services[NAMES[which]];
            let before = harness.live(id).len() as u32;
            harness.scale(id, before + more);
            harness.pass();
            for (of, rule) in &rules {
                prop_assert!(is_kept(&harness, &services, NAMES[*of], *rule), "{} breaks {rule:?}", NAMES[*of]);
            }
            for id in services.values().filter(|id| waits(&harness, **id)) {
                let fits = fits(&harness.state, &harness.service(*id), &harness.liveness, harness.now).unwrap();
                prop_assert!(fits.iter().all(|fit| !fit.reasons.is_empty()), "{fits:?}");
            }
        }
    }

    /// The best nodes are taken as long as they fit, whether tasks come one by one or together.
    #[test]
    fn soft_rules_are_broken_only_if_nothing_else_fits(
        nodes in nodes(),
        weights in [0u32..4, 0..4, 0..4, 0..4],
        count in 1u32..12,
        spread: bool,
    ) {
        let (mut harness, db) = with_db(nodes.clone());
        let (mut at_once, _) = with_db(nodes);
        let mut web = service("web").replicas(0).memory(GIB / 2);
        let [near_db, rack_0, apart, together] = weights;
        if near_db > 0 {
            web = web.affinity(&format!("service==db,weight={near_db}"));
        }
        if rack_0 > 0 {
            web = web.affinity(&format!("node.labels.rack==0,weight={rack_0}"));
        }
        if apart > 0 {
            web = web.anti_affinity(&format!("service==web,weight={apart}"));
        }
        if together > 0 {
            web = web.affinity(&format!("service==web,weight={together},within=node.labels.rack"));
        }
        if spread {
            web = web.spread("rack");
        }
        let db = nodes_of(&harness, db)[0].id;
        let id = harness.create(web.clone());
        for replicas in 1..=count {
            let before = nodes_of(&harness, id);
            let cost = |node: &Node| {
                let is_near = |by_rack| before.iter().any(|other| are_together(node, other, by_rack));
                let is_alone = before.is_empty() && rack(node).is_some();
                near_db * u32::from(node.id != db)
                    + rack_0 * u32::from(rack(node).as_deref() != Some("0"))
                    + apart * u32::from(is_near(false))
                    + together * u32::from(!is_near(true) && !is_alone)
            };
            let fits = fits(&harness.state, &harness.service(id), &harness.liveness, harness.now).unwrap();
            let fitting = fits.iter().filter(|fit| fit.reasons.is_empty());
            let least = fitting.map(|fit| cost(harness.state.node(fit.node).unwrap())).min();
            let told = fits.iter().find(|fit| fit.is_next).map(|fit| fit.node);
            harness.scale(id, replicas);
            harness.pass();
            let task = harness.live(id).into_iter().max_by_key(|task| task.slot).unwrap();
            prop_assert_eq!(task.node, told);
            prop_assert_eq!(task.node.map(|node| cost(harness.state.node(node).unwrap())), least);
        }
        let together = at_once.create(web.replicas(count));
        at_once.pass();
        prop_assert_eq!(per_node(&at_once, together), per_node(&harness, id));
    }
}

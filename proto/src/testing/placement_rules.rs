//! Rules of placement, and taints.

use super::timestamp;
use crate::model::{
    Affinity, DeviceChoices, PlacementRules, PlacementStrategy, Taint, TaintAge, TaintEffect,
    parse_device_choices,
};
use proptest::{collection, option, prelude::*, sample::select};
use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

/// Any mixture of rules.
pub fn placement_rules() -> impl Strategy<Value = PlacementRules> {
    let bound = "node\\.labels\\.[a-z]{1,5}=[1-9]".prop_map(|text| text.parse().expect("it is a bound"));
    let toleration = "([a-z]{1,5}(=[a-z]{0,5})?|\\*)(:NoExecute(,seconds=[1-9])?)?"
        .prop_map(|text| text.parse().expect("it is a toleration"));
    let strategy = select(vec![PlacementStrategy::Spread, PlacementStrategy::BinPack]);
    (
        affinities(),
        affinities(),
        collection::vec(bound, 0..2),
        collection::vec(toleration, 0..3),
        option::of(strategy),
        devices(),
    )
        .prop_map(|(affinities, anti_affinities, max_replicas_per, tolerations, strategy, devices)| {
            let shared_devices = BTreeSet::new();
            PlacementRules {
                affinities,
                anti_affinities,
                max_replicas_per,
                tolerations,
                strategy,
                devices,
                shared_devices,
            }
        })
}

/// Kinds that no service asks for by number.
fn devices() -> impl Strategy<Value = DeviceChoices> {
    let texts = option::of(select(vec!["a.example/x=all", "a.example/x=0", "b.example/y=1"]));
    texts.prop_map(|text| parse_device_choices(text).expect("it is a device"))
}

fn affinities() -> impl Strategy<Value = Vec<Affinity>> {
    let tasks = "service(\\.labels\\.[a-z]{1,4})?==[a-z]{1,5}(,weight=[1-9])?(,within=node\\.labels\\.rack)?";
    let nodes = "node\\.labels\\.[a-z]{1,4}==[a-z]{1,4},weight=[1-9]";
    let one = prop_oneof![tasks, nodes].prop_map(|text| text.parse().expect("it is an affinity"));
    collection::vec(one, 0..3)
}

/// Taints that a node can have together.
pub fn taints() -> impl Strategy<Value = BTreeSet<Taint>> {
    let taints = collection::btree_map(("[a-z]{1,5}", select(TaintEffect::ALL.to_vec())), "[a-z]{0,3}", 0..3);
    taints.prop_map(|taints| {
        taints.into_iter().map(|((key, effect), value)| Taint { key, value, effect }).collect()
    })
}

/// How long taints may have been there.
pub fn taint_ages() -> impl Strategy<Value = BTreeMap<Taint, TaintAge>> {
    (taints(), timestamp(), any::<u32>()).prop_map(|(taints, since, millis)| {
        let tolerated = Duration::from_millis(millis.into());
        taints.into_iter().map(|taint| (taint, TaintAge { since, tolerated })).collect()
    })
}

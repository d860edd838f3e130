//! What a service asks of its tasks' nodes beside constraints, and the taints of nodes.

use super::{
    bounds,
    error::{WireError, well_formed},
    time::millis,
};
use crate::{
    model::{
        Affinity, DeviceChoices, Node, PlacementRules, PlacementStrategy, Problems, ServiceMode, Taint,
        TaintAge, Timestamp, device_choice_texts,
        field_path::{self as field, Field},
        parse_device_choices,
    },
    wire,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt::Display,
    str::FromStr,
    time::Duration,
};

/// A spec that has nothing but the rules.
pub(super) fn to_wire(rules: &PlacementRules) -> wire::TaskSpec {
    wire::TaskSpec {
        affinities: texts(&rules.affinities),
        anti_affinities: texts(&rules.anti_affinities),
        tolerations: texts(&rules.tolerations),
        strategy: rules.strategy.map(|strategy| strategy.to_string()).unwrap_or_default(),
        max_replicas_per: texts(&rules.max_replicas_per),
        devices: device_choice_texts(&rules.devices),
        shared_devices: rules.shared_devices.iter().cloned().collect(),
        ..wire::TaskSpec::default()
    }
}

fn texts<T: ToString>(all: &[T]) -> Vec<String> {
    all.iter().map(ToString::to_string).collect()
}

/// Reads the rules of a spec, noting every problem.
pub(super) fn rules(wire: &wire::TaskSpec, problems: &mut Problems) -> PlacementRules {
    let devices = devices(wire, problems);
    bounds::count(field::SHARED_DEVICE, wire.shared_devices.len(), problems);
    // A client that removes a request may not know that it was shared.
    let is_requested = |kind: &&String| devices.contains_key(*kind) || wire.generic.contains_key(*kind);
    let shared_devices = wire.shared_devices.iter().filter(is_requested).cloned().collect();
    PlacementRules {
        affinities: read(field::AFFINITY, &wire.affinities, problems),
        anti_affinities: read(field::ANTI_AFFINITY, &wire.anti_affinities, problems),
        max_replicas_per: read(field::MAX_REPLICAS_PER, &wire.max_replicas_per, problems),
        tolerations: read(field::TOLERATION, &wire.tolerations, problems),
        strategy: strategy(field::STRATEGY, &wire.strategy, problems),
        devices,
        shared_devices,
    }
}

fn devices(wire: &wire::TaskSpec, problems: &mut Problems) -> DeviceChoices {
    bounds::count(field::NAMED_DEVICE, wire.devices.len(), problems);
    let read = parse_device_choices(wire.devices.iter().map(String::as_str));
    let choices = problems.take(field::NAMED_DEVICE, read).unwrap_or_default();
    for kind in choices.keys().filter(|kind| wire.generic.contains_key(*kind)) {
        problems.add(
            field::NAMED_DEVICE,
            format!("`{kind}` is requested both by name and as a generic resource count: remove one of them"),
        );
    }
    choices
}

fn read<T: FromStr<Err: Display>>(option: Field, texts: &[String], problems: &mut Problems) -> Vec<T> {
    bounds::count(option, texts.len(), problems);
    problems.take_all(option, texts.iter().map(|text| text.parse()))
}

/// Reads a strategy; an empty one is none.
pub(super) fn strategy(option: Field, text: &str, problems: &mut Problems) -> Option<PlacementStrategy> {
    if text.is_empty() { None } else { problems.take(option, text.parse()) }
}

/// Notes rules that say nothing where every node that fits has a task.
pub(super) fn check_mode(mode: ServiceMode, rules: &PlacementRules, problems: &mut Problems) {
    if !matches!(mode, ServiceMode::Global | ServiceMode::GlobalJob) {
        return;
    }
    let is_given = |affinities: &[Affinity]| !affinities.is_empty();
    for (option, is_given) in [
        (field::AFFINITY, is_given(&rules.affinities)),
        (field::ANTI_AFFINITY, is_given(&rules.anti_affinities)),
        (field::MAX_REPLICAS_PER, !rules.max_replicas_per.is_empty()),
        (field::STRATEGY, rules.strategy.is_some()),
    ] {
        if is_given {
            problems.add(
                option,
                "a global service runs a task on every eligible node: remove the option, or use --constraint",
            );
        }
    }
}

/// Writes taints, so that none is something else than nothing said.
pub(super) fn taints_to_wire(taints: &BTreeSet<Taint>) -> Option<wire::Taints> {
    Some(wire::Taints { list: taints.iter().map(ToString::to_string).collect() })
}

/// Reads the taints that a person gives a node.
pub(super) fn taints(wire: Option<wire::Taints>, problems: &mut Problems) -> BTreeSet<Taint> {
    let list = wire.unwrap_or_default().list;
    let taints: Vec<Taint> = read(field::TAINT_ADD, &list, problems);
    let mut known = BTreeSet::new();
    for taint in taints.iter().filter(|taint| !known.insert((&taint.key, taint.effect))) {
        let (key, effect) = (&taint.key, taint.effect);
        problems
            .add(field::TAINT_ADD, format!("taint {key}:{effect} is specified twice: remove one of them"));
    }
    taints.into_iter().collect()
}

pub(super) fn taint_ages_to_wire(node: &Node) -> Vec<wire::TaintAge> {
    let age = |(taint, age): (&Taint, &TaintAge)| wire::TaintAge {
        taint: taint.to_string(),
        since: age.since.0,
        tolerated_ms: millis(age.tolerated),
    };
    node.taint_ages.iter().map(age).collect()
}

pub(super) fn taint_ages(wires: Vec<wire::TaintAge>) -> Result<BTreeMap<Taint, TaintAge>, WireError> {
    let age = |wire: wire::TaintAge| -> Result<_, WireError> {
        let taint = well_formed("taint_ages.taint", wire.taint.parse())?;
        let tolerated = Duration::from_millis(wire.tolerated_ms);
        Ok((taint, TaintAge { since: Timestamp(wire.since), tolerated }))
    };
    wires.into_iter().map(age).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_malformed_rule_is_named_with_its_option() {
        let bad = || vec!["?".to_owned()];
        let wire = wire::TaskSpec {
            affinities: bad(),
            anti_affinities: bad(),
            tolerations: bad(),
            strategy: "random".into(),
            max_replicas_per: bad(),
            devices: bad(),
            ..Default::default()
        };
        let mut problems = Problems::default();
        rules(&wire, &mut problems);
        let options: Vec<&str> = problems.0.iter().map(|problem| problem.field.as_str()).collect();
        let expected =
            ["--device", "--affinity", "--anti-affinity", "--max-replicas-per", "--toleration", "--strategy"];
        assert_eq!(options, expected);
    }

    #[test]
    fn devices_of_a_kind_are_asked_for_by_number_or_by_name() {
        let wire = wire::TaskSpec {
            devices: vec!["a.example/x=0".into(), "a.example/y=all".into()],
            generic: [("a.example/x".to_owned(), 1)].into(),
            ..Default::default()
        };
        let mut problems = Problems::default();
        assert_eq!(rules(&wire, &mut problems).devices.len(), 2);
        assert_eq!(problems.0.len(), 1);
        assert!(problems.to_string().contains("`a.example/x` is requested both by name and"), "{problems}");
    }

    #[test]
    fn a_global_service_has_no_choice_of_nodes() {
        let wire = wire::TaskSpec {
            affinities: vec!["service==db".into()],
            tolerations: vec!["gpu".into()],
            strategy: "binpack".into(),
            ..Default::default()
        };
        let mut problems = Problems::default();
        let rules = rules(&wire, &mut problems);
        check_mode(ServiceMode::Replicated { replicas: 1 }, &rules, &mut problems);
        assert_eq!(problems, Problems::default());
        check_mode(ServiceMode::Global, &rules, &mut problems);
        let options: Vec<&str> = problems.0.iter().map(|problem| problem.field.as_str()).collect();
        assert_eq!(options, ["--affinity", "--strategy"]);
    }

    #[test]
    fn a_node_has_one_taint_of_a_key_and_an_effect() {
        let mut problems = Problems::default();
        let list = ["gpu=a:NoSchedule", "gpu=b:NoSchedule", "gpu=a:NoExecute"].map(String::from).to_vec();
        assert_eq!(taints(Some(wire::Taints { list }), &mut problems).len(), 3);
        assert_eq!(
            problems.to_string(),
            "--taint-add: taint gpu:NoSchedule is specified twice: remove one of them"
        );
    }
}

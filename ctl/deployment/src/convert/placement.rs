//! Converts `deploy.placement` and `platform`.

use super::{converter::Converter, spec::scoped};
use crate::spec::placement::split_platforms;
use compose::{
    At,
    model::{Project, Service},
};
use proto::{
    model::{
        Affinity, AffinityTo, Constraint, MaxReplicasPer, PlacementStrategy, Platform, Preference, TasksOf,
        Toleration,
        constraint::NodeKey,
        field_path::{self as field, Field},
    },
    wire::TaskSpec,
};
use std::{collections::BTreeMap, fmt::Display};

/// Sets the placement rules of a task.
pub fn set(service: &Service, stack: &str, project: &Project, task: &mut TaskSpec, cx: &mut Converter) {
    let keys = &service.deploy.placement;
    task.constraints = normalized(field::CONSTRAINT, &keys.constraints, str::parse::<Constraint>, cx);
    let spread = |key: &str| key.trim().parse::<NodeKey>().map(|spread| Preference { spread });
    task.preferences = normalized(field::PLACEMENT_PREF, &keys.preferences, spread, cx);
    task.max_replicas_per_node =
        cx.copy(field::REPLICAS_MAX_PER_NODE, &keys.max_replicas_per_node).unwrap_or_default();

    let affinity = |text: &str| text.parse::<Affinity>().map(|affinity| in_stack(affinity, stack, project));
    if keys.affinities.is_empty() && keys.anti_affinities.is_empty() && !service.is_global() {
        task.affinities = cx.strings(field::AFFINITY, &near_volumes(service, stack));
    } else {
        task.affinities = normalized(field::AFFINITY, &nonempty(&keys.affinities), affinity, cx);
        task.anti_affinities =
            normalized(field::ANTI_AFFINITY, &nonempty(&keys.anti_affinities), affinity, cx);
    }

    let limit = |(label, count): &(String, At<String>)| count.with(format!("{label}={}", count.value));
    let limits: Vec<_> = keys.max_replicas_per.iter().map(limit).collect();
    task.max_replicas_per = normalized(field::MAX_REPLICAS_PER, &limits, str::parse::<MaxReplicasPer>, cx);
    task.tolerations =
        normalized(field::TOLERATION, &nonempty(&keys.tolerations), str::parse::<Toleration>, cx);
    if let Some(strategy) = cx.parse(field::STRATEGY, &keys.strategy, str::parse::<PlacementStrategy>) {
        task.strategy = strategy.to_string();
    }
    if let Some(list) = &service.platform {
        let platforms: Vec<_> = split_platforms(list).map(|text| list.with(text.to_owned())).collect();
        task.platforms = normalized(field::PLATFORM, &platforms, str::parse::<Platform>, cx);
    }
}

fn normalized<T: Display, E: Display>(
    field: Field,
    texts: &[At<String>],
    parse: impl Fn(&str) -> Result<T, E>,
    cx: &mut Converter,
) -> Vec<String> {
    let rules = cx.entries(field, texts, parse);
    cx.strings(field, &rules)
}

fn nonempty(texts: &[At<String>]) -> Vec<At<String>> {
    texts.iter().filter(|text| !text.is_empty()).cloned().collect()
}

/// Replaces the key of a service in the same project with its name in the cluster.
fn in_stack(mut affinity: Affinity, stack: &str, project: &Project) -> Affinity {
    if let AffinityTo::Tasks(TasksOf::Service(name)) = &mut affinity.to
        && project.services.contains_key(name.as_str())
        && let Ok(full) = scoped(stack, name.as_str()).parse()
    {
        *name = full;
    }
    affinity
}

/// Prefers the nodes of the services in `volumes_from`, because mounts are local to a node. The rule is soft, because a service
/// that only provides data has no running task.
fn near_volumes(service: &Service, stack: &str) -> Vec<At<Affinity>> {
    let sources: BTreeMap<_, _> =
        service.volumes_from.iter().map(|it| (it.service.as_str(), &it.service)).collect();
    let near = |key: &At<String>| {
        // An invalid name is reported for the service that has it.
        let to = AffinityTo::Tasks(TasksOf::Service(scoped(stack, key).parse().ok()?));
        Some(key.with(Affinity { to, weight: Some(100), within: NodeKey::Id }))
    };
    sources.into_values().filter_map(near).collect()
}

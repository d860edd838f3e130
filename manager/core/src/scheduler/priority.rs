//! Compares the priorities of services, each of which may count only in some stacks.

use super::groups::Group;
use crate::state::State;
use proto::model::{ServiceSpec, Timestamp};
use std::cmp::Reverse;

/// The priority in the cluster, and then the one in the service's scope.
pub(super) type Rank = (i32, i32);

pub(super) fn rank(spec: &ServiceSpec) -> Rank {
    (spec.cluster_priority(), spec.priority.value)
}

/// Returns whether a service's priority lets it preempt another. It implies a higher rank, so preemptions form no cycle.
pub(super) fn outranks(spec: &ServiceSpec, victim: &ServiceSpec) -> bool {
    let toward = |one: &ServiceSpec, other| match one.scope.priority.covers(other) {
        true => one.priority.value,
        false => one.cluster_priority(),
    };
    rank(spec) > rank(victim) && toward(spec, victim) > toward(victim, spec)
}

/// Orders pending groups by their priority in the cluster, and then by age.
///
/// A scoped priority never advances its group, which would pass other stacks. Instead, the groups that it outranks wait behind it,
/// so that they cannot take the capacity that their own preemption has freed.
pub(super) fn sort(state: &State, groups: &mut Vec<Group<'_, '_>>) {
    let spec_of = |group: Group<'_, '_>| state.service(group[0].service).map(|service| &*service.spec);
    let rank_of = |group: Group<'_, '_>| spec_of(group).map(rank).unwrap_or_default();
    groups.sort_by_cached_key(|group| Reverse(rank_of(group)));
    let mut scoped: Vec<(&ServiceSpec, Timestamp)> = Vec::new();
    let mut keyed = Vec::new();
    for group in groups.drain(..) {
        let (in_cluster, in_scope) = rank_of(group);
        let mut since = group.iter().map(|task| task.created_at).min().unwrap_or_default();
        if let Some(spec) = spec_of(group) {
            let ahead =
                scoped.iter().filter(|(it, _)| it.cluster_priority() == in_cluster && outranks(it, spec));
            since = ahead.map(|(_, since)| *since).fold(since, Timestamp::max);
            scoped.extend((in_scope != in_cluster).then_some((spec, since)));
        }
        keyed.push(((Reverse(in_cluster), since, Reverse(in_scope), group[0].service), group));
    }
    keyed.sort_by_key(|(key, _)| *key);
    groups.extend(keyed.into_iter().map(|(_, group)| group));
}

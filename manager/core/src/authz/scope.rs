//! Records the scope of the options that act on other services.
//!
//! An option has the reach of the user who last changed it. A deployment that repeats its value neither widens nor narrows that.

use super::granted;
use crate::state::State;
use proto::model::{ServiceSpec, StackPatterns, TasksOf, User};

/// Replaces the scope of a requested spec. A `user` of `None` is root.
pub fn set_scope(state: &State, spec: &mut ServiceSpec, user: Option<&User>) {
    let stacks = StackPatterns(user.map(User::stack_patterns).unwrap_or_default());
    let current = state.service_named(&spec.name).map(|service| &*service.spec);
    let mut scope = current.map(|it| it.scope.clone()).unwrap_or_default();
    if current.is_none_or(|it| it.priority.value != spec.priority.value) {
        let granted = granted::history(state, spec).map(ServiceSpec::cluster_priority).fold(0, i32::max);
        (scope.priority, scope.outside_priority) = match stacks.is_cluster() || spec.priority.value <= granted
        {
            true => Default::default(),
            false => (stacks.clone(), granted),
        };
    }
    if current
        .is_none_or(|it| changes_affinities(it, spec) || gains_foreign_follower(state, it, spec, &stacks))
    {
        scope.placement = stacks.clone();
    }
    let has_gateway = |spec: &ServiceSpec| spec.task.container.wants_host();
    if current.is_some_and(has_gateway) != has_gateway(spec) {
        scope.restricts_host_gateway = has_gateway(spec)
            && !stacks.is_cluster()
            && !granted::history(state, spec).any(ServiceSpec::bypasses_node_access);
    }
    if current.is_none_or(|it| it.task.container != spec.task.container) {
        scope.restricts_metrics = !stacks.is_cluster();
    }
    spec.scope = scope;
}

/// Returns a warning if a service's priority does not count in the whole cluster.
pub fn scope_warning(spec: &ServiceSpec) -> Option<String> {
    let (priority, outside) = (spec.priority.value, spec.cluster_priority());
    (priority != outside).then(|| {
        format!(
            "service {}: priority {priority} counts only in {}, and as {outside} elsewhere, because a limited user set it",
            spec.name,
            spec.scope.priority.0.join(", ")
        )
    })
}

fn changes_affinities(old: &ServiceSpec, new: &ServiceSpec) -> bool {
    let (old, new) = (&old.task.rules, &new.task.rules);
    old.affinities != new.affinities || old.anti_affinities != new.anti_affinities
}

/// Returns whether a new label matches an affinity of a service outside `stacks`.
fn gains_foreign_follower(
    state: &State,
    old: &ServiceSpec,
    new: &ServiceSpec,
    stacks: &StackPatterns,
) -> bool {
    let mut gained = new.labels.iter().filter(|(key, value)| old.labels.get(*key) != Some(value));
    gained.any(|(key, value)| {
        let label = TasksOf::Label(key.clone(), value.clone());
        state.affinities_to(&label).filter_map(|id| state.service(id)).any(|it| !stacks.covers(&it.spec))
    })
}

//! Middlewares that the services of a stack share.

use super::{
    labels::{Labels, strip_prefix},
    options::middleware_names,
};
use crate::model::{ServiceSpec, stack::stack_of};
use std::collections::BTreeSet;

/// Returns whether a service has middleware labels that others may use. Those of jobs are often inherited, and do not count.
pub fn defines_middlewares(spec: &ServiceSpec) -> bool {
    let mut keys = spec.labels.keys().chain(spec.task.container.labels.keys());
    !spec.mode.is_job() && keys.any(|key| strip_prefix(key, "traefik.http.middlewares.").is_some())
}

/// Returns whether a router names a middleware that its own service does not define.
pub fn uses_shared_middleware(spec: &ServiceSpec, router: &str) -> bool {
    let labels = Labels::of(spec);
    let names = labels.routers.get(router).map(middleware_names).unwrap_or_default();
    names.iter().any(|name| !labels.middlewares.contains_key(name))
}

/// Adds the middlewares that the routers of `spec` lack, from those of `services` that are in its stack.
pub(super) fn resolve<'a>(
    labels: &mut Labels<'a>,
    spec: &ServiceSpec,
    services: impl Iterator<Item = &'a ServiceSpec>,
) {
    let mut missing: BTreeSet<&'a str> = labels.routers.values().flat_map(middleware_names).collect();
    missing.retain(|name| !labels.middlewares.contains_key(name));
    let stack = stack_of(&spec.labels);
    if missing.is_empty() || stack.is_none() {
        return;
    }
    let definitions = services
        .filter(|other| {
            stack_of(&other.labels) == stack && other.name != spec.name && defines_middlewares(other)
        })
        .map(Labels::of)
        .filter(|other| other.enabled == Some(true))
        .flat_map(|other| other.middlewares);
    for (name, options) in definitions.filter(|(name, _)| missing.contains(name)) {
        if labels.middlewares.get(name).is_some_and(|known| *known != options) {
            labels.ambiguous_middlewares.insert(name);
        }
        labels.middlewares.insert(name, options);
    }
    for name in &labels.ambiguous_middlewares {
        labels.middlewares.remove(name);
    }
}

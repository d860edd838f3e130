//! Routes that are translated from Traefik's labels. They are stored in the spec, so everything else treats them like any route.
//!
//! A middleware of another service can change without an update of that spec, so the proxies get the [`current`] form of a route.

use crate::state::State;
use proto::{
    model::{Route, ServiceSpec, StackSpec},
    traefik::{self, Translation},
};

/// Returns whether the cluster translates Traefik's labels.
pub(crate) fn translates_labels(state: &State) -> bool {
    state.cluster().is_some_and(|cluster| cluster.spec.edge.traefik_labels)
}

/// Replaces a spec's translated routes with those that its labels and the cluster's setting call for.
pub(crate) fn with_label_routes(state: &State, spec: ServiceSpec) -> ServiceSpec {
    let translated = translation(state, &spec).routes;
    with_translated(spec, translated)
}

/// Like [`with_label_routes`], with the middlewares of a deployment. Its routes then depend neither on the order of its services, nor
/// on middlewares that appear after it was authorized.
pub(crate) fn with_stack_label_routes(state: &State, stack: &StackSpec, spec: ServiceSpec) -> ServiceSpec {
    let translated = translation_among(state, &spec, stack.services.iter().map(|one| &one.spec)).routes;
    with_translated(spec, translated)
}

fn with_translated(mut spec: ServiceSpec, translated: Vec<Route>) -> ServiceSpec {
    spec.routes.retain(|route| route.traefik_router.is_none());
    spec.routes.extend(translated);
    spec
}

/// Returns a stored route with the current options of its shared middlewares; `None` if they no longer yield the route.
pub(super) fn current(state: &State, spec: &ServiceSpec, route: &Route) -> Option<Route> {
    if !route.traefik_router.as_ref().is_some_and(|router| traefik::uses_shared_middleware(spec, router)) {
        return Some(route.clone());
    }
    translation(state, spec).routes.into_iter().find(|it| {
        (&it.traefik_router, &it.host, &it.path, it.exact_path)
            == (&route.traefik_router, &route.host, &route.path, route.exact_path)
    })
}

/// Translates a service's labels, with the middlewares that its stack has now.
pub(super) fn translation(state: &State, spec: &ServiceSpec) -> Translation {
    translation_among(state, spec, state.services().filter(|it| !it.removing).map(|it| &*it.spec))
}

/// Translates a service's labels.
fn translation_among<'a>(
    state: &State,
    spec: &'a ServiceSpec,
    services: impl Iterator<Item = &'a ServiceSpec>,
) -> Translation {
    let Some(cluster) = state.cluster().filter(|_| translates_labels(state)) else {
        return Translation::default();
    };
    traefik::translate_in_stack(spec, services, !cluster.dns.zones.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        requests::service::update_keeping_routes,
        testing::{TestHarness, node, service},
    };

    fn compressed(name: &str) -> ServiceSpec {
        let mut spec = service(name).build();
        let rule = format!("Host(`{name}.test`)");
        let labels = [
            ("enable", "true"),
            ("http.routers.web.rule", rule.as_str()),
            ("http.routers.web.middlewares", "small"),
            ("http.middlewares.small.compress", "true"),
            ("http.services.web.loadbalancer.server.port", "80"),
        ];
        spec.labels.extend(labels.map(|(key, value)| (format!("traefik.{key}"), value.to_owned())));
        spec
    }

    #[test]
    fn a_later_middleware_publishes_a_router_only_with_an_update_by_a_user() {
        const SMALL: &str = "traefik.http.middlewares.small.compress";
        let mut harness = TestHarness::new();
        harness.create(service("first").route("first.test", 80));
        harness.edit_cluster(|cluster| cluster.spec.edge.traefik_labels = true);
        let id = harness.create(service("web").of_stack("shop"));
        harness.update(id, |spec| {
            spec.labels.extend(compressed("web").labels.into_iter().filter(|(key, _)| key != SMALL))
        });
        harness
            .create(service("rules").of_stack("shop").label("traefik.enable", "true").label(SMALL, "true"));
        let web = harness.service(id);
        let automatic =
            update_keeping_routes(&harness.state, &web, ServiceSpec::clone(&web.spec), harness.now);
        harness.apply(&automatic.unwrap());
        assert!(!harness.service(id).spec.is_routed());
        harness.update(id, |spec| spec.task.force_update += 1);
        assert!(harness.service(id).spec.routes[0].compress);
    }

    #[test]
    fn a_migration_publishes_no_router_that_an_older_release_skipped() {
        let mut harness = TestHarness::new();
        harness.add(node(1).manager());
        harness.create(service("first").route("first.test", 80));
        let old = harness.create(service("old"));
        harness.update(old, |spec| spec.labels = compressed("old").labels);
        harness
            .edit_cluster(|cluster| (cluster.feature_level, cluster.spec.edge.traefik_labels) = (12, true));
        harness.settle();
        assert_eq!(harness.state.cluster().unwrap().feature_level, proto::feature_level::FEATURE_LEVEL);
        assert!(!harness.service(old).spec.is_routed());
        harness.update(old, |spec| spec.task.force_update += 1);
        assert!(harness.service(old).spec.routes[0].compress);
    }
}

//! The list of routes that users see.

use super::{
    forward_auth,
    sites::{builtin_route, routes_on},
    traefik,
};
use crate::{
    certificates, networks,
    queries::{backends::is_backend, budget::serves, ownership::is_own},
    state::{
        ObjectId, State,
        derived::{edge_service::edge_service, tasks::is_live},
    },
};
use proto::{
    model::{
        BuiltinServer, Name, Route, RouteTls, Service, ServiceId, SlotKey, Task, Timestamp, User,
        stack::stack_of,
    },
    wire,
};
use std::collections::{BTreeMap, BTreeSet};

/// Lists the routes that a user may see; `None` is root. `now` is the wall clock, against which certificates are judged.
pub fn list(state: &State, user: Option<&User>, now: Timestamp) -> wire::ListRoutesResponse {
    let sees = |object| user.is_none_or(|user| is_own(user, state, object));
    let listed = |route: &Route| wire::ListedRoute {
        route: Some(route.into()),
        certificate: certificates::status(state, &route.host, now).filter(|_| route.tls != RouteTls::Off),
        ..Default::default()
    };
    let mut routes = Vec::new();
    let mut skipped = Vec::new();
    let mut ready: BTreeMap<ServiceId, u32> = BTreeMap::new();
    for host in state.route_hosts() {
        let on_host = routes_on(state, host);
        for (service, route) in on_host.served.into_iter().filter(|(it, _)| sees(ObjectId::Service(it.id))) {
            routes.push(wire::ListedRoute {
                service_id: service.id.to_string(),
                service: service.spec.name.to_string(),
                stack: stack_of(&service.spec.labels).unwrap_or_default().to_owned(),
                ready_tasks: *ready.entry(service.id).or_insert_with(|| ready_tasks(state, service)),
                idle: service.spec.idle().is_some() && service.replicas() == Some(0),
                ..listed(traefik::current(state, &service.spec, route).as_ref().unwrap_or(route))
            });
        }
        for ((service, route), winner) in on_host.shadowed {
            if sees(ObjectId::Service(service.id)) {
                let reason = format!(
                    "it conflicts with a route of service `{}` since a rollback: remove one of the two",
                    winner.spec.name
                );
                skipped.push(skipped_router(service, route.address(), reason));
            }
        }
    }
    for (server, site) in state.builtin_sites().filter(|_| sees(ObjectId::Cluster)) {
        let is_before = |it: &wire::ListedRoute| {
            it.route.as_ref().is_some_and(|it| it.host.as_str() < site.host.as_str())
        };
        let dashboard = server == BuiltinServer::Dashboard;
        let route = wire::ListedRoute { dashboard, ..listed(&builtin_route(site)) };
        routes.insert(routes.partition_point(is_before), route);
    }
    for service in state.services().filter(|it| !it.removing && sees(ObjectId::Service(it.id))) {
        skipped.extend(unserved(state, service));
    }
    let edge_dns_error =
        state.cluster().filter(|_| sees(ObjectId::Cluster)).and_then(|it| it.dns.edge_error.clone());
    wire::ListRoutesResponse {
        routes,
        skipped,
        edge_dns_error: edge_dns_error.unwrap_or_default(),
        proxies_running: count_proxies(state, |task| serves(state, task)),
        proxies_desired: count_proxies(state, |task| !task.node.is_some_and(|node| state.is_away(node))),
    }
}

/// Describes the routers and routes of some services that would not be served, for a dry run.
pub fn warnings(state: &State, names: &[Name]) -> Vec<String> {
    let skipped =
        names.iter().filter_map(|name| state.service_named(name)).flat_map(|it| unserved(state, it));
    skipped
        .map(|it| {
            format!("service {}: router `{}` would not be served: {}", it.service, it.router, it.reason)
        })
        .collect()
}

fn ready_tasks(state: &State, service: &Service) -> u32 {
    let ingress = networks::ingress(state).map(|network| network.id);
    let is_linked = |task: &Task| task.addresses.iter().any(|address| Some(address.network) == ingress);
    let is_ready =
        |task: &Task| is_live(task) && serves(state, task) && is_linked(task) && is_backend(state, task);
    state.tasks_of(service.id).filter(|task| is_ready(task)).map(|_| 1).sum()
}

/// Counts the nodes that have a live proxy with a property.
fn count_proxies(state: &State, counts: impl Fn(&Task) -> bool) -> u32 {
    let tasks = edge_service(state).into_iter().flat_map(|service| state.tasks_of(service.id));
    let slots: BTreeSet<SlotKey> =
        tasks.filter(|task| is_live(task) && counts(task)).map(|task| task.slot).collect();
    u32::try_from(slots.len()).unwrap_or(u32::MAX)
}

/// Returns the routers in a service's labels that are not served, and its routes that lack their auth service.
fn unserved(state: &State, service: &Service) -> Vec<wire::SkippedRouter> {
    let translation = traefik::translation(state, &service.spec);
    let served: Vec<Route> = service
        .spec
        .routes
        .iter()
        .filter_map(|route| traefik::current(state, &service.spec, route))
        .collect();
    // A service can be written before its middlewares, or concurrently with the transaction that turns the translation on.
    let untranslated = translation.routes.iter().filter(|route| !served.contains(route));
    let untranslated: BTreeSet<&String> =
        untranslated.filter_map(|route| route.traefik_router.as_ref()).collect();
    let stale = untranslated.into_iter().map(|router| {
        skipped_router(
            service,
            router.clone(),
            "its labels are not translated yet: update the service".to_owned(),
        )
    });
    let invalid =
        translation.skipped.iter().map(|it| skipped_router(service, it.router.clone(), it.reason.clone()));
    let denied = served.iter().filter_map(|route| {
        let reason = forward_auth::resolve(state, &service.spec, route.forward_auth.as_ref()?).err()?;
        Some(skipped_router(service, route.address(), reason))
    });
    invalid.chain(stale).chain(denied).collect()
}

fn skipped_router(service: &Service, router: String, reason: String) -> wire::SkippedRouter {
    wire::SkippedRouter { service: service.spec.name.to_string(), router, reason }
}

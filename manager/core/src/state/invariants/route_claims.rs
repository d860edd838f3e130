//! Checks that a service or the cluster's settings claim no host, path, port or name that another holds.
//!
//! Only new claims are checked, so that an existing conflict blocks no unrelated change. Requests check them against the state
//! that they read. `State::apply` checks them again, which rejects the loser of a race. It skips the services whose versions the
//! transaction expects: the request has checked those as a whole, and so routes can move between services in one transaction.
//!
//! The result in `State::apply` is replicated, so a change of these rules needs a new feature level.

use super::{
    ports,
    route_error::RouteError,
    route_ownership::{HeldRoute, Owner, held, held_by, is_shared},
    route_secrets::of_settings,
};
use crate::state::{
    Expect, ObjectId, State,
    derived::edge_service::{EDGE_PORTS, edge_service},
    levels::VOLUMES_LEVEL,
};
use proto::model::{
    Cluster, HostPattern, PayloadKind, PayloadName, Route, Service, ServiceSpec, edge::EDGE_SERVICE,
    route::SITE_ROUTES_MAX,
};
use std::collections::BTreeMap;

/// Selects the other services that a claim is checked against.
type Rivals<'a> = &'a dyn Fn(&Service) -> bool;

/// Checks a request that turns `before` into `service`. `state` may already contain the result.
pub(crate) fn check_request(
    state: &State,
    before: Option<&Service>,
    service: &Service,
) -> Result<(), RouteError> {
    let current = before.into_iter().flat_map(held_by).filter(|it| !it.is_previous);
    check(state, before, service, current.collect(), &|_| true)
}

/// Checks the cancellation of an update. Like an automatic rollback, it succeeds if a route has moved within its stack.
pub(crate) fn check_cancel(state: &State, before: &Service, service: &Service) -> Result<(), RouteError> {
    let owner = Owner::of(&service.spec);
    let current = held_by(before).filter(|it| !it.is_previous);
    check(state, Some(before), service, current.collect(), &|other| Owner::of(&other.spec) != owner)
}

/// Checks a service that is about to be written.
pub(crate) fn check_service_put(
    state: &State,
    service: &Service,
    expected: &[Expect],
) -> Result<(), RouteError> {
    let before = state.service(service.id).map(|before| &**before);
    let known = before.into_iter().flat_map(held_by).collect();
    check(state, before, service, known, &|other| !is_expected(expected, other))
}

/// Checks settings that are about to be written.
pub(crate) fn check_cluster_put(
    state: &State,
    cluster: &Cluster,
    expected: &[Expect],
) -> Result<(), RouteError> {
    let new = &cluster.spec.edge;
    let Some(old) = state.cluster().map(|it| &it.spec.edge).filter(|old| *old != new) else { return Ok(()) };
    let is_rival = |other: &Service| !is_expected(expected, other);
    let is_new = |name: &&PayloadName| !of_settings(old).any(|(_, known)| known == *name);
    check_secrets(state, of_settings(new).map(|(_, name)| name).filter(is_new))?;
    for host in old.shared_hosts.difference(&new.shared_hosts) {
        let mut owners = held(state).filter(|it| it.route.host == *host).map(|it| it.owner);
        if let Some(one) = owners.next()
            && let Some(other) = owners.find(|other| *other != one)
        {
            let (one, other) = (one.to_string(), other.to_string());
            return Err(RouteError::StillShared { host: host.clone(), one, other });
        }
    }
    for (server, site) in new.builtin_sites().filter(|site| !old.builtin_sites().any(|known| known == *site))
    {
        if let Some(taken) = held(state).find(|it| it.route.host == site.host) {
            let service = taken.service.spec.name.to_string();
            return Err(RouteError::BuiltinHostTaken { host: site.host.clone(), server, service });
        }
        check_edge_can_start(state, state.services().map(|other| &**other).filter(|other| is_rival(other)))?;
    }
    Ok(())
}

fn is_expected(expected: &[Expect], service: &Service) -> bool {
    expected.iter().any(|expect| expect.object == ObjectId::Service(service.id))
}

/// Checks the claims of `service` that are not among the `known` ones.
fn check(
    state: &State,
    before: Option<&Service>,
    service: &Service,
    known: Vec<HeldRoute<'_>>,
    is_rival: Rivals<'_>,
) -> Result<(), RouteError> {
    let is_routeless = || !state.has_sites() && state.services_with_recent_routes().next().is_none();
    if service.removing || service.spec.task.edge || (service.spec.routes.is_empty() && is_routeless()) {
        return Ok(());
    }
    let is_other = |other: &Service| other.id != service.id && is_rival(other);
    check_secrets(state, service.spec.routes.iter().flat_map(Route::secrets))?;
    let owner = Owner::of(&service.spec);
    let is_known = |route: &Route| {
        known
            .iter()
            .any(|it| it.owner == owner && has_same_address(it.route, route) && it.route.tls == route.tls)
    };
    let mut gained: BTreeMap<&HostPattern, Vec<&Route>> = BTreeMap::new();
    for route in service.spec.routes.iter().filter(|route| !is_known(route)) {
        gained.entry(&route.host).or_default().push(route);
    }
    if !gained.is_empty() {
        check_hosts(state, service, &gained, &is_other)?;
        let others = state.services().map(|other| &**other).filter(|other| is_other(other));
        let blockers = others.chain([service]).filter(|it| !is_releasing_ports(state, it));
        check_edge_can_start(state, blockers)?;
    }
    // A stack may replace its routes with a port. If that update is rolled back, the proxies start once the port is free.
    let may_replace = matches!(owner, Owner::Stack(_)) && allows_port_handover(state);
    let is_kept = |it: HeldRoute<'_>| !(may_replace && it.is_previous && it.owner == owner);
    let needs_edge = || {
        state.builtin_sites().next().is_some()
            || held_by(service).any(is_kept)
            || held(state).any(|it| is_other(it.service) && is_kept(it))
    };
    match edge_conflict(before, service) {
        Some(error) if needs_edge() => Err(error),
        _ => Ok(()),
    }
}

fn allows_port_handover(state: &State) -> bool {
    state.has_level(VOLUMES_LEVEL)
}

/// Returns the edge service if `spec` publishes one of its ports. A deployment removes it first, and [`check_request`] rejects that
/// deployment if any site remains.
pub(crate) fn displaced_edge<'a>(state: &'a State, spec: &ServiceSpec) -> Option<&'a Service> {
    let edge: &Service = edge_service(state)?;
    let mut published = spec.ports.iter().filter_map(ports::PortNumber::of);
    (allows_port_handover(state) && published.any(|port| EDGE_PORTS.contains(&port))).then_some(edge)
}

/// Returns whether a service can block the edge service only until its update completes. The proxies start then.
fn is_releasing_ports(state: &State, service: &Service) -> bool {
    let mut published = ports::published(service).filter_map(|port| ports::PortNumber::of(&port));
    allows_port_handover(state)
        && service.spec.name.as_str() != EDGE_SERVICE
        && service.rollout.as_ref().is_some_and(|rollout| rollout.state.in_progress())
        && !published.any(|port| EDGE_PORTS.contains(&port))
}

fn check_secrets<'a>(
    state: &State,
    names: impl IntoIterator<Item = &'a PayloadName>,
) -> Result<(), RouteError> {
    match names.into_iter().find(|name| state.payload_named(PayloadKind::Secret, name).is_none()) {
        Some(name) => Err(RouteError::SecretNotFound(name.clone())),
        None => Ok(()),
    }
}

fn check_hosts(
    state: &State,
    service: &Service,
    gained: &BTreeMap<&HostPattern, Vec<&Route>>,
    is_other: Rivals<'_>,
) -> Result<(), RouteError> {
    if let Some((server, site)) = state.builtin_sites().find(|(_, site)| gained.contains_key(&site.host)) {
        return Err(RouteError::Reserved(site.host.clone(), server));
    }
    let owner = Owner::of(&service.spec);
    for theirs in held(state).filter(|it| is_other(it.service)) {
        let Some(routes) = gained.get(&theirs.route.host) else { continue };
        routes.iter().try_for_each(|route| check_pair(state, owner, route, theirs))?;
    }
    for &host in gained.keys() {
        let others = state.services_on_host(host).map(|other| &**other).filter(|other| is_other(other));
        let routes = others.chain([service]).flat_map(|service| &service.spec.routes);
        if routes.filter(|route| route.host == *host).count() > SITE_ROUTES_MAX {
            return Err(RouteError::TooMany(host.clone()));
        }
    }
    Ok(())
}

/// Checks a route against another service's route on the same host.
fn check_pair(
    state: &State,
    owner: Owner<'_>,
    route: &Route,
    theirs: HeldRoute<'_>,
) -> Result<(), RouteError> {
    let HeldRoute { is_previous, .. } = theirs;
    let (host, service) = (|| route.host.clone(), || theirs.service.spec.name.to_string());
    if theirs.owner == owner && is_previous {
        // A stack may move a route while the service that had it is still being updated.
        Ok(())
    } else if theirs.owner != owner && !is_shared(state, &route.host) {
        Err(RouteError::HostTaken { host: host(), owner: theirs.owner.to_string(), is_previous })
    } else if has_same_address(route, theirs.route) {
        Err(RouteError::PathTaken { address: route.address(), service: service(), is_previous })
    } else if route.tls != theirs.route.tls {
        Err(RouteError::TlsDiffers { host: host(), service: service() })
    } else {
        Ok(())
    }
}

fn has_same_address(one: &Route, other: &Route) -> bool {
    (&one.host, &one.path, one.exact_path) == (&other.host, &other.path, other.exact_path)
}

/// Checks that the edge service exists, or that none of `services` prevents its creation.
pub(crate) fn check_edge_can_start<'a>(
    state: &State,
    services: impl Iterator<Item = &'a Service>,
) -> Result<(), RouteError> {
    if edge_service(state).is_some() {
        return Ok(());
    }
    for service in services.filter(|service| !service.removing) {
        if service.spec.name.as_str() == EDGE_SERVICE {
            return Err(RouteError::EdgeName);
        }
        if let Some(port) = EDGE_PORTS.into_iter().find(|&port| ports::holds(service, port)) {
            return Err(RouteError::PortTaken { port, service: service.spec.name.to_string() });
        }
    }
    Ok(())
}

/// Returns the conflict if a service gains the name or a port of the edge service.
fn edge_conflict(before: Option<&Service>, service: &Service) -> Option<RouteError> {
    if before.is_none() && service.spec.name.as_str() == EDGE_SERVICE {
        return Some(RouteError::EdgeName);
    }
    let mut gained = ports::gained(before, service).into_iter().map(|(port, _)| port);
    gained.find(|port| EDGE_PORTS.contains(port)).map(RouteError::EdgePort)
}

//! The configuration of the edge proxies, derived from the state.
//!
//! Each configuration is computed from the previous one and shares the unchanged parts with it, so both the derivation and a
//! delta cost what has changed.

use super::{
    forward_auth,
    secrets::newest_content,
    sites::{builtin_route, routes_on},
    traefik,
};
use crate::{
    certificates,
    state::{Map, State},
    updater,
};
use proto::{
    htpasswd,
    model::{
        EdgeOptions, EdgeRoute, EdgeService, EdgeSite, EdgeSpec, HostPattern, PayloadKind, Route, RouteOwner,
        RouteTarget, RouteTls, Service, ServiceId, stack::stack_of,
    },
    traefik::defines_middlewares,
};
use std::{collections::BTreeSet, fmt, sync::Arc};

/// Everything that the proxies serve, except their backends. Cloning it is O(1).
#[derive(Clone, Default)]
pub struct EdgeConfig {
    /// The state that it was derived from; `None` without sites, and in a detached copy.
    basis: Option<State>,
    version: u64,
    options: Arc<EdgeOptions>,
    sites: Map<HostPattern, Arc<EdgeSite>>,
    services: Map<ServiceId, Arc<EdgeService>>,
}

/// The differences between the sites and services of two configurations.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct EdgeDelta {
    /// New and changed sites.
    pub put_sites: Vec<Arc<EdgeSite>>,
    /// The hosts of removed sites.
    pub remove_sites: Vec<HostPattern>,
    /// New and changed services.
    pub put_services: Vec<Arc<EdgeService>>,
    /// Removed services.
    pub remove_services: Vec<ServiceId>,
}

impl EdgeConfig {
    /// Returns the configuration of a later state. An earlier state changes nothing.
    pub fn next(&self, state: &State) -> Self {
        if state.version() <= self.basis.as_ref().map_or(self.version, State::version) {
            return self.clone();
        }
        let Some(cluster) = state.cluster().filter(|_| state.has_sites()) else {
            return match self.sites.is_empty() {
                true => self.clone(),
                false => Self { version: state.version(), ..Self::default() },
            };
        };
        let mut next = Self { basis: Some(state.clone()), ..self.detached() };
        let mut has_changed = *self.options != cluster.spec.edge.options;
        if has_changed {
            next.options = Arc::new(cluster.spec.edge.options.clone());
        }
        for id in self.changed_services(state) {
            let service = state.service(id).and_then(|service| edge_service_of(service));
            has_changed |= put(&mut next.services, &id, service);
        }
        for host in self.changed_hosts(state) {
            has_changed |= put(&mut next.sites, host, site(state, host));
        }
        if has_changed {
            next.version = state.version();
        }
        next
    }

    /// Returns a copy that does not keep a state in memory. Deriving the next configuration from it is not incremental.
    pub fn detached(&self) -> Self {
        let (options, sites, services) = (self.options.clone(), self.sites.clone(), self.services.clone());
        Self { basis: None, version: self.version, options, sites, services }
    }

    /// Returns the state version at which the content last changed; zero if it never has.
    pub fn version(&self) -> u64 {
        self.version
    }

    /// Returns the settings of the proxy process.
    pub fn options(&self) -> &EdgeOptions {
        &self.options
    }

    /// Returns the sites, by host.
    pub fn sites(&self) -> impl Iterator<Item = &Arc<EdgeSite>> {
        self.sites.values()
    }

    /// Returns the services that requests are forwarded to, by ID.
    pub fn services(&self) -> impl Iterator<Item = &Arc<EdgeService>> {
        self.services.values()
    }

    /// Returns the delta that turns an earlier configuration into this one.
    pub fn since(&self, before: &EdgeConfig) -> EdgeDelta {
        let mut delta = EdgeDelta::default();
        for (was, is) in self.sites.since(&before.sites) {
            match is {
                Some(site) => delta.put_sites.push(site.clone()),
                None => delta.remove_sites.extend(was.map(|site| site.host.clone())),
            }
        }
        for (was, is) in self.services.since(&before.services) {
            match is {
                Some(service) => delta.put_services.push(service.clone()),
                None => delta.remove_services.extend(was.map(|service| service.id)),
            }
        }
        delta
    }

    /// Returns the services whose entries may differ in a later state.
    fn changed_services(&self, state: &State) -> Vec<ServiceId> {
        match &self.basis {
            Some(before) => {
                state.services_since(before).filter_map(|(was, is)| Some(is.or(was)?.id)).collect()
            }
            None => {
                self.services.keys().copied().chain(state.services_with_routes().map(|it| it.id)).collect()
            }
        }
    }

    /// Returns the hosts whose sites may differ in a later state.
    fn changed_hosts<'a>(&'a self, state: &'a State) -> BTreeSet<&'a HostPattern> {
        let mut hosts = BTreeSet::new();
        if self.basis.as_ref().is_some_and(|before| state.sites_changed_at() <= before.version()) {
            return hosts;
        }
        // Any site can depend on the settings and on a secret.
        let is_alike = |before: &&State| {
            settings(before) == settings(state) && secret_versions(before).eq(secret_versions(state))
        };
        let Some(before) = self.basis.as_ref().filter(is_alike) else {
            hosts.extend(self.sites.keys().chain(state.route_hosts()));
            hosts.extend(state.builtin_sites().map(|(_, site)| &site.host));
            return hosts;
        };
        for (was, is) in state.services_since(before) {
            if was.map(|service| service.spec_version) != is.map(|service| service.spec_version) {
                let routes = was.into_iter().chain(is).flat_map(|service| &service.spec.routes);
                hosts.extend(routes.map(|route| &route.host));
            }
        }
        // A router may use the middlewares of another service.
        if state
            .services_since(before)
            .any(|(was, is)| was.into_iter().chain(is).any(|it| defines_middlewares(&it.spec)))
        {
            let routes = state.services_with_routes().flat_map(|service| &service.spec.routes);
            hosts.extend(routes.filter(|route| route.traefik_router.is_some()).map(|route| &route.host));
        }
        // Any service may be that of a forward auth.
        if state.services_since(before).next().is_some() {
            let routes = state.services_with_routes().flat_map(|service| &service.spec.routes);
            hosts.extend(routes.filter(|route| route.forward_auth.is_some()).map(|route| &route.host));
        }
        hosts.extend(state.certificates_since(before).filter_map(|(was, is)| Some(&is.or(was)?.host)));
        // The hosts under a wildcard may share its certificate.
        if hosts.iter().any(|host| host.is_wildcard()) {
            let is_under =
                |host: &&HostPattern| host.wildcard().is_some_and(|wildcard| hosts.contains(&wildcard));
            let under: Vec<&HostPattern> = self.sites.keys().filter(is_under).collect();
            hosts.extend(under);
        }
        hosts
    }
}

impl fmt::Debug for EdgeConfig {
    /// Omits the content, which has password hashes.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("EdgeConfig").field("version", &self.version).finish_non_exhaustive()
    }
}

fn settings(state: &State) -> Option<&EdgeSpec> {
    state.cluster().map(|cluster| &cluster.spec.edge)
}

fn secret_versions(state: &State) -> impl Iterator<Item = u64> {
    state.payloads().filter(|payload| payload.spec.kind == PayloadKind::Secret).map(|secret| secret.version)
}

/// Sets or removes an entry, and returns whether that changed the map.
fn put<K: Ord + Clone, V: PartialEq>(map: &mut Map<K, Arc<V>>, key: &K, value: Option<V>) -> bool {
    if map.get(key).map(|known| &**known) == value.as_ref() {
        return false;
    }
    match value {
        Some(value) => map.insert_mut(key.clone(), Arc::new(value)),
        None => _ = map.remove_mut(key),
    }
    true
}

fn edge_service_of(service: &Service) -> Option<EdgeService> {
    (!service.removing && service.spec.is_routed()).then(|| EdgeService {
        id: service.id,
        name: service.spec.name.to_string(),
        wakes: service.spec.idle().is_some(),
        is_updating: service.rollout.as_ref().is_some_and(|rollout| rollout.state.in_progress()),
        expects_tasks: service.replicas() != Some(0),
        canary: updater::edge_canary(service),
    })
}

fn site(state: &State, host: &HostPattern) -> Option<EdgeSite> {
    let of_service = |(service, route): (&Service, &Route)| edge_route(state, service, route);
    let mut routes: Vec<EdgeRoute> = match state.builtin_sites().find(|(_, site)| site.host == *host) {
        Some((server, site)) => {
            vec![EdgeRoute {
                route: builtin_route(site),
                target: RouteTarget::Builtin(server),
                owner: RouteOwner::default(),
                auth: None,
            }]
        }
        None => routes_on(state, host).served.into_iter().map(of_service).collect(),
    };
    // Proxies only need to know that TLS is on, and older ones would reject the site for these sources.
    for EdgeRoute { route, .. } in &mut routes {
        if route.tls == RouteTls::Dns || route.orders_wildcard() {
            route.tls = RouteTls::Internal;
        }
    }
    (!routes.is_empty()).then(|| EdgeSite {
        host: host.clone(),
        routes,
        certificate: certificates::served(state, host),
        challenge: certificates::challenge(state, host),
    })
}

fn edge_route(state: &State, service: &Service, stored: &Route) -> EdgeRoute {
    let current = traefik::current(state, &service.spec, stored);
    let auth = current.as_ref().and_then(|route| route.forward_auth.as_deref());
    let auth = auth.and_then(|auth| forward_auth::resolve(state, &service.spec, auth).ok());
    EdgeRoute {
        // Omitting the route would hand its requests to one with a shorter path, which may be unprotected.
        route: with_secret_users(state, current.unwrap_or_else(|| forward_auth::unavailable(stored))),
        target: RouteTarget::Service(service.id),
        auth,
        owner: RouteOwner {
            service: service.spec.name.to_string(),
            stack: stack_of(&service.spec.labels).unwrap_or_default().to_owned(),
        },
    }
}

/// Adds the users of a route's htpasswd secret. Requests reject invalid content; if a race stores some, it admits nobody.
fn with_secret_users(state: &State, mut route: Route) -> Route {
    if let Some(auth) = &mut route.basic_auth
        && let Some(content) = auth.secret.as_ref().and_then(|name| newest_content(state, name))
    {
        auth.users.extend(htpasswd::parse_file(content.bytes()).unwrap_or_default());
    }
    route
}

//! The routes that are served for a host.
//!
//! Requests keep the routes of a host consistent. Only a rollback that cannot be rejected can restore a route whose path or TLS
//! option another service of the stack has changed since. One of the two is then not served.

use crate::state::State;
use proto::model::{BuiltinSite, HostPattern, Route, Service};
use std::{
    collections::{BTreeMap, btree_map::Entry},
    num::NonZeroU16,
};

/// A route and its service.
pub(super) type ServiceRoute<'a> = (&'a Service, &'a Route);

/// The routes of one host.
#[derive(Default)]
pub(super) struct HostRoutes<'a> {
    /// The routes that are served, by path.
    pub served: Vec<ServiceRoute<'a>>,
    /// The routes that are not, each with the service that it conflicts with.
    pub shadowed: Vec<(ServiceRoute<'a>, &'a Service)>,
}

/// Returns the routes of services on a host.
pub(super) fn routes_on<'a>(state: &'a State, host: &HostPattern) -> HostRoutes<'a> {
    let mut all: Vec<ServiceRoute<'a>> = Vec::new();
    for service in state.services_on_host(host) {
        let routes = service.spec.routes.iter().filter(|route| route.host == *host);
        all.extend(routes.map(|route| (&**service, route)));
    }
    // The first route selects the certificate: see `certificates::source`.
    let Some(&(certified, first)) = all.first() else { return HostRoutes::default() };
    // A path stays with the service that it was moved to.
    all.sort_by_key(|(service, _)| service.revision.restores.is_some());
    let mut served: BTreeMap<(&String, bool), ServiceRoute<'a>> = BTreeMap::new();
    let mut shadowed = Vec::new();
    for (service, route) in all {
        match served.entry((&route.path, route.exact_path)) {
            _ if route.tls != first.tls => shadowed.push(((service, route), certified)),
            Entry::Vacant(entry) => _ = entry.insert((service, route)),
            Entry::Occupied(entry) => shadowed.push(((service, route), entry.get().0)),
        }
    }
    HostRoutes { served: served.into_values().collect(), shadowed }
}

/// Returns the route of a built-in site. Its port has no meaning.
pub(super) fn builtin_route(site: &BuiltinSite) -> Route {
    Route { tls: site.tls.clone(), ..Route::new(site.host.clone(), NonZeroU16::MIN) }
}

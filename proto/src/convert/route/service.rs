//! Validation of a service's routes as a set, and of the options that depend on them.

use super::OPTION;
use crate::{
    convert::autoscale,
    model::{Autoscale, Problems, Route, ServiceSpec, field_path as field, route::ROUTES_MAX},
    traefik, wire,
};

impl wire::ServiceSpec {
    /// Prepares the routes of a request. Absent routes become those of the `present` spec, so that clients that predate routes keep
    /// them. Routes that were translated from labels are dropped, because the manager translates the labels again.
    ///
    /// A client that predates compression and forward auth drops them from the routes that it has read. They are restored, or its
    /// update would open a protected route.
    pub fn resolve_routes(&mut self, present: Option<&ServiceSpec>) {
        let routes = self.routes.get_or_insert_with(|| wire::Routes {
            list: present.iter().flat_map(|spec| &spec.routes).map(wire::Route::from).collect(),
        });
        routes.list.retain(|route| route.traefik_router.is_empty());
        for route in
            routes.list.iter_mut().filter(|route| route.compress.is_none() && route.redirect.is_none())
        {
            let mut known = present.iter().flat_map(|spec| &spec.routes);
            let path = if route.path.is_empty() { "/" } else { route.path.as_str() };
            let address = (route.host.as_str(), path, route.exact_path);
            if let Some(known) =
                known.find(|it| (it.host.as_str(), it.path.as_str(), it.exact_path) == address)
            {
                route.compress = Some(known.compress);
                route.forward_auth =
                    route.forward_auth.take().or_else(|| known.forward_auth.as_deref().map(Into::into));
            }
        }
    }
}

/// Reads a service's routes; absent is none.
pub(in crate::convert) fn routes(wire: Option<wire::Routes>, problems: &mut Problems) -> Vec<Route> {
    let list = wire.unwrap_or_default().list;
    let mut routes: Vec<Route> = Vec::new();
    if list.len() > ROUTES_MAX {
        problems.add(OPTION, format!("specified {} times: the limit is {ROUTES_MAX}", list.len()));
        return routes;
    }
    for (index, wire) in list.into_iter().enumerate() {
        let entry = OPTION.at(index);
        match Route::try_from(wire) {
            Ok(route) => {
                if let Some(conflict) = routes.iter().find_map(|earlier| route.conflict_with(earlier)) {
                    problems.add(entry, format!("{}: {conflict}", route.address()));
                }
                routes.push(route);
            }
            Err(found) => found.0.into_iter().for_each(|problem| problems.add(entry, problem.message)),
        }
    }
    routes
}

/// Checks that the service can have its routes, and has those that its other options need.
pub(in crate::convert) fn check_service(spec: &ServiceSpec, problems: &mut Problems) {
    if !spec.routes.is_empty() {
        problems.take(OPTION, spec.check_routable());
    }
    // Only a manager knows whether the labels become routes. A route that was rejected has its own problem.
    let is_undecided = traefik::has_routers(&spec.labels)
        || traefik::has_routers(&spec.task.container.labels)
        || problems.has(OPTION);
    if !is_undecided && let Err(found) = check_request_options(spec) {
        problems.0.extend(found.0);
    }
}

/// Rejects the options that act on routed requests if the service gets none.
pub fn check_request_options(spec: &ServiceSpec) -> Result<(), Problems> {
    const REMEDY: &str = "add a route to a port of the service, or remove";
    let mut problems = Problems::default();
    if spec.is_routed() {
        return Ok(());
    }
    if spec.autoscale.as_ref().is_some_and(Autoscale::follows_requests) {
        problems.add(
            autoscale::OPTION,
            format!("requests and concurrency are measured on routes: {REMEDY} them"),
        );
    }
    for (option, value) in [
        (field::UPDATE_CANARY_WEIGHT, spec.update.canary_weight),
        (field::UPDATE_CANARY_STEPS, spec.update.canary_steps.first().copied()),
        (field::UPDATE_MAX_ERROR_RISE, spec.update.max_error_rise),
    ] {
        if value.is_some() {
            problems.add(option, format!("applies only to routed requests: {REMEDY} the option"));
        }
    }
    problems.finish(())
}

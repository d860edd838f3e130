//! Resolves the service of a route's forward auth.

use crate::state::State;
use proto::model::{AuthBackend, ForwardAuth, Name, Route, ServiceSpec, stack::stack_of};
use std::num::NonZeroU16;

/// Returns the auth service, or the reason why the route denies all requests.
///
/// The service must be in the named stack, or else in that of the route, so no other owner can take its name. Its own route to the
/// port makes its tasks backends, and opens the port to the proxies.
pub(super) fn resolve(state: &State, owner: &ServiceSpec, auth: &ForwardAuth) -> Result<AuthBackend, String> {
    let stack = auth.stack.as_deref().or_else(|| stack_of(&owner.labels));
    let names =
        stack.map(|stack| format!("{stack}_{}", auth.service)).into_iter().chain([auth.service.clone()]);
    let mut services = names.filter_map(|name| state.service_named(&name.parse::<Name>().ok()?));
    let Some(service) = services.find(|it| !it.removing && stack_of(&it.spec.labels) == stack) else {
        let place = stack
            .map_or_else(|| "outside stacks".to_owned(), |it| format!("in stack `{}`", it.escape_debug()));
        return Err(format!(
            "its forward-auth service `{}` does not exist {place}: create it, or name it as STACK/SERVICE",
            auth.service
        ));
    };
    match service.spec.routes.iter().find(|route| route.port() == Some(auth.port)) {
        Some(route) => Ok(AuthBackend { service: service.id, protocol: route.protocol }),
        None => Err(format!(
            "its forward-auth service `{}` has no route to port {}: add one, such as for its login pages",
            service.spec.name, auth.port
        )),
    }
}

/// Returns a route with a placeholder for its auth service. Without an [`AuthBackend`], the proxies respond to it with 503.
pub(super) fn unavailable(route: &Route) -> Route {
    let auth = ForwardAuth {
        stack: None,
        service: "unavailable".to_owned(),
        port: NonZeroU16::MIN,
        path: "/".to_owned(),
        headers: Default::default(),
    };
    Route { forward_auth: Some(Box::new(auth)), ..route.clone() }
}

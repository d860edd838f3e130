//! Translation of Traefik's labels (v2 and v3) on a service into routes.
//!
//! A router is translated completely or skipped with a reason, because an option that is not understood may be the one that
//! restricts access. For the same reason, the other routers of the service do not take over a skipped router's requests.

mod headers;
mod labels;
mod options;
mod router;
mod rule;
mod shared;
#[cfg(test)]
mod tests;

pub use labels::{EXPOSED_PORTS_LABEL, IMAGE_PORTS_LABEL, has_routers};
pub use shared::{defines_middlewares, uses_shared_middleware};

use crate::{
    convert::shown,
    model::{Route, RouteTls, ServiceSpec, route::ROUTES_MAX},
};
use labels::Labels;
use router::Router;

/// The maximum number of hosts and paths in all rules of a service. Most routes have one router for HTTP and one for HTTPS.
const TERMS_MAX: usize = 2 * ROUTES_MAX;

/// The maximum number of skipped routers that are reported, so that one service cannot fill the listing of all routes.
const SKIPPED_MAX: usize = 100;

/// The reason for skipping a router whose certificate cannot be ordered.
const NO_ZONE: &str =
    "a wildcard certificate needs a DNS zone: add one with `shoal dns zone add`, and update the service";

/// The result of translating a service's labels.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Translation {
    /// The translated routes. They are valid together with the service's own routes.
    pub routes: Vec<Route>,
    /// The routers that are not served, by name; at most 100.
    pub skipped: Vec<SkippedRouter>,
}

/// A router that is not served.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SkippedRouter {
    /// Its name, with control characters escaped.
    pub router: String,
    /// The cause and the remedy, on one line.
    pub reason: String,
}

/// A router's routes, or the reason why it is skipped.
type Outcome = Result<Vec<Route>, String>;

/// Translates a service's labels. Routes of an earlier translation in `spec` are ignored.
pub fn translate(spec: &ServiceSpec) -> Translation {
    translate_labels(spec, Labels::of(spec))
}

/// Translates like [`translate`], for a cluster that has a DNS zone and so can order wildcard certificates.
pub fn translate_with_zones(spec: &ServiceSpec) -> Translation {
    translate_labels(spec, Labels { has_zones: true, ..Labels::of(spec) })
}

/// Translates like [`translate`] or [`translate_with_zones`], with the middlewares of those `services` that are in the same stack.
pub fn translate_in_stack<'a>(
    spec: &'a ServiceSpec,
    services: impl Iterator<Item = &'a ServiceSpec>,
    has_zones: bool,
) -> Translation {
    let mut labels = Labels { has_zones, ..Labels::of(spec) };
    shared::resolve(&mut labels, spec, services);
    translate_labels(spec, labels)
}

fn translate_labels(spec: &ServiceSpec, labels: Labels<'_>) -> Translation {
    let mut translation = Translation::default();
    if labels.enabled == Some(false) {
        return translation;
    }
    for name in &labels.stream_routers {
        translation.skip(name, "TCP and UDP routers are not supported: publish the port instead");
    }
    for name in &labels.misplaced_routers {
        translation
            .skip(name, "the service labels have routers too: move it from the container labels to those");
    }
    match routers(spec, &labels) {
        Ok(routers) => {
            let mut outcomes = outcomes(spec, &labels, &routers);
            skip_takeovers(&routers, &mut outcomes);
            for (router, outcome) in routers.iter().zip(outcomes) {
                match outcome {
                    Ok(routes) => translation.routes.extend(routes),
                    Err(reason) => translation.skip(router.name, &reason),
                }
            }
        }
        Err(reason) => labels.routers.keys().for_each(|name| translation.skip(name, &reason)),
    }
    translation.sorted()
}

impl Translation {
    fn sorted(mut self) -> Self {
        self.skipped.sort_by(|a, b| a.router.cmp(&b.router));
        self.skipped.truncate(SKIPPED_MAX);
        self
    }

    fn skip(&mut self, router: &str, reason: &str) {
        self.skipped.push(SkippedRouter { router: shown(router), reason: reason.to_owned() });
    }
}

/// Returns the routers, those for HTTPS first, or the reason why none can be served.
fn routers<'a>(spec: &ServiceSpec, labels: &'a Labels<'a>) -> Result<Vec<Router<'a>>, String> {
    if labels.enabled.is_none() {
        return Err("the service is not enabled: add the label traefik.enable=true".to_owned());
    }
    spec.check_routable()?;
    let (mut routers, mut terms) = (Vec::new(), 0);
    for (name, options) in &labels.routers {
        let router = Router::read(name, options, labels);
        terms += router.terms.len().max(1);
        if terms > TERMS_MAX {
            return Err(format!(
                "the service's rules have more than {TERMS_MAX} hosts and paths: remove some"
            ));
        }
        routers.push(router);
    }
    routers.sort_by_key(|router| router.is_plain);
    Ok(routers)
}

/// Translates each router, and skips those that conflict with the service's own routes or with an earlier router.
fn outcomes(spec: &ServiceSpec, labels: &Labels<'_>, routers: &[Router<'_>]) -> Vec<Outcome> {
    let own: Vec<&Route> = spec.routes.iter().filter(|route| route.traefik_router.is_none()).collect();
    let mut outcomes: Vec<Outcome> = Vec::new();
    for router in routers {
        let accepted: Vec<&Route> = own.iter().copied().chain(outcomes.iter().flatten().flatten()).collect();
        let outcome = router.routes(labels).and_then(|routes| fit(routes, &accepted)).and_then(|routes| {
            let needs_zone = |route: &Route| route.orders_wildcard() && !route.host.is_local();
            if labels.has_zones || !routes.iter().any(needs_zone) {
                Ok(routes)
            } else {
                Err(NO_ZONE.to_owned())
            }
        });
        outcomes.push(outcome);
    }
    outcomes
}

/// Adapts a router's routes to those that are accepted already.
fn fit(mut routes: Vec<Route>, accepted: &[&Route]) -> Outcome {
    if accepted.len() + routes.len() > ROUTES_MAX {
        return Err(format!("the service would have more than {ROUTES_MAX} routes: remove some"));
    }
    for route in &mut routes {
        if let Some(other) =
            accepted.iter().find(|other| other.host == route.host && other.tls != RouteTls::Off)
        {
            if route.tls == RouteTls::Off {
                return Err(format!(
                    "HTTP requests for {} are redirected to HTTPS: remove the router",
                    route.host
                ));
            }
            if route.tls != other.tls {
                // Labels cannot name a certificate, so the service's own route selects it for the host.
                route.tls = other.tls.clone();
                *route = router::validated((&*route).into())?;
            }
        }
        if let Some(conflict) = accepted.iter().find_map(|other| route.conflict_with(other)) {
            return Err(format!("{}: {conflict}", route.address()));
        }
    }
    Ok(routes)
}

/// Skips the routers that would serve requests which a skipped router may restrict, such as `/` next to a protected `/admin`.
fn skip_takeovers(routers: &[Router<'_>], outcomes: &mut [Outcome]) {
    let mut pending: Vec<&Router<'_>> = routers
        .iter()
        .zip(outcomes.iter())
        .filter(|(_, outcome)| outcome.is_err())
        .map(|(router, _)| router)
        .collect();
    while let Some(skipped) = pending.pop() {
        for (router, outcome) in routers.iter().zip(outcomes.iter_mut()) {
            if outcome.iter().flatten().any(|route| skipped.may_restrict(route)) {
                *outcome = Err(format!(
                    "it would serve requests that router `{}` may restrict: fix that router first",
                    shown(skipped.name)
                ));
                pending.push(router);
            }
        }
    }
}

//! Translation of one HTTP router.

use super::{
    labels::{Labels, Options, boolean, list},
    options::{self, Middlewares},
    rule::{self, Term},
};
use crate::{
    convert::shown,
    model::{HostPattern, Route, RouteTls},
    wire,
};

/// The customary names of the entry points on port 80. Labels do not define entry points, and another name may be a private port.
const HTTP_ENTRY_POINTS: [&str; 2] = ["web", "http"];

/// The customary names of the entry points on port 443.
const HTTPS_ENTRY_POINTS: [&str; 3] = ["websecure", "web-secure", "https"];

/// The maximum length of a router's name.
const NAME_BYTES_MAX: usize = 128;

/// An HTTP router with its parsed rule.
pub(super) struct Router<'a> {
    pub(super) name: &'a str,
    pub(super) terms: Vec<Term>,
    /// Whether it gets only requests without TLS.
    pub(super) is_plain: bool,
    may_reject: bool,
    options: &'a Options<'a>,
}

impl<'a> Router<'a> {
    pub(super) fn read(name: &'a str, options: &'a Options<'a>, labels: &Labels<'_>) -> Self {
        let rule = options.get("rule").copied();
        // Without entry points, TLS depends on Traefik's static configuration. It is assumed unless a second router adds it.
        let is_plain = match options.get("entrypoints") {
            _ if uses_tls(options) => false,
            Some(_) => has_entry_point(options, &HTTP_ENTRY_POINTS),
            None => {
                labels.routers.values().any(|other| other.get("rule").copied() == rule && uses_tls(other))
            }
        };
        let terms = rule.map_or_else(|| vec![Term::default()], rule::parse);
        Self { name, terms, is_plain, may_reject: options::may_reject(options, labels), options }
    }

    /// Returns its routes, or the reason why it cannot be served.
    pub(super) fn routes(&self, labels: &Labels<'_>) -> Result<Vec<Route>, String> {
        let middlewares = Middlewares::read(self.options, labels)?;
        if self.is_plain && middlewares.redirects_to_https {
            // The proxies redirect for every host with TLS.
            return Ok(Vec::new());
        }
        self.check_options()?;
        if let Some(reason) = self.terms.iter().find_map(|term| term.unsupported.clone()) {
            return Err(reason);
        }
        let mut template = wire::Route {
            tls: self.is_plain.then(|| (&RouteTls::Off).into()),
            traefik_router: self.name.to_owned(),
            ..middlewares.route.clone()
        };
        options::set_backend(&mut template, self.options, labels)?;
        let mut routes: Vec<Route> = Vec::new();
        for term in &self.terms {
            let host = term
                .host
                .as_ref()
                .ok_or("the rule matches any host: add Host(`NAME`) to each alternative")?;
            let path = term.path.clone().unwrap_or_default();
            let route = validated(wire::Route {
                host: host.to_string(),
                strip_path: middlewares.strips(&path)?,
                path,
                exact_path: term.exact_path,
                ..template.clone()
            })?;
            if routes.iter().all(|other| route.conflict_with(other).is_none()) {
                routes.push(route);
            }
        }
        if routes.is_empty() {
            return Err("the rule requires two hosts at once: join them with `||`".to_owned());
        }
        Ok(routes)
    }

    /// Returns whether Traefik may reject some of a route's requests by this router. In doubt it may.
    pub(super) fn may_restrict(&self, route: &Route) -> bool {
        let overlaps = |term: &Term| {
            let is_served =
                |host: &HostPattern| *host == route.host || host.wildcard().as_ref() == Some(&route.host);
            let path = term.path.as_deref().unwrap_or("/");
            term.host.as_ref().is_none_or(is_served)
                && (path.starts_with(&route.path) || route.path.starts_with(path))
        };
        self.may_reject && (!self.is_plain || route.tls == RouteTls::Off) && self.terms.iter().any(overlaps)
    }

    fn check_options(&self) -> Result<(), String> {
        if !(1..=NAME_BYTES_MAX).contains(&self.name.len())
            || !self.name.bytes().all(|byte| byte.is_ascii_graphic())
        {
            return Err(format!("invalid name: use 1 to {NAME_BYTES_MAX} ASCII characters without spaces"));
        }
        let is_public = |options: &Options<'_>| {
            has_entry_point(options, &HTTP_ENTRY_POINTS) || has_entry_point(options, &HTTPS_ENTRY_POINTS)
        };
        for (key, &value) in self.options {
            match key.as_str() {
                "entrypoints" if !is_public(self.options) => {
                    return Err(format!(
                        "entry point `{}` may be private: use web or websecure",
                        shown(value)
                    ));
                }
                "priority" => {
                    return Err("priority is not supported: remove it; the longest path wins".to_owned());
                }
                "tls" if boolean(value).is_some() => {}
                "rule" | "rulesyntax" | "entrypoints" | "middlewares" | "service" => {}
                // The cluster's CA issues a certificate for each host.
                key if key == "tls.certresolver" || key.starts_with("tls.domains[") => {}
                key => return Err(options::unsupported(key)),
            }
        }
        Ok(())
    }
}

/// Validates a route like one in a request.
pub(super) fn validated(route: wire::Route) -> Result<Route, String> {
    // The first problem suffices, and a label can cause thousands.
    Route::try_from(route)
        .map_err(|problems| problems.0.into_iter().take(1).map(|problem| problem.message).collect())
}

fn uses_tls(options: &Options<'_>) -> bool {
    let enables = |(key, value): (&String, &&str)| {
        key.starts_with("tls.") || (key == "tls" && boolean(value) != Some(false))
    };
    options.iter().any(enables) || has_entry_point(options, &HTTPS_ENTRY_POINTS)
}

fn has_entry_point(options: &Options<'_>, names: &[&str]) -> bool {
    let mut entry_points = list(options.get("entrypoints").copied().unwrap_or_default());
    entry_points.any(|entry_point| names.iter().any(|name| name.eq_ignore_ascii_case(entry_point)))
}

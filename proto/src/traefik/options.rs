//! Translation of the middlewares and the service that a router refers to into route options.

use super::{
    headers::{self, Hsts},
    labels::{Labels, Options, boolean, list, local_name},
};
use crate::{convert::shown, wire};
use std::collections::BTreeSet;

/// The name of the sticky cookie if the labels have none.
const STICKY_COOKIE: &str = "shoal_sticky";

/// Types of middlewares that never reject a request.
const OPEN_MIDDLEWARES: [&str; 4] = ["compress", "redirectscheme", "retry", "stripprefix"];

/// The reason for a middleware without a definition.
const UNDEFINED: &str =
    "it is not defined: define it on this service, or on one of the same stack that has traefik.enable=true";

/// The reason for a middleware with conflicting definitions.
const AMBIGUOUS: &str = "several services of the stack define it differently: keep one definition";

/// The effect of a router's middlewares.
#[derive(Default)]
pub(super) struct Middlewares<'a> {
    /// The options that are the same for all of the router's routes.
    pub(super) route: wire::Route,
    pub(super) redirects_to_https: bool,
    strip_prefixes: Option<&'a str>,
    removes_credentials: bool,
    hsts: Hsts,
}

impl<'a> Middlewares<'a> {
    pub(super) fn read(router: &Options<'_>, labels: &Labels<'a>) -> Result<Self, String> {
        let mut middlewares = Self::default();
        for name in middleware_names(router) {
            let added = match labels.middlewares.get(name) {
                Some(options) => options.iter().try_for_each(|(key, value)| middlewares.add(key, value)),
                None if labels.ambiguous_middlewares.contains(name) => Err(AMBIGUOUS.to_owned()),
                None => Err(UNDEFINED.to_owned()),
            };
            added.map_err(|reason| format!("middleware `{}`: {reason}", shown(name)))?;
        }
        let route = &mut middlewares.route;
        if middlewares.removes_credentials && route.basic_auth.is_none() {
            return Err("a basicauth middleware has no users: set basicauth.users".to_owned());
        }
        if route.forward_auth.as_ref().is_some_and(|auth| auth.address.is_empty()) {
            return Err("a forwardauth middleware has no address: set forwardauth.address".to_owned());
        }
        middlewares.hsts.apply(route)?;
        Ok(middlewares)
    }

    fn add(&mut self, key: &str, value: &'a str) -> Result<(), String> {
        let items = || list(value).map(str::to_owned).collect::<Vec<_>>();
        let is_repeated = match (key, value) {
            ("basicauth.users", _) => {
                let auth = wire::BasicAuth { users: items(), ..Default::default() };
                self.route.basic_auth.replace(auth).is_some()
            }
            ("basicauth.removeheader", _) if boolean(value) == Some(true) => {
                self.route.request_headers.insert("authorization".to_owned(), String::new());
                self.removes_credentials = true;
                false
            }
            ("ipallowlist.sourcerange" | "ipwhitelist.sourcerange", _) => {
                // An empty list would allow every client.
                let ranges = Some(items()).filter(|ranges| !ranges.is_empty());
                let ranges = ranges.ok_or_else(|| format!("{key} is empty: add an address"))?;
                !std::mem::replace(&mut self.route.allow, ranges).is_empty()
            }
            ("stripprefix.prefixes", _) => self.strip_prefixes.replace(value).is_some(),
            ("redirectscheme.scheme", "https") => {
                self.redirects_to_https = true;
                false
            }
            ("redirectscheme.permanent", _) | ("redirectscheme.port", "443") => false,
            _ => self.add_extended(key, value)?,
        };
        if is_repeated { Err(format!("another middleware also sets {key}: merge them")) } else { Ok(()) }
    }

    /// Applies an option of compression or forward auth, and returns whether it was set before.
    fn add_extended(&mut self, key: &str, value: &str) -> Result<bool, String> {
        match (key, boolean(value)) {
            ("compress", Some(is_on)) => self.route.compress = Some(is_on),
            ("compress.excludedcontenttypes", _) if value == "text/event-stream" => {
                self.route.compress = Some(true)
            }
            ("forwardauth.address", _) => {
                let address = &mut self.route.forward_auth.get_or_insert_default().address;
                return Ok(!std::mem::replace(address, auth_address(value)?).is_empty());
            }
            ("forwardauth.authresponseheaders", _) => {
                self.route
                    .forward_auth
                    .get_or_insert_default()
                    .headers
                    .extend(list(value).map(str::to_owned));
            }
            // The cluster's trusted proxies decide that.
            ("forwardauth.trustforwardheader", Some(_)) => {
                _ = self.route.forward_auth.get_or_insert_default()
            }
            // It bounds Traefik's buffer, and the proxies stream the body.
            ("forwardauth.maxresponsebodysize", _) if value.parse::<i64>().is_ok() => {
                _ = self.route.forward_auth.get_or_insert_default()
            }
            // The proxies forward all cookies of the auth service.
            ("forwardauth.addauthcookiestoresponse", _) => {
                _ = self.route.forward_auth.get_or_insert_default()
            }
            _ => {
                let option = key.strip_prefix("headers.").ok_or_else(|| unsupported(key))?;
                headers::add(&mut self.route, &mut self.hsts, option, value)?;
            }
        }
        Ok(false)
    }

    /// Returns whether a route strips its path. A route cannot strip anything else.
    pub(super) fn strips(&self, path: &str) -> Result<bool, String> {
        let path = path.trim_end_matches('/');
        let mut prefixes =
            list(self.strip_prefixes.unwrap_or_default()).map(|prefix| prefix.trim_end_matches('/'));
        // Traefik strips the first prefix that matches.
        match prefixes
            .find(|&prefix| !prefix.is_empty() && (prefix.starts_with(path) || path.starts_with(prefix)))
        {
            None => Ok(false),
            Some(prefix) if prefix == path => Ok(true),
            Some(prefix) => Err(format!("cannot strip `{}`: it must be the path in the rule", shown(prefix))),
        }
    }
}

/// Converts `http://SERVICE[:PORT][/PATH]` to the address of a route's forward auth.
fn auth_address(url: &str) -> Result<String, String> {
    let invalid =
        || "forwardauth.address must name a service of the stack: use http://SERVICE:PORT/PATH".to_owned();
    let rest = url.strip_prefix("http://").ok_or_else(invalid)?;
    let (authority, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
    if authority.contains(['.', '@', '[']) {
        return Err(invalid());
    }
    let port = if authority.contains(':') { "" } else { ":80" };
    Ok(format!("{authority}{port}{path}"))
}

/// Returns whether a router may reject some requests, by a middleware or by requiring a client certificate.
pub(super) fn may_reject(router: &Options<'_>, labels: &Labels<'_>) -> bool {
    let is_open = |key: &String| key.split('.').next().is_some_and(|kind| OPEN_MIDDLEWARES.contains(&kind));
    router.keys().any(|key| key == "tls.options" || (key.starts_with("middleware") && key != "middlewares"))
        || !middleware_names(router)
            .into_iter()
            .all(|name| labels.middlewares.get(name).is_some_and(|options| options.keys().all(is_open)))
}

/// Sets a route's port, protocol and sticky cookie from the router's service.
pub(super) fn set_backend(
    route: &mut wire::Route,
    router: &Options<'_>,
    labels: &Labels<'_>,
) -> Result<(), String> {
    const PORT: &str = "add the label traefik.http.services.NAME.loadbalancer.server.port";
    let undefined = Options::new();
    let service = match router.get("service") {
        Some(name) => labels.services.get(local_name(name)).ok_or_else(|| {
            format!("service `{}` is not defined in this service's labels: {PORT}", shown(name))
        })?,
        None if labels.services.len() > 1 => {
            return Err("the labels define several services: set the router's `service`".to_owned());
        }
        None => labels.services.values().next().unwrap_or(&undefined),
    };
    if !service.contains_key("loadbalancer.server.port") {
        route.port = match labels.ports.first() {
            Some(&port) if labels.ports.len() == 1 => port.into(),
            Some(_) => return Err(format!("the service exposes several ports: {PORT}")),
            None => return Err(format!("it has no port: {PORT}")),
        };
    }
    for (key, &value) in service {
        match (key.strip_prefix("loadbalancer.").unwrap_or_default(), value) {
            ("server.port", _) => {
                route.port =
                    value.parse().map_err(|_| format!("invalid port `{}`: use 1 to 65535", shown(value)))?;
            }
            ("server.scheme", "http") => {}
            ("server.scheme", "h2c") => route.protocol = wire::route::Protocol::H2c.into(),
            ("server.scheme", "https") => route.protocol = wire::route::Protocol::Https.into(),
            // It commonly turns off the verification of the task's certificate, which the proxies never verify.
            ("serverstransport", _) => {}
            ("passhostheader", _) if boolean(value) == Some(true) => {}
            ("sticky" | "sticky.cookie", _) if boolean(value).is_some() => {
                if boolean(value) == Some(true) {
                    route.sticky_cookie = STICKY_COOKIE.to_owned();
                }
            }
            // It sorts after `sticky.cookie`, and so replaces the default name.
            ("sticky.cookie.name", _) => route.sticky_cookie = value.to_owned(),
            _ => return Err(format!("its service: {}", unsupported(key))),
        }
    }
    Ok(())
}

/// Returns the reason for an option that cannot be translated. It omits the value, which may be a credential.
pub(super) fn unsupported(key: &str) -> String {
    format!("`{}` or its value is not supported: remove it, or replace the labels with a route", shown(key))
}

/// Returns the names of a router's middlewares.
pub(super) fn middleware_names<'a>(router: &Options<'a>) -> BTreeSet<&'a str> {
    list(router.get("middlewares").copied().unwrap_or_default()).map(local_name).collect()
}

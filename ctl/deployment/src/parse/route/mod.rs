//! Routes as `--route` takes them. Only the syntax is checked here; `proto` validates the values.

mod hsts;
mod print;
#[cfg(test)]
mod tests;

pub use print::{address, print, print_tls};

use super::{bytes, choice, csv, duration, number};
use compose::route_text::{self, SyntaxError};
use proto::wire::{Route, RouteTls, route_tls::Mode};
use std::collections::{BTreeSet, HashMap};

const KEYS: &str = "host, path, port, exact-path, strip-path, protocol, tls, tls-secret, tls-key-secret, redirect, \
                    redirect-status, basic-auth, basic-auth-secret, forward-auth, forward-auth-header, allow, \
                    request-header, response-header, hsts, hsts-subdomains, hsts-preload, compress, \
                    sticky-cookie, max-body, timeout, rate-limit, max-requests or access-log";

const REPEATABLE: [&str; 5] =
    ["basic-auth", "forward-auth-header", "allow", "request-header", "response-header"];

/// Error for an invalid route.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RouteError {
    /// The fields cannot be split.
    #[error(transparent)]
    Syntax(#[from] SyntaxError),
    /// There is no host.
    #[error("a host is required, as in shop.example.com:8000")]
    NoHost,
    /// An unknown key.
    #[error("unknown key `{0}`: expected {KEYS}")]
    UnknownKey(String),
    /// An invalid value.
    #[error("{key}: {reason}")]
    Value {
        /// The key.
        key: String,
        /// The cause and the remedy.
        reason: String,
    },
}

/// Parses `HOST[/PATH][:PORT][,KEY[=VALUE]...]`.
pub fn parse(text: &str) -> Result<Route, RouteError> {
    from_options(&route_text::options(text)?)
}

/// Builds a route from keys and values.
pub fn from_options(options: &[(String, String)]) -> Result<Route, RouteError> {
    // Without a value, an update would keep the compression and the forward auth of the present route.
    let mut route = Route { compress: Some(false), ..Route::default() };
    let mut seen = BTreeSet::new();
    for (key, value) in options {
        if !seen.insert(key.as_str()) && !REPEATABLE.contains(&key.as_str()) {
            return Err(invalid(key, "specified twice: remove one"));
        }
        set(&mut route, key, value)?;
        // An unset variable must not turn off `allow`, `basic-auth-secret` or `tls-secret`.
        if value.is_empty() && key != "path" {
            return Err(invalid(key, "the value is empty: set one, or remove the key"));
        }
    }
    if route.host.is_empty() {
        return Err(RouteError::NoHost);
    }
    if seen.contains("redirect-status") && !seen.contains("redirect") {
        return Err(invalid("redirect-status", "the route is not a redirect: add redirect=URL"));
    }
    if seen.contains("forward-auth-header") && !seen.contains("forward-auth") {
        return Err(invalid(
            "forward-auth-header",
            "the route has no auth service: add forward-auth=SERVICE:PORT/PATH",
        ));
    }
    hsts::apply(options, &mut route)?;
    if let Some(tls) = route.tls.as_mut().filter(|_| !seen.contains("tls")) {
        tls.set_mode(Mode::Secret);
    }
    Ok(route)
}

fn set(route: &mut Route, key: &str, value: &str) -> Result<(), RouteError> {
    let count = || number::count(value).map_err(|error| invalid(key, error));
    let switch = || route_text::boolean(value).ok_or_else(|| invalid(key, "expected true or false"));
    let text = value.to_owned();
    match key {
        "host" => route.host = text,
        "path" => route.path = text,
        "port" => {
            route.port = value.parse().map_err(|_| invalid(key, "expected a number from 1 to 65535"))?
        }
        "exact-path" => route.exact_path = switch()?,
        "strip-path" => route.strip_path = switch()?,
        "protocol" => route.set_protocol(choice::route_protocol(value).map_err(|error| invalid(key, error))?),
        "tls" => {
            let mode = choice::tls_mode(value).map_err(|error| invalid(key, error))?;
            route.tls.get_or_insert_default().set_mode(mode);
        }
        "tls-secret" => route.tls.get_or_insert_default().chain_name = text,
        "tls-key-secret" => route.tls.get_or_insert_default().private_name = text,
        "redirect" => route.redirect.get_or_insert_default().to = text,
        "redirect-status" => route.redirect.get_or_insert_default().status = count()?,
        "basic-auth" => route.basic_auth.get_or_insert_default().users.push(text),
        "basic-auth-secret" => route.basic_auth.get_or_insert_default().users_from = text,
        "forward-auth" => route.forward_auth.get_or_insert_default().address = text,
        "forward-auth-header" => route.forward_auth.get_or_insert_default().headers.push(text),
        "compress" => route.compress = Some(switch()?),
        _ if hsts::KEYS.contains(&key) => {}
        "allow" => route.allow.push(text),
        "request-header" => add_header(&mut route.request_headers, key, value)?,
        "response-header" => add_header(&mut route.response_headers, key, value)?,
        "sticky-cookie" => route.sticky_cookie = text,
        "max-body" => route.max_body_bytes = bytes::parse(value).map_err(|error| invalid(key, error))?,
        "timeout" => route.timeout_ms = duration::parse_ms(value).map_err(|error| invalid(key, error))?,
        "rate-limit" => route.rate_limit = count()?,
        "max-requests" => route.max_requests = count()?,
        "access-log" => {
            route.no_access_log = match value {
                "on" | "true" => false,
                "off" | "false" => true,
                _ => return Err(invalid(key, "expected on or off")),
            }
        }
        _ => return Err(RouteError::UnknownKey(key.chars().take(40).collect())),
    }
    Ok(())
}

/// Adds `NAME:VALUE`. Errors never quote the value, which may be a credential.
fn add_header(headers: &mut HashMap<String, String>, key: &str, text: &str) -> Result<(), RouteError> {
    let Some((name, value)) = text.split_once(':') else {
        return Err(invalid(key, "expected NAME:VALUE, or NAME: to remove the header"));
    };
    match headers.insert(name.to_ascii_lowercase(), value.trim().to_owned()) {
        None => Ok(()),
        Some(_) => Err(invalid(key, format!("`{name}` is specified twice: join the values with a comma"))),
    }
}

fn invalid(key: &str, reason: impl ToString) -> RouteError {
    RouteError::Value { key: key.to_owned(), reason: reason.to_string() }
}

/// Parses `--registry-tls`: `auto`, `dns`, `internal` or `secret=SECRET[,key-secret=SECRET]`. Returns `None` for `auto`.
pub fn parse_tls(text: &str) -> Result<Option<RouteTls>, String> {
    let form = || {
        format!("invalid value `{text}`: expected auto, dns, internal or secret=SECRET[,key-secret=SECRET]")
    };
    if let Ok(mode) = choice::tls_mode(text) {
        return Ok((mode != Mode::Auto).then(|| RouteTls { mode: mode.into(), ..Default::default() }));
    }
    let mut tls = RouteTls { mode: Mode::Secret.into(), ..Default::default() };
    for field in csv::split(text).ok_or_else(form)? {
        match field.split_once('=') {
            Some(("secret", name)) if tls.chain_name.is_empty() => tls.chain_name = name.to_owned(),
            Some(("key-secret", name)) if tls.private_name.is_empty() => tls.private_name = name.to_owned(),
            _ => return Err(form()),
        }
    }
    if tls.chain_name.is_empty() { Err(form()) } else { Ok(Some(tls)) }
}

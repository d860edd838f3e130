//! Routes in the syntax of `--route`.

use crate::parse::{csv, duration};
use docker_core::{
    fields::sorted,
    route::{protocol, tls_mode},
};
use proto::wire::{Route, RouteTls, route::Protocol, route_tls::Mode};

/// Returns `HOST` or `HOST/PATH`.
pub fn address(route: &Route) -> String {
    let path = if route.path == "/" { "" } else { route.path.as_str() };
    format!("{}{path}", route.host)
}

/// Formats a route so that [`parse`](super::parse) reads it back. It omits defaults and the Traefik router.
pub fn print(route: &Route) -> String {
    let mut fields = match route.port {
        // The end of the path could be read as a port.
        0 if route.path.contains(':') => vec![route.host.clone(), format!("path={}", route.path)],
        0 => vec![address(route)],
        port => vec![format!("{}:{port}", address(route))],
    };
    for (key, is_set) in
        [("exact-path", route.exact_path), ("strip-path", route.strip_path), ("compress", route.compress())]
    {
        fields.extend(is_set.then(|| key.to_owned()));
    }
    let given = options(route).into_iter().filter(|(_, value)| !value.is_empty());
    fields.extend(given.map(|(key, value)| format!("{key}={value}")));
    fields.iter().map(|field| csv::field(field)).collect::<Vec<_>>().join(",")
}

/// Formats the source of a certificate as `--registry-tls` takes it.
pub fn print_tls(tls: &RouteTls) -> String {
    match (tls.mode(), tls.private_name.as_str()) {
        (Mode::Secret, "") => format!("secret={}", tls.chain_name),
        (Mode::Secret, key) => format!("secret={},key-secret={key}", tls.chain_name),
        (mode, _) => tls_mode(mode).to_owned(),
    }
}

/// Returns the options that have a value. The value is empty for a default.
fn options(route: &Route) -> Vec<(&'static str, String)> {
    let text_if = |is_set: bool, text: &str| if is_set { text.to_owned() } else { String::new() };
    let count = |number: u32| text_if(number > 0, &number.to_string());
    let tls = route.tls.clone().unwrap_or_default();
    let redirect = route.redirect.clone().unwrap_or_default();
    let auth = route.basic_auth.clone().unwrap_or_default();
    let mode = tls.mode();
    let mut options = vec![
        ("protocol", text_if(route.protocol() != Protocol::Http, protocol(route.protocol()))),
        ("tls", text_if(matches!(mode, Mode::Dns | Mode::Internal | Mode::Off), tls_mode(mode))),
        ("tls-secret", tls.chain_name),
        ("tls-key-secret", tls.private_name),
        ("redirect", redirect.to),
        ("redirect-status", count(redirect.status)),
        ("basic-auth-secret", auth.users_from),
    ];
    options.extend(auth.users.into_iter().map(|line| ("basic-auth", line)));
    if let Some(auth) = &route.forward_auth {
        options.push(("forward-auth", auth.address.clone()));
        options.extend(auth.headers.iter().map(|name| ("forward-auth-header", name.clone())));
    }
    options.extend(route.allow.iter().map(|subnet| ("allow", subnet.clone())));
    for (key, headers) in
        [("request-header", &route.request_headers), ("response-header", &route.response_headers)]
    {
        options.extend(sorted(headers).iter().map(|(name, value)| (key, format!("{name}:{value}"))));
    }
    options.extend([
        ("sticky-cookie", route.sticky_cookie.clone()),
        ("max-body", text_if(route.max_body_bytes > 0, &size(route.max_body_bytes))),
        ("timeout", text_if(route.timeout_ms > 0, &duration::go_text(route.timeout_ms))),
        ("rate-limit", count(route.rate_limit)),
        ("max-requests", count(route.max_requests)),
        ("access-log", text_if(route.no_access_log, "off")),
    ]);
    options
}

/// Formats a size in the largest unit that represents it exactly.
fn size(bytes: u64) -> String {
    let unit =
        [(30, 'g'), (20, 'm'), (10, 'k')].into_iter().find(|(shift, _)| bytes.trailing_zeros() >= *shift);
    unit.map_or_else(
        || bytes.to_string(),
        |(shift, letter): (u32, char)| format!("{}{letter}", bytes >> shift),
    )
}

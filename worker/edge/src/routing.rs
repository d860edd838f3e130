//! Validates a request's head, and finds its route and its client.

use crate::{
    connection::Client,
    headers::{X_FORWARDED_FOR, X_FORWARDED_PROTO, has_known_coding, joined},
    rejection::Rejection,
    table::{LiveRoute, Site, Table, Validation},
};
use bytes::Bytes;
use http::{HeaderValue, Method, header::HOST, request::Parts};
use proto::http_path;
use std::{borrow::Cow, net::IpAddr, sync::Arc};
use worker_core::edge::{
    forwarded::{client_address, is_listed},
    hop_by_hop::tokens,
    matching::host_name,
};

/// The path of HTTP-01 challenges, before the token (RFC 8555, 8.3).
const CHALLENGE_PATH: &str = "/.well-known/acme-challenge/";

/// The maximum number of ambiguous separators in a path of a host with restricted routes. Each is examined for each such route.
const AMBIGUOUS_SEPARATORS_MAX: usize = 128;

/// The destination of a valid request.
pub(crate) enum Destination {
    Route(Matched),
    /// A pending HTTP-01 challenge, with its key authorization. It takes precedence over redirects and restrictions.
    Challenge(Bytes),
}

/// A request's route, and the facts that were established while finding it.
pub(crate) struct Matched {
    pub route: Arc<LiveRoute>,
    /// The host and port as the client sent them.
    pub authority: HeaderValue,
    /// The normalized path, if it differs from the request's.
    pub normalized: Option<String>,
    /// The client's address, behind any trusted proxies.
    pub address: IpAddr,
    /// Whether the connection's peer is a trusted proxy.
    pub is_trusted: bool,
    /// Whether the client used HTTPS, to this proxy or to a trusted one.
    pub is_secure: bool,
}

impl Matched {
    /// Returns the path that was matched.
    pub fn path<'a>(&'a self, head: &'a Parts) -> &'a str {
        self.normalized.as_deref().unwrap_or_else(|| head.uri.path())
    }
}

/// Finds a request's destination in the current configuration.
pub(crate) fn resolve(client: &Client, head: &Parts) -> Result<Destination, Rejection> {
    if head.method == Method::CONNECT || !has_known_coding(&head.headers) {
        return Err(Rejection::Unsupported);
    }
    let table = client.shared.table.load();
    let authority = authority(head).ok_or(Rejection::BadHost)?;
    let site = find_site(&table, client, &authority)?;
    let path = http_path::normalize(head.uri.path()).map_err(|_| Rejection::BadPath)?;
    if let Some(Validation::Http { token, authorization }) = &site.validation
        && path.strip_prefix(CHALLENGE_PATH) == Some(token.as_str())
    {
        return Ok(Destination::Challenge(Bytes::from(authorization.clone())));
    }
    let route = site.routes.iter().find(|route| route.spec.matches(&path)).ok_or(Rejection::NoRoute)?;
    let is_too_costly = site.routes.iter().any(|other| other.spec.is_guarded())
        && ambiguous_separators(&path) > AMBIGUOUS_SEPARATORS_MAX;
    if is_too_costly || site.routes.iter().any(|other| other.spec.is_bypassed_by(&path, &route.spec)) {
        return Err(Rejection::BadPath);
    }
    let is_trusted = is_listed(&table.options.trusted_proxies, client.peer);
    let address = origin(&table, client, head);
    let mut is_secure = client.server_name.is_some();
    if is_trusted && let Some(list) = head.headers.get(&X_FORWARDED_PROTO) {
        is_secure |=
            tokens(list.as_bytes()).next().is_some_and(|scheme| scheme.eq_ignore_ascii_case(b"https"));
    }
    let normalized = match path {
        Cow::Owned(path) => Some(path),
        Cow::Borrowed(_) => None,
    };
    Ok(Destination::Route(Matched {
        route: route.clone(),
        authority,
        normalized,
        address,
        is_trusted,
        is_secure,
    }))
}

/// Returns the client's address, behind any trusted proxies.
pub(crate) fn origin(table: &Table, client: &Client, head: &Parts) -> IpAddr {
    let trusted = &table.options.trusted_proxies;
    if is_listed(trusted, client.peer)
        && let Some(list) = joined(&head.headers, &X_FORWARDED_FOR, ", ")
    {
        return client_address(client.peer, list.as_bytes(), trusted);
    }
    client.peer
}

/// Counts the semicolons, encoded slashes and backslashes of a normalized path.
fn ambiguous_separators(path: &str) -> usize {
    [";", "%3B", "%2F", "%5C"].into_iter().map(|separator| path.matches(separator).count()).sum()
}

/// Returns the request's only authority. If both the target and `Host` have one, they must name the same host.
pub(crate) fn authority(head: &Parts) -> Option<HeaderValue> {
    let mut hosts = head.headers.get_all(HOST).into_iter();
    let header = hosts.next();
    if hosts.next().is_some() {
        return None;
    }
    let Some(target) = head.uri.authority() else { return header.cloned() };
    let agrees =
        header.is_none_or(|header| header.to_str().ok().and_then(host_name) == host_name(target.as_str()));
    HeaderValue::from_str(target.as_str()).ok().filter(|_| agrees)
}

/// Returns the site of a host. Over TLS it must be the site whose certificate the handshake selected.
fn find_site<'a>(
    table: &'a Table,
    client: &Client,
    authority: &HeaderValue,
) -> Result<&'a Arc<Site>, Rejection> {
    let name = authority.to_str().ok().and_then(host_name).ok_or(Rejection::BadHost)?;
    let site = table.sites.find(&name).ok_or(Rejection::NoRoute)?;
    let is_covered = client.server_name.as_deref().is_none_or(|server_name| {
        name == server_name
            || table.sites.find(server_name).is_some_and(|selected| Arc::ptr_eq(selected, site))
    });
    if is_covered { Ok(site) } else { Err(Rejection::Misdirected) }
}

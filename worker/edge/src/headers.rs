//! Rewrites the heads of forwarded requests and responses.

use crate::{connection::Client, rejection::Rejection, routing::Matched};
use http::{
    HeaderMap, HeaderName, HeaderValue, Method, Response, StatusCode, Uri, Version,
    header::{
        AsHeaderName, CONNECTION, CONTENT_LENGTH, COOKIE, EXPECT, HOST, TE, TRANSFER_ENCODING, UPGRADE,
    },
    request::Parts,
    uri::{PathAndQuery, Scheme},
};
use http_body::Body;
use hyper::{body::Incoming, upgrade::OnUpgrade};
use proto::model::RouteProtocol;
use std::{collections::BTreeMap, net::IpAddr};
use worker_core::edge::{
    forwarded::is_forwarding_header,
    hop_by_hop::{is_hop_by_hop, is_tunnelled, tokens},
    rewrite,
};

pub(crate) static X_FORWARDED_FOR: HeaderName = HeaderName::from_static("x-forwarded-for");
pub(crate) static X_FORWARDED_PROTO: HeaderName = HeaderName::from_static("x-forwarded-proto");
pub(crate) static X_FORWARDED_HOST: HeaderName = HeaderName::from_static("x-forwarded-host");
static X_FORWARDED_PREFIX: HeaderName = HeaderName::from_static("x-forwarded-prefix");
static X_REAL_IP: HeaderName = HeaderName::from_static("x-real-ip");

/// The headers that a route sets, or removes if they have no value.
pub(crate) struct HeaderEdits(Vec<(HeaderName, Option<HeaderValue>)>);

impl HeaderEdits {
    pub fn new(headers: &BTreeMap<String, String>) -> Result<Self, http::Error> {
        let mut edits = Vec::new();
        for (name, value) in headers {
            let value = Some(HeaderValue::from_bytes(value.as_bytes())?).filter(|value| !value.is_empty());
            edits.push((HeaderName::from_bytes(name.as_bytes())?, value));
        }
        Ok(Self(edits))
    }

    /// Removes the edited headers where they are spelled with underscores, which CGI-style servers map to the same variable.
    fn remove_aliases(&self, headers: &mut HeaderMap) {
        if self.0.is_empty() {
            return;
        }
        remove_where(headers, |name| {
            name.contains('_') && {
                let hyphenated = name.replace('_', "-");
                self.0.iter().any(|(edited, _)| edited.as_str() == hyphenated.as_str())
            }
        });
    }

    pub fn apply(&self, headers: &mut HeaderMap) {
        for (name, value) in &self.0 {
            match value {
                Some(value) => headers.insert(name, value.clone()),
                None => headers.remove(name),
            };
        }
    }
}

/// Turns a client's request into the one for a task. Returns the client's side of the tunnel if an upgrade is forwarded.
pub(crate) fn prepare_request(
    head: &mut Parts,
    body: &impl Body,
    client: &Client,
    matched: &Matched,
) -> Result<Option<OnUpgrade>, Rejection> {
    let is_http1 = matched.route.spec.protocol != RouteProtocol::H2c;
    let upgrade = take_upgrade(head).filter(|_| is_http1 && body.is_end_stream());
    let accepts_trailers = has_token(&head.headers, TE, "trailers");
    remove_hop_by_hop(&mut head.headers);
    // The client gets `100 Continue` when the proxy starts to forward the body. Only over HTTP/1.1 can that wait for the task's.
    let awaits_continue =
        is_http1 && !body.is_end_stream() && has_token(&head.headers, EXPECT, "100-continue");
    if awaits_continue {
        head.headers.insert(EXPECT, HeaderValue::from_static("100-continue"));
    } else {
        head.headers.remove(EXPECT);
    }
    set_forwarded(&mut head.headers, client, matched);
    set_target(head, matched, is_http1).map_err(|_| Rejection::BadPath)?;
    set_length(head, body, is_http1);
    // HTTP/2 may split the header, and HTTP/1.1 must not (RFC 9113, 8.2.3).
    if head.version == Version::HTTP_2
        && let Some(cookies) = joined(&head.headers, COOKIE, "; ")
    {
        head.headers.insert(COOKIE, cookies);
    }
    if accepts_trailers {
        head.headers.insert(TE, HeaderValue::from_static("trailers"));
    }
    head.version = if is_http1 { Version::HTTP_11 } else { Version::HTTP_2 };
    matched.route.request_headers.remove_aliases(&mut head.headers);
    matched.route.request_headers.apply(&mut head.headers);
    let Some((protocols, tunnel)) = upgrade else { return Ok(None) };
    set_upgrade(&mut head.headers, protocols);
    Ok(Some(tunnel))
}

/// Turns a task's response into the one for the client.
pub(crate) fn prepare_response(response: &mut Response<Incoming>) -> Result<(), Rejection> {
    // HTTP/1.0 would end the client's keep-alive.
    *response.version_mut() = Version::HTTP_11;
    let is_switching = response.status() == StatusCode::SWITCHING_PROTOCOLS;
    let headers = response.headers_mut();
    if headers.contains_key(TRANSFER_ENCODING) {
        if !has_known_coding(headers) {
            return Err(Rejection::BadResponse);
        }
        headers.remove(CONTENT_LENGTH);
    }
    // A repeated length is valid if all values are equal, which hyper has checked, but HTTP/2 clients reject it (RFC 9110, 8.6).
    if let Some(lengths) = joined(headers, CONTENT_LENGTH, ",").filter(|it| it.as_bytes().contains(&b',')) {
        let first = tokens(lengths.as_bytes()).next().and_then(|length| HeaderValue::from_bytes(length).ok());
        headers.insert(CONTENT_LENGTH, first.ok_or(Rejection::BadResponse)?);
    }
    let protocols =
        if is_switching { Some(tunnelled_protocols(headers).ok_or(Rejection::BadResponse)?) } else { None };
    remove_hop_by_hop(headers);
    if let Some(protocols) = protocols {
        set_upgrade(headers, protocols);
    }
    Ok(())
}

/// Returns whether a message has no transfer coding but `chunked`. Another one would be lost when the body is framed again.
pub(crate) fn has_known_coding(headers: &HeaderMap) -> bool {
    joined(headers, TRANSFER_ENCODING, ", ")
        .is_none_or(|codings| codings.as_bytes().eq_ignore_ascii_case(b"chunked"))
}

/// Returns all values of a header as one.
pub(crate) fn joined(headers: &HeaderMap, name: impl AsHeaderName, separator: &str) -> Option<HeaderValue> {
    let mut values = headers.get_all(name).into_iter();
    let first = values.next()?;
    let Some(second) = values.next() else { return Some(first.clone()) };
    Some(concatenate([first, second].into_iter().chain(values), separator))
}

/// Returns an address as a header value.
pub(crate) fn address_value(address: IpAddr) -> HeaderValue {
    HeaderValue::try_from(address.to_string()).expect("an address is visible ASCII")
}

/// Removes the headers whose lowercase name is selected.
pub(crate) fn remove_where(headers: &mut HeaderMap, is_selected: impl Fn(&str) -> bool) {
    let names: Vec<HeaderName> = headers.keys().filter(|name| is_selected(name.as_str())).cloned().collect();
    for name in names {
        headers.remove(name);
    }
}

fn concatenate<'a>(values: impl IntoIterator<Item = &'a HeaderValue>, separator: &str) -> HeaderValue {
    let values: Vec<&[u8]> = values.into_iter().map(HeaderValue::as_bytes).collect();
    HeaderValue::from_bytes(&values.join(separator.as_bytes())).expect("the parts are valid header values")
}

pub(crate) fn has_token(headers: &HeaderMap, name: HeaderName, wanted: &str) -> bool {
    let values = headers.get_all(name).into_iter();
    values
        .flat_map(|value| tokens(value.as_bytes()))
        .any(|token| token.eq_ignore_ascii_case(wanted.as_bytes()))
}

pub(crate) fn remove_hop_by_hop(headers: &mut HeaderMap) {
    if let Some(list) = joined(headers, CONNECTION, ", ") {
        for name in tokens(list.as_bytes()).filter_map(|name| std::str::from_utf8(name).ok()) {
            headers.remove(name);
        }
    }
    remove_where(headers, is_hop_by_hop);
}

/// Returns the protocols that the client asks for, if they may be tunnelled. Otherwise the request is forwarded as a plain one.
fn take_upgrade(head: &mut Parts) -> Option<(HeaderValue, OnUpgrade)> {
    let tunnel = head.extensions.remove::<OnUpgrade>()?;
    let protocols = tunnelled_protocols(&head.headers)?;
    has_token(&head.headers, CONNECTION, "upgrade").then_some((protocols, tunnel))
}

fn tunnelled_protocols(headers: &HeaderMap) -> Option<HeaderValue> {
    joined(headers, UPGRADE, ", ").filter(|protocols| is_tunnelled(protocols.as_bytes()))
}

fn set_upgrade(headers: &mut HeaderMap, protocols: HeaderValue) {
    headers.insert(CONNECTION, HeaderValue::from_static("Upgrade"));
    headers.insert(UPGRADE, protocols);
}

/// Describes the client. The claims of a trusted proxy are kept, and those of anyone else are removed.
pub(crate) fn set_forwarded(headers: &mut HeaderMap, client: &Client, matched: &Matched) {
    let (chain, address) = if matched.is_trusted {
        // A load balancer replaces only the spelling with hyphens, so one with underscores is the client's.
        remove_where(headers, |name| name.contains('_') && is_forwarding_header(name));
        let hops = headers.get_all(&X_FORWARDED_FOR).into_iter().chain([&client.peer_value]);
        (concatenate(hops, ", "), address_value(matched.address))
    } else {
        remove_where(headers, is_forwarding_header);
        (client.peer_value.clone(), client.peer_value.clone())
    };
    let scheme =
        if matched.is_secure { HeaderValue::from_static("https") } else { HeaderValue::from_static("http") };
    headers.insert(&X_FORWARDED_FOR, chain);
    headers.insert(&X_REAL_IP, address);
    headers.entry(&X_FORWARDED_PROTO).or_insert(scheme);
    headers.entry(&X_FORWARDED_HOST).or_insert_with(|| matched.authority.clone());
}

/// Sets the host that was matched, and the path.
fn set_target(head: &mut Parts, matched: &Matched, is_http1: bool) -> Result<(), http::Error> {
    let (prefix, path) = rewrite::strip(&matched.route.spec, matched.path(head));
    let prefix = if prefix.is_empty() { None } else { Some(HeaderValue::from_str(prefix)?) };
    let target = match head.uri.path_and_query() {
        Some(target) if prefix.is_none() && matched.normalized.is_none() => target.clone(),
        _ => PathAndQuery::try_from(rewrite::join("", path, head.uri.query()))?,
    };
    if let Some(prefix) = prefix {
        head.headers.insert(&X_FORWARDED_PREFIX, prefix);
    }
    if is_http1 {
        head.uri = Uri::from(target);
        head.headers.insert(HOST, matched.authority.clone());
    } else {
        head.uri = Uri::builder()
            .scheme(Scheme::HTTP)
            .authority(matched.authority.as_bytes())
            .path_and_query(target)
            .build()?;
        head.headers.remove(HOST);
    }
    Ok(())
}

/// Derives the framing from the body as it was parsed, never from the client's headers.
fn set_length(head: &mut Parts, body: &impl Body, is_http1: bool) {
    let had_length = head.headers.remove(CONTENT_LENGTH).is_some();
    let expects_body = had_length || matches!(head.method, Method::POST | Method::PUT | Method::PATCH);
    let length = if body.is_end_stream() { Some(0) } else { body.size_hint().exact() };
    match length {
        Some(length) if length > 0 || expects_body => {
            head.headers.insert(CONTENT_LENGTH, HeaderValue::from(length));
        }
        None if is_http1 => {
            head.headers.insert(TRANSFER_ENCODING, HeaderValue::from_static("chunked"));
        }
        _ => {}
    }
}

//! Forward auth: asks a route's auth service about each request, as Traefik's middleware of that name does.

use crate::{
    backend::Lease,
    body::{Content, RequestBody},
    connection::Client,
    forward::{Upstream, forward},
    headers::{self, X_FORWARDED_HOST},
    incoming::CheckedIncoming,
    metrics::Measurement,
    rejection::Rejection,
    routing::Matched,
    service::Preference,
};
use http::{
    HeaderMap, HeaderName, HeaderValue, Request, Response, Version,
    header::{CACHE_CONTROL, CONTENT_LENGTH, COOKIE, EXPECT, HOST, PROXY_AUTHORIZATION, SET_COOKIE},
    request::Parts,
};
use proto::model::{ForwardAuth, RouteProtocol};
use std::sync::Arc;
use tokio::time::timeout;
use worker_core::edge::rewrite;

/// The auth service's decision.
pub(crate) enum Verdict {
    /// The request continues with these headers, and its response sets these cookies.
    Admitted(HeaderMap, Vec<HeaderValue>),
    /// The client gets this response. The lease keeps its connection.
    Denied(Response<Content>, Lease),
}

/// Removes the headers that only the auth service may set from a request, and asks the service.
pub(crate) async fn check(
    client: &Client,
    matched: &Matched,
    auth: &ForwardAuth,
    head: &mut Parts,
) -> Result<Verdict, Rejection> {
    // CGI-style servers map underscores and hyphens to the same variable.
    let folded = |byte: u8| if byte == b'_' { b'-' } else { byte };
    headers::remove_where(&mut head.headers, |name| {
        auth.headers.iter().any(|listed| listed.bytes().map(folded).eq(name.bytes().map(folded)))
    });
    let (backend, service) = matched.route.auth.as_ref().ok_or(Rejection::NoAuthService)?;
    let is_http2 = backend.protocol == RouteProtocol::H2c;
    let request = subrequest(client, matched, auth, head, is_http2).map_err(|_| Rejection::BadPath)?;
    let upstream = Upstream { service, port: auth.port.get(), protocol: backend.protocol, timeout: None };
    // It is not a request of either service's routes, so nothing reports this meter.
    let (mut measurement, preference) = (Measurement::start(Arc::default()), Preference::default());
    let sent = forward(&client.shared, upstream, &preference, request, &mut measurement);
    let Ok(Ok((mut response, lease))) = timeout(client.shared.limits.auth, sent).await else {
        return Err(Rejection::NoAuthService);
    };
    if response.status().is_success() {
        let mut admitted = HeaderMap::new();
        for (name, value) in
            response.headers().iter().filter(|(name, _)| auth.headers.contains(name.as_str()))
        {
            admitted.append(name, value.clone());
        }
        let cookies = response.headers().get_all(SET_COOKIE).iter().cloned().collect();
        return Ok(Verdict::Admitted(admitted, cookies));
    }
    if response.status().is_informational() {
        return Err(Rejection::BadResponse);
    }
    headers::prepare_response(&mut response)?;
    Ok(Verdict::Denied(
        response.map(|body| Content::Upstream(CheckedIncoming::of_response(body, is_http2))),
        lease,
    ))
}

/// Adds the auth service's cookies to a response. The task's own come last, so that a renewal cannot undo a logout.
pub(crate) fn add_cookies(response: &mut HeaderMap, mut cookies: Vec<HeaderValue>) {
    if cookies.is_empty() {
        return;
    }
    cookies.extend(response.get_all(SET_COOKIE).iter().cloned());
    response.remove(SET_COOKIE);
    for cookie in cookies {
        response.append(SET_COOKIE, cookie);
    }
    // The task may have allowed shared caches to store the response, which now contains a session.
    response.append(CACHE_CONTROL, HeaderValue::from_static("private"));
}

/// Returns a GET with the client's headers, and the original request in `X-Forwarded-*`.
fn subrequest(
    client: &Client,
    matched: &Matched,
    auth: &ForwardAuth,
    head: &Parts,
    is_http2: bool,
) -> Result<Request<RequestBody>, http::Error> {
    let mut headers = head.headers.clone();
    headers::remove_hop_by_hop(&mut headers);
    // These credentials are meant for this proxy, on whose behalf the auth service checks them.
    if let Some(credentials) = head.headers.get(PROXY_AUTHORIZATION) {
        headers.insert(PROXY_AUTHORIZATION, credentials.clone());
    }
    // Some auth services prefer `X-Original-URL` to the headers below.
    headers::remove_where(&mut headers, |name| {
        name.starts_with("x-original-") || name.starts_with("x_original_")
    });
    for name in [CONTENT_LENGTH, EXPECT, HOST] {
        headers.remove(name);
    }
    if let Some(cookies) = headers::joined(&headers, COOKIE, "; ") {
        headers.insert(COOKIE, cookies);
    }
    headers::set_forwarded(&mut headers, client, matched);
    // These replace the claims of a trusted proxy too, which may have passed on the client's.
    let target = rewrite::join("", matched.path(head), head.uri.query());
    headers.insert(&X_FORWARDED_HOST, matched.authority.clone());
    headers.insert(HeaderName::from_static("x-forwarded-method"), head.method.as_str().try_into()?);
    headers.insert(HeaderName::from_static("x-forwarded-uri"), HeaderValue::from_bytes(target.as_bytes())?);
    let authority = format!("{}:{}", auth.service, auth.port);
    let builder = if is_http2 {
        Request::get(format!("http://{authority}{}", auth.path)).version(Version::HTTP_2)
    } else {
        headers.insert(HOST, authority.try_into()?);
        Request::get(&auth.path)
    };
    let mut request = builder.body(RequestBody::default())?;
    *request.headers_mut() = headers;
    Ok(request)
}

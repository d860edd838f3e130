//! One request: the options of its route in the order in which they apply, and its response.

use crate::{
    access_log::Entry,
    activity::RequestGuard,
    backend::Lease,
    body::{Content, RequestBody, ResponseBody, await_continue},
    compression,
    connection::Client,
    forward::{Upstream, forward},
    forward_auth::{self, Verdict},
    headers,
    incoming::CheckedIncoming,
    metrics::Measurement,
    rejection::Rejection,
    routing::{self, Destination, Matched},
    service::Preference,
    shared::lock,
    tunnel::Tunnel,
    versions::admit_cookie,
};
use bytes::Bytes;
use http::{
    HeaderValue, Method, Request, Response, StatusCode, Version,
    header::{
        ACCEPT_ENCODING, AUTHORIZATION, CACHE_CONTROL, CONNECTION, CONTENT_TYPE, EXPECT, LOCATION,
        SET_COOKIE, STRICT_TRANSPORT_SECURITY,
    },
    request::Parts,
};
use http_body::Body;
use hyper::{body::Incoming, upgrade};
use proto::model::{RouteAction, RouteProtocol, RouteTls};
use std::{sync::atomic::Ordering::Relaxed, time::Duration};
use tokio::sync::OwnedSemaphorePermit;
use worker_core::edge::{
    compression::Encoding, forwarded::is_listed, matching::host_name, rewrite, sticky::Affinity, versions,
};

/// The resources that a request holds until its response or its tunnel ends.
pub(crate) struct Exchange {
    /// Its entry in the access log.
    pub entry: Option<Box<Entry>>,
    pub guard: RequestGuard,
    pub measurement: Measurement,
    /// The task that responds.
    pub lease: Option<Lease>,
    /// The task of the auth service, if its denial is the response.
    _denial: Option<Lease>,
    /// Its share of the route's `max_requests`.
    _slot: Option<OwnedSemaphorePermit>,
    tunnel: Option<Tunnel>,
    /// The `Set-Cookie` header that pins the client to another task than it asked for.
    cookie: Option<HeaderValue>,
    /// The `Set-Cookie` header that pins the client to the version that responds, if the final response may have it.
    version_cookie: Option<HeaderValue>,
    /// The `Set-Cookie` headers of the auth service. An error response has them too, because the old session may be spent.
    auth_cookies: Vec<HeaderValue>,
}

impl Exchange {
    /// Returns the proxy's own error response, and logs its cause.
    fn reject(&mut self, rejection: Rejection) -> Response<Content> {
        if let Some(entry) = &mut self.entry {
            entry.rejection = Some(rejection);
        }
        rejection.response()
    }
}

/// Returns the response to a request.
pub(crate) async fn handle(
    client: &Client,
    guard: RequestGuard,
    request: Request<Incoming>,
) -> Response<ResponseBody> {
    let (head, body) = request.into_parts();
    let (is_head, is_http2) = (head.method == Method::HEAD, head.version == Version::HTTP_2);
    let body = CheckedIncoming::of_request(body, is_http2, client.shared.limits.linger);
    let destination = routing::resolve(client, &head);
    let matched = match &destination {
        Ok(Destination::Route(matched)) => Some(matched),
        _ => None,
    };
    let meter = matched.map_or(&client.shared.unmatched, |matched| &matched.route.meter);
    let measurement = Measurement::start(meter.clone());
    // Load balancers probe every few seconds.
    let is_logged = !matches!(destination, Ok(Destination::Probe));
    let mut exchange = Exchange {
        entry: is_logged.then(|| Entry::start(client, &head, matched, measurement.started)).flatten(),
        guard,
        measurement,
        lease: None,
        _denial: None,
        _slot: None,
        tunnel: None,
        cookie: None,
        version_cookie: None,
        auth_cookies: Vec::new(),
    };
    let mut response = match destination {
        Ok(Destination::Route(matched)) => {
            let served = serve(client, &matched, head, body, &mut exchange).await;
            let mut response = served.unwrap_or_else(|rejection| exchange.reject(rejection));
            matched.route.response_headers.apply(response.headers_mut());
            // The redirect to HTTPS must not have it (RFC 6797, 7.2).
            if !matched.is_secure && matched.route.spec.tls != RouteTls::Off {
                response.headers_mut().remove(STRICT_TRANSPORT_SECURITY);
            }
            response
        }
        Ok(Destination::Probe) => {
            let mut response = Response::new(Content::Text(Bytes::from_static(b"ready\n")));
            response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("text/plain"));
            response.headers_mut().insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
            response
        }
        Ok(Destination::Challenge(authorization)) => {
            let mut response = Response::new(Content::Text(authorization));
            response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("application/octet-stream"));
            response
        }
        Err(rejection) => exchange.reject(rejection),
    };
    exchange.guard.answer();
    exchange.measurement.respond(response.status());
    if let Some(entry) = &mut exchange.entry {
        let task = exchange.lease.as_ref().map(|lease| lease.backend.task);
        entry.respond(response.status(), response.headers(), task);
    }
    forward_auth::add_cookies(response.headers_mut(), std::mem::take(&mut exchange.auth_cookies));
    let version_cookie = exchange.version_cookie.take().filter(|_| admit_cookie(response.headers_mut()));
    if let Some(cookie) = exchange.cookie.take().or(version_cookie) {
        response.headers_mut().append(SET_COOKIE, cookie);
    }
    if let Some(tunnel) = exchange.tunnel.take() {
        tunnel.spawn(&client.shared, exchange);
        return response.map(|_| ResponseBody::new(Content::Empty, None));
    }
    if !is_http2 && client.is_closing.load(Relaxed) {
        response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
    }
    response.map(|content| ResponseBody::new(if is_head { Content::Empty } else { content }, Some(exchange)))
}

async fn serve(
    client: &Client,
    matched: &Matched,
    mut head: Parts,
    body: CheckedIncoming,
    exchange: &mut Exchange,
) -> Result<Response<Content>, Rejection> {
    let (shared, route) = (&*client.shared, &*matched.route);
    let spec = &route.spec;
    // First, so that a browser is never asked for a password in clear.
    if !matched.is_secure && spec.tls != RouteTls::Off {
        return redirect_to_https(matched, &head);
    }
    if !spec.allow.is_empty() && !is_listed(&spec.allow, matched.address) {
        return Err(Rejection::Forbidden);
    }
    // Before authentication, so that it also limits guessing.
    if route
        .rate
        .as_ref()
        .is_some_and(|rate| !lock(rate).admit(matched.address, exchange.measurement.started))
    {
        return Err(Rejection::TooManyRequests);
    }
    if let Some(auth) = &spec.basic_auth {
        let header = head.headers.get(AUTHORIZATION).ok_or(Rejection::Unauthenticated)?;
        route.verified.check(&auth.users, header.as_bytes(), &shared.password_checks).await?;
    }
    let port = match &spec.action {
        RouteAction::Forward(port) => port.get(),
        RouteAction::Redirect { to, status } => {
            let status = StatusCode::from_u16(*status).unwrap_or(StatusCode::PERMANENT_REDIRECT);
            return redirect(status, rewrite::location(to, matched.path(&head), head.uri.query()));
        }
    };
    let mut identity = None;
    if let Some(auth) = &spec.forward_auth {
        // Boxed, because most requests do not need this large future.
        match Box::pin(forward_auth::check(client, matched, auth, &mut head)).await? {
            Verdict::Admitted(headers, cookies) => {
                identity = Some(headers);
                exchange.auth_cookies = cookies;
            }
            Verdict::Denied(response, lease) => {
                exchange._denial = Some(lease);
                return Ok(response);
            }
        }
    }
    if spec.limits.max_body.is_some_and(|limit| body.size_hint().lower() > limit.get()) {
        return Err(Rejection::LargeBody);
    }
    if let Some(slots) = &route.slots {
        exchange._slot = Some(slots.clone().try_acquire_owned().map_err(|_| Rejection::TooManyRequests)?);
    }

    let preference = Preference::new(spec, &route.service, &head.headers);
    let (is_http2, is_h2c) = (head.version == Version::HTTP_2, spec.protocol == RouteProtocol::H2c);
    let accepted = spec.compress.then(|| headers::joined(&head.headers, ACCEPT_ENCODING, ",")).flatten();
    let client_upgrade = headers::prepare_request(&mut head, &body, client, matched)?;
    // Last, or the client could have them removed by listing them in `Connection`.
    if let Some(identity) = identity {
        head.headers.extend(identity);
    }
    // A gRPC stream may be quiet for as long as it likes.
    let stall: Option<Duration> = (!is_h2c).then_some(shared.limits.stall);
    let mut request = Request::from_parts(head, RequestBody::new(body, spec, stall));
    let awaited = request.body().upload().filter(|_| request.headers().contains_key(EXPECT));
    if awaited.is_some() {
        await_continue(&mut request, shared.limits.continue_wait);
    }
    let upstream =
        Upstream { service: &route.service, port, protocol: spec.protocol, timeout: spec.limits.timeout };
    let (mut response, lease) =
        forward(shared, upstream, &preference, request, &mut exchange.measurement).await?;
    let (affinity, version) = (lease.backend.affinity, lease.backend.version());
    exchange.lease = Some(lease);

    headers::prepare_response(&mut response)?;
    if response.status() == StatusCode::SWITCHING_PROTOCOLS {
        let client = client_upgrade.ok_or(Rejection::BadResponse)?;
        exchange.tunnel = Some(Tunnel { client, task: upgrade::on(&mut response) });
    }
    // The client may now omit the body, and its next request would be read as that.
    if !is_http2 && awaited.is_some_and(|upload| !upload.has_started.load(Relaxed)) {
        response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
    }
    let cookie = |pin: Affinity, name: &str| {
        HeaderValue::try_from(pin.set_cookie(name, &spec.path, matched.is_secure))
            .expect("a cookie's name and a normalized path are visible ASCII")
    };
    match &spec.sticky_cookie {
        Some(name) => {
            exchange.cookie = (!preference.pins.contains(&affinity)).then(|| cookie(affinity, name))
        }
        None => {
            exchange.version_cookie =
                route.service.new_pin(&preference, version).map(|pin| cookie(pin, versions::COOKIE))
        }
    }
    let response = response.map(|body| CheckedIncoming::of_response(body, is_h2c));
    if !spec.compress {
        return Ok(response.map(Content::Upstream));
    }
    let encoding = accepted.and_then(|header| Encoding::negotiate(header.as_bytes()));
    Ok(compression::apply(response, encoding, &shared.encoders))
}

fn redirect_to_https(matched: &Matched, head: &Parts) -> Result<Response<Content>, Rejection> {
    let host = matched.authority.to_str().ok().and_then(host_name).ok_or(Rejection::BadHost)?;
    redirect(
        StatusCode::PERMANENT_REDIRECT,
        rewrite::https_location(&host, matched.path(head), head.uri.query()),
    )
}

fn redirect(status: StatusCode, location: String) -> Result<Response<Content>, Rejection> {
    let mut response = Response::new(Content::Empty);
    *response.status_mut() = status;
    response.headers_mut().insert(LOCATION, HeaderValue::try_from(location).map_err(|_| Rejection::BadPath)?);
    Ok(response)
}

//! Routes in JSON, an extension of Docker's service spec.

use crate::{
    fields::sorted,
    times::{millis, nanos},
    words,
};
use proto::{
    model::Problems,
    wire::{self, route::Protocol, route_tls::Mode},
};
use serde::{Deserialize, Serialize};
use std::{borrow::Cow, collections::BTreeMap};

/// The protocols between a proxy and a task.
pub const PROTOCOLS: [Protocol; 3] = [Protocol::Http, Protocol::Https, Protocol::H2c];
const TLS_MODES: [Mode; 5] = [Mode::Auto, Mode::Dns, Mode::Internal, Mode::Off, Mode::Secret];

/// Returns the name of a route's protocol.
pub fn protocol(protocol: Protocol) -> &'static str {
    match protocol {
        Protocol::Http => "http",
        Protocol::H2c => "h2c",
        Protocol::Https => "https",
    }
}

/// Returns the name of a TLS mode.
pub fn tls_mode(mode: Mode) -> &'static str {
    match mode {
        Mode::Auto => "auto",
        Mode::Internal => "internal",
        Mode::Off => "off",
        Mode::Secret => "secret",
        Mode::Dns => "dns",
    }
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default, deny_unknown_fields)]
pub(crate) struct Route {
    host: String,
    path: String,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    exact_path: bool,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    port: u32,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    strip_path: bool,
    protocol: Cow<'static, str>,
    #[serde(rename = "TLS", skip_serializing_if = "crate::omit::empty")]
    tls: Option<Tls>,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    redirect: Option<Redirect>,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    basic_auth: Option<BasicAuth>,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    allow: Vec<String>,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    request_headers: BTreeMap<String, String>,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    response_headers: BTreeMap<String, String>,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    sticky_cookie: String,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    max_body_bytes: u64,
    /// In nanoseconds.
    #[serde(skip_serializing_if = "crate::omit::empty")]
    timeout: u64,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    rate_limit: u32,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    max_requests: u32,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    traefik_router: String,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    no_access_log: bool,
    /// If an update omits it, as an older program does, the route keeps it and its forward auth.
    #[serde(skip_serializing_if = "crate::omit::empty")]
    compress: Option<bool>,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    forward_auth: Option<ForwardAuth>,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default, deny_unknown_fields)]
struct ForwardAuth {
    address: String,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    response_headers: Vec<String>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default, deny_unknown_fields)]
pub(crate) struct Tls {
    mode: Cow<'static, str>,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    secret: String,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    key_secret: String,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default, deny_unknown_fields)]
struct Redirect {
    to: String,
    status: u32,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default, deny_unknown_fields)]
struct BasicAuth {
    #[serde(skip_serializing_if = "crate::omit::empty")]
    users: Vec<String>,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    secret: String,
}

impl From<wire::Route> for Route {
    fn from(route: wire::Route) -> Self {
        Self {
            protocol: protocol(route.protocol()).into(),
            request_headers: sorted(&route.request_headers),
            response_headers: sorted(&route.response_headers),
            host: route.host,
            path: route.path,
            exact_path: route.exact_path,
            port: route.port,
            strip_path: route.strip_path,
            tls: route.tls.map(Into::into),
            redirect: route.redirect.map(|redirect| Redirect { to: redirect.to, status: redirect.status }),
            basic_auth: route.basic_auth.map(|auth| BasicAuth { users: auth.users, secret: auth.users_from }),
            allow: route.allow,
            sticky_cookie: route.sticky_cookie,
            max_body_bytes: route.max_body_bytes,
            timeout: nanos(route.timeout_ms),
            rate_limit: route.rate_limit,
            max_requests: route.max_requests,
            traefik_router: route.traefik_router,
            no_access_log: route.no_access_log,
            compress: route.compress.filter(|is_on| *is_on || route.forward_auth.is_some()),
            forward_auth: route
                .forward_auth
                .map(|auth| ForwardAuth { address: auth.address, response_headers: auth.headers }),
        }
    }
}

impl Route {
    pub(crate) fn into_wire(self, problems: &mut Problems) -> wire::Route {
        let protocol = words::read(&PROTOCOLS, protocol, &self.protocol);
        wire::Route {
            host: self.host,
            path: self.path,
            exact_path: self.exact_path,
            port: self.port,
            strip_path: self.strip_path,
            protocol: problems.take("Routes.Protocol", protocol).unwrap_or_default().into(),
            tls: self.tls.map(|tls| tls.into_wire("Routes.TLS.Mode", problems)),
            redirect: self.redirect.map(|Redirect { to, status }| wire::RouteRedirect { to, status }),
            basic_auth: self
                .basic_auth
                .map(|auth| wire::BasicAuth { users: auth.users, users_from: auth.secret }),
            allow: self.allow,
            request_headers: self.request_headers.into_iter().collect(),
            response_headers: self.response_headers.into_iter().collect(),
            sticky_cookie: self.sticky_cookie,
            max_body_bytes: self.max_body_bytes,
            timeout_ms: millis(self.timeout),
            rate_limit: self.rate_limit,
            max_requests: self.max_requests,
            traefik_router: self.traefik_router,
            no_access_log: self.no_access_log,
            compress: self.compress,
            forward_auth: self
                .forward_auth
                .map(|auth| wire::ForwardAuth { address: auth.address, headers: auth.response_headers }),
        }
    }
}

impl From<wire::RouteTls> for Tls {
    fn from(tls: wire::RouteTls) -> Self {
        Self { mode: tls_mode(tls.mode()).into(), secret: tls.chain_name, key_secret: tls.private_name }
    }
}

impl Tls {
    pub(crate) fn into_wire(self, field: &str, problems: &mut Problems) -> wire::RouteTls {
        let mode = match self.mode.is_empty() && !self.secret.is_empty() {
            true => Ok(Mode::Secret),
            false => words::read(&TLS_MODES, tls_mode, &self.mode),
        };
        wire::RouteTls {
            mode: problems.take(field, mode).unwrap_or_default().into(),
            chain_name: self.secret,
            private_name: self.key_secret,
        }
    }
}

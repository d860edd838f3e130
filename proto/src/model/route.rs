//! HTTP routes: the hosts and paths at which the edge proxies serve a service.

use super::{HostPattern, PayloadName, ServiceSpec};
use ipnet::IpNet;
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, BTreeSet},
    num::{NonZeroU16, NonZeroU32, NonZeroU64},
    time::Duration,
};

/// The maximum number of routes of one service.
pub const ROUTES_MAX: usize = 100;

/// Sends the requests for a host and path to a service's tasks.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Route {
    /// The host.
    pub host: HostPattern,
    /// A normalized prefix of whole segments. It starts with `/`, and ends with one only if it is `/` or `exact_path` is set.
    pub path: String,
    /// Whether `path` must be the whole path.
    pub exact_path: bool,
    /// The destination of matching requests.
    pub action: RouteAction,
    /// Whether `path` is removed before the request is forwarded.
    pub strip_path: bool,
    /// The protocol that the tasks speak.
    pub protocol: RouteProtocol,
    /// The source of the host's certificate. All routes of a host have the same one.
    pub tls: RouteTls,
    /// Credentials that clients need.
    pub basic_auth: Option<BasicAuth>,
    /// The client addresses that are served; empty allows all.
    pub allow: Vec<IpNet>,
    /// Headers set on forwarded requests, by lowercase name. An empty value removes the header.
    pub request_headers: BTreeMap<String, String>,
    /// Headers set on responses, by lowercase name. An empty value removes the header.
    pub response_headers: BTreeMap<String, String>,
    /// The name of the cookie that pins a client to a task.
    pub sticky_cookie: Option<String>,
    /// Limits on requests.
    pub limits: RouteLimits,
    /// The Traefik router that it was translated from.
    pub traefik_router: Option<String>,
}

/// The destination of a route's requests.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum RouteAction {
    /// This port of the service's tasks.
    Forward(NonZeroU16),
    /// A redirect response.
    Redirect {
        /// An absolute URL. The request's path and query are appended if it has no path.
        to: String,
        /// 301, 302, 303, 307 or 308.
        status: u16,
    },
}

/// The protocol between a proxy and a task.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum RouteProtocol {
    /// HTTP/1.1, with upgrades such as WebSocket.
    #[default]
    Http,
    /// HTTP/2 without TLS, as for gRPC.
    H2c,
}

/// The source of a host's certificate.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum RouteTls {
    /// ACME, or the internal CA for a [private](HostPattern::is_private) name.
    #[default]
    Auto,
    /// The cluster's internal CA.
    Internal,
    /// None: the host is served over plain HTTP only.
    Off,
    /// The current content of secrets.
    Secret {
        /// The secret with the PEM chain, leaf first.
        chain: PayloadName,
        /// The secret with the private key; `None` if `chain` has it too.
        key: Option<PayloadName>,
    },
}

/// HTTP basic authentication, with at least one source of users.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BasicAuth {
    /// htpasswd lines, `USER:HASH`.
    pub users: Vec<String>,
    /// A secret with more such lines.
    pub secret: Option<PayloadName>,
}

/// Limits on a route's requests; `None` is no limit. Each proxy counts for itself.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RouteLimits {
    /// The size of a request body in bytes.
    pub max_body: Option<NonZeroU64>,
    /// The time from the end of the request to the response headers.
    pub timeout: Option<Duration>,
    /// Requests per second from one client address.
    pub rate: Option<NonZeroU32>,
    /// Concurrent requests.
    pub max_requests: Option<NonZeroU32>,
}

impl Route {
    /// Returns a route of all paths of `host` to `port`, with default options.
    pub fn new(host: HostPattern, port: NonZeroU16) -> Self {
        Self {
            host,
            path: "/".to_owned(),
            exact_path: false,
            action: RouteAction::Forward(port),
            strip_path: false,
            protocol: RouteProtocol::Http,
            tls: RouteTls::Auto,
            basic_auth: None,
            allow: Vec::new(),
            request_headers: BTreeMap::new(),
            response_headers: BTreeMap::new(),
            sticky_cookie: None,
            limits: RouteLimits::default(),
            traefik_router: None,
        }
    }

    /// Returns the container port, unless the route redirects.
    pub fn port(&self) -> Option<NonZeroU16> {
        match self.action {
            RouteAction::Forward(port) => Some(port),
            RouteAction::Redirect { .. } => None,
        }
    }

    /// Returns the secrets that the route reads.
    pub fn secrets(&self) -> impl Iterator<Item = &PayloadName> {
        self.tls.secrets().chain(self.basic_auth.iter().flat_map(|auth| &auth.secret))
    }
}

impl RouteTls {
    /// Returns the secrets with the chain and the key.
    pub fn secrets(&self) -> impl Iterator<Item = &PayloadName> {
        let (chain, key) = match self {
            RouteTls::Secret { chain, key } => (Some(chain), key.as_ref()),
            RouteTls::Auto | RouteTls::Internal | RouteTls::Off => (None, None),
        };
        chain.into_iter().chain(key)
    }
}

impl ServiceSpec {
    /// Returns the container ports that the proxies connect to.
    pub fn route_ports(&self) -> BTreeSet<NonZeroU16> {
        self.routes.iter().filter_map(Route::port).collect()
    }

    /// Returns whether the proxies forward requests to the service's tasks.
    pub fn is_routed(&self) -> bool {
        self.routes.iter().any(|route| route.port().is_some())
    }

    /// Returns whether the service's tasks are in the ingress network, for published ports or for routes.
    pub fn uses_ingress_network(&self) -> bool {
        self.publishes_ingress() || self.is_routed()
    }
}

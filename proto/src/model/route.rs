//! HTTP routes: the hosts and paths at which the edge proxies serve a service.

use super::{ForwardAuth, HostPattern, PayloadName, ServiceSpec, TaskNetwork};
use crate::http_path;
use ipnet::IpNet;
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    num::{NonZeroU16, NonZeroU32, NonZeroU64},
    time::Duration,
};

/// The maximum number of routes of one service.
pub const ROUTES_MAX: usize = 100;

/// The maximum number of routes of one host, over all services. A site is sent in one message.
pub const SITE_ROUTES_MAX: usize = 256;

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
    /// Whether its requests are omitted from the access log.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub no_access_log: bool,
    /// Whether text responses are compressed.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub compress: bool,
    /// The service that admits or denies each request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub forward_auth: Option<Box<ForwardAuth>>,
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
    /// HTTP/1.1 over TLS. The task's certificate is not verified.
    Https,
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
    /// ACME with the DNS-01 challenge, for hosts that the CA cannot reach.
    Dns,
}

/// HTTP basic authentication, with at least one source of users.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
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
            no_access_log: false,
            compress: false,
            forward_auth: None,
        }
    }

    /// Returns whether it has a wildcard host whose certificate may have to come from ACME.
    pub fn orders_wildcard(&self) -> bool {
        self.tls == RouteTls::Auto && self.host.is_wildcard() && !self.host.is_private()
    }

    /// Returns the container port, unless the route redirects.
    pub fn port(&self) -> Option<NonZeroU16> {
        match self.action {
            RouteAction::Forward(port) => Some(port),
            RouteAction::Redirect { .. } => None,
        }
    }

    /// Returns `HOST` or `HOST/PATH`.
    pub fn address(&self) -> String {
        if self.path == "/" { self.host.to_string() } else { format!("{}{}", self.host, self.path) }
    }

    /// Returns whether the route's path covers a [normalized](http_path::normalize) path.
    pub fn matches(&self, path: &str) -> bool {
        match path.strip_prefix(self.path.as_str()) {
            Some("") => true,
            Some(rest) => !self.exact_path && (self.path == "/" || rest.starts_with('/')),
            None => false,
        }
    }

    /// Returns whether the route restricts its clients, by credentials, by address or by forward auth.
    pub fn is_guarded(&self) -> bool {
        self.basic_auth.is_some() || !self.allow.is_empty() || self.forward_auth.is_some()
    }

    /// Returns whether serving a normalized path by the `chosen` route could bypass the restrictions of this one, because a backend
    /// may read the path as one that this route covers. Such a request must be rejected.
    pub fn is_bypassed_by(&self, path: &str, chosen: &Route) -> bool {
        let resembles = |path: &str| http_path::resembles(path, &self.path, self.exact_path);
        // A route whose own path resembles this one, such as `/Docs` beside `/docs`, is an intended exception.
        let is_exception = || (chosen.exact_path || !self.exact_path) && resembles(&chosen.path);
        self.is_guarded() && !self.matches(path) && resembles(path) && !is_exception()
    }

    /// Returns the reason why the route cannot be served together with `other`, if there is one.
    pub fn conflict_with(&self, other: &Route) -> Option<&'static str> {
        if self.host != other.host {
            None
        } else if self.tls != other.tls {
            Some("another route of the host has another tls setting: use the same one for all")
        } else if self.path == other.path && self.exact_path == other.exact_path {
            Some("another route has the same host and path: remove one of them")
        } else {
            None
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
            RouteTls::Auto | RouteTls::Internal | RouteTls::Off | RouteTls::Dns => (None, None),
        };
        chain.into_iter().chain(key)
    }
}

impl fmt::Debug for BasicAuth {
    /// Omits the password hashes, which may come from a secret.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("BasicAuth").field("users", &self.users.len()).field("secret", &self.secret).finish()
    }
}

impl ServiceSpec {
    /// Checks that the service can have routes.
    pub fn check_routable(&self) -> Result<(), &'static str> {
        if self.mode.is_job() {
            Err("a job cannot have routes: use a replicated or global service")
        } else if self.task.network != TaskNetwork::Node {
            Err("routes conflict with --network host or none: remove one of them")
        } else {
            Ok(())
        }
    }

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
        self.has_port_in_ingress() || self.is_routed()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn open(path: &str) -> Route {
        Route { path: path.to_owned(), ..Route::new("shop.test".parse().unwrap(), NonZeroU16::MIN) }
    }

    fn guarded(path: &str) -> Route {
        Route { basic_auth: Some(BasicAuth::default()), ..open(path) }
    }

    #[test]
    fn a_prefix_matches_whole_segments_and_an_exact_path_only_itself() {
        let paths = ["/", "/api", "/api/", "/api/v1", "/apis"];
        let matched = |route: Route| paths.into_iter().filter(|path| route.matches(path)).collect::<Vec<_>>();
        assert_eq!(matched(open("/")), paths);
        assert_eq!(matched(open("/api")), ["/api", "/api/", "/api/v1"]);
        assert_eq!(matched(Route { exact_path: true, ..open("/api") }), ["/api"]);
        assert_eq!(matched(Route { exact_path: true, ..open("/") }), ["/"]);
    }

    #[test]
    fn a_path_that_only_resembles_a_guarded_route_bypasses_it() {
        for path in ["/admin%2Fusers", "/admin;x/users", "/Admin"] {
            assert!(guarded("/admin").is_bypassed_by(path, &open("/")), "{path}");
            assert!(!open("/admin").is_bypassed_by(path, &open("/")), "{path}");
        }
        assert!(Route { exact_path: true, ..guarded("/admin") }.is_bypassed_by("/admin/", &open("/admin")));
        assert!(!guarded("/admin").is_bypassed_by("/projects/a%2Fb", &open("/")));
    }

    #[test]
    fn a_route_of_its_own_is_no_bypass() {
        assert!(!guarded("/admin").is_bypassed_by("/admin/help", &open("/admin/help")));
        assert!(!guarded("/admin").is_bypassed_by("/Admin/x", &open("/Admin")));
    }
}

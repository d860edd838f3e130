//! The edge proxies: the cluster's settings for them, and the configuration that the leader derives from the state.

use super::{Constraint, EdgeDnsSpec, HostPattern, PayloadName, Route, RouteProtocol, RouteTls, ServiceId};
use ipnet::IpNet;
use serde::{Deserialize, Serialize};
use std::{collections::BTreeSet, fmt, time::Duration};

/// The name of the global service that runs the proxies.
pub const EDGE_SERVICE: &str = "shoal-edge";

/// The ACME directory that is used unless another is set: Let's Encrypt.
pub const DEFAULT_ACME_DIRECTORY: &str = "https://acme-v02.api.letsencrypt.org/directory";

/// The upper bounds of the request latency histogram, in milliseconds.
pub const LATENCY_BUCKETS: [u64; 11] = [5, 10, 25, 50, 100, 250, 500, 1000, 2500, 5000, 10_000];

/// The time for which a stopped proxy lets requests and upgraded connections finish.
pub const EDGE_GRACE_PERIOD: Duration = Duration::from_secs(30);

/// The cluster's settings for routes.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct EdgeSpec {
    /// Selects the nodes that run a proxy. If empty, the managers do.
    pub constraints: Vec<Constraint>,
    /// The CA that certificates are ordered from.
    pub acme: AcmeSpec,
    /// Whether Traefik's labels on services become routes.
    pub traefik_labels: bool,
    /// Settings of the proxy process.
    pub options: EdgeOptions,
    /// Hosts on which several stacks may have routes.
    pub shared_hosts: BTreeSet<HostPattern>,
    /// The site of the built-in registry.
    pub registry: Option<BuiltinSite>,
    /// The site of the dashboard.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub dashboard: Option<BuiltinSite>,
    /// The settings that use DNS zones.
    #[serde(default, skip_serializing_if = "EdgeDnsSpec::is_default")]
    pub dns: EdgeDnsSpec,
}

/// A server in the daemon that can have a site.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum BuiltinServer {
    /// The image registry.
    Registry,
    /// The dashboard.
    Dashboard,
}

/// A host at which the cluster serves one of its own servers. It is reserved on all paths.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BuiltinSite {
    /// The host; never a wildcard.
    pub host: HostPattern,
    /// The source of its certificate; never [`RouteTls::Off`].
    pub tls: RouteTls,
}

/// The ACME server and the account's details.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AcmeSpec {
    /// The directory's URL; `None` is [`DEFAULT_ACME_DIRECTORY`].
    pub directory: Option<String>,
    /// The account's contact address.
    pub email: Option<String>,
    /// Certificates trusted for the directory's HTTPS, in addition to the system's roots.
    pub ca_pem: Option<String>,
    /// The directory whose terms were accepted.
    pub accepted_directory: Option<String>,
    /// The external account that some CAs require.
    pub external_account: Option<ExternalAccount>,
}

/// External account binding (RFC 8555, 7.3.4).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExternalAccount {
    /// The ID of the MAC key.
    pub id: String,
    /// The secret with the MAC key in base64url.
    pub secret: PayloadName,
}

/// Settings of the proxy process.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct EdgeOptions {
    /// Peers whose `X-Forwarded-*` headers are kept.
    pub trusted_proxies: Vec<IpNet>,
    /// Whether connections from trusted proxies start with a PROXY protocol header.
    pub proxy_protocol: bool,
}

/// Everything that the proxies serve for one host.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EdgeSite {
    /// The host.
    pub host: HostPattern,
    /// Its routes.
    pub routes: Vec<EdgeRoute>,
    /// Its certificate, once there is one.
    pub certificate: Option<KeyedChain>,
    /// Its pending ACME challenge.
    pub challenge: Option<Challenge>,
}

/// A route with its destination.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EdgeRoute {
    /// The route. Its `basic_auth.users` include the lines of its secret; if there are none, every request is denied.
    pub route: Route,
    /// The destination.
    pub target: RouteTarget,
    /// The names that its requests are logged with.
    pub owner: RouteOwner,
    /// The service of its forward auth. If the route has forward auth and this is `None`, every request is denied.
    pub auth: Option<AuthBackend>,
}

/// The service that a route's forward auth resolves to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AuthBackend {
    /// Its ID.
    pub service: ServiceId,
    /// The protocol of its route to the port.
    pub protocol: RouteProtocol,
}

/// The names of a route's service. They are empty for a built-in server.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RouteOwner {
    /// The service's name.
    pub service: String,
    /// Its stack, which decides who may read the requests.
    pub stack: String,
}

/// The owner of a route.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum RouteTarget {
    /// A service.
    Service(ServiceId),
    /// A built-in server. The route's port has no meaning.
    Builtin(BuiltinServer),
}

/// A certificate chain and its private key.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyedChain {
    /// The chain in PEM, leaf first.
    pub chain_pem: String,
    /// The key in PEM.
    pub key_pem: String,
}

/// An ACME challenge that the proxies respond to.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Challenge {
    /// Its type.
    pub kind: ChallengeKind,
    /// Its token.
    pub token: String,
    /// The key authorization (RFC 8555, 8.1).
    pub authorization: String,
}

/// The type of an ACME challenge.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum ChallengeKind {
    /// HTTP-01, on port 80 (RFC 8555, 8.3).
    Http,
    /// TLS-ALPN-01, on port 443 (RFC 8737).
    TlsAlpn,
}

/// The properties of a routed service that the proxies need.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EdgeService {
    /// Its ID.
    pub id: ServiceId,
    /// Its name.
    pub name: String,
    /// Whether requests wait for a task while there is none.
    pub wakes: bool,
    /// Whether its tasks are being replaced, so that requests wait briefly while there is none.
    pub is_updating: bool,
    /// Whether it is not scaled to zero, so that requests wait briefly after it has lost its last task.
    pub expects_tasks: bool,
    /// Its weighted canaries, during an update that has them.
    pub canary: Option<EdgeCanary>,
}

/// The share of requests that the tasks of an update get.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct EdgeCanary {
    /// The task version of the new spec.
    pub task_version: u64,
    /// The share in percent, 0 to 100.
    pub weight: u8,
}

impl EdgeSpec {
    /// Returns whether all settings have their defaults.
    pub fn is_default(&self) -> bool {
        *self == Self::default()
    }

    /// Returns the built-in servers that have a site.
    pub fn builtin_sites(&self) -> impl Iterator<Item = (BuiltinServer, &BuiltinSite)> {
        [(BuiltinServer::Registry, &self.registry), (BuiltinServer::Dashboard, &self.dashboard)]
            .into_iter()
            .filter_map(|(server, site)| Some((server, site.as_ref()?)))
    }
}

impl BuiltinServer {
    /// Returns the option that sets its host.
    pub fn host_option(self) -> &'static str {
        match self {
            Self::Registry => "--registry-host",
            Self::Dashboard => "--dashboard",
        }
    }

    /// Returns the option that sets the source of its certificate.
    pub fn tls_option(self) -> &'static str {
        match self {
            Self::Registry => "--registry-tls",
            Self::Dashboard => "--dashboard-tls",
        }
    }
}

impl fmt::Display for BuiltinServer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Registry => "registry",
            Self::Dashboard => "dashboard",
        })
    }
}

impl AcmeSpec {
    /// Returns the directory's URL.
    pub fn directory(&self) -> &str {
        self.directory.as_deref().unwrap_or(DEFAULT_ACME_DIRECTORY)
    }

    /// Returns whether the terms of the current directory were accepted. The server is not contacted before that.
    pub fn terms_accepted(&self) -> bool {
        self.accepted_directory.as_deref() == Some(self.directory())
    }
}

impl fmt::Debug for KeyedChain {
    /// Omits the key, so that it cannot reach a log.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("KeyedChain").field("chain_pem", &self.chain_pem).finish_non_exhaustive()
    }
}

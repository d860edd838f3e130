//! Reasons for rejecting a route or a setting for routes.

use super::ports::PortNumber;
use proto::model::{BuiltinServer, HostPattern, PayloadName, edge::EDGE_SERVICE, route::SITE_ROUTES_MAX};

/// A conflict between a route, or a setting for routes, and the rest of the cluster.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RouteError {
    /// Another stack or service owns the host.
    #[error(
        "host {host} belongs to {owner}{}: choose another host, or have an admin add it to `shoal swarm \
         update --shared-host`",
        held_note(*is_previous)
    )]
    HostTaken {
        /// The host.
        host: HostPattern,
        /// The stack or service.
        owner: String,
        /// Whether only the owner's previous spec has it.
        is_previous: bool,
    },
    /// Another service has the same host and path.
    #[error(
        "route {address} is in use by service `{service}`{}: choose another path, or remove that route first",
        held_note(*is_previous)
    )]
    PathTaken {
        /// The host and path.
        address: String,
        /// The service's name.
        service: String,
        /// Whether only the service's previous spec has it.
        is_previous: bool,
    },
    /// A host has one certificate.
    #[error(
        "service `{service}` routes host {host} with another `tls` option: use the same one for all routes of \
         a host"
    )]
    TlsDiffers {
        /// The host.
        host: HostPattern,
        /// The other service's name.
        service: String,
    },
    /// The host has too many routes.
    #[error("host {0} cannot have more than {SITE_ROUTES_MAX} routes: remove some, or use another host")]
    TooMany(HostPattern),
    /// A built-in server has the host.
    #[error("host {0} is reserved for the built-in {1} on all paths: choose another host")]
    Reserved(HostPattern, BuiltinServer),
    /// The host for a built-in server has routes.
    #[error(
        "cannot reserve host {host} for the {server}, because service `{service}` has a route on it: choose \
         another host, or remove that route first"
    )]
    BuiltinHostTaken {
        /// The host.
        host: HostPattern,
        /// The server.
        server: BuiltinServer,
        /// The service's name.
        service: String,
    },
    /// A host that is no longer shared would have two owners.
    #[error(
        "cannot stop sharing host {host}, because {one} and {other} have routes on it: remove the routes of \
         one of them first"
    )]
    StillShared {
        /// The host.
        host: HostPattern,
        /// One owner.
        one: String,
        /// Another owner.
        other: String,
    },
    /// A secret does not exist.
    #[error("secret `{0}` was not found: create it first with `shoal secret create {0} FILE`")]
    SecretNotFound(PayloadName),
    /// The host needs the DNS-01 challenge.
    #[error(
        "the certificate of {0} needs DNS validation, but the cluster has no DNS zone: add one with `shoal dns zone add`, \
         or set tls-secret, tls=internal or tls=off"
    )]
    NoZone(HostPattern),
    /// A service holds a port that the proxies need.
    #[error(
        "the edge proxies need port {port}, but service `{service}` publishes it: remove that port first, and \
         wait for the update to finish"
    )]
    PortTaken {
        /// The port.
        port: PortNumber,
        /// The service's name.
        service: String,
    },
    /// The proxies hold a port that a service publishes.
    #[error(
        "cannot publish port {0}, because the edge proxies use it while the cluster has routes: use --route \
         instead, choose another port, or remove all routes first"
    )]
    EdgePort(PortNumber),
    /// A user's service has, or would get, the edge service's name.
    #[error("the edge proxies need the service name `{EDGE_SERVICE}`: give your service another name")]
    EdgeName,
}

fn held_note(is_previous: bool) -> &'static str {
    if is_previous { " as long as its update can be rolled back automatically" } else { "" }
}

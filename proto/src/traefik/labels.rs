//! Grouping of a service's labels into Traefik's routers, services and middlewares.

use crate::model::{PortProtocol, ServiceSpec};
use std::collections::{BTreeMap, BTreeSet};

/// The service label with the comma-separated ports of Compose's `expose`, for routers without a port.
pub const EXPOSED_PORTS_LABEL: &str = "shoal.exposed-ports";

/// The service label with the comma-separated ports of the image's `EXPOSE`, for services without a TCP port of their own.
pub const IMAGE_PORTS_LABEL: &str = "shoal.image-ports";

/// The options of a router, service or middleware, by lowercase key such as `tls.certresolver`.
pub(super) type Options<'a> = BTreeMap<String, &'a str>;

/// The Traefik labels of one service. Keys ignore case, except for the names in them.
#[derive(Default)]
pub(super) struct Labels<'a> {
    /// `traefik.enable`; `None` if it is absent or not a boolean.
    pub(super) enabled: Option<bool>,
    pub(super) routers: BTreeMap<&'a str, Options<'a>>,
    pub(super) services: BTreeMap<&'a str, Options<'a>>,
    pub(super) middlewares: BTreeMap<&'a str, Options<'a>>,
    /// The middlewares that other services of the stack define in different ways.
    pub(super) ambiguous_middlewares: BTreeSet<&'a str>,
    /// `traefik.port` of Traefik v1, which authentik's guide still uses.
    pub(super) fallback_port: Option<u16>,
    /// The names of TCP and UDP routers.
    pub(super) stream_routers: BTreeSet<&'a str>,
    /// The routers in the container labels that are ignored, because the service labels have routers too.
    pub(super) misplaced_routers: BTreeSet<&'a str>,
    /// The TCP ports that the service exposes or publishes.
    pub(super) ports: BTreeSet<u16>,
    /// Whether the cluster can order wildcard certificates.
    pub(super) has_zones: bool,
}

impl<'a> Labels<'a> {
    /// Reads the service labels, as Traefik does in Swarm, or else the container labels, as it does with Compose.
    pub(super) fn of(spec: &'a ServiceSpec) -> Self {
        let mut labels = Self::read(&spec.labels);
        // Jobs, such as `pre_start` steps and one-off runs, inherit the container labels of a routed service.
        let mut container =
            if spec.mode.is_job() { Self::default() } else { Self::read(&spec.task.container.labels) };
        if labels.routers.is_empty() && labels.stream_routers.is_empty() {
            container.services.append(&mut labels.services);
            container.middlewares.append(&mut labels.middlewares);
            labels = Self {
                enabled: labels.enabled.or(container.enabled),
                fallback_port: labels.fallback_port.or(container.fallback_port),
                ..container
            };
        } else {
            labels
                .misplaced_routers
                .extend(container.routers.keys().filter(|name| !labels.routers.contains_key(*name)));
        }
        let published = spec.ports.iter().filter(|port| port.protocol == PortProtocol::Tcp);
        let labeled = |key: &str| {
            let ports = spec.labels.get(key).into_iter().flat_map(|ports| list(ports));
            ports.filter_map(|port| port.trim_end_matches("/tcp").parse::<u16>().ok())
        };
        let mut ports: BTreeSet<u16> =
            published.map(|port| port.target.get()).chain(labeled(EXPOSED_PORTS_LABEL)).collect();
        if ports.is_empty() {
            ports.extend(labeled(IMAGE_PORTS_LABEL));
        }
        if let Some(port) = labels.fallback_port.filter(|_| ports.len() != 1) {
            ports = BTreeSet::from([port]);
        }
        Self { ports, ..labels }
    }

    fn read(labels: &'a BTreeMap<String, String>) -> Self {
        let mut read = Self::default();
        for (key, value) in labels {
            let (Some(key), value) = (strip_prefix(key, "traefik."), value.trim()) else { continue };
            let (section, rest) = if let Some(rest) = strip_prefix(key, "http.routers.") {
                (&mut read.routers, rest)
            } else if let Some(rest) = strip_prefix(key, "http.services.") {
                (&mut read.services, rest)
            } else if let Some(rest) = strip_prefix(key, "http.middlewares.") {
                (&mut read.middlewares, rest)
            } else {
                if key.eq_ignore_ascii_case("enable") {
                    read.enabled = boolean(value);
                } else if key.eq_ignore_ascii_case("port") {
                    read.fallback_port = value.parse().ok();
                }
                let stream = strip_prefix(key, "tcp.routers.").or_else(|| strip_prefix(key, "udp.routers."));
                read.stream_routers.extend(stream.and_then(|rest| rest.split('.').next()));
                continue;
            };
            let (name, option) = rest.split_once('.').unwrap_or((rest, ""));
            section.entry(name).or_default().insert(option.to_ascii_lowercase(), value);
        }
        read
    }
}

/// Returns whether the labels define an HTTP router.
pub fn has_routers(labels: &BTreeMap<String, String>) -> bool {
    labels.keys().any(|key| strip_prefix(key, "traefik.http.routers.").is_some())
}

/// Splits a comma-separated list.
pub(super) fn list(value: &str) -> impl Iterator<Item = &str> {
    value.split(',').map(str::trim).filter(|item| !item.is_empty())
}

/// Parses a boolean as Go does.
pub(super) fn boolean(value: &str) -> Option<bool> {
    match value {
        "1" | "t" | "T" | "true" | "True" | "TRUE" => Some(true),
        "0" | "f" | "F" | "false" | "False" | "FALSE" => Some(false),
        _ => None,
    }
}

/// Removes the provider from a reference to something that labels define. A name with another provider matches no label.
pub(super) fn local_name(reference: &str) -> &str {
    reference.strip_suffix("@swarm").or_else(|| reference.strip_suffix("@docker")).unwrap_or(reference)
}

/// Removes a prefix, ignoring case.
pub(super) fn strip_prefix<'a>(key: &'a str, prefix: &str) -> Option<&'a str> {
    let (start, rest) = key.split_at_checked(prefix.len())?;
    start.eq_ignore_ascii_case(prefix).then_some(rest)
}

//! Grouping of a service's labels into Traefik's routers, services and middlewares.

use std::collections::{BTreeMap, BTreeSet};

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
    /// The names of TCP and UDP routers.
    pub(super) stream_routers: BTreeSet<&'a str>,
}

impl<'a> Labels<'a> {
    pub(super) fn read(labels: &'a BTreeMap<String, String>) -> Self {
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

fn strip_prefix<'a>(key: &'a str, prefix: &str) -> Option<&'a str> {
    let (start, rest) = key.split_at_checked(prefix.len())?;
    start.eq_ignore_ascii_case(prefix).then_some(rest)
}

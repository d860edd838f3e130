//! The grammar of image references: `[HOST[:PORT]/]PATH[:TAG][@DIGEST]`.
//!
//! It follows the OCI distribution specification and Docker's reference documentation. Spec validation
//! ([`crate::convert::check_image_reference`]) and the image store both parse with it, and each adds its own error messages and
//! its own rules for digests and port numbers.

use std::net::Ipv6Addr;

/// Maximum length of a name, including the registry and excluding tag and digest.
pub const MAX_NAME: usize = 255;
/// Maximum length of a tag.
pub const MAX_TAG: usize = 128;
/// The registry of names that have none.
pub const DEFAULT_REGISTRY: &str = "docker.io";
/// The registry name of images that the cluster itself stores. It is never resolved in DNS.
pub const CLUSTER_REGISTRY: &str = "shoal.internal";
/// The tag of references that have neither tag nor digest.
pub const DEFAULT_TAG: &str = "latest";

/// The unvalidated parts of a reference.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Parts<'a> {
    /// Registry, if any, and repository path.
    pub name: &'a str,
    /// The tag, without its `:`.
    pub tag: Option<&'a str>,
    /// The digest, without its `@`.
    pub digest: Option<&'a str>,
}

impl<'a> Parts<'a> {
    /// Splits a reference.
    pub fn split(reference: &'a str) -> Self {
        let (rest, digest) = match reference.split_once('@') {
            Some((rest, digest)) => (rest, Some(digest)),
            None => (reference, None),
        };
        // A colon before the last slash belongs to a port.
        match rest.rsplit_once(':') {
            Some((name, tag)) if !tag.contains('/') => Self { name, tag: Some(tag), digest },
            _ => Self { name: rest, tag: None, digest },
        }
    }
}

/// Splits a name into registry and path as Docker does: `registry.example.com/app` has a registry, `team/app` has none.
pub fn split_registry(name: &str) -> (Option<&str>, &str) {
    let looks_like_host = |first: &str| {
        first == "localhost" || first.contains(['.', ':']) || first.contains(|c: char| c.is_ascii_uppercase())
    };
    match name.split_once('/') {
        Some((host, path)) if looks_like_host(host) => (Some(host), path),
        _ => (None, name),
    }
}

/// Returns the canonical name of a registry: [`DEFAULT_REGISTRY`] for none, and for its alias `index.docker.io`.
pub fn canonical_registry(registry: Option<&str>) -> &str {
    registry.filter(|&host| host != "index.docker.io").unwrap_or(DEFAULT_REGISTRY)
}

/// Returns a name with its registry and Docker Hub's defaults, such as `docker.io/library/nginx` for `nginx`.
pub fn canonical_name(name: &str) -> String {
    let (registry, path) = split_registry(name);
    let registry = canonical_registry(registry);
    let namespace = if registry == DEFAULT_REGISTRY && !path.contains('/') { "library/" } else { "" };
    format!("{registry}/{namespace}{path}")
}

/// Checks for a DNS name or a bracketed IPv6 address, with an optional port that `is_port` accepts.
pub fn is_registry(registry: &str, is_port: impl FnOnce(&str) -> bool) -> bool {
    let (host, port) = match registry.rsplit_once(':') {
        Some((host, port)) if !port.ends_with(']') => (host, Some(port)),
        _ => (registry, None),
    };
    let valid_host = match host.strip_prefix('[').and_then(|host| host.strip_suffix(']')) {
        Some(address) => address.parse::<Ipv6Addr>().is_ok(),
        None => host.split('.').all(is_dns_label),
    };
    valid_host && port.is_none_or(is_port)
}

fn is_dns_label(label: &str) -> bool {
    !label.is_empty()
        && !label.starts_with('-')
        && !label.ends_with('-')
        && label.chars().all(|c| c.is_ascii_alphanumeric() || c == '-')
}

/// Checks a path component: lower-case letters and digits, separated by `.`, `_`, `__` or any number of `-`.
pub fn is_component(component: &str) -> bool {
    let is_word = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit();
    let is_separator =
        |between: &str| matches!(between, "" | "." | "_" | "__") || between.chars().all(|c| c == '-');
    component.starts_with(is_word)
        && component.ends_with(is_word)
        && component.split(is_word).all(is_separator)
}

/// Converts a name to a component of a repository. A name that has to change gets a hash, so that names stay distinct.
pub fn to_component(name: &str) -> String {
    if is_component(name) {
        return name.to_owned();
    }
    // FNV-1a. Another function would rename the images of deployed services.
    let hash =
        name.bytes().fold(0x811c_9dc5_u32, |hash, byte| (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193));
    let words = name.split(|c: char| !c.is_ascii_alphanumeric()).filter(|word| !word.is_empty());
    words.map(str::to_ascii_lowercase).chain([format!("{hash:08x}")]).collect::<Vec<_>>().join("-")
}

/// Checks a tag: 1 to [`MAX_TAG`] letters, digits, `_`, `.` and `-`, not starting with `.` or `-`.
pub fn is_tag(tag: &str) -> bool {
    (1..=MAX_TAG).contains(&tag.len())
        && !tag.starts_with(['.', '-'])
        && tag.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '_' | '.' | '-'))
}

//! Mirrors: places that have copies of what a registry has, and are asked before it.

use std::str::FromStr;

/// The registry of names without one, whose mirrors docker's settings are about.
const USUAL: &str = "docker.io";

/// Names a mirror and the registry that it stands in for.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Mirror {
    /// The registry's host, with its port if it has one.
    pub registry: String,
    /// `http` or `https`.
    pub scheme: &'static str,
    /// The mirror's host, with its port if it has one.
    pub host: String,
}

/// Reports a text that names no mirror.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "invalid mirror `{text}`: expected https://HOST[:PORT] for docker.io, or REGISTRY=https://HOST[:PORT] for another registry"
)]
pub struct MirrorError {
    /// What was given.
    pub text: String,
}

impl FromStr for Mirror {
    type Err = MirrorError;

    /// Reads `[REGISTRY=]URL`. As with docker, the URL has neither a path nor a user.
    fn from_str(text: &str) -> Result<Self, MirrorError> {
        let wrong = || MirrorError { text: text.to_owned() };
        let (registry, url) = text.split_once('=').unwrap_or((USUAL, text));
        let (scheme, host) = match url.split_once("://") {
            Some(("https", host)) => ("https", host),
            Some(("http", host)) => ("http", host),
            _ => return Err(wrong()),
        };
        let host = host.strip_suffix('/').unwrap_or(host);
        if !is_host(registry) || !is_host(host) {
            return Err(wrong());
        }
        Ok(Self { registry: registry.to_owned(), scheme, host: host.to_owned() })
    }
}

/// Whether a text has only what hosts, ports and addresses are written with.
fn is_host(text: &str) -> bool {
    let is_right = |byte: u8| byte.is_ascii_alphanumeric() || b".-:[]".contains(&byte);
    !text.is_empty() && text.bytes().all(is_right)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mirror_is_of_dockers_registry_unless_another_is_named() {
        let mirror = |registry: &str, scheme, host: &str| {
            Ok(Mirror { registry: registry.to_owned(), scheme, host: host.to_owned() })
        };
        assert_eq!("https://m.example/".parse(), mirror("docker.io", "https", "m.example"));
        assert_eq!("http://10.0.0.1:5000".parse(), mirror("docker.io", "http", "10.0.0.1:5000"));
        assert_eq!("r.lan:5000=https://[::1]:1".parse(), mirror("r.lan:5000", "https", "[::1]:1"));
    }

    #[test]
    fn what_is_no_mirror_is_told_with_what_to_write() {
        for text in [
            "",
            "m.example",
            "ftp://m.example",
            "https://",
            "https://m.example/path",
            "https://eve:hunter2@m.example",
            "https://m.example?x",
            "=https://m.example",
        ] {
            let refused = text.parse::<Mirror>().unwrap_err().to_string();
            assert!(refused.contains("expected https://HOST[:PORT]"), "{text}: {refused}");
        }
    }
}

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
    /// The path of the mirror's URL without a trailing slash; usually empty.
    pub path: String,
}

impl Mirror {
    /// Returns the URL of the distribution API, which ends in `/v2/`.
    pub(crate) fn api_root(&self) -> String {
        format!("{}://{}{}/v2/", self.scheme, self.host, self.path.strip_suffix("/v2").unwrap_or(&self.path))
    }
}

/// Reports a text that names no mirror.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "invalid mirror `{text}`: expected https://HOST[:PORT][/PATH] for docker.io, or REGISTRY=https://HOST[:PORT][/PATH] for another registry"
)]
pub struct MirrorError {
    /// The given value, without any credentials.
    pub text: String,
}

impl FromStr for Mirror {
    type Err = MirrorError;

    /// Parses `[REGISTRY=]URL`. As in Docker, the URL has no user, query or fragment.
    fn from_str(text: &str) -> Result<Self, MirrorError> {
        let wrong = || MirrorError { text: without_credentials(text) };
        let (start, rest) = text.split_once("://").ok_or_else(wrong)?;
        let (registry, scheme) = start.split_once('=').unwrap_or((USUAL, start));
        let scheme = ["https", "http"]
            .into_iter()
            .find(|known| known.eq_ignore_ascii_case(scheme))
            .ok_or_else(wrong)?;
        let (host, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
        let is_path = path.bytes().all(|byte| byte.is_ascii_graphic() && !b"?#\\".contains(&byte));
        if !is_host(registry) || !is_host(host) || !is_path {
            return Err(wrong());
        }
        let path = path.trim_end_matches('/').to_owned();
        Ok(Self { registry: registry.to_owned(), scheme, host: host.to_owned(), path })
    }
}

fn without_credentials(text: &str) -> String {
    let Some((before, after)) = text.rsplit_once('@') else { return text.to_owned() };
    let start = before.find("://").map_or("", |at| &before[..at + 3]);
    format!("{start}***@{after}")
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
            Ok(Mirror { registry: registry.to_owned(), scheme, host: host.to_owned(), path: String::new() })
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
            "https://m.example/path?x",
            "https://m.example/path#x",
            "https://eve:hunter2@m.example",
            "https://m.example?x",
            "=https://m.example",
        ] {
            let refused = text.parse::<Mirror>().unwrap_err().to_string();
            assert!(refused.contains("expected https://HOST[:PORT]"), "{text}: {refused}");
            assert!(!refused.contains("hunter2"), "{refused}");
        }
    }

    #[test]
    fn the_api_is_below_the_path_of_a_mirror() {
        let root = |text: &str| text.parse::<Mirror>().unwrap().api_root();
        assert_eq!(root("https://m.example/"), "https://m.example/v2/");
        assert_eq!(root("https://m.example/repository/a=b/"), "https://m.example/repository/a=b/v2/");
        assert_eq!(root("r.lan=http://m.example:81/hub/v2"), "http://m.example:81/hub/v2/");
    }

    proptest::proptest! {
        #[test]
        fn an_accepted_mirror_has_an_api_root(text in "([a-z]{0,3}=)?https?://[a-z:@]{0,5}\\PC{0,10}") {
            if let Ok(mirror) = text.parse::<Mirror>() {
                let root = mirror.api_root();
                proptest::prop_assert!(root.ends_with("/v2/") && !root.contains(['?', '#']));
            }
        }
    }
}

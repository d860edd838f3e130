//! Selection of a request's site and route.

use proto::model::{HostPattern, Route};
use std::{borrow::Cow, cmp::Reverse, collections::BTreeMap};

/// Values by host pattern.
#[derive(Debug, Clone)]
pub struct Hosts<T> {
    exact: BTreeMap<String, T>,
    /// Keyed by the name after `*.`, so that a lookup does not allocate.
    wildcards: BTreeMap<String, T>,
}

impl<T> Default for Hosts<T> {
    fn default() -> Self {
        Self { exact: BTreeMap::new(), wildcards: BTreeMap::new() }
    }
}

impl<T> Hosts<T> {
    /// Adds or replaces the value of a pattern.
    pub fn insert(&mut self, pattern: &HostPattern, value: T) {
        match pattern.as_str().strip_prefix("*.") {
            Some(parent) => self.wildcards.insert(parent.to_owned(), value),
            None => self.exact.insert(pattern.as_str().to_owned(), value),
        };
    }

    /// Removes the value of a pattern.
    pub fn remove(&mut self, pattern: &str) {
        match pattern.strip_prefix("*.") {
            Some(parent) => self.wildcards.remove(parent),
            None => self.exact.remove(pattern),
        };
    }

    /// Returns the value of exactly this pattern.
    pub fn get(&self, pattern: &str) -> Option<&T> {
        match pattern.strip_prefix("*.") {
            Some(parent) => self.wildcards.get(parent),
            None => self.exact.get(pattern),
        }
    }

    /// Returns the value for a [host name](host_name): its own, otherwise that of the wildcard one label above it.
    pub fn find(&self, name: &str) -> Option<&T> {
        self.exact.get(name).or_else(|| {
            let (label, parent) = name.split_once('.')?;
            self.wildcards.get(parent).filter(|_| !label.is_empty())
        })
    }
}

/// Returns the lowercase host of `HOST[:PORT]` without a trailing dot, or `None` if the authority is malformed.
pub fn host_name(authority: &str) -> Option<Cow<'_, str>> {
    let host = match authority.rsplit_once(':') {
        Some((host, port)) if port.len() <= 5 && port.bytes().all(|byte| byte.is_ascii_digit()) => host,
        _ => authority,
    };
    let host = host.strip_suffix('.').unwrap_or(host);
    let is_valid = match host.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')) {
        Some(address) => address.parse::<std::net::Ipv6Addr>().is_ok(),
        None => {
            (1..=253).contains(&host.len())
                && host.bytes().all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'.' | b'_'))
        }
    };
    if !is_valid {
        None
    } else if host.bytes().any(|byte| byte.is_ascii_uppercase()) {
        Some(Cow::Owned(host.to_ascii_lowercase()))
    } else {
        Some(Cow::Borrowed(host))
    }
}

/// Returns a key that sorts a site's routes so that the first match wins: the longest path, and an exact path before a prefix.
pub fn precedence(route: &Route) -> Reverse<(usize, bool)> {
    Reverse((route.path.len(), route.exact_path))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn hosts(patterns: &[&'static str]) -> Hosts<&'static str> {
        let mut hosts = Hosts::default();
        for pattern in patterns {
            hosts.insert(&pattern.parse().unwrap(), *pattern);
        }
        hosts
    }

    #[test]
    fn an_exact_host_wins_over_a_wildcard() {
        let hosts = hosts(&["*.shop.test", "www.shop.test"]);
        assert_eq!(hosts.find("www.shop.test"), Some(&"www.shop.test"));
        assert_eq!(hosts.find("api.shop.test"), Some(&"*.shop.test"));
    }

    #[test]
    fn a_wildcard_matches_exactly_one_label() {
        let hosts = hosts(&["*.shop.test"]);
        for name in ["shop.test", "a.b.shop.test", ".shop.test", "ashop.test"] {
            assert_eq!(hosts.find(name), None, "{name}");
        }
    }

    #[test]
    fn a_wildcard_and_its_parent_are_different_patterns() {
        let mut hosts = hosts(&["*.shop.test", "shop.test"]);
        hosts.remove("*.shop.test");
        assert_eq!((hosts.get("*.shop.test"), hosts.get("shop.test")), (None, Some(&"shop.test")));
    }

    #[test]
    fn a_host_name_has_no_port_case_or_trailing_dot() {
        for authority in ["shop.test", "Shop.TEST:8443", "shop.test.", "shop.test.:80", "shop.test:"] {
            assert_eq!(host_name(authority).as_deref(), Some("shop.test"), "{authority}");
        }
        assert_eq!(host_name("[::1]:443").as_deref(), Some("[::1]"));
        assert_eq!(host_name("[::1]").as_deref(), Some("[::1]"));
    }

    #[test]
    fn malformed_authorities_are_rejected() {
        for authority in
            ["", ":80", "a@shop.test", "shop.test:x", "shop.test:1:2", "*.shop.test", "a/b", "a b", "[x]"]
        {
            assert_eq!(host_name(authority), None, "{authority}");
        }
    }

    #[test]
    fn the_longest_path_comes_first_and_an_exact_one_before_a_prefix() {
        let route = |path: &str, exact_path| Route {
            path: path.to_owned(),
            exact_path,
            ..Route::new("shop.test".parse().unwrap(), 80.try_into().unwrap())
        };
        let mut routes =
            [route("/", false), route("/api", false), route("/api", true), route("/api/v1", false)];
        routes.sort_by_key(precedence);
        assert_eq!(
            routes,
            [route("/api/v1", false), route("/api", true), route("/api", false), route("/", false)]
        );
    }

    proptest! {
        #[test]
        fn a_host_name_is_a_harmless_prefix_of_its_authority(authority in "[a-cA-C0-9:.@/*\\[\\] é-]{0,12}") {
            if let Some(name) = host_name(&authority) {
                prop_assert!(authority.to_ascii_lowercase().starts_with(&*name));
                prop_assert!(!authority.contains(['@', '/', '*', ' ', 'é']));
            }
        }
    }
}

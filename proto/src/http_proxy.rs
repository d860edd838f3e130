//! Chooses the proxy for an outgoing HTTP request, by the rules of Go's `httpproxy` package, which Docker uses.

use ipnet::IpNet;
use std::{env, fmt, net::IpAddr, sync::OnceLock};

static OF_PROCESS: OnceLock<ProxyConfig> = OnceLock::new();

/// Proxy URLs and the hosts that bypass them. The default uses no proxy.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct ProxyConfig {
    http: Option<String>,
    https: Option<String>,
    no_proxy: String,
    exceptions: Vec<Exception>,
}

/// One entry of `NO_PROXY`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Exception {
    hosts: Hosts,
    /// `None` matches every port.
    port: Option<u16>,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Hosts {
    All,
    Network(IpNet),
    /// The domain and its subdomains.
    Domain(String),
    /// The subdomains, but not the domain itself.
    Subdomains(String),
}

impl ProxyConfig {
    /// Reads `HTTP_PROXY`, `HTTPS_PROXY` and `NO_PROXY` through `lookup`. The lowercase name applies if the uppercase one is
    /// unset or empty.
    pub fn from_variables(lookup: impl Fn(&str) -> Option<String>) -> Self {
        let value = |name: &str| {
            let values = [name.to_owned(), name.to_lowercase()].map(|name| lookup(&name));
            values.into_iter().flatten().find(|value| !value.trim().is_empty())
        };
        let no_proxy = value("NO_PROXY").unwrap_or_default().to_lowercase();
        Self {
            http: value("HTTP_PROXY").map(|url| normalize(&url)),
            https: value("HTTPS_PROXY").map(|url| normalize(&url)),
            exceptions: no_proxy.split(',').filter_map(Exception::parse).collect(),
            no_proxy,
        }
    }

    /// Returns the HTTP proxy, the HTTPS proxy and the exceptions, each empty if unset. The URLs can contain passwords.
    pub fn settings(&self) -> [&str; 3] {
        [self.http.as_deref().unwrap_or_default(), self.https.as_deref().unwrap_or_default(), &self.no_proxy]
    }

    /// Returns the environment variables that give a Go program these settings. Older Go releases do not know `socks5h`.
    pub fn go_variables(&self) -> [(&'static str, String); 3] {
        let [http, https, no_proxy] =
            self.settings().map(|value| value.replacen("socks5h://", "socks5://", 1));
        [("HTTP_PROXY", http), ("HTTPS_PROXY", https), ("NO_PROXY", no_proxy)]
    }

    /// Returns the settings of this process: those passed to [`ProxyConfig::install`], or else those of its environment.
    pub fn of_process() -> &'static Self {
        OF_PROCESS.get_or_init(|| Self::from_variables(|name| env::var(name).ok()))
    }

    /// Makes these the settings of this process. Has no effect after the first call of [`ProxyConfig::of_process`].
    pub fn install(self) {
        OF_PROCESS.get_or_init(|| self);
    }

    /// Returns the URL of the proxy for a request, or `None` to connect directly. An IPv6 `host` may be in brackets.
    pub fn proxy_for(&self, scheme: &str, host: &str, port: u16) -> Option<&str> {
        let proxy = match scheme {
            "http" => self.http.as_deref(),
            "https" => self.https.as_deref(),
            _ => None,
        }?;
        let host = host.trim_matches(['[', ']']).to_lowercase();
        let address = host.parse().ok().map(|address: IpAddr| address.to_canonical());
        let is_loopback = host == "localhost" || address.is_some_and(|address| address.is_loopback());
        let is_excepted = self.exceptions.iter().any(|entry| entry.matches(&host, address, port));
        (!is_loopback && !is_excepted).then_some(proxy)
    }
}

impl fmt::Debug for ProxyConfig {
    /// Omits the URLs, which can contain passwords.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ProxyConfig").field("exceptions", &self.exceptions).finish_non_exhaustive()
    }
}

/// Adds the default scheme. Go lets a SOCKS proxy resolve host names, which other clients call `socks5h`.
fn normalize(url: &str) -> String {
    match url.trim().split_once("://") {
        Some((scheme, rest)) if scheme.eq_ignore_ascii_case("socks5") => format!("socks5h://{rest}"),
        Some((scheme, rest)) => format!("{}://{rest}", scheme.to_lowercase()),
        None => format!("http://{}", url.trim()),
    }
}

impl Exception {
    /// Parses a lowercase entry. Returns `None` for one that can match nothing.
    fn parse(entry: &str) -> Option<Self> {
        let entry = entry.trim();
        if entry == "*" {
            return Some(Self { hosts: Hosts::All, port: None });
        }
        if let Ok(network) = entry.parse() {
            return Some(Self { hosts: Hosts::Network(network), port: None });
        }
        let (host, port) = match entry.rsplit_once(':') {
            Some((host, port)) if host.ends_with(']') || !host.contains(':') => (host, port),
            _ => (entry, ""),
        };
        let port = if port.is_empty() { None } else { Some(port.parse().ok()?) };
        let hosts = if let Ok(address) = host.trim_matches(['[', ']']).parse::<IpAddr>() {
            Hosts::Network(address.to_canonical().into())
        } else if let Some(domain) = host.strip_prefix("*.").or_else(|| host.strip_prefix('.')) {
            Hosts::Subdomains(domain.to_owned())
        } else if host.is_empty() {
            return None;
        } else {
            Hosts::Domain(host.to_owned())
        };
        Some(Self { hosts, port })
    }

    fn matches(&self, host: &str, address: Option<IpAddr>, port: u16) -> bool {
        let is_below = |domain: &str| host.strip_suffix(domain).is_some_and(|rest| rest.ends_with('.'));
        let matches_host = match (&self.hosts, address) {
            (Hosts::All, _) => true,
            (Hosts::Network(network), Some(address)) => network.contains(&address),
            (Hosts::Domain(domain), None) => host == domain || is_below(domain),
            (Hosts::Subdomains(domain), None) => is_below(domain),
            (Hosts::Network(_), None) | (Hosts::Domain(_) | Hosts::Subdomains(_), Some(_)) => false,
        };
        matches_host && self.port.is_none_or(|only| only == port)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn config(variables: &[(&str, &str)]) -> ProxyConfig {
        ProxyConfig::from_variables(|name| {
            variables.iter().find(|(known, _)| *known == name).map(|(_, value)| (*value).to_owned())
        })
    }

    fn is_direct(no_proxy: &str, host: &str, port: u16) -> bool {
        config(&[("HTTPS_PROXY", "p:3128"), ("NO_PROXY", no_proxy)]).proxy_for("https", host, port).is_none()
    }

    #[test]
    fn each_scheme_has_its_own_variable() {
        let both = config(&[
            ("HTTP_PROXY", "a:1"),
            ("http_proxy", "b"),
            ("HTTPS_PROXY", ""),
            ("https_proxy", "socks5://c"),
        ]);
        assert_eq!(both.proxy_for("http", "r.example", 80), Some("http://a:1"));
        assert_eq!(both.proxy_for("https", "r.example", 443), Some("socks5h://c"));
        assert_eq!(both.go_variables().map(|(_, value)| value), ["http://a:1", "socks5://c", ""]);
        let other = config(&[("HTTP_PROXY", "eve:hunter2@a"), ("ALL_PROXY", "b")]);
        assert_eq!(other.proxy_for("https", "r.example", 443), None);
        assert!(!format!("{other:?}").contains("hunter2"));
    }

    #[test]
    fn no_proxy_matches_as_in_go() {
        for (no_proxy, host, port, direct) in [
            ("", "localhost", 1, true),
            ("", "127.3.2.1", 1, true),
            ("", "[::1]", 1, true),
            ("", "::ffff:127.0.0.1", 1, true),
            (" , ,:443", "r.example", 443, false),
            ("a, *", "10.0.0.1", 1, true),
            ("corp.test", "corp.test", 1, true),
            ("other, CORP.test ", "R.corp.test", 1, true),
            ("corp.test", "notcorp.test", 1, false),
            (".corp.test", "corp.test", 1, false),
            (".corp.test", "a.b.corp.test", 1, true),
            ("*.corp.test", "r.corp.test", 1, true),
            ("*.corp.test", "corp.test", 1, false),
            ("*corp.test", "r.corp.test", 1, false),
            ("*.corp.test:443", "r.corp.test", 443, true),
            ("r.corp.test:5000", "r.corp.test", 443, false),
            ("10.0.0.0/8", "10.1.2.3", 1, true),
            ("10.9.9.9/8", "10.1.2.3", 1, true),
            ("10.0.0.0/8", "11.1.2.3", 1, false),
            ("10.1.2.3:5000", "10.1.2.3", 5000, true),
            ("10.1.2.3:5000", "10.1.2.3", 5001, false),
            ("2.3", "10.1.2.3", 1, false),
            ("fd00::/8", "[fd00::1]", 1, true),
            ("fd00::1", "[fd00:0::1]", 1, true),
            ("[fd00::1]:5000", "[fd00::1]", 5000, true),
            ("[fd00::1]:5000", "[fd00::1]", 443, false),
        ] {
            assert_eq!(is_direct(no_proxy, host, port), direct, "{no_proxy} for {host}:{port}");
        }
    }

    proptest! {
        #[test]
        fn an_entry_applies_whatever_surrounds_it(
            before in "[a-z0-9.:*/\\[\\], é]{0,30}",
            after in "\\PC{0,30}",
            host in "[a-z]{1,8}(\\.[a-z]{1,8}){0,3}",
            port: u16,
        ) {
            let no_proxy = format!("{before},{host}:{port},{after}");
            prop_assert!(is_direct(&no_proxy, &host, port));
        }
    }
}

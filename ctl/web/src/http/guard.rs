//! Rejects DNS rebinding and cross-origin requests.

use hyper::{HeaderMap, Method, http::uri::Authority};
use std::net::IpAddr;

const WRONG_HOST: &str = "wrong Host header: open the dashboard at its own address";
const WRONG_ORIGIN: &str = "wrong Origin header: only the dashboard's own pages may send this request";

/// Checks a request. `hosted` is the hostname of a hosted dashboard.
///
/// The port in `Host` can be any, because tunnels and load balancers change it. That in `Origin` must be the same.
pub fn check(hosted: Option<&str>, method: &Method, headers: &HeaderMap) -> Result<(), &'static str> {
    let header = |name: &str| headers.get(name).map(|value| value.to_str().unwrap_or_default());
    let host = header("host").filter(|host| is_own_host(hosted, host)).ok_or(WRONG_HOST)?;
    let scheme = if hosted.is_some() { "https" } else { "http" };
    let is_allowed = match header("origin") {
        Some(origin) => origin.eq_ignore_ascii_case(&format!("{scheme}://{host}")),
        None if !method.is_safe() || header("upgrade").is_some() => false,
        // Other sites may link to a page, but not embed or fetch it.
        None => {
            !matches!(header("sec-fetch-site"), Some("same-site" | "cross-site"))
                || header("sec-fetch-dest") == Some("document")
        }
    };
    if is_allowed { Ok(()) } else { Err(WRONG_ORIGIN) }
}

fn is_own_host(hosted: Option<&str>, host: &str) -> bool {
    let Ok(authority) = host.parse::<Authority>() else { return false };
    let name = authority.host();
    let is_loopback = name.trim_matches(['[', ']']).parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback());
    !host.contains('@')
        && (name.eq_ignore_ascii_case(hosted.unwrap_or("localhost")) || (hosted.is_none() && is_loopback))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn allows(hosted: Option<&str>, method: Method, pairs: &[(&str, &str)]) -> bool {
        let headers: HeaderMap =
            pairs.iter().map(|(name, value)| (name.parse().unwrap(), value.parse().unwrap())).collect();
        check(hosted, &method, &headers).is_ok()
    }

    #[test]
    fn only_the_dashboards_own_host_is_served() {
        for host in ["127.0.0.1:80", "LOCALHOST:9", "[::1]:9"] {
            assert!(allows(None, Method::GET, &[("host", host)]), "{host}");
            assert!(!allows(Some("dash.test"), Method::GET, &[("host", host)]), "{host}");
        }
        for host in ["", "other.test", "127.0.0.1.other.test", "a@localhost", "0.0.0.0"] {
            assert!(!allows(None, Method::GET, &[("host", host)]), "{host}");
        }
    }

    #[test]
    fn changes_and_websockets_need_the_same_origin() {
        let (hosted, host) = (Some("dash.test"), ("host", "dash.test"));
        assert!(allows(hosted, Method::POST, &[host, ("origin", "https://dash.test")]));
        for origin in ["null", "http://dash.test", "https://dash.test:8443", "https://app.dash.test"] {
            assert!(!allows(hosted, Method::POST, &[host, ("origin", origin)]), "{origin}");
        }
        assert!(!allows(hosted, Method::POST, &[host]));
        assert!(!allows(hosted, Method::GET, &[host, ("upgrade", "websocket")]));
    }

    #[test]
    fn a_sibling_site_may_link_but_not_embed() {
        let request =
            |dest| [("host", "localhost"), ("sec-fetch-site", "same-site"), ("sec-fetch-dest", dest)];
        assert!(allows(None, Method::GET, &request("document")));
        assert!(!allows(None, Method::GET, &request("script")));
    }
}

//! Decides which registries are insecure: their certificates are not verified, and plain HTTP is the fallback.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use ipnet::IpNet;

/// Reports whether `registry`, given as `HOST[:PORT]`, is on loopback or listed in `insecure`.
pub(crate) fn is_insecure(registry: &str, insecure: &[String]) -> bool {
    is_loopback(host_of(registry)) || is_listed(registry, insecure)
}

/// Reports whether an entry matches `registry`: a host with any port, a host with this port, or a CIDR that contains the
/// registry's literal address.
pub(crate) fn is_listed(registry: &str, insecure: &[String]) -> bool {
    let host = host_of(registry);
    let address = host.parse::<IpAddr>().ok();
    let is_within = |entry: &str| {
        let network = entry.parse::<IpNet>().ok();
        network.zip(address).is_some_and(|(network, address)| network.contains(&address))
    };
    insecure.iter().any(|entry| {
        entry.eq_ignore_ascii_case(registry) || entry.eq_ignore_ascii_case(host) || is_within(entry)
    })
}

/// Returns the host without port and brackets.
fn host_of(registry: &str) -> &str {
    if let Some((address, _)) = registry.strip_prefix('[').and_then(|rest| rest.split_once(']')) {
        return address;
    }
    registry.split_once(':').map_or(registry, |(host, _)| host)
}

fn is_loopback(host: &str) -> bool {
    match host.parse() {
        Ok(IpAddr::V4(address)) => Ipv4Addr::is_loopback(&address),
        Ok(IpAddr::V6(address)) => Ipv6Addr::is_loopback(&address),
        Err(_) => host == "localhost",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_loopback_and_listed_registries_are_insecure() {
        let listed = ["registry.lan:5000", "old.example", "10.0.0.0/8", "fd00::/8"].map(str::to_owned);
        for plain in [
            "localhost",
            "localhost:5000",
            "127.0.0.1:1",
            "127.9.9.9",
            "[::1]:5000",
            "registry.lan:5000",
            "old.example:80",
            "10.1.2.3:5000",
            "[fd00::1]:5000",
        ] {
            assert!(is_insecure(plain, &listed), "{plain}");
        }
        for secure in [
            "docker.io",
            "registry.lan",
            "registry.lan:5001",
            "127.0.0.1.example",
            "localhost.example",
            "11.1.2.3:5000",
            "10.1.2.3.example",
        ] {
            assert!(!is_insecure(secure, &listed), "{secure}");
        }
    }
}

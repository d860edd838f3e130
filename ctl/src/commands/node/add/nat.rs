//! Rules for a host or managers behind 1:1 NAT. `host` has the addresses of the ssh destination.

use std::net::IpAddr;

/// Returns the host's public address if it needs one: it reaches public managers from a private `source` address.
pub fn public_address(host: &[IpAddr], source: IpAddr, managers: &[IpAddr]) -> Option<IpAddr> {
    let is_translated = is_private(source) && !managers.iter().copied().any(is_private);
    // The address of a manager would be a port forward to the host.
    let fits =
        |addr: &IpAddr| !is_private(*addr) && addr.is_ipv4() == source.is_ipv4() && !managers.contains(addr);
    host.iter().copied().find(fits).filter(|_| is_translated)
}

/// Explains a failed join of a public host to managers that have only private addresses.
pub fn private_managers_hint(host: &[IpAddr], managers: &[IpAddr]) -> Option<String> {
    let is_public = !host.is_empty() && !host.iter().copied().any(is_private);
    let first = managers.first().filter(|_| is_public && managers.iter().copied().all(is_private))?;
    Some(format!(
        "The managers advertise private addresses, such as {first}. If the host is in another network, set \
         advertise-addr in each manager's /etc/shoal/config.toml to its public address, and restart its daemon."
    ))
}

/// Returns whether the internet does not route an address (RFC 1918, RFC 4193, RFC 6598).
fn is_private(addr: IpAddr) -> bool {
    match addr {
        IpAddr::V4(addr) => {
            addr.is_private() || addr.is_loopback() || matches!(addr.octets(), [100, 64..128, ..])
        }
        IpAddr::V6(addr) => addr.is_unique_local() || addr.is_loopback(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ip(text: &str) -> IpAddr {
        text.parse().unwrap()
    }

    #[test]
    fn a_host_advertises_its_ssh_address_only_across_nat() {
        for (host, source, manager, expected) in [
            ("203.0.113.7", "10.0.0.5", "198.51.100.1", Some("203.0.113.7")),
            ("203.0.113.7", "100.64.0.5", "198.51.100.1", Some("203.0.113.7")),
            ("203.0.113.7", "10.0.0.5", "10.0.0.4", None),
            ("203.0.113.7", "203.0.113.8", "198.51.100.1", None),
            ("10.0.0.5", "10.0.0.5", "198.51.100.1", None),
            ("2001:db8::7", "10.0.0.5", "198.51.100.1", None),
            ("198.51.100.1", "10.0.0.5", "198.51.100.1", None),
        ] {
            assert_eq!(
                public_address(&[ip(host)], ip(source), &[ip(manager)]),
                expected.map(ip),
                "{host} {source}"
            );
        }
    }
}

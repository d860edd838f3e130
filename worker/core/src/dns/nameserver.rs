//! Addresses of DNS servers as `resolv.conf` lists them, and whether a container reaches them by itself.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr};
use std::str::FromStr;

use super::SERVERS_MAX;
use crate::etc_files;

/// The address of a DNS server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Nameserver {
    /// The IP address.
    pub address: IpAddr,
    /// The zone of an IPv6 address: the name or index of an interface of the node.
    pub zone: Option<String>,
}

/// A string that is not the address of a DNS server.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("`{}` is not an IP address, such as 192.0.2.53 or fe80::1%eth0", .0.escape_debug())]
pub struct NameserverError(String);

impl FromStr for Nameserver {
    type Err = NameserverError;

    fn from_str(text: &str) -> Result<Self, NameserverError> {
        let (address, zone) =
            text.split_once('%').map_or((text, None), |(address, zone)| (address, Some(zone)));
        let is_zone = |zone: &str| !zone.is_empty() && zone.bytes().all(|byte| byte.is_ascii_graphic());
        match address.parse::<IpAddr>().map(|address| address.to_canonical()) {
            Ok(address) if zone.is_none_or(|zone| address.is_ipv6() && is_zone(zone)) => {
                Ok(Self { address, zone: zone.map(str::to_owned) })
            }
            Ok(_) | Err(_) => Err(NameserverError(text.to_owned())),
        }
    }
}

impl fmt::Display for Nameserver {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.zone {
            Some(zone) => write!(f, "{}%{zone}", self.address),
            None => write!(f, "{}", self.address),
        }
    }
}

impl Nameserver {
    /// Returns the servers that a resolver with this `resolv.conf` uses: the first three, or localhost if it lists none.
    pub fn all_in(resolv_conf: &str) -> Vec<Self> {
        let listed = etc_files::servers(resolv_conf).filter_map(|server| server.parse().ok());
        let servers: Vec<Self> = listed.take(SERVERS_MAX).collect();
        if servers.is_empty() {
            vec![Self { address: Ipv4Addr::LOCALHOST.into(), zone: None }]
        } else {
            servers
        }
    }
}

/// The facts that decide which of the node's DNS servers a container can query directly.
#[derive(Debug, Clone, Copy)]
pub struct Reach<'a> {
    /// The node's own addresses, which the cluster can close to containers.
    pub node_addresses: &'a [IpAddr],
    /// Whether the container has an IPv6 route out.
    pub has_ipv6: bool,
}

impl Reach<'_> {
    /// Whether the container reaches a server of the node's `resolv.conf`. An IPv4 link-local address, as clouds use, is
    /// reached through masquerading like any other.
    pub fn includes(&self, server: &Nameserver) -> bool {
        let address = server.address;
        let is_routed = match address {
            IpAddr::V4(_) => true,
            IpAddr::V6(address) => self.has_ipv6 && server.zone.is_none() && !address.is_unicast_link_local(),
        };
        is_routed
            && !address.is_loopback()
            && !address.is_unspecified()
            && !self.node_addresses.contains(&address)
    }
}

/// Whether a server set with a container's `--dns` runs on the node. Loopback is the container's own, as in Docker.
pub fn is_on_node(server: IpAddr, node_addresses: &[IpAddr]) -> bool {
    !server.is_loopback() && node_addresses.contains(&server)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn a_resolver_uses_the_first_three_valid_servers_or_else_localhost() {
        let servers = |text| Nameserver::all_in(text).iter().map(ToString::to_string).collect::<Vec<_>>();
        let text = "#nameserver 192.0.2.9\nnameserver ns1\nnameserver fe80::1%eth0 # router\nnameserver 192.0.2.1%eth0\n\
            nameserver\t::ffff:127.0.0.1\r\nnameserver 192.0.2.1\nnameserver 192.0.2.2\n";
        assert_eq!(servers(text), ["fe80::1%eth0", "127.0.0.1", "192.0.2.1"]);
        assert_eq!(servers("search lan\n"), ["127.0.0.1"]);
    }

    #[test]
    fn a_container_reaches_only_routed_servers_on_other_hosts() {
        let node_addresses = ["192.0.2.1".parse().unwrap(), "169.254.20.10".parse().unwrap()];
        let reaches = |server: &str, has_ipv6| {
            Reach { node_addresses: &node_addresses, has_ipv6 }.includes(&server.parse().unwrap())
        };
        for server in ["192.0.2.53", "169.254.53.53", "2001:db8::53"] {
            assert!(reaches(server, true), "{server}");
        }
        for server in
            ["127.0.0.53", "::1", "0.0.0.0", "192.0.2.1", "169.254.20.10", "fe80::1%eth0", "fe80::1"]
        {
            assert!(!reaches(server, true), "{server}");
        }
        assert!(!reaches("2001:db8::53", false));
    }

    proptest! {
        #[test]
        fn a_parsed_server_is_written_as_one_word_that_parses_to_the_same(
            text in "(fe80::[0-9a-f]{1,5}|[0-9]{1,3}(\\.[0-9]{1,3}){3}|.{0,8})(%(?s:.){0,6})?",
        ) {
            if let Ok(server) = text.parse::<Nameserver>() {
                let written = server.to_string();
                prop_assert!(!written.contains(char::is_whitespace));
                prop_assert_eq!(written.parse::<Nameserver>(), Ok(server));
            }
        }
    }
}

//! Lookups of CNAME chains and of authoritative servers.

use super::{DnsError, exchange};
use futures::future::join_all;
use hickory_proto::rr::{RData, RecordType};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

const DNS_PORT: u16 = 53;
/// The maximum length of a CNAME chain.
const ALIASES_MAX: usize = 8;

/// Recursive resolvers, in the order in which they are tried. There is at least one.
pub(crate) struct Resolver(Vec<SocketAddr>);

impl Resolver {
    /// Returns a zone's own resolver, or else those of the host.
    pub(crate) async fn new(own: Option<SocketAddr>) -> Self {
        match own {
            Some(address) => Self(vec![address]),
            // The C library also falls back to the loopback.
            None => Self::of_file(&tokio::fs::read_to_string("/etc/resolv.conf").await.unwrap_or_default()),
        }
    }

    fn of_file(resolv_conf: &str) -> Self {
        let listed =
            resolv_conf.lines().filter_map(|line| line.strip_prefix("nameserver")?.split_whitespace().next());
        let mut addresses: Vec<IpAddr> = listed.filter_map(|address| address.parse().ok()).collect();
        if addresses.is_empty() {
            addresses.push(Ipv4Addr::LOCALHOST.into());
        }
        Self(addresses.into_iter().map(|address| (address, DNS_PORT).into()).collect())
    }

    /// Returns a name and the names that it is an alias of, in order.
    pub(crate) async fn aliases(&self, name: &str) -> Result<Vec<String>, DnsError> {
        let mut chain = vec![name.to_owned()];
        for index in 0..ALIASES_MAX {
            let target =
                self.query(&chain[index], RecordType::CNAME).await?.iter().find_map(|data| match data {
                    RData::CNAME(target) => Some(exchange::text(target)),
                    _ => None,
                });
            // The name becomes part of requests to providers.
            let is_plain =
                |name: &String| name.bytes().all(|it| it.is_ascii_alphanumeric() || b"-_.".contains(&it));
            let Some(target) = target.filter(is_plain) else { break };
            chain.push(target);
        }
        Ok(chain)
    }

    /// Returns whether a name is an alias of `target` only through a wildcard. A wildcard also matches the names below it, unless
    /// the name exists (RFC 4592, 3.3.1).
    pub(crate) async fn is_wildcard_alias(&self, name: &str, target: &str) -> bool {
        let below = self.aliases(&format!("shoal-test.{name}")).await.unwrap_or_default();
        below.get(1).is_some_and(|alias| alias == target)
    }

    /// Checks that a zone's authoritative servers have a TXT value. One that is down does not count, because the CA skips it too.
    pub(super) async fn check_served(&self, zone: &str, name: &str, value: &str) -> Result<(), DnsError> {
        let mut servers: Vec<SocketAddr> = Vec::new();
        for data in self.query(zone, RecordType::NS).await? {
            let RData::NS(server) = data else { continue };
            for kind in [RecordType::A, RecordType::AAAA] {
                let found = self.query(&exchange::text(&server), kind).await.unwrap_or_default();
                servers.extend(
                    found.iter().filter_map(RData::ip_addr).map(|ip| SocketAddr::from((ip, DNS_PORT))),
                );
            }
        }
        let responses =
            join_all(servers.iter().map(|server| exchange::query(*server, name, RecordType::TXT))).await;
        let has_value =
            |data: &RData| matches!(data, RData::TXT(txt) if txt.txt_data.concat() == value.as_bytes());
        let mut result =
            Err(DnsError::Rejected(format!("zone {zone} has no name server: check its delegation")));
        for (server, response) in servers.iter().zip(responses) {
            match response {
                Ok(answers) if answers.iter().any(has_value) => result = Ok(()),
                Ok(_) => return Err(DnsError::NotServed(server.ip().to_string())),
                Err(error) => result = result.map_err(|_| error),
            }
        }
        result
    }

    async fn query(&self, name: &str, kind: RecordType) -> Result<Vec<RData>, DnsError> {
        let mut result = exchange::query(self.0[0], name, kind).await;
        for server in &self.0[1..] {
            if result.is_err() {
                result = exchange::query(*server, name, kind).await;
            }
        }
        result
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_hosts_resolvers_are_read_in_order() {
        let listed = |file| Vec::from_iter(Resolver::of_file(file).0.iter().map(ToString::to_string));
        let file =
            "# nameserver 192.0.2.9\nnameserver 192.0.2.1 # first\nsearch a\nnameserver\t2001:db8::1\n";
        assert_eq!(listed(file), ["192.0.2.1:53", "[2001:db8::1]:53"]);
        assert_eq!(listed(""), ["127.0.0.1:53"]);
    }
}

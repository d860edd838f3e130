//! Redirects inside a task's container, from the addresses at which its ports and routes arrive to those that its servers bind.
//!
//! For each port and address family, clients reach a server of their own family by DNAT, and otherwise one of the other family
//! through a relay. Traffic from the task's own networks is never redirected, so a server that binds its address in one of them
//! stays closed to the others.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::num::NonZeroU16;

use proto::model::{HostIp, NetworkId, NetworkTable, ServiceId, TaskId};

use super::attachment::Attachment;
use super::nft_table::Table;
use super::ports::{HostPort, PortKey, Protocol};
use crate::overlay::sets::Family;

/// The name of the table in the container.
pub const TABLE: &str = "shoal-ports";

/// The addresses and ports of a container at which its published ports and routes arrive.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Exposure {
    /// Without a redirect, the first address of a family receives all clients of that family.
    addresses: Vec<IpAddr>,
    /// The container's ports, and whether each is published on IPv6 explicitly. Only then are IPv6 clients relayed, because the
    /// server sees a private address instead of theirs.
    ports: BTreeMap<PortKey, bool>,
    /// The network from whose sandbox relays connect; `None` is the node-local one.
    pub relay_network: Option<NetworkId>,
}

/// The path from the clients of one port and family to the server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Redirect {
    /// DNAT to the address that the server binds.
    Dnat(IpAddr),
    /// DNAT to a relay at an ephemeral port, which leaves the server's own port free in both families.
    Relay {
        /// The container's address in the clients' family.
        listen: IpAddr,
        /// Its address in the server's family.
        target: IpAddr,
    },
}

impl Exposure {
    /// Collects a task's host-mode ports, and the ingress ports and routes of its service.
    pub fn of(
        (service, task): (ServiceId, TaskId),
        attachment: &Attachment,
        host_ports: &[HostPort],
        ingress: Option<&NetworkTable>,
    ) -> Self {
        let addresses = attachment.addresses.iter().map(|held| held.address).collect();
        let mut exposure = Self { addresses, ..Self::default() };
        for port in host_ports {
            exposure.add(port.target_key(), port.host_ip);
        }
        if let Some(table) = ingress
            && let Some(service) = table.services.get(&service)
            && let Some(endpoint) = service.endpoints.get(&task)
        {
            exposure.relay_network = exposure.addresses.is_empty().then_some(table.info.id);
            exposure.addresses.extend(table.info.addresses(endpoint.number));
            for port in &service.ports {
                // A port at both `0.0.0.0` and `::` has no host address, and a list that admits everyone.
                let mut allowed = service.allowed_clients.get(&port.target.get()).into_iter().flatten();
                let everyone = allowed.find(|it| it.addr().is_ipv6() && it.prefix_len() == 0);
                let key = PortKey { protocol: port.protocol.into(), port: port.target };
                exposure.add(key, port.host_ip);
                exposure.ports.extend(everyone.map(|_| (key, true)));
            }
            for port in service.route_ports.iter().copied().filter_map(NonZeroU16::new) {
                // Proxies connect over IPv4.
                exposure.add(PortKey { protocol: Protocol::Tcp, port }, Some(HostIp::ANY_IPV4));
            }
        }
        exposure
    }

    fn add(&mut self, port: PortKey, host_ip: Option<HostIp>) {
        *self.ports.entry(port).or_default() |= host_ip.is_some_and(|it| it.net().addr().is_ipv6());
    }

    /// Returns the container's ports.
    pub fn ports(&self) -> impl Iterator<Item = PortKey> {
        self.ports.keys().copied()
    }

    /// Returns the addresses of one family.
    pub fn addresses(&self, family: Family) -> impl Iterator<Item = IpAddr> {
        self.addresses.iter().copied().filter(move |address| Family::of(*address) == family)
    }

    /// Returns the redirect that the clients of a family need, given the addresses at which the port has listeners.
    pub fn redirect(&self, port: PortKey, family: Family, bound: &[IpAddr]) -> Option<Redirect> {
        let default = self.addresses(family).next()?;
        let (same, other): (Vec<IpAddr>, Vec<IpAddr>) =
            bound.iter().copied().filter(is_reachable).partition(|address| Family::of(*address) == family);
        if same.iter().any(|address| address.is_unspecified() || *address == default) {
            return None;
        }
        if let Some(address) = same.into_iter().min() {
            return Some(Redirect::Dnat(address));
        }
        let needs_relay = match family {
            // A socket at `::` accepts IPv4 too.
            Family::Ipv4 => !other.iter().any(IpAddr::is_unspecified),
            Family::Ipv6 => *self.ports.get(&port)?,
        };
        let target = self.addresses(Family::of(*other.first()?)).next()?;
        (needs_relay && port.protocol != Protocol::Sctp)
            .then_some(Redirect::Relay { listen: default, target })
    }

    /// Renders the table that translates ports to these sockets. It precedes [`crate::overlay::inside`], whose DNAT then does
    /// not apply.
    pub fn script(&self, targets: &[(PortKey, SocketAddr)]) -> String {
        let mut rules = Vec::new();
        for (PortKey { protocol, port }, target) in targets {
            let family = Family::of(target.ip());
            let word = family.word();
            let rule =
                |address| format!("{word} daddr {address} {protocol} dport {port} dnat {word} to {target}");
            rules.extend(self.addresses(family).map(rule));
        }
        let mut table = Table::replacing(TABLE);
        table.chain("servers", Some("type nat hook prerouting priority -110; policy accept;"), &rules);
        table.finish()
    }
}

fn is_reachable(address: &IpAddr) -> bool {
    let is_on_link = match address {
        IpAddr::V4(address) => address.is_broadcast(),
        IpAddr::V6(address) => address.is_unicast_link_local(),
    };
    !is_on_link && !address.is_loopback() && !address.is_multicast()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ip(text: &str) -> IpAddr {
        text.parse().unwrap()
    }

    /// Returns the redirects of IPv4 and IPv6 clients.
    fn redirects(protocol: Protocol, host_ip: Option<HostIp>, bound: &str) -> [Option<Redirect>; 2] {
        let addresses = ["172.30.0.2", "fd73::2", "10.0.0.17", "fd00::11"].map(ip).into();
        let mut exposure = Exposure { addresses, ..Exposure::default() };
        let port = PortKey { protocol, port: NonZeroU16::MIN };
        exposure.add(port, host_ip);
        let bound: Vec<IpAddr> = bound.split(' ').map(ip).collect();
        [Family::Ipv4, Family::Ipv6].map(|family| exposure.redirect(port, family, &bound))
    }

    #[test]
    fn clients_are_relayed_only_if_no_server_has_their_family() {
        let dnat = |address| Some(Redirect::Dnat(ip(address)));
        let relay = |listen, target| Some(Redirect::Relay { listen: ip(listen), target: ip(target) });
        let (to_ipv4, to_ipv6) = (relay("fd73::2", "172.30.0.2"), relay("172.30.0.2", "fd73::2"));
        for (bound, expected) in [
            ("::", [None, None]),
            ("0.0.0.0 ::", [None, None]),
            ("0.0.0.0", [None, to_ipv4]),
            ("10.0.1.5 172.30.0.2", [None, to_ipv4]),
            ("10.0.1.5", [dnat("10.0.1.5"), to_ipv4]),
            ("fd01::5", [to_ipv6, dnat("fd01::5")]),
            ("10.0.1.5 fd01::5", [dnat("10.0.1.5"), dnat("fd01::5")]),
            ("127.0.0.1 ::1 fe80::5 224.0.0.251", [None, None]),
        ] {
            assert_eq!(redirects(Protocol::Tcp, "::".parse().ok(), bound), expected, "{bound}");
        }
    }

    #[test]
    fn sctp_and_ports_without_ipv6_clients_get_no_relay() {
        assert_eq!(redirects(Protocol::Sctp, "::".parse().ok(), "0.0.0.0"), [None, None]);
        assert_eq!(redirects(Protocol::Tcp, None, "0.0.0.0"), [None, None]);
        assert_eq!(redirects(Protocol::Tcp, Some(HostIp::ANY_IPV4), "0.0.0.0"), [None, None]);
    }
}

//! Decides how each published port of one container reaches it.
//!
//! | Path | For |
//! | --- | --- |
//! | DNAT to the sandbox, which selects the container by port | A container in the node-local network |
//! | DNAT straight to the container | One in a Linux bridge, and a port number that has several bindings |
//! | A relay in the daemon | Clients of `::1`, and IPv6 clients of a standalone container that DNAT cannot serve |

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv6Addr, SocketAddr, SocketAddrV6};

use ipnet::IpNet;
use proto::model::HostIp;

use super::attachment::Attachment;
use super::ports::{Forward, HostPort, Opening, PortKey, Protocol};

/// A listener that passes clients to a server of the other address family.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Relay {
    /// TCP or UDP.
    pub protocol: Protocol,
    /// The listening address, which is IPv4-mapped for IPv4 clients.
    pub listen: SocketAddrV6,
    /// The address that leads to the server.
    pub target: SocketAddr,
    /// Whether it connects from a sandbox instead of the host.
    pub via_sandbox: bool,
}

impl Relay {
    /// Returns the relay for a port's clients at `::1`, whose packets cannot leave the host; `None` if it is not published there.
    pub fn at_loopback(
        Opening { key, host_ip }: Opening,
        target: SocketAddr,
        via_sandbox: bool,
    ) -> Option<Self> {
        let listen = SocketAddrV6::new(Ipv6Addr::LOCALHOST, key.port.get(), 0, 0);
        let is_published = HostIp::overlap(host_ip, Some(HostIp::IPV6_LOOPBACK));
        (is_published && key.protocol != Protocol::Sctp).then_some(Self {
            protocol: key.protocol,
            listen,
            target,
            via_sandbox,
        })
    }
}

/// The paths of a container's ports.
#[derive(Debug, Clone, Default)]
pub(super) struct PortPaths {
    pub requested: BTreeMap<PortKey, Vec<HostPort>>,
    pub sandbox: BTreeMap<PortKey, Forward>,
    pub direct: Vec<Forward>,
    pub relays: Vec<Relay>,
}

impl PortPaths {
    /// Adds a port. `is_shared` is whether its number has another binding, and `ipv4_only` has the container's ports at which
    /// only IPv4 sockets listen.
    pub(super) fn add(
        &mut self,
        port: &HostPort,
        attachment: &Attachment,
        is_shared: bool,
        ipv4_only: &BTreeSet<PortKey>,
    ) {
        self.requested.entry(port.key()).or_default().push(*port);
        let via_sandbox = !attachment.addresses.is_empty();
        let mut forward = Forward::new(port, &attachment.external_addresses());
        let is_eth0_routed = attachment.ipv4().is_some_and(|address| attachment.routed.contains(&address));
        // TCP goes to the address of the host name, to which a server may bind. Other protocols stay on `eth0` if they can,
        // because their replies have its address as their source.
        if let Some(address) = attachment
            .routed
            .first()
            .filter(|_| port.protocol == Protocol::Tcp || (is_shared && !is_eth0_routed))
        {
            for target in forward.targets.iter_mut().filter(|target| target.is_ipv4()) {
                target.set_ip(IpAddr::V4(*address));
            }
        }
        let relay = match (relay_address(port), forward.ipv4()) {
            (Some(listen), Some(target)) if attachment.has_host_route() => {
                Some(Relay { protocol: port.protocol, listen, target, via_sandbox })
            }
            _ => None,
        };
        self.relays
            .extend(relay.or_else(|| Relay::at_loopback(forward.opening(), forward.ipv4()?, via_sandbox)));
        if port.host_ip == Some(HostIp::IPV6_LOOPBACK) {
            return;
        }
        let is_relayed = relay.is_some() && ipv4_only.contains(&port.target_key());
        // The host has only IPv4 routes through the sandbox.
        if is_relayed || (via_sandbox && is_shared) {
            forward.targets.retain(SocketAddr::is_ipv4);
        }
        if is_shared || !via_sandbox {
            self.direct.push(forward);
        } else if !is_relayed {
            self.sandbox.insert(port.key(), forward);
        } else if port.host_ip.is_none() {
            self.sandbox.insert(port.key(), Forward { host_ip: Some(HostIp::ANY_IPV4), ..forward });
        }
    }
}

/// Whether a port can do without the sandbox's map, which has one target for each number.
pub(super) fn can_share(port: &HostPort, attachment: &Attachment) -> bool {
    let is_ipv4 = port.host_ip.is_some_and(|host_ip| host_ip.net().addr().is_ipv4());
    attachment.has_host_route() && (is_ipv4 || relay_address(port).is_some())
}

/// Returns the IPv6 address to listen on. A socket cannot be bound to a subnet.
fn relay_address(port: &HostPort) -> Option<SocketAddrV6> {
    let address = match port.host_ip.map(HostIp::net) {
        None => Ipv6Addr::UNSPECIFIED,
        Some(IpNet::V6(net)) if [0, 128].contains(&net.prefix_len()) => net.addr(),
        Some(_) => return None,
    };
    (port.protocol != Protocol::Sctp).then(|| SocketAddrV6::new(address, port.published.get(), 0, 0))
}

//! Distinguishes the host's interfaces that lead to containers from its other ones.

use nix::ifaddrs::getifaddrs;
use std::{fs, net::IpAddr};

/// The value with which Shoal enables a sysctl. Not 2, which once had a meaning for IPv6 and is still found in use.
pub const OWN_SYSCTL_VALUE: &str = "3";

/// Whether an interface is an uplink or a bridge of a Shoal daemon. Users can name a bridge, so a sysctl identifies it.
pub fn is_shoal_interface(name: &str) -> bool {
    fs::read_to_string(format!("/proc/sys/net/ipv4/conf/{name}/route_localnet"))
        .is_ok_and(|value| value.trim() == OWN_SYSCTL_VALUE)
}

/// Returns the host's addresses with the names of their interfaces; none if they cannot be listed.
pub fn addresses() -> impl Iterator<Item = (String, IpAddr)> {
    getifaddrs().into_iter().flatten().filter_map(|entry| {
        let address = entry.address?;
        let ipv4 = address.as_sockaddr_in().map(|it| IpAddr::V4(it.ip()));
        Some((entry.interface_name, ipv4.or_else(|| Some(IpAddr::V6(address.as_sockaddr_in6()?.ip())))?))
    })
}

/// Whether a connection with these addresses takes the host's route to a standalone container, which also reaches its
/// unpublished ports. The source of such a route is the link-local address of the uplink, or the address of a bridge.
pub fn is_route_to_container(local: IpAddr, peer: IpAddr) -> bool {
    let is_link_local = |address: IpAddr| matches!(address, IpAddr::V4(it) if it.is_link_local());
    let (local, peer) = (local.to_canonical(), peer.to_canonical());
    if is_link_local(local) {
        return !is_link_local(peer);
    }
    local != peer && addresses().any(|(name, address)| address == local && is_shoal_interface(&name))
}

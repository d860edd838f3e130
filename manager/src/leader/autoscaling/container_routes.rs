//! Keeps metric queries off the host's routes to standalone containers, which also reach their unpublished ports.

use reqwest::dns::{Addrs, Name, Resolve, Resolving};
use std::net::{IpAddr, Ipv4Addr, SocketAddr, UdpSocket};
use tokio::net::lookup_host;

/// Any port serves for a route lookup, which sends no packet.
const DISCARD_PORT: u16 = 9;

/// An address that the host routes to a standalone container.
#[derive(Debug, thiserror::Error)]
#[error("{0} is a container's address: publish its port, and use an address of the node")]
pub(super) struct ContainerAddress(Ipv4Addr);

/// The system's resolver, except that it fails for a name with a container's address.
pub(super) struct CheckedResolver;

impl Resolve for CheckedResolver {
    fn resolve(&self, name: Name) -> Resolving {
        Box::pin(resolve(name.as_str().to_owned()))
    }
}

async fn resolve(host: String) -> Result<Addrs, Box<dyn std::error::Error + Send + Sync>> {
    let addresses: Vec<SocketAddr> = lookup_host((host.as_str(), 0_u16)).await?.collect();
    for address in &addresses {
        check_route(address.ip())?;
    }
    Ok(Box::new(addresses.into_iter()))
}

/// Rejects a container's address. Without any route to the address, the connection reports the error.
pub(super) fn check_route(peer: IpAddr) -> Result<(), ContainerAddress> {
    // The host has only IPv4 routes to containers.
    let IpAddr::V4(peer) = peer.to_canonical() else { return Ok(()) };
    let local = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0)).and_then(|socket| {
        socket.connect((peer, DISCARD_PORT))?;
        socket.local_addr()
    });
    match local {
        Ok(SocketAddr::V4(local)) if is_to_container(*local.ip(), peer) => Err(ContainerAddress(peer)),
        Ok(_) | Err(_) => Ok(()),
    }
}

/// The source address of a route to a container is the link-local address of the node's uplink.
fn is_to_container(local: Ipv4Addr, peer: Ipv4Addr) -> bool {
    local.is_link_local() && !peer.is_link_local()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_route_to_a_container_is_recognized_by_its_source_address() {
        let is = |local: &str, peer: &str| is_to_container(local.parse().unwrap(), peer.parse().unwrap());
        assert!(is("169.254.8.1", "172.18.0.2"));
        assert!(!is("169.254.8.1", "169.254.8.2"));
        assert!(!is("192.0.2.1", "192.0.2.7"));
    }
}

//! Keeps metric queries off the host's routes to standalone containers, which also reach their unpublished ports.

use proto::host_interfaces::is_route_to_container;
use reqwest::dns::{Addrs, Name, Resolve, Resolving};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};
use tokio::net::lookup_host;

/// Any port serves for a route lookup, which sends no packet.
const DISCARD_PORT: u16 = 9;

/// An address that the host routes to a standalone container.
#[derive(Debug, thiserror::Error)]
#[error("{0} is a container's address: publish its port, and use an address of the node")]
pub(super) struct ContainerAddress(IpAddr);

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
    let peer = peer.to_canonical();
    let any: IpAddr =
        if peer.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    let local = UdpSocket::bind((any, 0)).and_then(|socket| {
        socket.connect((peer, DISCARD_PORT))?;
        socket.local_addr()
    });
    match local {
        Ok(local) if is_route_to_container(local.ip(), peer) => Err(ContainerAddress(peer)),
        Ok(_) | Err(_) => Ok(()),
    }
}

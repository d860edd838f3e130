//! A container's namespace and the link that joins it to the sandbox.

use std::net::IpAddr;

use ipnet::IpNet;
use nix::errno::Errno;
use worker_core::network::names::CONTAINER_LINK;
use worker_core::network::{Attachment, InterfaceAddress, TaskShort};

use crate::error::NetworkError;
use crate::link_error::LinkError;
use crate::links::{Link, Links, VethPair, is};
use crate::namespace::Namespace;
use crate::routes::{NextHop, Route};
use crate::sandbox;
use crate::spare::Spare;
use crate::sysctl::{self, Setting};

/// Makes a namespace that has a loopback only, and returns it.
pub(crate) async fn make_bare(attachment: &Attachment) -> Result<Namespace, NetworkError> {
    let namespace = sysctl::namespace_with(&attachment.netns, no_router()).await?;
    let links = Links::of(&namespace).await?;
    let lo = links.expect("lo").await?;
    links.set_up(&lo).await?;
    Ok(namespace)
}

/// Returns the sysctls that keep a container from routing between its networks. A new namespace inherits the host's.
pub(crate) fn no_router() -> Vec<Setting> {
    let mut settings =
        vec![Setting::new("ipv4/ip_forward", "0"), Setting::new("ipv4/conf/default/forwarding", "0")];
    if sysctl::kernel_has_ipv6() {
        settings.push(Setting::new("ipv6/conf/all/forwarding", "0"));
    }
    settings
}

/// Makes a namespace and joins it to the sandbox, and returns it; completes what an interrupted attempt left.
pub(crate) async fn make(
    attachment: &Attachment,
    short: &TaskShort,
    sandbox_links: &Links,
    mtu: u32,
    spare: &Spare,
) -> Result<Namespace, NetworkError> {
    let namespace = spare.namespace_at(&attachment.netns).await?;
    let link = join(&namespace, short, sandbox_links, (mtu, attachment.link_group())).await?;
    sandbox::settle(sandbox_links, &link, &addresses_of(attachment)).await?;
    put_indirect_routes(attachment, sandbox_links, &link).await?;
    furnish(&namespace, CONTAINER_LINK, &attachment.addresses, Reach::Everything).await?;
    Ok(namespace)
}

/// Sees to it that a running container is joined to the sandbox; its own namespace is changed only if
/// its link was lost or is to take other packets.
pub(crate) async fn rejoin(
    attachment: &Attachment,
    short: &TaskShort,
    sandbox_links: &Links,
    mtu: u32,
) -> Result<(), NetworkError> {
    let Some(link) = sandbox_links.find(&short.link()).await? else {
        return make(attachment, short, sandbox_links, mtu, &Spare::default()).await.map(drop);
    };
    let inside = Links::of(&Namespace::open(&attachment.netns)?).await?;
    match inside.find(CONTAINER_LINK).await? {
        Some(far) if link.is_paired_with(&far) => {
            for (links, end) in [(&inside, &far), (sandbox_links, &link)] {
                if end.mtu != mtu {
                    links.set_mtu(end, mtu).await?;
                }
            }
            sandbox_links.set_group(&link, attachment.link_group()).await?;
            sandbox::settle(sandbox_links, &link, &addresses_of(attachment)).await?;
            put_indirect_routes(attachment, sandbox_links, &link).await
        }
        _ => {
            // Whatever has the name leads elsewhere.
            sandbox_links.delete(&link.name).await?;
            make(attachment, short, sandbox_links, mtu, &Spare::default()).await.map(drop)
        }
    }
}

/// Routes a container's addresses in local networks to the sandbox's end of its link.
pub(crate) async fn put_indirect_routes(
    attachment: &Attachment,
    sandbox_links: &Links,
    link: &Link,
) -> Result<(), NetworkError> {
    for (address, next_hop) in attachment.indirect_routes() {
        sandbox_links.put_route(Route::to_address(address, next_hop, link)).await?;
    }
    Ok(())
}

async fn join(
    namespace: &Namespace,
    short: &TaskShort,
    sandbox_links: &Links,
    (mtu, group): (u32, u32),
) -> Result<Link, NetworkError> {
    if let Some(link) = sandbox_links.find(&short.link()).await? {
        return Ok(link);
    }
    let pair = VethPair { name: &short.link(), peer: CONTAINER_LINK, peer_in: namespace, mtu, group };
    match sandbox_links.add_veth(pair).await {
        // It leads elsewhere, as when its other end was given another name.
        Err(LinkError::Add { source, .. }) if is(&source, Errno::EEXIST) => {
            Links::of(namespace).await?.delete(CONTAINER_LINK).await?;
            Ok(sandbox_links.add_veth(pair).await?)
        }
        link => Ok(link?),
    }
}

/// What a container's link leads to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Reach {
    /// All there is.
    Everything,
    /// The subnets its addresses are from.
    Subnets,
    /// Nothing: it is there for those who come by it.
    Nothing,
}

impl Reach {
    fn route(self, held: &InterfaceAddress, link: &Link) -> Option<Route> {
        match self {
            Self::Everything => Some(Route::default_by(held.gateway, link)),
            Self::Nothing => None,
            Self::Subnets => {
                let single = IpNet::from(held.address);
                let subnet = IpNet::new(held.address, held.prefix).map_or(single, |net| net.trunc());
                let way = NextHop::Gateway(held.gateway, link.index);
                Some(Route { destination: subnet.addr(), prefix: subnet.prefix_len(), way })
            }
        }
    }
}

/// Gives the container's end of a link its addresses, and routes to what it leads to.
pub(crate) async fn furnish(
    namespace: &Namespace,
    interface: &str,
    addresses: &[InterfaceAddress],
    reach: Reach,
) -> Result<(), NetworkError> {
    let mut settings = Vec::new();
    if addresses.iter().any(|held| held.address.is_ipv6()) {
        let conf = |key: &str| Setting::new(format!("ipv6/conf/{interface}/{key}"), "0");
        settings.extend(["disable_ipv6", "accept_ra", "accept_dad"].map(conf));
    }
    let make = sysctl::maker(namespace.path().to_owned(), settings);
    let links = Links::after(namespace, || make().map_err(NetworkError::from)).await?;
    let lo = links.expect("lo").await?;
    links.set_up(&lo).await?;
    let link = links.expect(interface).await?;
    links.set_up(&link).await?;
    for held in addresses {
        links.put_address(&link, held.address, held.prefix).await?;
        if let Some(route) = reach.route(held, &link) {
            links.put_route(route).await?;
        }
    }
    Ok(())
}

fn addresses_of(attachment: &Attachment) -> Vec<IpAddr> {
    attachment.addresses.iter().map(|held| held.address).collect()
}

//! A read-only summary of the host's interfaces, for `shoal system check`.

use std::collections::BTreeSet;
use std::path::Path;

use ipnet::IpNet;
use rtnetlink::packet_route::link::{InfoData, InfoVxlan};
use worker_core::network::Guard;
use worker_core::network::names::UNDERLAY_FILE;
use worker_core::overlay::names::network_of_file;

use crate::link_error::LinkError;
use crate::links::{Link, Links};
use crate::namespace::Namespace;

/// The interfaces of one network namespace.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Survey {
    /// Whether a node's network is set up here, even if its daemon is stopped.
    pub is_node: bool,
    /// The UDP ports of the VXLAN devices here. Shoal's own are in other namespaces.
    pub foreign_vxlan_ports: BTreeSet<u16>,
    /// All interfaces but Shoal's.
    pub interfaces: Vec<HostInterface>,
}

/// One interface of the host.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HostInterface {
    /// Its name.
    pub name: String,
    /// Its addresses with their prefix lengths.
    pub addresses: Vec<IpNet>,
    /// Whether a default route of any routing table uses it.
    pub has_default_route: bool,
}

/// Surveys the calling thread's network namespace. Requires root.
pub async fn survey() -> Result<Survey, LinkError> {
    let netlink = Links::of(&Namespace::open(Path::new("/proc/thread-self/ns/net"))?).await?;
    let (addresses, routes) = (netlink.addresses().await?, netlink.routes().await?);
    let defaults: BTreeSet<u32> =
        routes.iter().filter(|route| route.prefix == 0).filter_map(|route| route.link).collect();
    let (own, others): (Vec<Link>, Vec<Link>) =
        netlink.list().await?.into_iter().partition(|link| Guard::of_link_group(link.group).is_some());
    let interface = |link: &Link| HostInterface {
        name: link.name.clone(),
        addresses: addresses
            .iter()
            .filter(|present| present.link == link.index)
            .filter_map(|present| IpNet::new(present.address, present.prefix).ok())
            .collect(),
        has_default_route: defaults.contains(&link.index),
    };
    Ok(Survey {
        is_node: !own.is_empty(),
        foreign_vxlan_ports: others.iter().filter_map(vxlan_port).collect(),
        interfaces: others.iter().map(interface).collect(),
    })
}

/// Returns whether a namespace file is named like the sandbox of an overlay network.
pub fn is_overlay_sandbox(path: &Path) -> bool {
    path.file_name().and_then(|name| name.to_str()).and_then(network_of_file).is_some()
}

/// Returns whether a namespace file is named like the underlay namespace of an encrypted cluster.
pub fn is_underlay(path: &Path) -> bool {
    path.ends_with(Path::new("netns").join(UNDERLAY_FILE))
}

fn vxlan_port(link: &Link) -> Option<u16> {
    let Some(InfoData::Vxlan(infos)) = &link.data else { return None };
    infos.iter().find_map(|info| match info {
        InfoVxlan::Port(port) => Some(*port),
        _ => None,
    })
}

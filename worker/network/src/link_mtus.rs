//! The host's link that carries a data path address, and its MTU.

use std::collections::BTreeMap;
use std::net::IpAddr;

use futures::StreamExt;
use rtnetlink::packet_core::{NLM_F_REQUEST, NetlinkMessage, NetlinkPayload};
use rtnetlink::packet_route::RouteNetlinkMessage;
use rtnetlink::packet_route::route::{RouteAttribute, RouteMessage};

use crate::link_error::LinkError;
use crate::links::Links;
use crate::present::{PresentAddress, ip_of};
use crate::routes::{family_of, host_prefix};

/// The link below the tunnels.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct DataLink {
    /// Its MTU, in bytes.
    pub(crate) mtu: u32,
    /// Its own address, if the data path address is a public one that NAT translates.
    pub(crate) nat_source: Option<IpAddr>,
}

/// The host's addresses, each with the MTU of its link, in bytes.
#[derive(Debug)]
pub(crate) struct LinkMtus {
    host: Links,
    by_address: BTreeMap<IpAddr, u32>,
}

impl LinkMtus {
    /// Reads them from the kernel.
    pub(crate) async fn read(host: &Links) -> Result<Self, LinkError> {
        let links = host.list().await?;
        let mtus: BTreeMap<u32, u32> = links.into_iter().map(|link| (link.index, link.mtu)).collect();
        let addresses = host.addresses().await?.into_iter();
        let mtu = |present: PresentAddress| Some((present.address, *mtus.get(&present.link)?));
        Ok(Self { host: host.clone(), by_address: addresses.filter_map(mtu).collect() })
    }

    /// Returns the link that has this address or, behind NAT, the link of the route to it. `None` without such a route.
    pub(crate) async fn link(&self, address: IpAddr) -> Option<DataLink> {
        if let Some(&mtu) = self.by_address.get(&address) {
            return Some(DataLink { mtu, nat_source: None });
        }
        let source = self.source_toward(address).await?;
        Some(DataLink { mtu: *self.by_address.get(&source)?, nat_source: Some(source) })
    }

    /// Returns the largest MTU, ignoring loopback addresses.
    pub(crate) fn largest(&self) -> Option<u32> {
        self.by_address.iter().filter(|(address, _)| !address.is_loopback()).map(|(_, mtu)| *mtu).max()
    }

    /// Looks up the source address that the kernel selects for a destination, like `ip route get`.
    async fn source_toward(&self, destination: IpAddr) -> Option<IpAddr> {
        let mut route = RouteMessage::default();
        route.header.address_family = family_of(destination);
        route.header.destination_prefix_length = host_prefix(destination);
        route.attributes.push(RouteAttribute::Destination(destination.into()));
        let mut request = NetlinkMessage::from(RouteNetlinkMessage::GetRoute(route));
        request.header.flags = NLM_F_REQUEST;
        let response = self.host.handle.request(request).ok()?.next().await?.ok()?;
        let NetlinkPayload::InnerMessage(RouteNetlinkMessage::NewRoute(route)) = response.payload else {
            return None;
        };
        route.attributes.iter().find_map(|attribute| match attribute {
            RouteAttribute::PrefSource(source) => ip_of(source),
            _ => None,
        })
    }
}

//! The MTUs of the host's links, by address.

use std::collections::BTreeMap;
use std::net::IpAddr;

use crate::link_error::LinkError;
use crate::links::Links;
use crate::present::PresentAddress;

/// The host's addresses, each with the MTU of its link, in bytes.
#[derive(Debug)]
pub(crate) struct LinkMtus(BTreeMap<IpAddr, u32>);

impl LinkMtus {
    /// Reads them from the kernel.
    pub(crate) async fn read(host: &Links) -> Result<Self, LinkError> {
        let links = host.list().await?;
        let mtus: BTreeMap<u32, u32> = links.into_iter().map(|link| (link.index, link.mtu)).collect();
        let addresses = host.addresses().await?.into_iter();
        let mtu = |present: PresentAddress| Some((present.address, *mtus.get(&present.link)?));
        Ok(Self(addresses.filter_map(mtu).collect()))
    }

    /// Returns the MTU of the link with this address; `None` if no link has it.
    pub(crate) fn mtu(&self, address: IpAddr) -> Option<u32> {
        self.0.get(&address).copied()
    }

    /// Returns the largest MTU, ignoring loopback addresses.
    pub(crate) fn largest(&self) -> Option<u32> {
        self.0.iter().filter(|(address, _)| !address.is_loopback()).map(|(_, mtu)| *mtu).max()
    }
}

//! What the plan of a network's sandbox depends on, and whether there can be one.

use std::collections::BTreeMap;
use std::net::IpAddr;

use proto::model::{NetworkId, NetworkInfo, NetworkPeer, NetworkTable, NodeId, TaskId};
use thiserror::Error;

use super::follow::Plan;
use super::parts::PartsContext;
use super::state::{Container, Desired};
use super::transport::{MTU_MIN, Transport};
use crate::network::addressing::GATEWAY_IPV6;
use crate::network::{InterfaceAddress, UplinkAddresses};

/// Why a network cannot be set up on this node.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum PlanError {
    /// The managers' table does not have this node.
    #[error("node {node} has no address in network {network} yet")]
    NoPart {
        /// This node.
        node: NodeId,
        /// The network.
        network: NetworkId,
    },
    /// The tunnel's header leaves too little room.
    #[error(
        "the data path MTU of {underlay} leaves {left} bytes for network {network}, below the minimum of \
         {MTU_MIN}: raise the MTU of the data path interface"
    )]
    UnderlayTooSmall {
        /// The network.
        network: NetworkId,
        /// The MTU of the data path's link, in bytes.
        underlay: u32,
        /// What is left of it, in bytes.
        left: u32,
    },
    /// What the network asks for does not fit.
    #[error(
        "network {network} requests an MTU of {asked}, but the data path MTU of {underlay} leaves only \
         {left}: raise the MTU of the data path interface, or create the network without -o mtu"
    )]
    AskedTooLarge {
        /// The network.
        network: NetworkId,
        /// What it asks for, in bytes.
        asked: u32,
        /// The MTU of the data path's link, in bytes.
        underlay: u32,
        /// What is left of it, in bytes.
        left: u32,
    },
}

/// All that the plan depends on.
#[derive(Debug, Clone, Copy)]
pub struct View<'a> {
    /// This node.
    pub node: NodeId,
    /// What the managers tell.
    pub table: &'a NetworkTable,
    /// This node's containers in the network.
    pub containers: &'a BTreeMap<TaskId, Container>,
    /// The MTU of the link that has the data path's address, or of what takes its place in a network without tunnel, in
    /// bytes.
    pub underlay_mtu: u32,
    /// The local address that NAT translates to the node's data path address, if no interface has that one.
    pub nat_source: Option<IpAddr>,
    /// The transport of VXLAN packets.
    pub transport: &'a Transport,
    /// The link to the host, if this is the ingress network.
    pub uplink: Option<UplinkAddresses>,
}

impl View<'_> {
    /// Tells whether the network can be set up on this node.
    pub fn check(&self) -> Result<(), PlanError> {
        PartsContext::of(self).map(drop)
    }

    /// The largest packet of the network, in bytes, on a node with this part in it.
    pub(super) fn mtu(&self, me: &NetworkPeer) -> Result<u32, PlanError> {
        let asked = self.table.info.mtu.map(u32::from);
        if self.table.info.kind.is_local() {
            return Ok(asked.unwrap_or(self.underlay_mtu));
        }
        let (network, underlay) = (self.table.info.id, self.underlay_mtu);
        let left = self.transport.mtu(me.data_path, underlay);
        // Encryption or a path MTU must not break a network that fitted before: it gets the MTU that is left.
        match asked.filter(|asked| *asked <= left || !self.transport.is_mtu_lowered()) {
            Some(asked) if asked > left => Err(PlanError::AskedTooLarge { network, asked, underlay, left }),
            Some(asked) => Ok(asked),
            None if left < MTU_MIN => Err(PlanError::UnderlayTooSmall { network, underlay, left }),
            None => Ok(left),
        }
    }
}

/// Decides what the sandbox of a network should hold.
pub fn plan(view: &View<'_>) -> Result<Desired, PlanError> {
    Plan::of(view).map(|plan| plan.desired().clone())
}

/// Returns what a container's interface is given for its number; the gateway leads to the network's subnet only.
pub fn container_addresses(info: &NetworkInfo, number: u32) -> Vec<InterfaceAddress> {
    let ipv4 = InterfaceAddress {
        address: info.ipv4_address(number).into(),
        prefix: info.ipv4.subnet.prefix_len(),
        gateway: info.ipv4.gateway.into(),
    };
    let ipv6 = info.ipv6.map(|pool| InterfaceAddress {
        address: pool.address(number).into(),
        prefix: pool.subnet.prefix_len(),
        gateway: GATEWAY_IPV6.into(),
    });
    [ipv4].into_iter().chain(ipv6).collect()
}

//! The desired state of a node's WireGuard device, and the steps that lead there.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::time::Duration;

use ipnet::IpNet;
use proto::model::{NodeId, TunnelConfig, TunnelKey, tunnel_address};

use super::transport::{MTU_MIN, VXLAN_OVERHEAD, wireguard_mtu};

/// The keepalive interval of every peer, in seconds. It starts a handshake as soon as a peer is added, and keeps sessions and
/// the state of NATs and firewalls alive.
pub const KEEPALIVE: u16 = 25;

/// The age at which a handshake no longer shows that a peer is reachable. A session expires after 180 s, and the next
/// keepalive renews it.
const HANDSHAKE_AGE_MAX: Duration = Duration::from_secs(240);

/// The desired state of the device.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DevicePlan {
    /// The node's newest public key.
    pub key: TunnelKey,
    /// The key that the peers know the node by.
    pub registered: Option<TunnelKey>,
    /// The node's tunnel address; `None` until its key is registered.
    pub address: Option<Ipv4Addr>,
    /// The MTU, in bytes.
    pub mtu: u32,
    /// The other nodes; empty until this node's key is registered.
    pub peers: BTreeMap<TunnelKey, PeerPlan>,
}

/// The desired state of a peer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PeerPlan {
    /// Its node.
    pub node: NodeId,
    /// Its data path address and port.
    pub endpoint: SocketAddr,
    /// Its tunnel address, the only source address that it may use.
    pub address: Ipv4Addr,
}

/// The observed state of the device.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct DeviceState {
    /// Its public key.
    pub key: Option<TunnelKey>,
    /// Whether its link is up.
    pub is_up: bool,
    /// Its MTU, in bytes.
    pub mtu: u32,
    /// Its addresses.
    pub addresses: BTreeSet<IpNet>,
    /// Whether the subnet of tunnel addresses is routed to it.
    pub has_route: bool,
    /// Its peers.
    pub peers: BTreeMap<TunnelKey, PeerState>,
}

/// The observed state of a peer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PeerState {
    /// The configured endpoint, or the source of its last authenticated packet.
    pub endpoint: Option<SocketAddr>,
    /// Its allowed source addresses.
    pub allowed: Vec<IpNet>,
    /// Its keepalive interval, in seconds.
    pub keepalive: u16,
    /// The age of the last handshake.
    pub last_handshake: Option<Duration>,
}

/// One change of the device.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum DeviceStep {
    /// Remove peers, with their sessions.
    RemovePeers(Vec<TunnelKey>),
    /// Install the node's newest key.
    SetKey,
    /// Set the MTU, in bytes.
    SetMtu(u32),
    /// Remove an address.
    RemoveAddress(IpNet),
    /// Add the tunnel address.
    AddAddress(Ipv4Addr),
    /// Set the link up.
    Raise,
    /// Route the subnet of tunnel addresses to the link.
    AddRoute,
    /// Add or correct peers.
    PutPeers(Vec<(TunnelKey, PeerPlan)>),
    /// Replace learned endpoints that no longer work by the configured ones.
    ResetEndpoints(Vec<(TunnelKey, PeerPlan)>),
}

impl DevicePlan {
    /// Plans the device of node `me`, which has this newest key and device MTU.
    pub fn of(config: &TunnelConfig, me: NodeId, key: TunnelKey, mtu: u32) -> Self {
        let own = config.peers.get(&me);
        let others =
            config.peers.iter().filter(|(node, peer)| own.is_some() && **node != me && peer.key != key);
        let peers = others.map(|(node, peer)| {
            let endpoint = SocketAddr::new(peer.addr, config.port);
            (peer.key, PeerPlan { node: *node, endpoint, address: tunnel_address(peer.index) })
        });
        Self {
            key,
            registered: own.map(|own| own.key),
            address: own.map(|own| tunnel_address(own.index)),
            mtu,
            peers: peers.collect(),
        }
    }

    /// Returns the steps from an observed state to this plan. `previous` is the plan that was applied before, if known.
    pub fn steps(&self, found: &DeviceState, previous: Option<&Self>) -> Vec<DeviceStep> {
        // During a rotation the old key stays in use until the peers are sent the new one.
        let keeps_key = found.key.is_some_and(|key| key == self.key || Some(key) == self.registered);
        // A new key ends all sessions. Adding the peers again starts the handshakes at once.
        let is_kept = |key: &TunnelKey| keeps_key && self.peers.contains_key(key);
        let removed: Vec<TunnelKey> = found.peers.keys().copied().filter(|key| !is_kept(key)).collect();
        let mut steps = Vec::new();
        steps.extend((!removed.is_empty()).then_some(DeviceStep::RemovePeers(removed)));
        steps.extend((!keeps_key).then_some(DeviceStep::SetKey));
        steps.extend(self.link_steps(found));

        let (mut put, mut reset) = (Vec::new(), Vec::new());
        for (key, wanted) in &self.peers {
            let before = previous.and_then(|plan| plan.peers.get(key));
            let has_moved = before.is_some_and(|before| before.endpoint != wanted.endpoint);
            match found.peers.get(key).filter(|peer| keeps_key && peer.is_configured_as(wanted)) {
                None => put.push((*key, *wanted)),
                Some(peer) if peer.is_at(wanted.endpoint) => {}
                Some(peer) if has_moved || !peer.is_connected() => reset.push((*key, *wanted)),
                // It is behind NAT.
                Some(_) => {}
            }
        }
        steps.extend((!put.is_empty()).then_some(DeviceStep::PutPeers(put)));
        steps.extend((!reset.is_empty()).then_some(DeviceStep::ResetEndpoints(reset)));
        steps
    }

    /// Returns the nodes with a recent handshake.
    pub fn connected(&self, found: &DeviceState) -> BTreeSet<NodeId> {
        let is_connected = |key: &TunnelKey| found.peers.get(key).is_some_and(PeerState::is_connected);
        self.peers.iter().filter(|(key, _)| is_connected(key)).map(|(_, peer)| peer.node).collect()
    }

    fn link_steps(&self, found: &DeviceState) -> Vec<DeviceStep> {
        let own = self.address.map(host_net);
        let foreign = found.addresses.iter().copied().filter(|net| Some(*net) != own);
        let missing = self.address.filter(|address| !found.addresses.contains(&host_net(*address)));
        let mut steps = Vec::new();
        steps.extend((found.mtu != self.mtu).then_some(DeviceStep::SetMtu(self.mtu)));
        // Before the removals: the kernel drops a link's routes with its last address.
        steps.extend(missing.map(DeviceStep::AddAddress));
        steps.extend(foreign.map(DeviceStep::RemoveAddress));
        steps.extend((!found.is_up).then_some(DeviceStep::Raise));
        steps.extend((own.is_some() && !found.has_route).then_some(DeviceStep::AddRoute));
        steps
    }
}

impl PeerState {
    fn is_configured_as(&self, wanted: &PeerPlan) -> bool {
        self.allowed == [host_net(wanted.address)] && self.keepalive == KEEPALIVE
    }

    fn is_at(&self, endpoint: SocketAddr) -> bool {
        let canonical = |socket: SocketAddr| (socket.ip().to_canonical(), socket.port());
        self.endpoint.map(canonical) == Some(canonical(endpoint))
    }

    fn is_connected(&self) -> bool {
        self.last_handshake.is_some_and(|age| age < HANDSHAKE_AGE_MAX)
    }
}

impl DeviceStep {
    /// Describes the difference that it removes; `None` if that is part of normal operation.
    pub fn difference(&self) -> Option<String> {
        Some(match self {
            Self::RemovePeers(keys) => format!("the device has unexpected peers ({})", keys.len()),
            Self::SetKey => "the device has the wrong key".to_owned(),
            Self::SetMtu(mtu) => format!("the MTU of the device is not {mtu}"),
            Self::RemoveAddress(net) => format!("the address {net} of the device is unexpected"),
            Self::AddAddress(address) => format!("the address {address} of the device is missing"),
            Self::Raise => "the device is down".to_owned(),
            Self::AddRoute => "the route to the peers is missing".to_owned(),
            Self::PutPeers(peers) => {
                format!("peers of the device are missing or were modified ({})", peers.len())
            }
            Self::ResetEndpoints(_) => return None,
        })
    }
}

/// Returns the largest MTU of containers above a device with this MTU; `None` if it is below [`MTU_MIN`].
pub fn container_mtu(device_mtu: u32) -> Option<u16> {
    let left = device_mtu.checked_sub(VXLAN_OVERHEAD).filter(|left| *left >= MTU_MIN)?;
    Some(u16::try_from(left).unwrap_or(u16::MAX))
}

/// Returns the smallest link MTU that allows encryption at this data path address.
pub fn link_mtu_min(address: IpAddr) -> u32 {
    let overhead = MTU_MIN - wireguard_mtu(address, MTU_MIN);
    MTU_MIN + VXLAN_OVERHEAD + overhead
}

fn host_net(address: Ipv4Addr) -> IpNet {
    IpAddr::V4(address).into()
}

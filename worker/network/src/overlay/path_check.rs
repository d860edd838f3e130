//! Probes the data path on the leader's request, between nodes that need not share a network.
//!
//! With encryption, the WireGuard devices are there already. Without it, all nodes of the check create a VXLAN device with the
//! same VNI at about the same time, in a namespace that has no file and so cannot be left behind.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::IpAddr;
use std::time::Duration;

use proto::model::{NetworkId, NodeId, tunnel_address};
use thiserror::Error;
use tokio::time::{Instant, sleep, sleep_until};
use worker_core::overlay::names::TUNNEL;
use worker_core::overlay::probes::{Outcome, Segment, Sizes};
use worker_core::overlay::{Mac, Tunnel};

use crate::link_error::LinkError;
use crate::link_mtus::LinkMtus;
use crate::links::Links;
use crate::namespace::{Namespace, NamespaceError};
use crate::neighbours::Neighbour;
use crate::overlay::error::OverlayError;
use crate::overlay::overlays::Overlays;
use crate::overlay::probes::probe;
use crate::overlay::tunnel;
use crate::routes::Route;

/// How long a node probes, and keeps its VXLAN device for the others. It exceeds WireGuard's handshake retry of 5 s.
const CHECK_TIMEOUT: Duration = Duration::from_secs(6);
/// How long a node that has just joined may take to set up WireGuard.
const SETUP_TIMEOUT: Duration = Duration::from_secs(6);
const SETUP_POLL: Duration = Duration::from_millis(100);

/// One node's part in a check.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PathCheck {
    /// The VNI of the temporary devices; `None` if the cluster is encrypted.
    pub vni: Option<u32>,
    /// This node's position among all nodes of the check, from 1, and its data path address.
    pub own: (u32, IpAddr),
    /// The same for the nodes to probe.
    pub peers: BTreeMap<NodeId, (u32, IpAddr)>,
}

/// The reason why a node cannot take part in a check.
#[derive(Debug, Error)]
pub enum PathCheckError {
    /// The data path address is neither local nor routed.
    #[error("no interface has the data path address {0}, or a route to it")]
    NoLink(IpAddr),
    /// The device or a key is missing.
    #[error("WireGuard is not set up yet")]
    NoWireGuard,
    /// The socket failed.
    #[error("cannot send probes")]
    Socket(#[source] io::Error),
    /// The VXLAN device cannot be created.
    #[error(transparent)]
    Overlay(#[from] OverlayError),
    /// It cannot be configured.
    #[error(transparent)]
    Link(#[from] LinkError),
    /// Its namespace cannot be created.
    #[error(transparent)]
    Namespace(#[from] NamespaceError),
}

impl Overlays {
    /// Probes the peers of a check, for at most 12 s.
    pub async fn check_path(&self, check: &PathCheck) -> Result<BTreeMap<NodeId, Outcome>, PathCheckError> {
        match check.vni {
            Some(vni) => self.check_vxlan(vni, check).await,
            None => self.check_wireguard(check).await,
        }
    }

    async fn check_wireguard(&self, check: &PathCheck) -> Result<BTreeMap<NodeId, Outcome>, PathCheckError> {
        let (me, deadline) = (self.node()?, Instant::now() + SETUP_TIMEOUT);
        let peers: BTreeSet<NodeId> = check.peers.keys().copied().collect();
        loop {
            let is_last = Instant::now() >= deadline;
            let mut result = Err(PathCheckError::NoWireGuard);
            if let Some((namespace, mut segment)) = self.underlay_segment(me, check.own.1).await {
                segment.targets.retain(|node, _| peers.contains(node));
                if is_last || segment.targets.len() == peers.len() {
                    // Fails at once while the device has no address.
                    result = probe(namespace, segment, CHECK_TIMEOUT).await.map_err(PathCheckError::Socket);
                }
            }
            if is_last || result.is_ok() {
                // A peer without a key is as unreachable as one behind a firewall.
                let outcomes = result?;
                return Ok(peers
                    .iter()
                    .map(|node| (*node, *outcomes.get(node).unwrap_or(&Outcome::Silent)))
                    .collect());
            }
            sleep(SETUP_POLL).await;
        }
    }

    async fn check_vxlan(
        &self,
        vni: u32,
        check: &PathCheck,
    ) -> Result<BTreeMap<NodeId, Outcome>, PathCheckError> {
        let (host, transport, (index, address)) = (&self.ground().host.links, self.transport(), check.own);
        let link = LinkMtus::read(host).await?.link(address).await.ok_or(PathCheckError::NoLink(address))?;
        let sizes = Sizes::of_overlay(&transport, address, link.mtu);
        let (local, mac) = (Some(link.nat_source.unwrap_or(address)), Mac::of_router(index));
        let namespace = Namespace::temporary().await?;
        let device = Tunnel { vni, local, port: transport.port, mac, mtu: sizes.full };
        tunnel::add(NetworkId::from_bits(0), host, &namespace, &device).await?;

        let links = Links::of(&namespace).await?;
        let (device, source) = (links.expect(TUNNEL).await?, tunnel_address(index));
        links.put_address(&device, source.into(), 32).await?;
        links.set_up(&device).await?;
        let mut targets = BTreeMap::new();
        for (node, &(index, address)) in &check.peers {
            let (mac, target) = (Mac::of_router(index), tunnel_address(index));
            links.put_forwarding(&device, Neighbour { address, mac }).await?;
            links.put_neighbour(&device, Neighbour { address: target.into(), mac }).await?;
            links.put_route(Route::to_neighbour(target.into(), &device)).await?;
            targets.insert(*node, target);
        }
        let end = Instant::now() + CHECK_TIMEOUT;
        // The peers may still be probing when this node is done. The netlink socket keeps the namespace alive.
        tokio::spawn(async move {
            sleep_until(end).await;
            // The device also goes with its namespace, but later.
            let _ = links.delete(TUNNEL).await;
        });
        probe(namespace, Segment { source, targets, sizes }, CHECK_TIMEOUT)
            .await
            .map_err(PathCheckError::Socket)
    }
}

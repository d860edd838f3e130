//! Data path probes: which peers to probe, the packets, and when a peer counts as unreachable.
//!
//! A probe is an ICMP echo between the routers of two sandboxes of one network. It takes the same path as container traffic,
//! and the peer's kernel replies, whatever the version or state of its daemon.

use proto::model::{NetworkPeer, NetworkTable, NodeId};
use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;

/// The consecutive failures after which a peer is unreachable.
const FAILURES_MIN: usize = 4;
/// The most peers in a round that replied to their last probe, or have had none.
const HEALTHY_MAX: usize = 8;
/// The most peers in a round that failed their last probe.
const SUSPECTS_MAX: usize = 56;

const ECHO_REQUEST: u8 = 8;
const ECHO_REPLY: u8 = 0;

/// The probes of one round in one network.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Batch {
    /// This node's router.
    pub source: Ipv4Addr,
    /// The peers, by their routers.
    pub targets: BTreeMap<Ipv4Addr, NodeId>,
}

/// The probe results of a node's peers.
#[derive(Debug, Default)]
pub struct Reachability {
    round: u64,
    peers: BTreeMap<NodeId, Peer>,
}

#[derive(Debug, Default)]
struct Peer {
    probed_in: u64,
    failures: usize,
}

impl Reachability {
    /// Starts a round, and returns its probes by index into `tables`.
    pub fn plan(&mut self, me: NodeId, tables: &[NetworkTable]) -> BTreeMap<usize, Batch> {
        let mut peers = BTreeSet::new();
        for table in tables {
            let Some(own) = table.peers.get(&me) else { continue };
            peers.extend(
                table.peers.values().filter(|peer| has_tunnel(table, own, peer)).map(|peer| peer.node),
            );
        }
        let mut batches = BTreeMap::new();
        for node in self.select(me, &peers) {
            let path = |(index, table): (usize, &NetworkTable)| {
                let (own, peer) = (table.peers.get(&me)?, table.peers.get(&node)?);
                let routers = [own, peer].map(|it| table.info.ipv4_address(it.lease.number));
                has_tunnel(table, own, peer).then_some((index, routers))
            };
            let paths: Vec<_> = tables.iter().enumerate().filter_map(path).collect();
            // Each retry uses another network, because the peer may have failed to set up one of them.
            let (index, [source, target]) = paths[self.peers[&node].failures % paths.len()];
            let batch = batches.entry(index).or_insert(Batch { source, targets: BTreeMap::new() });
            batch.targets.insert(target, node);
        }
        batches
    }

    /// Records the result of a probe.
    pub fn record(&mut self, node: NodeId, has_replied: bool) {
        if let Some(peer) = self.peers.get_mut(&node) {
            peer.failures = if has_replied { 0 } else { peer.failures + 1 };
        }
    }

    /// Returns the peers of this round that have failed several consecutive probes.
    pub fn unreachable(&self) -> Vec<NodeId> {
        let failed =
            self.peers.iter().filter(|(_, it)| it.probed_in == self.round && it.failures >= FAILURES_MIN);
        failed.map(|(node, _)| *node).collect()
    }

    /// Selects the least recently probed peers. Each node starts after its own ID, which spreads the probes over the cluster.
    fn select(&mut self, me: NodeId, peers: &BTreeSet<NodeId>) -> Vec<NodeId> {
        self.round += 1;
        self.peers.retain(|node, _| peers.contains(node));
        for node in peers {
            self.peers.entry(*node).or_default();
        }
        let mut queue: Vec<_> = self.peers.iter_mut().collect();
        queue.sort_by_key(|(node, peer)| (peer.probed_in, **node < me));
        let (suspects, healthy): (Vec<_>, Vec<_>) =
            queue.into_iter().partition(|(_, peer)| peer.failures > 0);
        let mut selected = Vec::new();
        for (node, peer) in
            suspects.into_iter().take(SUSPECTS_MAX).chain(healthy.into_iter().take(HEALTHY_MAX))
        {
            peer.probed_in = self.round;
            selected.push(*node);
        }
        selected
    }
}

fn has_tunnel(table: &NetworkTable, own: &NetworkPeer, peer: &NetworkPeer) -> bool {
    table.info.kind.has_routers()
        && own.node != peer.node
        && own.data_path.is_ipv4() == peer.data_path.is_ipv4()
}

/// Returns an ICMP echo request (RFC 792). Padding it with zeros does not change its checksum.
pub fn echo_request() -> [u8; 8] {
    // With an identifier of 0, the reply would be all zeros, for which Linux computes an invalid checksum.
    [ECHO_REQUEST, 0, !ECHO_REQUEST, !1, 0, 1, 0, 0]
}

/// Returns the sender of an IPv4 packet with ICMP, if it is an echo reply.
pub fn echo_reply_source(packet: &[u8]) -> Option<Ipv4Addr> {
    let header_bytes = usize::from(*packet.first()? & 0x0f) * 4;
    let source: [u8; 4] = packet.get(12..16)?.try_into().ok()?;
    (*packet.get(header_bytes)? == ECHO_REPLY).then_some(Ipv4Addr::from(source))
}

#[cfg(test)]
mod tests {
    use super::*;

    const ME: NodeId = NodeId::from_bits(0);

    #[test]
    fn a_peer_is_unreachable_after_four_failures_until_it_replies_or_leaves() {
        let (mut reachability, peer) = (Reachability::default(), NodeId::from_bits(1));
        let counts = [false, false, false, false, true, false, false, false, false].map(|has_replied| {
            assert_eq!(reachability.select(ME, &[peer].into()), [peer]);
            reachability.record(peer, has_replied);
            reachability.unreachable().len()
        });
        assert_eq!(counts, [0, 0, 0, 1, 0, 0, 0, 0, 1]);
        assert!(reachability.plan(ME, &[]).is_empty() && reachability.unreachable().is_empty());
    }

    #[test]
    fn a_large_cluster_is_probed_in_turns_and_a_suspect_in_every_round() {
        let peers: BTreeSet<_> = (1..=80).map(NodeId::from_bits).collect();
        let (mut reachability, mut probed) = (Reachability::default(), BTreeSet::new());
        let blocked = *peers.first().unwrap();
        for _ in 0..10 {
            let selected = reachability.select(ME, &peers);
            assert!(selected.len() <= HEALTHY_MAX + 1 && selected.contains(&blocked));
            selected.iter().for_each(|node| reachability.record(*node, *node != blocked));
            probed.extend(selected);
        }
        assert_eq!((probed, reachability.unreachable()), (peers, vec![blocked]));
    }

    #[test]
    fn only_an_echo_reply_counts() {
        let mut packet = vec![0x45, 0, 0, 28, 0, 0, 0, 0, 64, 1, 0, 0, 10, 0, 1, 3, 10, 0, 1, 2];
        packet.extend(echo_request());
        assert_eq!(echo_reply_source(&packet), None);
        packet[20] = ECHO_REPLY;
        assert_eq!(echo_reply_source(&packet), Some(Ipv4Addr::new(10, 0, 1, 3)));
        assert!((0..=20).all(|length| echo_reply_source(&packet[..length]).is_none()));
    }
}

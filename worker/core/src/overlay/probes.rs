//! Data path probes: which peers to probe, the packets, and when a peer counts as unreachable or its path as too small.
//!
//! A probe is an ICMP echo between the routers of two sandboxes of one network, or between two WireGuard devices. It takes the
//! same path as container traffic, and the peer's kernel replies, whatever the version or state of its daemon.

use super::transport::{Transport, VXLAN_OVERHEAD};
use proto::model::{NetworkTable, NodeId};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};

/// The consecutive rounds without a reply after which a peer is unreachable.
const FAILURES_MIN: usize = 4;
/// The consecutive rounds in which only small packets pass after which a path is too small.
const LIMITED_MIN: usize = 3;
/// The most peers in a round that passed their last probe, or have had none.
const HEALTHY_MAX: usize = 8;
/// The most peers in a round that failed their last probe.
const SUSPECTS_MAX: usize = 56;
/// The path MTUs that are tried when full-size packets are lost, in bytes: those of common clouds, tunnels and VPNs.
const COMMON_MTUS: [u32; 12] = [8896, 8500, 1500, 1492, 1480, 1460, 1450, 1440, 1420, 1410, 1390, 1330];

const ECHO_REQUEST: u8 = 8;
const ECHO_REPLY: u8 = 0;
const IP_HEADER_BYTES: u32 = 20;
/// The size of an echo without a payload, with its IP header.
const SMALL_BYTES: u32 = IP_HEADER_BYTES + 8;

/// The sizes of the probes in a segment, in bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Sizes {
    /// The largest packet that must pass.
    pub full: u32,
    /// The headers that the tunnels add to a probe.
    pub overhead: u32,
}

/// The result of probing one peer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Outcome {
    /// No packet passed.
    Silent,
    /// Full-size packets are lost. Has the largest common path MTU that passed, in bytes; 0 if none did.
    Limited(u32),
    /// Full-size packets passed.
    Passed,
}

/// A namespace from which peers can be probed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Segment {
    /// This node's address in it.
    pub source: Ipv4Addr,
    /// The peers' addresses.
    pub targets: BTreeMap<NodeId, Ipv4Addr>,
    /// The sizes of the probes.
    pub sizes: Sizes,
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
    limited_rounds: usize,
    path_mtu: u32,
}

impl Sizes {
    /// Returns the sizes inside VXLAN on a node with this data path address and link MTU.
    pub fn of_overlay(transport: &Transport, address: IpAddr, link_mtu: u32) -> Self {
        Self { full: transport.mtu(address, link_mtu), overhead: transport.overhead(address) }
    }

    /// Returns the sizes of probes that are as large on the wire, but have no VXLAN header.
    pub fn without_vxlan(self) -> Self {
        Self { full: self.full + VXLAN_OVERHEAD, overhead: self.overhead - VXLAN_OVERHEAD }
    }

    /// Returns the sizes to send to a peer whose largest reply so far had `largest` bytes; 0 without one.
    pub fn next(self, largest: u32) -> Vec<u32> {
        if largest == 0 {
            return vec![SMALL_BYTES, self.full];
        }
        let common = COMMON_MTUS.iter().map(|mtu| mtu - self.overhead).filter(|size| *size < self.full);
        common.chain([self.full]).filter(|size| *size > largest).collect()
    }

    /// Returns the outcome for a peer whose largest reply had `largest` bytes; 0 without one.
    pub fn outcome(self, largest: u32) -> Outcome {
        match largest {
            0 => Outcome::Silent,
            _ if largest >= self.full => Outcome::Passed,
            1..=SMALL_BYTES => Outcome::Limited(0),
            _ => Outcome::Limited(largest + self.overhead),
        }
    }
}

impl Segment {
    /// Returns the segment of a network's sandbox; `None` if the network has no tunnel on this node.
    pub fn of_network(
        me: NodeId,
        table: &NetworkTable,
        transport: &Transport,
        link_mtu: u32,
    ) -> Option<Self> {
        let own = table.peers.get(&me).filter(|_| table.info.kind.has_routers())?;
        let peers = table.peers.values();
        let peers =
            peers.filter(|peer| peer.node != me && peer.data_path.is_ipv4() == own.data_path.is_ipv4());
        let mut sizes = Sizes::of_overlay(transport, own.data_path, link_mtu);
        sizes.full = sizes.full.min(table.info.mtu.map_or(u32::MAX, u32::from));
        Some(Self {
            source: table.info.ipv4_address(own.lease.number),
            targets: peers.map(|peer| (peer.node, table.info.ipv4_address(peer.lease.number))).collect(),
            sizes,
        })
    }

    /// Returns the segment between the WireGuard devices; `None` unless this node encrypts.
    pub fn of_underlay(me: NodeId, transport: &Transport, address: IpAddr, link_mtu: u32) -> Option<Self> {
        let mut targets = transport.tunnel_addresses()?.clone();
        let source = targets.remove(&me)?;
        Some(Self { source, targets, sizes: Sizes::of_overlay(transport, address, link_mtu).without_vxlan() })
    }
}

impl Reachability {
    /// Starts a round, and reduces each segment to the peers that are probed in it. The underlay is used only for peers that
    /// share no network with this node.
    pub fn plan(&mut self, me: NodeId, networks: &mut [Segment], underlay: Option<&mut Segment>) {
        let all = networks.iter().chain(underlay.as_deref()).flat_map(|segment| segment.targets.keys());
        let mut chosen = BTreeMap::new();
        for node in self.select(me, &all.copied().collect()) {
            let mut shared: Vec<_> =
                (0..networks.len()).filter(|index| networks[*index].targets.contains_key(&node)).collect();
            shared.sort_by_key(|index| Reverse(networks[*index].sizes.full));
            // Each retry uses another network, because the peer may have failed to set up one of them.
            chosen.insert(node, self.peers[&node].failures.checked_rem(shared.len()).map(|nth| shared[nth]));
        }
        let networks = networks.iter_mut().enumerate().map(|(index, segment)| (Some(index), segment));
        for (index, segment) in networks.chain(underlay.map(|segment| (None, segment))) {
            segment.targets.retain(|node, _| chosen.get(node) == Some(&index));
        }
    }

    /// Records the result of a probe.
    pub fn record(&mut self, node: NodeId, outcome: Outcome) {
        let Some(peer) = self.peers.get_mut(&node) else { return };
        (peer.failures, peer.limited_rounds, peer.path_mtu) = match outcome {
            Outcome::Silent => (peer.failures + 1, 0, 0),
            // The largest of several rounds, because packets are also lost for other reasons.
            Outcome::Limited(mtu) => (0, peer.limited_rounds + 1, mtu.max(peer.path_mtu)),
            Outcome::Passed => (0, 0, 0),
        };
    }

    /// Returns the peers of this round that have had the same fault in several consecutive rounds.
    pub fn faults(&self) -> BTreeMap<NodeId, Outcome> {
        let probed = self.peers.iter().filter(|(_, peer)| peer.probed_in == self.round);
        let fault = |peer: &Peer| match peer {
            Peer { failures: FAILURES_MIN.., .. } => Some(Outcome::Silent),
            Peer { limited_rounds: LIMITED_MIN.., path_mtu, .. } => Some(Outcome::Limited(*path_mtu)),
            _ => None,
        };
        probed.filter_map(|(node, peer)| Some((*node, fault(peer)?))).collect()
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
            queue.into_iter().partition(|(_, peer)| peer.failures + peer.limited_rounds > 0);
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

/// Returns an ICMP echo request (RFC 792) that has `size` bytes with its IP header.
pub fn echo_request(size: u32) -> Vec<u8> {
    // With an identifier of 0, the reply would be all zeros, for which Linux computes an invalid checksum.
    let mut request = vec![ECHO_REQUEST, 0, !ECHO_REQUEST, !1, 0, 1, 0, 0];
    // Zeros do not change the checksum.
    request.resize((size.max(SMALL_BYTES) - IP_HEADER_BYTES) as usize, 0);
    request
}

/// Returns the sender and the total size of an IPv4 packet with ICMP, if it is an echo reply. It may be truncated.
pub fn echo_reply(packet: &[u8]) -> Option<(Ipv4Addr, u32)> {
    let header_bytes = usize::from(*packet.first()? & 0x0f) * 4;
    let source: [u8; 4] = packet.get(12..16)?.try_into().ok()?;
    let size = u16::from_be_bytes([packet[2], packet[3]]);
    (*packet.get(header_bytes)? == ECHO_REPLY).then_some((Ipv4Addr::from(source), size.into()))
}

#[cfg(test)]
mod tests {
    use super::*;

    const ME: NodeId = NodeId::from_bits(0);
    const PEER: NodeId = NodeId::from_bits(1);

    fn faults<const N: usize>(outcomes: [Outcome; N]) -> [Option<Outcome>; N] {
        let mut reachability = Reachability::default();
        let faults = outcomes.map(|outcome| {
            assert_eq!(reachability.select(ME, &[PEER].into()), [PEER]);
            reachability.record(PEER, outcome);
            reachability.faults().get(&PEER).copied()
        });
        reachability.plan(ME, &mut [], None);
        assert!(reachability.faults().is_empty(), "a peer that has left is still reported");
        faults
    }

    fn segment(full: u32, peers: &[u128]) -> Segment {
        let targets = peers.iter().map(|bits| (NodeId::from_bits(*bits), Ipv4Addr::LOCALHOST)).collect();
        Segment { source: Ipv4Addr::LOCALHOST, targets, sizes: Sizes { full, overhead: 50 } }
    }

    #[test]
    fn a_peer_is_unreachable_after_four_failures_until_it_replies_or_leaves() {
        use Outcome::{Passed, Silent};
        let found = faults([Silent, Silent, Silent, Silent, Passed, Silent, Silent, Silent, Silent]);
        assert_eq!(found, [None, None, None, Some(Silent), None, None, None, None, Some(Silent)]);
    }

    #[test]
    fn a_path_is_too_small_after_three_rounds_and_has_the_largest_mtu_that_passed() {
        use Outcome::{Limited, Passed};
        let found = faults([Limited(1500), Passed, Limited(1450), Limited(1460), Limited(0)]);
        assert_eq!(found, [None, None, None, None, Some(Limited(1460))]);
    }

    #[test]
    fn the_probes_find_the_largest_common_mtu_of_a_path() {
        let sizes = Sizes { full: 8951, overhead: 50 };
        let outcomes = [0, 1280, 1470, 1500, 9001].map(|path_mtu| {
            let round = |largest| {
                sizes.next(largest).into_iter().filter(|it| it + 50 <= path_mtu).fold(largest, u32::max)
            };
            sizes.outcome(round(round(0)))
        });
        let [none, google, ethernet] = [0, 1460, 1500].map(Outcome::Limited);
        assert_eq!(outcomes, [Outcome::Silent, none, google, ethernet, Outcome::Passed]);
    }

    #[test]
    fn a_peer_is_probed_in_its_largest_network_and_else_in_the_underlay() {
        let (mut networks, mut underlay) =
            ([segment(1280, &[1, 2]), segment(1450, &[1])], segment(1500, &[1, 2, 3]));
        Reachability::default().plan(ME, &mut networks, Some(&mut underlay));
        assert_eq!((networks, underlay), ([segment(1280, &[2]), segment(1450, &[1])], segment(1500, &[3])));
    }

    #[test]
    fn a_large_cluster_is_probed_in_turns_and_a_suspect_in_every_round() {
        let peers: BTreeSet<_> = (1..=80).map(NodeId::from_bits).collect();
        let (mut reachability, mut probed) = (Reachability::default(), BTreeSet::new());
        for _ in 0..10 {
            let selected = reachability.select(ME, &peers);
            assert!(selected.len() <= HEALTHY_MAX + 1 && selected.contains(&PEER));
            for &node in &selected {
                reachability.record(node, if node == PEER { Outcome::Silent } else { Outcome::Passed });
            }
            probed.extend(selected);
        }
        assert_eq!((probed, reachability.faults()), (peers, [(PEER, Outcome::Silent)].into()));
    }

    #[test]
    fn only_an_echo_reply_counts() {
        let mut packet = vec![0x45, 0, 5, 170, 0, 0, 0, 0, 64, 1, 0, 0, 10, 0, 1, 3, 10, 0, 1, 2];
        packet.extend(echo_request(1450));
        assert_eq!((packet.len(), echo_reply(&packet)), (1450, None));
        packet[20] = ECHO_REPLY;
        assert_eq!(echo_reply(&packet[..128]), Some((Ipv4Addr::new(10, 0, 1, 3), 1450)));
        assert!((0..=20).all(|length| echo_reply(&packet[..length]).is_none()));
    }
}

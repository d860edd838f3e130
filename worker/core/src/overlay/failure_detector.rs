//! Detects unreachable peers from the replies to small data path probes, without a manager.
//!
//! A peer is probed in each round, and then at every retry until it replies. Silence is counted in retries, not read from the
//! clock, so a stall of this node is no evidence against a peer. Any reply ends it, so a long round trip only delays the verdict.

use super::failover::{PeerFault, PeerFaults, nodes_with_alternatives};
use crate::tables::Tables;
use proto::model::{NetworkId, NodeId};
use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::time::Duration;

/// The interval between rounds.
pub const ROUND_INTERVAL: Duration = Duration::from_secs(1);
/// The interval between the probes to a peer that has not replied.
pub const RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// The silence after which a peer is suspect: at least eight lost probes.
const SUSPECT_AFTER: Duration = Duration::from_millis(1_650);
/// The silence after which retries end, and a peer is unreachable with the default heartbeat period.
const UNREACHABLE_AFTER: Duration = Duration::from_secs(3);
/// How long connections are kept after a change of the data path. Nodes apply it at different times, and WireGuard retries a
/// handshake only after 5 s.
const DATA_PATH_GRACE: Duration = Duration::from_secs(15);
/// The most probes that a node sends in a round to reachable peers, and to unreachable ones. It receives about as many.
const ROUND_SIZE: usize = 64;

/// A peer's router in a network.
pub type Target = (NetworkId, Ipv4Addr);

/// The reachability of the peers that have backends which others can replace.
#[derive(Debug)]
pub struct FailureDetector {
    me: NodeId,
    sources: BTreeMap<NetworkId, Ipv4Addr>,
    peers: BTreeMap<NodeId, Peer>,
    nodes: BTreeMap<Target, NodeId>,
    round: usize,
    /// The number of rounds in which each reachable peer is probed once.
    cycle: usize,
    grace_until: Duration,
    /// The time from a peer's timeout until it is unreachable.
    reset_delay: Duration,
}

#[derive(Debug, Default)]
struct Peer {
    targets: Vec<Target>,
    probes: usize,
    replied_at: Option<Duration>,
    retried_at: Duration,
    /// `None` while no probe is outstanding.
    silence: Option<Duration>,
    fault: Option<PeerFault>,
}

impl FailureDetector {
    /// Returns a detector without peers.
    pub fn new(me: NodeId) -> Self {
        Self {
            me,
            sources: BTreeMap::new(),
            peers: BTreeMap::new(),
            nodes: BTreeMap::new(),
            round: 0,
            cycle: 1,
            grace_until: Duration::ZERO,
            reset_delay: Duration::ZERO,
        }
    }

    /// Selects the peers from the managers' tables. Those that remain keep their state.
    pub fn watch(&mut self, tables: &Tables) {
        self.sources.clear();
        self.nodes.clear();
        self.peers.values_mut().for_each(|peer| peer.targets.clear());
        let mut members_max = 1;
        for (network, table) in tables.iter().filter(|(_, table)| table.info.kind.has_routers()) {
            let router = |node| Some(table.info.ipv4_address(table.peers.get(&node)?.lease.number));
            let Some(source) = router(self.me) else { continue };
            let nodes: BTreeSet<_> = table.services.values().flat_map(nodes_with_alternatives).collect();
            for node in nodes.into_iter().filter(|node| *node != self.me) {
                let Some(address) = router(node) else { continue };
                self.peers.entry(node).or_default().targets.push((network, address));
                self.nodes.insert((network, address), node);
                self.sources.insert(network, source);
                members_max = members_max.max(table.peers.size());
            }
        }
        self.peers.retain(|_, peer| !peer.targets.is_empty());
        // All members of a network probe the same backends, so their number limits the rate too.
        self.cycle = members_max.max(self.peers.len()).div_ceil(ROUND_SIZE);
    }

    /// Returns this node's address in each network that it probes in.
    pub fn sources(&self) -> &BTreeMap<NetworkId, Ipv4Addr> {
        &self.sources
    }

    /// Resets connections no sooner than managers would mark a node down: after three heartbeat periods.
    pub fn set_heartbeat_period(&mut self, period: Duration) {
        self.reset_delay = period.saturating_mul(3).saturating_sub(UNREACHABLE_AFTER);
    }

    /// Keeps silent peers at [`PeerFault::Suspect`] for a while, so that a change of encryption or keys resets no connection.
    pub fn note_data_path_change(&mut self, now: Duration) {
        self.grace_until = now + DATA_PATH_GRACE;
    }

    /// Starts a round, and returns the probes to send.
    pub fn round(&mut self, now: Duration) -> Vec<Target> {
        self.round += 1;
        // The ID spreads the probes of different nodes over the cycle.
        let turn = self.round + usize::from(self.me.bits() as u16);
        let (mut probes, mut failed) = (Vec::new(), Vec::new());
        for (index, peer) in self.peers.values_mut().enumerate() {
            if peer.has_timed_out() {
                failed.push(peer);
            } else if peer.silence.is_none() && (index + turn).is_multiple_of(self.cycle) {
                // A reply from the previous round shows the round trip: the later it came, the more retries the peer gets.
                let since = peer.replied_at.filter(|_| self.cycle == 1).unwrap_or(now);
                peer.silence = Some(now.saturating_sub(since).min(ROUND_INTERVAL - RETRY_INTERVAL));
                probes.push(peer.next_probe());
            }
        }
        let cycle = failed.len().div_ceil(ROUND_SIZE).max(1);
        probes.extend(failed.into_iter().skip(turn % cycle).step_by(cycle).map(Peer::next_probe));
        probes
    }

    /// Records a reply.
    pub fn reply(&mut self, from: Target, now: Duration) {
        if let Some(peer) = self.nodes.get(&from).and_then(|node| self.peers.get_mut(node)) {
            (peer.replied_at, peer.silence, peer.fault) = (Some(now), None, None);
        }
    }

    /// Counts the outstanding probes as lost, and returns their retries. It is due [`RETRY_INTERVAL`] after probes were sent.
    pub fn retry(&mut self, now: Duration) -> Vec<Target> {
        let mut probes = Vec::new();
        for peer in self.peers.values_mut() {
            let Some(silence) = peer.silence.map(|silence| silence + RETRY_INTERVAL) else { continue };
            peer.silence = Some(silence);
            if peer.has_timed_out()
                && now >= self.grace_until.max(peer.retried_at.saturating_add(self.reset_delay))
            {
                peer.fault = Some(PeerFault::Unreachable);
            } else if silence >= SUSPECT_AFTER {
                peer.fault.get_or_insert(PeerFault::Suspect);
            }
            if !peer.has_timed_out() {
                peer.retried_at = now;
                probes.push(peer.next_probe());
            }
        }
        probes
    }

    /// Returns the peers that do not reply.
    pub fn faults(&self) -> PeerFaults {
        self.peers.iter().filter_map(|(node, peer)| Some((*node, peer.fault?))).collect()
    }
}

impl Peer {
    fn has_timed_out(&self) -> bool {
        self.silence.is_some_and(|silence| silence >= UNREACHABLE_AFTER)
    }

    /// Uses the networks in turn, because the peer may not have set up one of them yet.
    fn next_probe(&mut self) -> Target {
        self.probes += 1;
        self.targets[self.probes % self.targets.len()]
    }
}

#[cfg(test)]
#[path = "failure_detector_tests.rs"]
mod tests;

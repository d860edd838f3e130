//! The failure detector on a simulated path.

use super::*;
use crate::overlay::sample::{info, node, peer, service, table, task};
use proptest::{prelude::*, test_runner::RngSeed};
use proto::model::{NetworkEndpoint, NetworkTable};
use std::hash::{DefaultHasher, Hash, Hasher};

/// Drives a detector as the daemon does, in steps of one retry.
struct Run {
    detector: FailureDetector,
    now: Duration,
    replies: Vec<(Duration, Target)>,
    is_retry_due: bool,
    sent: usize,
}

impl Run {
    fn new(table: NetworkTable) -> Self {
        let mut detector = FailureDetector::new(node(1));
        detector.watch(&[table].into_iter().collect());
        Self { detector, now: Duration::ZERO, replies: Vec::new(), is_retry_due: false, sent: 0 }
    }

    /// Returns the worst fault during this time. `path` maps a probe's number to its round trip in milliseconds.
    fn run(&mut self, millis: u64, path: impl Fn(usize) -> Option<u64>) -> Option<PeerFault> {
        let mut worst = None;
        for _ in 0..millis / 100 {
            self.now += RETRY_INTERVAL;
            let (now, is_round) = (self.now, self.now.subsec_millis() == 0);
            if is_round || self.is_retry_due {
                for (_, from) in self.replies.extract_if(.., |(at, _)| *at <= now) {
                    self.detector.reply(from, now);
                }
                let mut probes = if self.is_retry_due { self.detector.retry(now) } else { Vec::new() };
                probes.extend(is_round.then(|| self.detector.round(now)).into_iter().flatten());
                self.is_retry_due = !probes.is_empty();
                for target in probes {
                    self.sent += 1;
                    self.replies
                        .extend(path(self.sent).map(|rtt| (now + Duration::from_millis(rtt), target)));
                }
            }
            worst = worst.max(self.detector.faults().into_values().max());
        }
        worst
    }
}

fn lan(_: usize) -> Option<u64> {
    Some(1)
}

fn cut(_: usize) -> Option<u64> {
    None
}

/// A network of this many other nodes, of which the first `backends` run a task of one service.
fn large(nodes: u32, backends: u32) -> NetworkTable {
    let mut table = NetworkTable::new(info(false));
    let mut web = service(1, 200, &[(17, 1, true)]);
    table.peers.insert_mut(node(1), peer(1, &[], &[]));
    for number in 1000..1000 + nodes {
        let mut other = peer(2, &[], &[]);
        (other.node, other.lease.number) = (NodeId::from_bits(number.into()), number);
        if number < 1000 + backends {
            let endpoint = NetworkEndpoint { node: other.node, ..web.endpoints[&task(17)].clone() };
            web.endpoints.insert(task(number), endpoint);
        }
        table.peers.insert_mut(other.node, other);
    }
    table.services.insert_mut(web.id, web);
    table
}

#[test]
fn a_dead_peer_is_suspect_within_two_seconds_then_unreachable_and_returns_with_its_first_reply() {
    for phase in (0..1000).step_by(100) {
        let mut run = Run::new(table(false));
        assert_eq!(run.run(5000 + phase, lan), None);
        assert_eq!(run.run(1800, cut), Some(PeerFault::Suspect), "at {phase} ms");
        run.run(1400, cut);
        assert_eq!(run.detector.faults(), [(node(2), PeerFault::Unreachable)].into());
        run.run(1100, lan);
        assert_eq!(run.detector.faults(), PeerFaults::new());
    }
}

#[test]
fn a_stall_of_this_node_is_no_evidence_against_a_peer() {
    let mut run = Run::new(table(false));
    run.run(4900, lan);
    run.now += Duration::from_secs(60);
    assert_eq!(run.run(300, cut), None);
    run.now += Duration::from_secs(60);
    assert_eq!(run.run(300, cut), None);
}

#[test]
fn a_change_of_the_data_path_postpones_the_reset_of_connections() {
    let mut run = Run::new(table(false));
    run.detector.note_data_path_change(run.now);
    assert_eq!(run.run(14_000, cut), Some(PeerFault::Suspect));
    assert_eq!(run.run(2000, cut), Some(PeerFault::Unreachable));
}

#[test]
fn a_longer_heartbeat_period_keeps_connections_for_longer() {
    let mut run = Run::new(table(false));
    run.detector.set_heartbeat_period(Duration::from_secs(5));
    run.run(5000, lan);
    assert_eq!(run.run(14_000, cut), Some(PeerFault::Suspect));
    assert_eq!(run.run(2000, cut), Some(PeerFault::Unreachable));
}

#[test]
fn a_fault_outlasts_new_tables_until_the_peer_has_no_backend_that_others_can_replace() {
    let (mut table, mut run) = (table(false), Run::new(table(false)));
    run.run(5000, cut);
    run.detector.watch(&[table.clone()].into_iter().collect());
    assert_eq!(run.detector.faults().len(), 1);
    table.change_services(|service| service.endpoints.retain(|_, endpoint| endpoint.node == node(2)));
    run.detector.watch(&[table].into_iter().collect());
    assert_eq!((run.detector.faults().len(), run.detector.round(run.now).len()), (0, 0));
}

#[test]
fn among_ten_thousand_nodes_the_probes_are_bounded_and_cover_every_peer() {
    let mut run = Run::new(large(10_000, 10_000));
    run.run(10_000, lan);
    assert!(run.sent <= 10 * ROUND_SIZE, "{}", run.sent);
    for _ in 0..10 {
        run.sent = 0;
        run.run(1000, cut);
        assert!(run.sent <= 32 * ROUND_SIZE, "{}", run.sent);
    }
    let mut detector = Run::new(large(10_000, 10_000)).detector;
    let probed: BTreeSet<_> = (0..157).flat_map(|_| detector.round(Duration::ZERO)).collect();
    assert_eq!(probed.len(), 10_000);
}

#[test]
fn a_backend_that_ten_thousand_nodes_use_is_probed_rarely_by_each() {
    let mut run = Run::new(large(10_000, 1));
    run.run(157_000, lan);
    assert_eq!(run.sent, 1);
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 12, rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn packet_loss_and_a_long_round_trip_remove_no_peer(seed: u64, rtt in prop::sample::select(vec![1, 250, 501])) {
        let mut run = Run::new(table(false));
        run.run(5000, lan);
        // 2% in each direction, for an hour.
        let lossy = |probe: usize| {
            let mut hasher = DefaultHasher::new();
            (seed, probe).hash(&mut hasher);
            (hasher.finish() % 100 >= 4).then_some(rtt)
        };
        prop_assert_eq!(run.run(3_600_000, lossy), None);
    }
}

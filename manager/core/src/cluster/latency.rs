//! Round-trip times to other managers, by which Raft's timeouts are extended.

use std::{collections::VecDeque, time::Duration};

/// The longest round trip for which timeouts are extended. Beyond it, heartbeats and RPC deadlines fail too.
pub const ROUND_TRIP_MAX: Duration = Duration::from_secs(1);
/// The longest round trip that is tested.
const ROUND_TRIP_SUPPORTED: Duration = Duration::from_millis(500);
/// The base timeouts already allow for a round trip up to this long.
const ROUND_TRIP_INCLUDED: Duration = Duration::from_millis(100);
const SAMPLES_MAX: usize = 4;

/// The durations of the last RPCs to one manager.
#[derive(Debug, Clone, Default)]
pub struct RoundTrips(VecDeque<Duration>);

impl RoundTrips {
    /// Records the duration of an RPC.
    pub fn record(&mut self, duration: Duration) {
        self.0.truncate(SAMPLES_MAX - 1);
        self.0.push_front(duration);
    }

    /// Returns the shortest one, because handshakes, disks and large messages only add time.
    pub fn estimate(&self) -> Duration {
        self.0.iter().copied().min().unwrap_or_default()
    }
}

/// Returns the time to add to a timeout for each round trip that it covers. It is zero on a LAN.
pub fn allowance(round_trip: Duration) -> Duration {
    if round_trip <= ROUND_TRIP_INCLUDED { Duration::ZERO } else { round_trip.min(ROUND_TRIP_MAX) }
}

/// Explains why the cluster has no leader. Each voter has its address and, if it responds, its round-trip time.
pub fn no_leader_message(voters: &[(String, Option<Duration>)]) -> String {
    let quorum = voters.len() / 2 + 1;
    let responding: Vec<_> = voters.iter().filter_map(|(addr, time)| Some(((*time)?, addr))).collect();
    match responding.iter().max().filter(|_| responding.len() >= quorum) {
        Some((slowest, addr)) if *slowest > ROUND_TRIP_INCLUDED => format!(
            "the cluster has no leader that responds in time, although a quorum of its managers is running: the \
             round-trip latency to {addr} is {} ms, and Raft supports {} ms. Try again; if it persists, reduce \
             the latency or the load of the managers. Services keep running in the meantime",
            slowest.as_millis(),
            ROUND_TRIP_SUPPORTED.as_millis()
        ),
        Some(_) => "the cluster has no leader, although a quorum of its managers responds: try again; if it \
                    persists, check their disks and daemon logs, and that each can connect to the others. \
                    Services keep running in the meantime"
            .to_owned(),
        None => format!(
            "the cluster has no leader: quorum requires {quorum} of its {} managers ({}) to be running and \
             connected. Start the missing managers or fix the network between them; services keep running \
             in the meantime. If managers are permanently lost, run `shoal swarm init \
             --force-new-cluster` on a remaining one. If they were replaced while this one was offline, \
             add a current manager to `manager-addrs` in /etc/shoal/config.toml and restart this daemon",
            voters.len(),
            voters.iter().map(|(addr, _)| addr.as_str()).collect::<Vec<_>>().join(", ")
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_lasting_delay_extends_timeouts() {
        let mut round_trips = RoundTrips::default();
        let allowances = [2, 900, 500, 520, 510, 3_000, 3_000, 3_000, 3_000, 40].map(|ms| {
            round_trips.record(Duration::from_millis(ms));
            allowance(round_trips.estimate()).as_millis()
        });
        assert_eq!(allowances, [0, 0, 0, 0, 500, 500, 510, 510, 1_000, 0]);
    }

    #[test]
    fn force_new_cluster_is_suggested_only_if_no_quorum_responds() {
        let message = |times: [Option<u64>; 3]| {
            let voters = ["a:1", "b:1", "c:1"].into_iter().zip(times);
            let voters = voters.map(|(addr, ms)| (addr.to_owned(), ms.map(Duration::from_millis)));
            no_leader_message(&voters.collect::<Vec<_>>())
        };
        assert!(message([Some(0), None, None]).contains("--force-new-cluster"));
        assert!(!message([Some(0), Some(1), None]).contains("--force-new-cluster"));
        let distant = message([Some(0), None, Some(2_400)]);
        assert!(distant.contains("latency to c:1 is 2400 ms") && !distant.contains("--force"), "{distant}");
    }
}

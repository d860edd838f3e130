//! Managers with a round trip of 500 ms between them keep one leader, serve reads and writes, and replace a dead leader.

use crate::{history::History, invariants::Broken, older_copy::Outcome};
use futures::FutureExt;
use manager::consensus::raft::RaftId;
use openraft::{CommittedLeaderId, LogId, Vote, raft::AppendEntriesRequest};
use std::time::Duration;
use turmoil::Sim;

/// The delay of each message.
pub const ONE_WAY: Duration = Duration::from_millis(250);
/// The time for an election, and for a read and a write after it.
const ELECTION: Duration = Duration::from_secs(20);
/// How long the leader must stay the same.
const STEADY: Duration = Duration::from_secs(15);

impl History {
    /// Runs the scenario.
    pub fn go_through_distance(&mut self, sim: &mut Sim<'_>) -> Outcome {
        self.users.book().keeps_leader = true;
        let mut leaders = Vec::new();
        for (phase, span) in [
            ("at first", ELECTION),
            ("later", STEADY),
            ("after a failover", ELECTION),
            ("after a late lease release", ELECTION * 2),
        ] {
            if let [_, Some(leader)] = leaders[..] {
                self.faults.kill(sim, leader, sim.elapsed() + span + ELECTION * 2);
            }
            if let [_, _, Some(leader)] = leaders[..] {
                self.release_late(leader);
                // Requests that were under way must not count.
                if let Err(broken) = self.pass(sim, ONE_WAY * 8)? {
                    return Ok(Err(broken));
                }
            }
            let before = self.requests();
            if let Err(broken) = self.pass(sim, span)? {
                return Ok(Err(broken));
            }
            let after = self.requests();
            leaders.push(self.hosts.iter().find(|host| host.leads()).map(|host| host.id));
            let is_steady = leaders.get(1).is_none_or(|later| *later == leaders[0]);
            if after.0 == before.0 || after.1 == before.1 || !is_steady {
                let seen = format!(
                    "{phase}, reads and writes went from {before:?} to {after:?}; leaders {leaders:?}"
                );
                return Ok(Err(Broken { promise: "distant_managers_serve", seen }));
            }
        }
        self.converge(sim)
    }

    /// Delivers the lease release of a second campaign, which a manager began just before it won its first.
    fn release_late(&self, leader: RaftId) {
        for host in self.hosts.iter().filter(|host| host.id != leader) {
            let Some((raft, _)) = host.running().manager.clone() else { continue };
            let term = raft.server_metrics().borrow().vote.leader_id().term + 1;
            let prev_log_id = Some(LogId::new(CommittedLeaderId::new(term, leader), u64::MAX / 2));
            let request = AppendEntriesRequest {
                vote: Vote::new(term, leader),
                prev_log_id,
                entries: Vec::new(),
                leader_commit: None,
            };
            // The first poll queues it.
            drop(raft.append_entries(request).now_or_never());
        }
    }

    fn requests(&self) -> (u64, u64) {
        let book = self.users.book();
        (book.reads, book.writes)
    }
}

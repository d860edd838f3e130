//! Managers with a round trip of 500 ms between them keep one leader, serve reads and writes, and replace a dead leader.

use crate::{history::History, invariants::Broken, older_copy::Outcome};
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
        for (phase, span) in [("at first", ELECTION), ("later", STEADY), ("after a failover", ELECTION)] {
            if let [_, Some(leader)] = leaders[..] {
                self.faults.kill(sim, leader, sim.elapsed() + span);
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

    fn requests(&self) -> (u64, u64) {
        let book = self.users.book();
        (book.reads, book.writes)
    }
}

//! A manager's disk is set back to an older copy, while the only other one that has the last changes is gone.
//!
//! ```text
//! leader      writes ............... off .................. back
//! forgetful   copied, writes ....... off, set back, on ......
//! slow        its disk hardly works  works ..................
//! ```
//!
//! The last two are a majority, and neither has what the first two had acknowledged. They must not go on without it.

use crate::{
    history::History,
    invariants::{Broken, Invariants},
};
use std::time::Duration;
use turmoil::Sim;

/// The group has so long to come about and to write something.
const BEGIN: Duration = Duration::from_secs(3);
/// So long two of them write what the third does not get: shorter than its disk takes for one write.
const ALONE: Duration = Duration::from_secs(2);
/// How long the manager is off whose disk is set back.
const SETTING_BACK: Duration = Duration::from_millis(300);
/// How long the others have to do without the leader, and to find one that they should not.
const WITHOUT: Duration = Duration::from_secs(10);

/// Whether all promises were kept.
pub type Outcome = anyhow::Result<Result<(), Broken>>;

impl History {
    /// Lets it happen.
    pub fn go_through_older_copy(&mut self, sim: &mut Sim<'_>) -> Outcome {
        self.invariants = Invariants::of_set_back();
        // A new leader would send the slow one all that it lacks, and nothing would be at stake.
        self.users.book().keeps_leader = true;
        if let Err(broken) = self.pass(sim, BEGIN)? {
            return Ok(Err(broken));
        }
        let leader = loop {
            match self.hosts.iter().position(|host| host.leads()) {
                Some(leader) => break leader,
                // The first election may take long.
                None if sim.elapsed() < 2 * BEGIN => {}
                None => {
                    let seen = "nobody leads at first".to_owned();
                    return Ok(Err(Broken { promise: "managers_converge", seen }));
                }
            }
            if let Err(broken) = self.step(sim)? {
                return Ok(Err(broken));
            }
        };
        let host = |after: usize| self.hosts[(leader + after) % self.hosts.len()].clone();
        let (leader, forgetful, slow) = (host(0), host(1), host(2));
        let older = forgetful.disk.platters().copy();
        slow.disk.set_slow(true);
        if let Err(broken) = self.pass(sim, ALONE)? {
            return Ok(Err(broken));
        }
        self.trace.note(format_args!("manager {} is set back, {} is gone", forgetful.id, leader.id));
        let now = sim.elapsed();
        self.faults.kill(sim, leader.id, now + WITHOUT);
        self.faults.kill(sim, forgetful.id, now + SETTING_BACK);
        forgetful.disk.set_back(older);
        slow.disk.set_slow(false);
        self.users.book().keeps_leader = false;
        if let Err(broken) = self.pass(sim, WITHOUT)? {
            return Ok(Err(broken));
        }
        self.converge(sim)
    }

    /// Lets time pass in which nothing new goes wrong.
    pub fn pass(&mut self, sim: &mut Sim<'_>, time: Duration) -> Outcome {
        let end = sim.elapsed() + time;
        while sim.elapsed() < end {
            if let Err(broken) = self.step(sim)? {
                return Ok(Err(broken));
            }
            let now = sim.elapsed();
            self.faults.step_calm(sim, now);
        }
        Ok(Ok(()))
    }
}

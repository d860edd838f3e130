//! A manager that was away gets a snapshot, and something ends that in the middle: the link breaks for longer than openraft tries, or
//! the group is set, as when another manager comes or goes.
//!
//! ```text
//! leader  writes ... rests, sends its snapshot .................
//! behind  off ...... gets two thirds of it | cut off | gets the rest
//! ```
//!
//! openraft begins at the first piece again then. What had come must not be sent a second time.

use crate::{
    history::History,
    host::Host,
    invariants::Broken,
    older_copy::Outcome,
    wire::{ip_of, member},
};
use futures::FutureExt;
use manager::consensus::raft::{RaftId, TypeConfig};
use manager_store::raft::{DiskThread, SnapshotStore};
use std::time::Duration;
use turmoil::Sim;

/// Bytes of a piece: so few that a snapshot has dozens.
pub const PIECE: u64 = 100;
/// The group has so long to come about.
const BEGIN: Duration = Duration::from_secs(3);
/// So long the others write what the manager does not get.
const WRITING: Duration = Duration::from_secs(10);
/// By then what was under way is written.
const RESTING: Duration = Duration::from_secs(2);
/// After that nothing changes any more, so that the snapshot stays the last one. So long the leader may go on trying to send one that
/// it had begun with before: five times, each of which takes five seconds to connect and a pause.
const SETTLING: Duration = Duration::from_secs(30);
/// Longer than openraft needs to fail five times in a row.
const CUT: Duration = Duration::from_secs(40);
/// What takes longer never comes.
const PATIENCE: Duration = Duration::from_secs(30);

/// What ends the sending of the snapshot.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum End {
    /// The link is cut for a while.
    Cut,
    /// The group is set to what it is.
    Regrouped,
}

impl History {
    /// Lets it happen.
    pub fn go_through_cut_snapshot(&mut self, sim: &mut Sim<'_>, end: End) -> Outcome {
        if let Err(broken) = self.pass(sim, BEGIN)? {
            return Ok(Err(broken));
        }
        let behind = self.hosts.len() - 1;
        let host = self.hosts[behind].clone();
        let back = sim.elapsed() + WRITING + RESTING + SETTLING + Duration::from_secs(1);
        self.faults.kill(sim, host.id, back);
        if let Err(broken) = self.pass(sim, WRITING)? {
            return Ok(Err(broken));
        }
        self.users.book().rests = true;
        if let Err(broken) = self.pass(sim, RESTING)? {
            return Ok(Err(broken));
        }
        // Or the entry that sets the group might be the one that brings the next.
        for host in &self.hosts {
            take_snapshot(host);
        }
        if let Err(broken) = self.pass(sim, SETTLING)? {
            return Ok(Err(broken));
        }
        let Some(leader) = self.hosts.iter().position(|host| host.leads()) else {
            return Ok(Err(broken("nobody leads".to_owned())));
        };
        let (all, before) = (pieces_of(&self.hosts[leader])?, host.pieces());
        let has_most = |_: &History| host.pieces() - before >= all * 2 / 3;
        if let Err(broken) = self.wait(sim, "two thirds of the snapshot", has_most)? {
            return Ok(Err(broken));
        }
        match end {
            End::Cut => {
                let link = (ip_of(self.hosts[leader].id), ip_of(host.id));
                sim.partition(link.0, link.1);
                if let Err(broken) = self.pass(sim, CUT)? {
                    return Ok(Err(broken));
                }
                sim.repair(link.0, link.1);
            }
            End::Regrouped => regroup(&self.hosts[leader], host.id),
        }
        let has_all = |history: &History| history.sights[behind].state == history.sights[leader].state;
        if let Err(broken) = self.wait(sim, "the rest of the snapshot", has_all)? {
            return Ok(Err(broken));
        }
        let came = host.pieces() - before;
        // Some are sent twice since nobody heard that they had come. From the beginning it would be two thirds more.
        if all < 12 || came > all + all / 3 {
            return Ok(Err(broken(format!("{came} pieces came of a snapshot that has {all}"))));
        }
        self.users.book().rests = false;
        self.converge(sim)
    }

    fn wait(&mut self, sim: &mut Sim<'_>, what: &str, is_there: impl Fn(&History) -> bool) -> Outcome {
        let end = sim.elapsed() + PATIENCE;
        while !is_there(self) {
            if sim.elapsed() >= end {
                return Ok(Err(broken(format!("{what} did not come within {PATIENCE:?}"))));
            }
            if let Err(broken) = self.pass(sim, Duration::from_millis(1))? {
                return Ok(Err(broken));
            }
        }
        Ok(Ok(()))
    }
}

fn broken(seen: String) -> Broken {
    Broken { promise: "a_snapshot_goes_on_where_it_had_stopped", seen }
}

/// Has a manager take a snapshot, if it runs.
fn take_snapshot(host: &Host) {
    if let Some((raft, _)) = &host.running().manager {
        // openraft is told at once, and takes it in its own time.
        let _ = raft.trigger().snapshot().now_or_never();
    }
}

/// Sets the group to what it is.
fn regroup(leader: &Host, id: RaftId) {
    if let Some((raft, _)) = &leader.running().manager {
        // Here as well.
        let _ = raft.add_learner(id, member(id), false).now_or_never();
    }
}

/// How many pieces a manager's last snapshot has.
fn pieces_of(host: &Host) -> anyhow::Result<u64> {
    let snapshots = SnapshotStore::<TypeConfig, _>::new(DiskThread::start(host.disk.platters())?);
    // A disk in memory keeps nobody waiting.
    let last = snapshots.load().now_or_never().expect("the disk never waits")?;
    Ok(last.map_or(0, |(_, bytes)| (bytes.len() as u64).div_ceil(PIECE)))
}

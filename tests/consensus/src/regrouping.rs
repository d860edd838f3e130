//! Managers leave the group and come back, one at a time, while all the rest goes wrong.
//!
//! Each keeps its disk, and with it its number and its votes. Nodes that are promoted anew begin with nothing, under another number:
//! that is tried with real daemons (`tests/src/nemesis`).

use crate::{chance::Dice, host::Host, wire::member};
use manager::consensus::raft::{Raft, RaftId};
use openraft::ChangeMembers;
use std::{
    collections::BTreeSet,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::Duration,
};
use tokio::time::{sleep, timeout};

/// How many managers there are, in the group or not.
pub const MANAGERS: RaftId = 4;
/// So many are always in the group.
const LEAST: usize = 2;
/// Log entries from one snapshot to the next: so few that who comes back needs the last one.
pub const SNAPSHOT_INTERVAL: u64 = 15;
/// Bytes of a piece of a snapshot, which has several.
pub const PIECE: u64 = 1_000;
/// How long a change may take. Without a majority it would take for ever.
const CHANGE_TIME_MAX: Duration = Duration::from_secs(3);

/// How the group changes. Clones share it.
#[derive(Debug, Clone, Default)]
pub struct Regrouping(Arc<Course>);

#[derive(Debug, Default)]
struct Course {
    /// Nobody is to leave any more.
    gathers: AtomicBool,
    changes: AtomicU64,
}

impl Regrouping {
    /// Has all managers come back, and stay.
    pub fn gather(&self) {
        self.0.gathers.store(true, Ordering::Relaxed);
    }

    /// How often someone has come or gone.
    pub fn changes(&self) -> u64 {
        self.0.changes.load(Ordering::Relaxed)
    }

    /// Changes the group now and then, whenever this manager leads.
    pub async fn work(self, host: Arc<Host>, raft: Raft, mut dice: Dice) {
        loop {
            sleep(dice.millis(50, 800)).await;
            let group = group_of(&raft);
            let away: Vec<RaftId> = host.group.iter().copied().filter(|id| !group.contains(id)).collect();
            let gathers = self.0.gathers.load(Ordering::Relaxed);
            let stays = group.contains(&host.id);
            let comes = !away.is_empty() && (gathers || group.len() <= LEAST || dice.percent(50));
            let choice = if comes { away } else { group.into_iter().collect() };
            // A leader that is let go leads on until the others have that change, and makes no other one.
            if !host.leads() || !stays || choice.is_empty() || (gathers && !comes) {
                continue;
            }
            let id = choice[dice.below(choice.len() as u64) as usize];
            let changed = timeout(CHANGE_TIME_MAX, change(&raft, id, comes)).await.unwrap_or(false);
            self.0.changes.fetch_add(changed.into(), Ordering::Relaxed);
            let what = if comes { "takes in" } else { "lets go" };
            host.users.trace.note(format_args!("manager {} {what} {id}: {changed}", host.id));
        }
    }
}

/// The managers who vote, or will once the change under way is made.
pub fn group_of(raft: &Raft) -> BTreeSet<RaftId> {
    let metrics = raft.server_metrics();
    let metrics = metrics.borrow();
    metrics.membership_config.membership().get_joint_config().last().cloned().unwrap_or_default()
}

/// Takes a manager in or lets it go, as `manager::leader::membership` does; tells whether that came about. If not it may yet, or stay half
/// made until the next change.
async fn change(raft: &Raft, id: RaftId, comes: bool) -> bool {
    let ids = BTreeSet::from([id]);
    if !comes {
        return raft.change_membership(ChangeMembers::RemoveVoters(ids), false).await.is_ok();
    }
    raft.add_learner(id, member(id), false).await.is_ok()
        && raft.change_membership(ChangeMembers::AddVoterIds(ids), false).await.is_ok()
}

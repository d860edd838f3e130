//! Raft election policy: when a manager campaigns, and which candidates it would vote for.
//!
//! A leader whose process is gone is replaced at once, and one that nobody hears within two seconds. One that is
//! only late never is: it is asked first whether it still leads, and nobody stands whom a majority would not vote for,
//! since standing alone unseats a leader.
//!
//! ```text
//! heard -- 1.1 s, or it hangs up --> ask the leader --- it leads ------------------> heard
//!                                         |`--- its process is gone --- at once ---> ask the others --> stand
//!                                          `--- nothing --------------- at 1.7 s --> ask the others --> stand
//! ```

use std::{collections::BTreeSet, time::Duration};

/// How often a leader tells that it is there. One whose timers have long been punctual does so half as often.
pub const HEARTBEAT: Duration = Duration::from_millis(500);
/// For so long after its last word nobody votes for another leader who does not know better.
pub const LEASE: Duration = Duration::from_millis(700);
/// After so long a heartbeat is missing, even of a calm leader. Until then it is asked only if it has hung up.
const MISSED: Duration = Duration::from_millis(1_100);
/// How long somebody who stands for election may take to win, the disks of those who vote included.
pub const CANDIDACY: Duration = Duration::from_millis(400);
/// Not all hear the same at the same moment.
const APART: Duration = Duration::from_millis(25);
/// The silence after which a leader is replaced that does not answer: it may be cut off, stopped, or on a busy machine.
const SILENT_AFTER: Duration = Duration::from_millis(1_700);
/// What a question to the leader is given at least. A manager that was itself stopped for a while finds the leader's
/// messages only now.
const ANSWER_TIME_MIN: Duration = Duration::from_millis(300);
/// Managers stand one after the other, so that they do not split the votes.
const RANK_STEP: Duration = Duration::from_millis(60);
/// Before the others are asked again: an eighth of the time that it took so far, within these bounds.
const PAUSE_MIN: Duration = Duration::from_millis(20);
const PAUSE_MAX: Duration = Duration::from_millis(500);

/// What a manager knows of the leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Leader {
    /// It was heard, and not asked since.
    Heard,
    /// It has hung up: its process may have ended.
    HungUp,
    /// Its process does not run, or it says that it does not lead.
    Gone {
        /// For how long that is known.
        since: Duration,
    },
    /// It does not answer.
    Silent,
    /// There is none. Somebody may be standing.
    Unknown,
}

/// What a voter that does not lead goes by.
#[derive(Debug, Clone, Copy)]
pub struct View {
    /// Since it has heard a leader, or someone who stands for election.
    pub silence: Duration,
    /// The leader.
    pub leader: Leader,
    /// How many others come before it.
    pub rank: u32,
    /// Whether a majority would vote for it; `None` if it has not asked yet.
    pub backed: Option<bool>,
    /// The [allowance](super::latency::allowance) for one round trip to the other managers.
    pub round_trip: Duration,
}

/// What it does next.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Step {
    /// Look again after this time, or when the leader hangs up.
    Wait(Duration),
    /// Ask the leader whether it leads, and give it this time to answer.
    AskLeader(Duration),
    /// Ask the others whether they would vote for this manager.
    Canvass,
    /// Stand for election.
    Stand,
}

/// Decides what a voter that does not lead does next.
pub fn next(view: &View) -> Step {
    let (waited, due) = match view.leader {
        Leader::Heard if view.silence < MISSED => return Step::Wait(MISSED - view.silence),
        Leader::Heard | Leader::HungUp => {
            return Step::AskLeader(
                SILENT_AFTER.saturating_sub(view.silence).max(ANSWER_TIME_MIN) + view.round_trip,
            );
        }
        Leader::Gone { since } => (since, Duration::ZERO),
        Leader::Silent => (view.silence, SILENT_AFTER),
        // A candidate ends the leases, collects the votes, and sends its first append.
        Leader::Unknown => (view.silence, CANDIDACY + view.round_trip * 3),
    };
    let due = due + (RANK_STEP + view.round_trip * 2) * view.rank;
    match view.backed {
        _ if waited < due => Step::Wait(due - waited),
        None => Step::Canvass,
        Some(true) => Step::Stand,
        Some(false) => Step::Wait((waited / 8).clamp(PAUSE_MIN, PAUSE_MAX)),
    }
}

/// Whether a voter would vote for another one, going by what it knows of the leader, how long it has heard none, and how far
/// their logs go.
pub fn would_vote<L: PartialOrd>(leader: Leader, silence: Duration, mine: &L, theirs: &L) -> bool {
    let is_free = match leader {
        Leader::Gone { .. } => true,
        // It is being asked, and one that is only late answers before that.
        Leader::Heard | Leader::HungUp => silence >= MISSED + ANSWER_TIME_MIN,
        Leader::Silent => silence >= LEASE,
        Leader::Unknown => silence + APART >= CANDIDACY,
    };
    is_free && theirs >= mine
}

/// Whether these are a majority of each of the groups, of which there are two while one takes the other's place.
pub fn is_majority<I: Ord>(groups: &[BTreeSet<I>], of: &BTreeSet<I>) -> bool {
    groups.iter().all(|group| group.intersection(of).count() * 2 > group.len())
}

/// A manager that may lead in the place of one that is to stop.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Successor {
    /// Its number in the group.
    pub id: u64,
    /// Log entries that it has not got yet.
    pub behind: u64,
    /// It has answered lately.
    pub reachable: bool,
    /// Its node is to be emptied.
    pub drained: bool,
    /// It is to be no manager any more.
    pub leaves: bool,
}

/// Chooses who leads next; `None` if nobody can.
pub fn successor(of: &[Successor]) -> Option<Successor> {
    of.iter().filter(|it| !it.leaves && it.reachable).min_by_key(|it| (it.drained, it.behind, it.id)).copied()
}

#[cfg(test)]
#[path = "elections_tests.rs"]
mod tests;

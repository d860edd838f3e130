//! Rebalancer: moves tasks to nodes that have fewer.
//!
//! The scheduler places a task once and for good, so a node that joins or returns stays empty until something is started. Here
//! tasks are moved to it, a few at a time:
//!
//! ```text
//! tasks at rest -> fullest places -> tried out: where would the scheduler put it? -> is that better? -> move
//! ```
//!
//! - *What is better* is said by `measure`: tasks are spread as the scheduler spreads them, and each move makes the measure smaller.
//!   As it can't fall for ever, moves come to an end. Those under way count as if they had.
//! - *Where a task goes* the scheduler decides, on a copy of the state in which the task is on its way out (`trial`). So what the scheduler
//!   respects is respected, and the move is committed together with its destination.
//! - *What may be moved* (`choice`) is a task of a replicated service that is at rest: it serves, and is neither updated nor on the move.
//!   One that has data on its node stays. Nor is anything moved that others have to be near, that is to fill one node after the
//!   other, or that is on a paused node.
//! - *Nobody goes without a service* for it (`order`): the replacement runs before the task is stopped. Where that can't be, another task
//!   has to serve meanwhile, and the disruption budget holds as everywhere.
//!
//! The replacement is made as the enforcer makes one, and the handover goes on from there. Tasks are moved while the cluster's
//! settings say so, gently (`pace`), or because a person asked for it: then without a pause until nothing is left to move.
//! `plan` tells which moves that would be. By default, only replicas move, and only to a node that has just arrived (`arrivals`).

mod arrivals;
mod choice;
mod measure;
mod order;
mod pace;
mod plan;
mod request;
mod trial;

#[cfg(test)]
mod at_once;
#[cfg(test)]
mod properties;
#[cfg(test)]
mod tests;

use crate::{
    Decision,
    moment::Moment,
    queries::contacts::Liveness,
    state::{State, Transaction},
};
use arrivals::Arrivals;
use choice::{Candidate, Movable, Nodes, Options, Rank};
pub use measure::imbalance;
use measure::taken_over;
pub use pace::REPLICA_MOVES;
use pace::{Pace, asked_for};
pub use plan::{MOVES_MAX, Plan, made_since, plan};
use proto::model::{
    Cluster, IdSource, NodeId, Rebalance, RebalanceMode, ServiceId, SlotKey, TaskId, Timestamp,
};
pub use request::{RebalanceError, begin, stop};
use std::collections::BTreeMap;
use trial::Trial;

/// So many candidates are tried out in one look: each costs as much as placing a task.
const TRIES_MAX: usize = 32;

/// A task that goes from one node to another.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Move {
    /// Its service.
    pub service: String,
    /// Its slot there.
    pub slot: SlotKey,
    /// The node that it leaves.
    pub from: NodeId,
    /// The node that it goes to.
    pub to: NodeId,
    /// What that gains, for people.
    pub reason: String,
    /// Whether it is stopped before its replacement runs, as both can't be at once; only of moves to come.
    pub stops_first: bool,
    /// Whether it runs there, and the task before it has ended.
    pub is_done: bool,
}

/// A move that was found, with what makes it.
struct PlannedMove {
    told: Move,
    old: TaskId,
    new: TaskId,
    transaction: Transaction,
}

/// Whether a person waits for tasks to be moved.
pub fn is_awaited(state: &State) -> bool {
    state.cluster().is_some_and(|cluster| cluster.rebalancing_since.is_some())
}

/// Whether tasks are moved at all just now.
pub fn is_on(state: &State) -> bool {
    state.cluster().is_some_and(|cluster| asked_for(cluster).is_some())
}

/// Decides the next move where nothing else is to be decided, however long that takes.
pub fn after(
    decision: Decision,
    state: &State,
    now: Timestamp,
    ids: &mut dyn IdSource,
    liveness: &Liveness,
) -> Decision {
    let mut search = Search { tries: usize::MAX, ..Search::default() };
    search.after(decision, state, now, ids, liveness)
}

/// Looks for moves, a little at a time.
#[derive(Debug)]
pub struct Search {
    /// How many candidates are tried out in one look.
    tries: usize,
    /// The last one that was tried out in vain, if it was not the last of all.
    tried: Option<Rank>,
    /// What there was to choose from when the first one was tried out.
    first_seen: Options,
}

impl Default for Search {
    fn default() -> Self {
        Self { tries: TRIES_MAX, tried: None, first_seen: Options::default() }
    }
}

impl Search {
    /// Decides the next move where nothing else is to be decided; otherwise that comes first.
    pub fn after(
        &mut self,
        decision: Decision,
        state: &State,
        now: Timestamp,
        ids: &mut dyn IdSource,
        liveness: &Liveness,
    ) -> Decision {
        let asked = state.cluster().and_then(|cluster| Some((cluster, asked_for(cluster)?)));
        let Some((cluster, settings)) = asked.filter(|_| decision.is_empty()) else { return decision };
        let mut next = self.decide(state, cluster, settings, Moment::new(now, liveness), liveness, ids);
        decision.wake_at.into_iter().for_each(|at| next.wake(at));
        next
    }

    fn decide(
        &mut self,
        state: &State,
        cluster: &Cluster,
        settings: Rebalance,
        moment: Moment,
        liveness: &Liveness,
        ids: &mut dyn IdSource,
    ) -> Decision {
        let mut decision = Decision::default();
        // A new leader does not know yet who is there: it would find nothing to move, and no place.
        if let Some(until) = liveness.gathers_until(state, moment.now) {
            decision.wake(until);
            return decision;
        }
        let is_default = cluster.rebalancing_since.is_none() && settings.mode == RebalanceMode::Replicas;
        let arrivals = is_default.then(|| Arrivals::of(state, moment));
        arrivals.iter().filter_map(|it| it.next_at).for_each(|at| decision.wake(at));
        if arrivals.as_ref().is_some_and(|it| it.is_empty() || !state.has_planned_reboots()) {
            return decision;
        }
        let pace = Pace::new(settings, arrivals, state, moment);
        pace.ends_at().into_iter().for_each(|at| decision.wake(at));
        let most = pace.at_once();
        if most == 0 {
            return decision;
        }
        if let Some(at) = pace.next_at() {
            decision.wake(at);
            return decision;
        }
        let ahead = taken_over(state);
        let mut movable = Movable::of(&ahead, liveness, &pace);
        let options = movable.options();
        if self.tried.is_none() {
            self.first_seen.clone_from(&options);
        }
        let candidates = self.turn(&movable.candidates);
        let trial = Trial::new(state, &ahead, moment, liveness);
        let found = next(trial, &mut movable.nodes, candidates, most, &pace, ids);
        if !found.is_empty() {
            self.tried = None;
            decision.transactions.extend(found.into_iter().map(|found| found.transaction));
            // What follows from it is looked at next.
            decision.wake(moment.now);
        } else if self.tried.is_some() || self.first_seen != options {
            // The other candidates are, too. Those that came meanwhile may have their place before the ones that were tried out by then.
            decision.wake(moment.now);
        } else if cluster.rebalancing_since.is_some() && pace.is_idle() {
            let rests = Cluster { rebalancing_since: None, ..cluster.clone() };
            decision.transactions.push(Transaction::of_cluster(rests, moment.now));
        } else {
            movable.waits_until.into_iter().for_each(|at| decision.wake(at));
        }
        decision
    }

    /// The candidates whose turn it is: some of those that come after the ones tried out in vain.
    fn turn<'a>(&mut self, all: &'a [Candidate]) -> &'a [Candidate] {
        let tried = all.partition_point(|candidate| Some(candidate.rank()) <= self.tried);
        let left = &all[tried..];
        let turn = &left[..left.len().min(self.tries)];
        self.tried = turn.last().filter(|_| turn.len() < left.len()).map(Candidate::rank);
        turn
    }
}

/// The first moves that make things better, `most` at most: each rests on those before it.
fn next(
    mut trial: Trial<'_>,
    nodes: &mut Nodes<'_>,
    candidates: &[Candidate],
    most: usize,
    pace: &Pace,
    ids: &mut dyn IdSource,
) -> Vec<PlannedMove> {
    let mut left: BTreeMap<Rank, Candidate> = candidates.iter().map(|one| (one.rank(), *one)).collect();
    let (mut found, mut begun) = (Vec::new(), BTreeMap::<ServiceId, usize>::new());
    while let Some((_, candidate)) = left.pop_first() {
        let Some(one) = trial.of(&candidate, &nodes.places, pace, ids) else { continue };
        if !trial.begin(&one) {
            break;
        }
        nodes.pass(one.told.from, one.told.to);
        found.push(one);
        if found.len() == most {
            break;
        }
        // What the others of its service have to gain is not what it was.
        left.retain(|_, other| other.service != candidate.service);
        let of_service = begun.entry(candidate.service).or_default();
        *of_service += 1;
        let another = trial.another(candidate.service, *of_service, nodes, pace);
        left.extend(another.map(|one| (one.rank(), one)));
    }
    found
}

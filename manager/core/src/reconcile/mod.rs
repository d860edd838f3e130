//! Reconcile: all loops together, which is what a leader runs whenever something may have to be done.
//!
//! The loops run in order on a scratch copy of the state, each one on what those before it left, so
//! that one pass takes a new service to assigned tasks. Then they run again, until none has anything
//! left to do. So applying what a pass answers and passing again yields nothing. What is kept from one
//! pass to the next saves work and decides nothing (`incremental`): it makes no difference whether the same leader makes it.

mod backlog;
pub mod dry_run;
mod incremental;
#[cfg(test)]
mod properties;

pub use backlog::Backlog;

use crate::{
    Decision, allocator, backups,
    cluster::{features, root_rotation},
    cron,
    liveness::{self, Calm},
    moment::Moment,
    orchestrator::{enforcer, failover, followers, global, handover, job, replicated, restart, taints},
    payloads,
    queries::contacts::Liveness,
    reaper, releases, replacement,
    replication::start_delayed_until,
    routes, scheduler,
    scope::Scope,
    stacks,
    state::{Change, State, Transaction},
    updater,
};
use incremental::{Asked, ChangeTracker};
use proto::model::{IdSource, TaskState, Timestamp};
use tracing::{debug, error};

/// How often the loops run in one pass. They come to rest after a few rounds, except where each one
/// leads to the next, such as on a drained node whose tasks find no other place: then the next pass
/// goes on at once, and the leader stays able to do other things in between.
const ROUNDS_MAX: usize = 16;

/// So many tasks one pass makes for services that lack some. Nodes start them while the next pass decides about others, and a leader
/// need not have a million of them in memory twice, with the changes that make them. But each pass costs every node a message, a report
/// and its acknowledgement: with half as many, a million tasks on ten thousand nodes took a fifth longer.
const NEW_TASKS_MAX: usize = 200_000;

/// Decides everything there is to decide about a state.
pub fn pass(state: &State, now: Timestamp, ids: &mut dyn IdSource, liveness: &Liveness) -> Decision {
    Reconciler::default().pass(state, now, ids, liveness)
}

/// Makes one pass after the other over a state that goes on. Each costs what has changed, not what there is.
#[derive(Debug, Clone, Default)]
pub struct Reconciler {
    focus: ChangeTracker,
    rollouts: updater::Known,
    waiting: scheduler::Waiting,
    calm: Calm,
}

impl Reconciler {
    /// Decides what [`pass`] would. The states have to be of one history.
    pub fn pass(
        &mut self,
        state: &State,
        now: Timestamp,
        ids: &mut dyn IdSource,
        liveness: &Liveness,
    ) -> Decision {
        self.pass_making(NEW_TASKS_MAX, state, now, ids, liveness)
    }

    /// The same with so many new tasks at most.
    fn pass_making(
        &mut self,
        most: usize,
        state: &State,
        now: Timestamp,
        ids: &mut dyn IdSource,
        liveness: &Liveness,
    ) -> Decision {
        let tasks_max = state.count_tasks() + most;
        let mut scratch = state.clone();
        let mut all = Decision::default();
        // There is nothing to run before the cluster was made.
        if state.cluster().is_none() {
            return all;
        }
        self.focus.begin(state, now, liveness.wall_ahead_ms);
        for _ in 0..ROUNDS_MAX {
            let mut round = self.round(&mut scratch, state.version(), tasks_max, now, ids, liveness);
            leave_out_stopovers(&mut round.transactions, &scratch);
            all.transactions.extend(round.transactions);
            if !round.went_on {
                all.wake_at = self.focus.end(state, &scratch, round.asked);
                return all;
            }
        }
        debug!(rounds = ROUNDS_MAX, "reconciliation has not converged yet");
        self.focus.forget();
        all.wake(now);
        all
    }

    /// Whether a pass goes by when each node was last heard. Otherwise contacts may be as they were at the last one, unless a node has
    /// come, gone or broken its silence.
    pub fn needs_contacts(&self, state: &State, now: Timestamp) -> bool {
        !self.calm.lasts(state, now)
    }

    fn round(
        &mut self,
        scratch: &mut State,
        begun_at: u64,
        tasks_max: usize,
        now: Timestamp,
        ids: &mut dyn IdSource,
        liveness: &Liveness,
    ) -> Round {
        let Self { focus, rollouts, waiting, calm } = self;
        let mut loops = Loops { focus, scratch, now, round: Round::default() };
        let moment = Moment::new(now, liveness);
        loops.run("liveness", |state| liveness::decide(state, now, liveness, calm, begun_at));
        loops.run("features", |state| features::decide(state, now));
        loops.run("root rotation", |state| root_rotation::decide(state, now, liveness.leader_since));
        loops.run("replacement", |state| replacement::decide(state, now, liveness));
        loops.run("reboots", |state| crate::reboots::decide(state, now, liveness));
        loops.run("taints", |state| taints::decide(state, moment));
        loops.run("edge", |state| routes::decide(state, now, ids));
        loops.run_on("failover", |state, scope| failover::decide(state, scope, moment, ids));
        loops
            .run_on("updater", |state, scope| updater::decide(state, scope, rollouts, moment, liveness, ids));
        loops.run_on("replicated", |state, scope| replicated::decide(state, scope, tasks_max, now, ids));
        loops.run_on("global", |state, scope| global::decide(state, scope, now, ids));
        loops.run_on("cron", |state, scope| cron::decide(state, scope, now, liveness.wall(now)));
        loops.run_on("job", |state, scope| job::decide(state, scope, moment, ids));
        loops.run_on("enforcer", |state, scope| enforcer::decide(state, scope, moment, ids));
        loops.run_on("followers", |state, scope| followers::decide(state, scope, moment, ids));
        loops.run_on("owners", |state, scope| followers::move_owners(state, scope, now, liveness, ids));
        loops.run_on("restart", |state, scope| restart::decide(state, scope, moment, ids));
        loops.run("backups", |state| backups::decide(state, now, liveness, ids));
        loops.run_on("handover", |state, scope| handover::decide(state, scope, moment, start_delayed_until));
        loops.run("releases", |state| releases::decide(state, moment, ids));
        loops.run("stacks", |state| stacks::decide(state, moment));
        loops.run_on("allocator", |state, scope| allocator::decide(state, scope, moment));
        loops.run("scheduler", |state| scheduler::decide_again(state, now, liveness, waiting));
        loops.run_on("leases", |state, scope| allocator::leases::decide(state, scope, moment));
        loops.run_on("reaper", reaper::decide);
        loops.run("payloads", payloads::decide);
        loops.round
    }
}

/// Leaves out of a round that tasks wait for a node which have one at its end: all managers would have to write that down and carry it
/// out, and for a million new tasks that is a quarter of it. Later transactions may go by how many there were before them, so
/// those that are empty now stay.
fn leave_out_stopovers(transactions: &mut [Transaction], end: &State) {
    let has_node = |id| end.task(id).is_some_and(|task| task.status.state >= TaskState::Assigned);
    let is_stopover = |change: &Change| matches!(change, Change::SetPending { task, .. } if has_node(*task));
    for transaction in transactions {
        transaction.changes.retain(|change| !is_stopover(change));
    }
}

/// What the loops decided, one after the other.
#[derive(Default)]
struct Round {
    transactions: Vec<Transaction>,
    asked: Asked,
    went_on: bool,
}

/// The loops, each of which goes on with what those before it left.
struct Loops<'a> {
    focus: &'a mut ChangeTracker,
    scratch: &'a mut State,
    now: Timestamp,
    round: Round,
}

impl Loops<'_> {
    fn run(&mut self, name: &'static str, decide: impl FnOnce(&State) -> Decision) {
        let decision = decide(self.scratch);
        self.take(name, decision);
    }

    /// The same for one that looks only at what may have something to do.
    fn run_on(&mut self, name: &'static str, decide: impl FnOnce(&State, &Scope) -> Decision) {
        let decision = decide(self.scratch, self.focus.on(self.scratch));
        self.take(name, decision);
    }

    fn take(&mut self, name: &'static str, mut decision: Decision) {
        self.focus.note_wakes(&decision.wakes, self.now);
        self.round.asked.add(&mut decision);
        for transaction in decision.transactions {
            match self.scratch.apply(&transaction) {
                Ok(applied) => {
                    debug!(name, changes = transaction.changes.len(), version = applied.version, "decided");
                    self.round.went_on |= !applied.events.is_empty();
                    self.focus.note(&transaction.changes);
                    self.round.transactions.push(transaction);
                }
                Err(refusal) => {
                    // What was decided from a state applies to it, so this is a fault of the loop. The
                    // others have to go on all the same.
                    error!(name, error = %refusal, "a decision does not apply to what it was decided from");
                    debug_assert!(false, "{name}: {refusal}");
                }
            }
        }
    }
}

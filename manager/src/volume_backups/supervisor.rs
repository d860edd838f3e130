//! The leader's loops that start scheduled operations, and run a job for each piece of unfinished work.

use super::{VolumeBackups, cleanup, driver, space};
use crate::clock::{Clock, RandomIds};
use futures::{StreamExt, future::BoxFuture, stream::FuturesUnordered};
use manager_core::{
    backups::{self, Due},
    images::replication::is_up,
    state::{
        State,
        records::backups::{Operation, OperationId, Phase, Retirement},
    },
};
use proto::{
    aligned_timer::nap,
    backoff::Backoff,
    model::{NodeId, Timestamp},
};
use std::time::Duration;
use tokio::time::sleep;
use tracing::{debug, warn};

/// State changes come in bursts, and the schedule examines all volumes.
const SCHEDULE_DELAY: Duration = Duration::from_secs(1);
/// The longest wait for a time of day, since the clock may be set meanwhile.
const TIMER_MAX: Duration = Duration::from_secs(60);
const RETRY_DELAY_MIN: Duration = Duration::from_millis(250);
const RETRY_DELAY_MAX: Duration = Duration::from_secs(30);

#[derive(Debug, Clone, PartialEq, Eq)]
enum Job {
    Drive(OperationId),
    Discard(OperationId, NodeId),
    Retire(Retirement),
}

/// Runs until it is dropped with the leadership, which cancels all steps.
pub(crate) fn run(leader: &VolumeBackups) -> BoxFuture<'_, ()> {
    Box::pin(async move {
        tokio::join!(schedule(leader), supervise(leader), space::watch(leader));
    })
}

async fn schedule(leader: &VolumeBackups) {
    let mut states = leader.store.watch();
    loop {
        states.mark_unchanged();
        let now = Clock::wall();
        let due = backups::next_due(&leader.store.latest(), now, &mut RandomIds);
        let wait = match due {
            Due::Now(transaction) => {
                if let Err(error) = leader.store.propose(transaction).await {
                    debug!(%error, "scheduled volume operation not started");
                    sleep(SCHEDULE_DELAY).await;
                }
                continue;
            }
            Due::At(at) => Some(at.since(now).min(TIMER_MAX)),
            Due::Never => None,
        };
        tokio::select! {
            // Both only prompt another pass.
            changed = states.changed() => match changed {
                Ok(()) => sleep(SCHEDULE_DELAY).await,
                Err(_) => return,
            },
            () = sleep(wait.unwrap_or_default()), if wait.is_some() => {}
        }
    }
}

async fn supervise(leader: &VolumeBackups) {
    let mut states = leader.store.watch();
    let (mut running, mut futures) = (Vec::new(), FuturesUnordered::new());
    loop {
        states.mark_unchanged();
        let has_retirements = {
            let state = leader.store.latest();
            for job in jobs(&state, Clock::wall()) {
                if may_start(&state, &job, &running) {
                    running.push(job.clone());
                    futures.push(run_job(leader, job));
                }
            }
            !state.backups().retirements.is_empty()
        };
        tokio::select! {
            // The jobs stay in `futures`, and the other arms only prompt another pass.
            Some(ended) = futures.next() => running.retain(|job| *job != ended),
            changed = states.changed() => if changed.is_err() { return },
            () = nap(TIMER_MAX), if has_retirements => {}
        }
    }
}

/// Returns the unfinished work, in the order in which it starts.
fn jobs(state: &State, now: Timestamp) -> Vec<Job> {
    let active = backups::in_start_order(state.backups().active());
    let mut jobs: Vec<Job> = active.iter().map(|operation| Job::Drive(operation.id)).collect();
    for operation in state.backups().operations.values() {
        let nodes = backups::nodes_with_leftovers(operation).into_iter().filter(|&node| is_up(state, node));
        jobs.extend(nodes.map(|node| Job::Discard(operation.id, node)));
    }
    jobs.extend(backups::due_retirements(state, now).into_iter().cloned().map(Job::Retire));
    jobs
}

fn may_start(state: &State, job: &Job, running: &[Job]) -> bool {
    let operation_of = |job: &Job| match job {
        Job::Drive(id) => state.backups().operation(*id),
        Job::Discard(..) | Job::Retire(_) => None,
    };
    match (job, operation_of(job)) {
        _ if running.contains(job) => false,
        (Job::Discard(id, _), _) => !running.contains(&Job::Drive(*id)),
        (_, Some(operation)) if operation.phase == Phase::Queued => {
            let driven: Vec<&Operation> = running.iter().filter_map(operation_of).collect();
            // The driver of a finished operation may still be running its `after` commands.
            backups::may_begin(state, operation)
                && !driven.iter().any(|other| other.conflicts_with(operation))
                && backups::has_capacity(state, operation, &driven)
        }
        _ => true,
    }
}

/// Retries a job until it succeeds or is no longer needed, and returns it.
fn run_job(leader: &VolumeBackups, job: Job) -> BoxFuture<'_, Job> {
    Box::pin(async move {
        let mut backoff = Backoff::new(RETRY_DELAY_MIN, RETRY_DELAY_MAX);
        while jobs(&leader.store.latest(), Clock::wall()).contains(&job) {
            let result = match &job {
                Job::Drive(id) => driver::drive(leader, *id).await,
                Job::Discard(id, node) => cleanup::discard(leader, *id, *node).await,
                Job::Retire(retirement) => cleanup::retire(leader, retirement).await,
            };
            let Err(status) = result else { break };
            let delay = backoff.next_delay();
            // The first failures are expected: a node that returns must stop its old task before the volume is renamed.
            if delay < RETRY_DELAY_MAX && backoff.peek() == RETRY_DELAY_MAX {
                warn!(?job, error = status.message(), "volume job keeps failing; retrying");
            } else {
                debug!(?job, error = status.message(), "volume job failed; retrying");
            }
            sleep(delay).await;
        }
        job
    })
}

//! Ends a failing run of an outdated spec, whose retries would otherwise keep the fix from ever running.

use super::next_run;
use crate::state::{State, derived::services::run_spec};
use proto::model::{JobEnd, JobRun, Service, Task, TaskState, Timestamp};

/// After this many consecutive failures in a slot, a running attempt is not waited for.
const FAILURES_MAX: u32 = 3;

/// Returns the present run as failed, if it is only retrying an outdated spec and the next run is due at `wall`.
pub(super) fn end(state: &State, service: &Service, now: Timestamp, wall: Timestamp) -> Option<JobRun> {
    let run = service.job.as_ref().filter(|run| run.failures > 0)?;
    let is_outdated = service.spec.needs_new_tasks(&run_spec(service)?.spec);
    let makes_progress = |task: &Task| {
        task.is_runnable()
            && service.restarts.get(&task.slot).is_none_or(|history| {
                task.status.state == TaskState::Running && history.streak < FAILURES_MAX
            })
    };
    if !is_outdated
        || next_run(service)? > wall
        || state.tasks_of(service.id).any(|task| makes_progress(task))
    {
        return None;
    }
    let failure = Some("it was still failing when a run of the updated job was due".to_owned());
    Some(JobRun { end: Some(JobEnd { at: now, failure }), ..run.clone() })
}

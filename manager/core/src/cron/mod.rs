//! Jobs on a schedule: when the next run begins, and what becomes of times that pass.
//!
//! A job with a schedule has a run at each time that its cron expression means in its time zone. What was decided of these times
//! stands in the service (`Cron`), so that a new leader neither leaves one out nor runs one twice.
//!
//! - **Settled.** Each time up to `Cron::settled` is dealt with, and none after. The leader looks for times from there until now, decides
//!   about them, and moves it on in the same change that begins the run. Who creates or changes a schedule, or resumes it, lets it
//!   begin anew: the leader then sets it to the present.
//! - **Passed unseen.** If nobody led the cluster for a while, several times may have passed. The last `catch_up` of them are made up
//!   for, one after the other; a time not older than a minute counts as on time, so that a change of leader never costs a run.
//!   The others are missed, and so is each that is older than the start deadline.
//! - **Overlap.** At a time at which the run before is under way, the time is skipped, or that run is replaced, or the next one waits
//!   for its end: one at most.
//! - **Clocks.** Schedules go by the clock of the leader's machine, also when somebody sets it. Times that it skips have passed unseen.
//!   If it is set back, times that are settled do not come again, unless it is set back by more than the schedule's own pace and
//!   by more than ten minutes. Then one of the two is wrong, and nothing is begun for up to ten minutes: the clock may be that of a
//!   machine that has just started, which a time server sets right. If it stays so it had been wrong by many runs before, and the
//!   schedule goes on from when it was set back rather than wait for it, and no time that is still to come waits for a run. So
//!   leaders whose clocks differ by less, or for a moment, run nothing twice.
//! - **Daylight saving.** A time of day that is named (`30 2 * * *`) comes once each day: on the day on which it does not exist, right
//!   after the change; on the day on which it comes twice, the first time. A schedule in steps or with `*` for seconds, minutes or hours
//!   (`*/30 * * * *`) goes on at its pace through both changes.

mod rule;
mod superseded;
mod update;

pub(crate) use update::{keep_suspended, resumed, updated};

use crate::{
    Decision,
    orchestrator::job,
    scope::Scope,
    state::{Change, Expect, NewRun, ObjectId, State, derived::services::is_under_way},
};
use proto::model::{Cron, CronOutcome, CronRun, Schedule, Service, Timestamp};
use std::time::Duration;

/// How often the machine's clock is looked at, should somebody have set it.
const CLOCK_PERIOD: Duration = Duration::from_secs(60);

/// Begins the runs that are due by the machine's clock, which shows `wall` at `now`.
pub(crate) fn decide(state: &State, scope: &Scope, now: Timestamp, wall: Timestamp) -> Decision {
    let mut decision = Decision::default();
    for service in scope.services(state).filter(|service| !service.removing) {
        let Some(schedule) = &service.spec.schedule else { continue };
        decision.turn_to(service.id);
        // A user may start a run at the same moment.
        let expect = Expect { object: ObjectId::Service(service.id), version: service.version };
        if let Some(run) = superseded::end(state, service, now, wall) {
            decision.propose(Some(expect), [Change::SetJobRun { service: service.id, run }]);
            continue;
        }
        // A drill must not repeat production's jobs.
        if state.backups().is_standby {
            decision.wake(now + CLOCK_PERIOD);
            continue;
        }
        let before = service.cron.clone().unwrap_or_default();
        let verdict = rule::look(schedule, &before, is_under_way(service), wall);
        if let Some(next) = verdict.next {
            decision.wake(now + next.since(wall).min(CLOCK_PERIOD));
        }
        let mut cron = verdict.cron;
        let run = verdict.begins.map(|due| begin(service, schedule, &mut cron, Some(due), (now, wall)));
        if run.is_some() || cron != before {
            decision.propose(Some(expect), [set(service, Some(cron), run)]);
        }
    }
    decision
}

/// When a job runs next by itself, as far as that is known.
pub fn next_run(service: &Service) -> Option<Timestamp> {
    let schedule =
        service.spec.schedule.as_ref().filter(|schedule| !schedule.suspended && !service.removing)?;
    schedule.next(service.cron.as_ref()?.settled?)
}

/// The next run, written down beside what became of the one before.
pub(crate) fn begin(
    service: &Service,
    schedule: &Schedule,
    cron: &mut Cron,
    due: Option<Timestamp>,
    (now, wall): (Timestamp, Timestamp),
) -> NewRun {
    archive(service, cron);
    let new = job::next_run(service, now);
    let outcome = CronOutcome::Begun(new.run.clone());
    rule::remember(cron, schedule, CronRun { due, last_due: None, at: wall, outcome });
    new
}

/// Writes down how the present run has gone on.
fn archive(service: &Service, cron: &mut Cron) {
    let Some(present) = &service.job else { return };
    let runs = cron.runs.iter_mut().filter_map(|run| match &mut run.outcome {
        CronOutcome::Begun(begun) => Some(begun),
        CronOutcome::Skipped | CronOutcome::Missed => None,
    });
    if let Some(begun) = runs.rev().find(|begun| begun.iteration == present.iteration) {
        begun.clone_from(present);
    }
}

pub(crate) fn set(service: &Service, cron: Option<Cron>, run: Option<NewRun>) -> Change {
    Change::SetCron { service: service.id, cron: cron.map(Box::new), run }
}

#[cfg(test)]
mod tests;

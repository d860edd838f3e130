//! What becomes of a job and its runs when a person changes its spec.

use super::archive;
use crate::{orchestrator::job, state::derived::services::run_spec};
use proto::{
    convert::cron_labels::{ENABLE, is_enabled},
    model::{Cron, CronOutcome, CronRun, RolloutState, Schedule, Service, ServiceSpec, Timestamp},
};
use std::collections::BTreeMap;

/// A service as it is after a person asked for something. A job runs anew with each change, but not one with a schedule: that
/// runs at its times, and at once only if it is forced to, which going back to a spec that was forced is not. A run that is under way
/// goes on as it was begun.
pub(crate) fn updated(before: Option<&Service>, after: Service, now: Timestamp) -> Service {
    let Some(schedule) = after.spec.schedule.clone() else {
        return job::begin(Service { cron: None, ..after }, now);
    };
    let Some(before) = before else {
        return Service { job: None, cron: Some(Cron::default()), ..after };
    };
    let mut cron = before.cron.clone().unwrap_or_default();
    if !before.spec.schedule.as_ref().is_some_and(|known| means_the_same(known, &schedule)) {
        (cron.settled, cron.waiting, cron.wished) = (None, Vec::new(), None);
    }
    let goes_back = after.rollout.as_ref().is_some_and(|rollout| rollout.state == RolloutState::RollingBack);
    // A run that has no task yet gets the new spec.
    let task_version = match before.job.as_ref().is_some_and(|run| run.awaits_image) {
        true => job::next_version(&after),
        false => before.task_version,
    };
    let kept = Service {
        task_version,
        job: before.job.clone(),
        restarts: before.restarts.clone(),
        rollout: None,
        previous: run_spec(before).cloned().or(after.previous),
        ..after
    };
    if goes_back || kept.spec.task.force_update <= before.spec.task.force_update {
        return Service { cron: Some(cron), ..kept };
    }
    archive(before, &mut cron);
    let begun = job::begin(Service { restarts: BTreeMap::new(), ..kept }, now);
    if let Some(run) = &begun.job {
        let outcome = CronOutcome::Begun(run.clone());
        super::rule::remember(&mut cron, &schedule, CronRun { due: None, last_due: None, at: now, outcome });
    }
    Service { cron: Some(cron), ..begun }
}

/// Leaves a schedule suspended, or not, as it is at present: people say that from day to day, and an older spec does not know of it.
/// Specs that differ in the label for it say it themselves.
pub(crate) fn keep_suspended(spec: &mut ServiceSpec, present: &ServiceSpec) {
    if is_enabled(spec.labels.get(ENABLE)) == is_enabled(present.labels.get(ENABLE))
        && let (Some(schedule), Some(known)) = (&mut spec.schedule, &present.schedule)
    {
        schedule.suspended = known.suspended;
    }
}

/// What a person asks for, with a schedule that goes on if the label that had suspended it now enables it.
pub(crate) fn resumed(present: &ServiceSpec, mut spec: ServiceSpec) -> ServiceSpec {
    let says = |spec: &ServiceSpec| is_enabled(spec.labels.get(ENABLE));
    if (says(present), says(&spec)) == (Some(false), Some(true))
        && let Some(schedule) = &mut spec.schedule
    {
        schedule.suspended = false;
    }
    spec
}

/// Whether the same times are meant, and none that passed while nobody wanted a run.
fn means_the_same(before: &Schedule, after: &Schedule) -> bool {
    let times = |schedule: &Schedule| (schedule.expression.clone(), schedule.zone.clone());
    times(before) == times(after) && before.suspended == after.suspended
}

//! Each time of a job's schedule has one run, whoever leads, whatever clocks are set to and however they are put forward and back.
//!
//! It has none only if that can be told: it was skipped as another run was under way, or missed as it was too late. Times may come
//! again once a clock was set back by more than ten minutes, and has stayed so for as long.
//!
//! Seen red: with a new leader that takes the last run for one that has not got through.

use super::{Broken, Kept, Step};
use crate::sim::schedules::times;
use proto::model::{Cron, CronOutcome, CronRun, Schedule, Service, ServiceId, Timestamp};
use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

/// A clock that is set back by no more brings no time twice.
const CLOCKS_DIFFER: Duration = Duration::from_secs(600);
/// A time that is no older is never missed for want of a leader.
const ON_TIME: Duration = Duration::from_secs(60);

/// The times whose runs were begun, by job.
#[derive(Debug, Default)]
pub struct Begun(BTreeMap<ServiceId, BTreeSet<Timestamp>>);

impl Begun {
    /// Looks at the schedules that a transaction touched.
    pub(super) fn check(&mut self, step: &Step<'_>) -> Kept {
        for id in step.services() {
            let (Some(before), Some(after)) = (step.before.service(id), step.after.service(id)) else {
                continue;
            };
            let meant = |it: &Schedule| (it.expression.clone(), it.zone.clone(), it.suspended);
            match (&before.spec.schedule, &after.spec.schedule) {
                (Some(known), Some(schedule)) if meant(known) == meant(schedule) => {
                    self.decided(schedule, before, after).map_err(|what| {
                        Broken::new("each_time_has_one_run", format!("job {}: {what}", after.spec.name))
                    })?;
                }
                // It begins anew.
                _ => drop(self.0.remove(&id)),
            }
        }
        Ok(())
    }

    fn decided(&mut self, schedule: &Schedule, before: &Service, after: &Service) -> Result<(), String> {
        if before.cron == after.cron {
            return Ok(());
        }
        let begun = self.0.entry(after.id).or_default();
        let (Some(known), Some(cron)) = (&before.cron, &after.cron) else {
            return Err("what became of its times is forgotten".to_owned());
        };
        let Some(mut from) = known.settled else { return Ok(()) };
        let until = cron.settled.ok_or("how far its schedule was is forgotten")?;
        if until < from {
            if from.since(until) <= CLOCKS_DIFFER {
                return Err(format!("its schedule goes back from {} to {}", from.0, until.0));
            }
            from = known.behind_since.ok_or("its schedule goes back by a clock that was just set")?;
            begun.retain(|time| *time <= from);
        }
        let is_new =
            before.job.as_ref().map(|run| run.iteration) != after.job.as_ref().map(|run| run.iteration);
        let newest = cron.runs.iter().rev().find(|run| matches!(run.outcome, CronOutcome::Begun(_)));
        if let Some(due) = newest.and_then(|run| run.due).filter(|_| is_new)
            && !begun.insert(due)
        {
            return Err(format!("the time {} has a second run", due.0));
        }
        let has_reason_to_skip =
            before.job.as_ref().is_some_and(|run| run.end.is_none()) || !known.waiting.is_empty();
        // What waited when the clock was set back is still to come.
        let waited = known.waiting.iter().copied().filter(|&time| time <= until);
        for time in waited.chain(times(&schedule.expression, from, until)) {
            match outcome(cron, time) {
                _ if cron.waiting.contains(&time) => {}
                None => return Err(format!("the time {} was left out", time.0)),
                Some(CronRun { outcome: CronOutcome::Skipped, .. }) if !has_reason_to_skip => {
                    return Err(format!("the time {} was skipped for no other run", time.0));
                }
                Some(run)
                    if run.outcome == CronOutcome::Missed && !is_too_late(schedule, time, until, run.at) =>
                {
                    return Err(format!("the time {} was missed at {}", time.0, run.at.0));
                }
                Some(_) => {}
            }
        }
        Ok(())
    }
}

/// What was told last of a time.
fn outcome(cron: &Cron, time: Timestamp) -> Option<&CronRun> {
    let is_in =
        |run: &&CronRun| run.due.is_some_and(|due| (due..=run.last_due.unwrap_or(due)).contains(&time));
    cron.runs.iter().rev().find(is_in)
}

/// Whether a time was beyond its deadline, or had enough others after it that were made up for.
fn is_too_late(schedule: &Schedule, time: Timestamp, until: Timestamp, decided: Timestamp) -> bool {
    let made_up = schedule.catch_up.max(u32::from(until + ON_TIME > decided));
    schedule.start_deadline.is_some_and(|deadline| time + deadline < decided)
        || times(&schedule.expression, time, until).len() >= made_up as usize
}

//! Schedules of jobs, and what became of them.

use super::{bounds, time::millis};
use crate::{
    model::{
        Cron, CronExpression, CronOutcome, CronRun, JobConfig, Overlap, Problems, Schedule, ServiceMode,
        ZoneName,
        field_path::{self as field, Field},
        schedule::{CATCH_UP, HISTORY},
    },
    wire::{self, cron_run::Outcome},
};

/// The most times that are made up for, and that are remembered.
const RUNS_MAX: u32 = 100;

impl From<&Schedule> for wire::Schedule {
    fn from(schedule: &Schedule) -> Self {
        wire::Schedule {
            cron: schedule.expression.to_string(),
            time_zone: schedule.zone.to_string(),
            overlap: wire::schedule::Overlap::from(schedule.overlap).into(),
            start_deadline_ms: schedule.start_deadline.map(millis),
            catch_up: Some(schedule.catch_up),
            history: Some(schedule.history),
            suspended: schedule.suspended,
        }
    }
}

impl From<Overlap> for wire::schedule::Overlap {
    fn from(overlap: Overlap) -> Self {
        match overlap {
            Overlap::Skip => wire::schedule::Overlap::Skip,
            Overlap::Replace => wire::schedule::Overlap::Replace,
            Overlap::Queue => wire::schedule::Overlap::Queue,
        }
    }
}

/// Reads when a job runs by itself.
pub(super) fn schedule(
    wire: Option<wire::Schedule>,
    mode: ServiceMode,
    job: &JobConfig,
    problems: &mut Problems,
) -> Option<Schedule> {
    let wire = wire?;
    if !mode.is_job() {
        problems.add(field::SCHEDULE, "applies only to jobs: use mode replicated-job or global-job");
    }
    if job.ttl.is_some() {
        problems.add(
            field::JOB_TTL,
            "would remove the job and its schedule after the first run: remove the option",
        );
    }
    let overlap = match wire.overlap() {
        wire::schedule::Overlap::Unspecified | wire::schedule::Overlap::Skip => Overlap::Skip,
        wire::schedule::Overlap::Replace => Overlap::Replace,
        wire::schedule::Overlap::Queue => Overlap::Queue,
    };
    let start_deadline =
        wire.start_deadline_ms.map(|millis| bounds::span(field::START_DEADLINE, millis, problems));
    if start_deadline.is_some_and(|deadline| deadline.is_zero()) {
        problems.add(field::START_DEADLINE, "must be greater than 0s, or `none` for no deadline");
    }
    let (catch_up, history) = (wire.catch_up.unwrap_or(CATCH_UP), wire.history.unwrap_or(HISTORY));
    if catch_up > RUNS_MAX {
        problems.add(field::CATCH_UP, format!("{catch_up} is too many: must be at most {RUNS_MAX}"));
    }
    if !(1..=RUNS_MAX).contains(&history) {
        problems.add(field::RUN_HISTORY, format!("{history} is out of range: must be 1 to {RUNS_MAX}"));
    }
    let (expression, zone) =
        times(&wire.cron, &wire.time_zone, [field::SCHEDULE, field::TIME_ZONE], problems)?;
    let suspended = wire.suspended;
    Some(Schedule { expression, zone, overlap, start_deadline, catch_up, history, suspended })
}

/// Reads at which times something comes, and whose clocks show them: the expression may begin with that.
pub(super) fn times(
    cron: &str,
    time_zone: &str,
    [of_cron, of_zone]: [Field; 2],
    problems: &mut Problems,
) -> Option<(CronExpression, ZoneName)> {
    let beside = match time_zone {
        "" => Some(None),
        name => problems.take(of_zone, name.parse::<ZoneName>()).map(Some),
    };
    let expression = problems.take(of_cron, cron.parse::<CronExpression>());
    let (expression, beside) = (expression?, beside?);
    let own = expression.zone();
    if let (Some(own), Some(beside)) = (&own, &beside)
        && own != beside
    {
        problems.add(
            of_zone,
            format!("{beside} conflicts with time zone {own} in the cron expression: remove one of them"),
        );
    }
    Some((expression, own.or(beside).unwrap_or_default()))
}

impl From<&Cron> for wire::CronStatus {
    /// Leaves the next time out: the answering manager fills it in.
    fn from(cron: &Cron) -> Self {
        wire::CronStatus {
            next_at: None,
            waiting: cron.waiting.iter().map(|at| at.0).collect(),
            runs: cron.runs.iter().map(wire::CronRun::from).collect(),
        }
    }
}

impl From<&CronRun> for wire::CronRun {
    fn from(run: &CronRun) -> Self {
        let (outcome, begun) = match &run.outcome {
            CronOutcome::Begun(begun) => (Outcome::Begun, Some(begun)),
            CronOutcome::Skipped => (Outcome::Skipped, None),
            CronOutcome::Missed => (Outcome::Missed, None),
        };
        wire::CronRun {
            due_at: run.due.map(|at| at.0),
            last_due_at: run.last_due.map(|at| at.0),
            decided_at: run.at.0,
            outcome: outcome.into(),
            run: begun.map(wire::JobStatus::from),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(change: impl FnOnce(&mut wire::Schedule)) -> Result<Option<Schedule>, Problems> {
        let mut wire = wire::Schedule { cron: "@daily".into(), ..Default::default() };
        change(&mut wire);
        let mut problems = Problems::default();
        let read = schedule(Some(wire), ServiceMode::GlobalJob, &JobConfig::default(), &mut problems);
        problems.finish(read)
    }

    #[test]
    fn what_is_not_said_is_as_usual() {
        assert_eq!(read(|_| ()), Ok(Some(Schedule::at("@daily".parse().unwrap()))));
    }

    #[test]
    fn a_time_zone_stands_before_the_times_or_beside_them() {
        let zone = |cron: &str, zone: &str| {
            let read = read(|schedule| (schedule.cron, schedule.time_zone) = (cron.into(), zone.into()));
            read.map(|schedule| schedule.unwrap().zone.to_string())
        };
        let berlin = "CRON_TZ=Europe/Berlin 0 3 * * *";
        for (cron, beside) in [(berlin, ""), (berlin, "Europe/Berlin"), ("@daily", "Europe/Berlin")] {
            assert_eq!(zone(cron, beside), Ok("Europe/Berlin".to_owned()), "{cron}");
        }
        let refused = zone(berlin, "UTC").unwrap_err().to_string();
        assert!(refused.contains("remove one of them"), "{refused}");
    }

    #[test]
    fn each_part_that_is_wrong_is_named() {
        let wrong = |schedule: &mut wire::Schedule| {
            (schedule.cron, schedule.time_zone) = ("often".into(), "Mars".into());
            (schedule.start_deadline_ms, schedule.catch_up) = (Some(0), Some(1000));
            schedule.history = Some(0);
        };
        let fields: Vec<String> =
            read(wrong).unwrap_err().0.into_iter().map(|problem| problem.field).collect();
        assert_eq!(fields, ["--start-deadline", "--catch-up", "--run-history", "--time-zone", "--schedule"]);
    }
}

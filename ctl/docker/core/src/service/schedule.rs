//! When a job runs by itself, and what became of that: nothing that docker knows, in its style.

use crate::{
    times::{self, millis, nanos},
    words,
};
use proto::{
    model::Problems,
    wire::{self, cron_run::Outcome, schedule::Overlap},
};
use serde::{Deserialize, Serialize};
use std::borrow::Cow;

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub(super) struct Schedule {
    cron: String,
    time_zone: String,
    overlap: Cow<'static, str>,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    start_deadline: Option<u64>,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    catch_up: Option<u32>,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    history: Option<u32>,
    suspended: bool,
}

const OVERLAPS: [Overlap; 3] = [Overlap::Skip, Overlap::Replace, Overlap::Queue];

/// What happens at a time at which the run before is under way, by the words of `--overlap`.
pub fn overlap(overlap: Overlap) -> &'static str {
    match overlap {
        Overlap::Unspecified | Overlap::Skip => "skip",
        Overlap::Replace => "replace",
        Overlap::Queue => "queue",
    }
}

/// What became of a time of a schedule.
pub fn outcome(outcome: Outcome) -> &'static str {
    match outcome {
        Outcome::Unspecified => "unknown",
        Outcome::Begun => "begun",
        Outcome::Skipped => "skipped",
        Outcome::Missed => "missed",
    }
}

impl From<wire::Schedule> for Schedule {
    fn from(schedule: wire::Schedule) -> Self {
        Self {
            overlap: overlap(schedule.overlap()).into(),
            cron: schedule.cron,
            time_zone: schedule.time_zone,
            start_deadline: schedule.start_deadline_ms.map(nanos),
            catch_up: schedule.catch_up,
            history: schedule.history,
            suspended: schedule.suspended,
        }
    }
}

impl Schedule {
    pub(super) fn into_wire(self, problems: &mut Problems) -> wire::Schedule {
        let read = words::read(&OVERLAPS, overlap, &self.overlap);
        wire::Schedule {
            cron: self.cron,
            time_zone: self.time_zone,
            overlap: problems.take("Schedule.Overlap", read).unwrap_or_default().into(),
            start_deadline_ms: self.start_deadline.map(millis),
            catch_up: self.catch_up,
            history: self.history,
            suspended: self.suspended,
        }
    }
}

/// What became of a job's schedule.
#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct CronStatus {
    #[serde(skip_serializing_if = "crate::omit::empty")]
    next_run: Option<String>,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    waiting: Vec<String>,
    runs: Vec<CronRun>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
struct CronRun {
    #[serde(skip_serializing_if = "crate::omit::empty")]
    due: Option<String>,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    last_due: Option<String>,
    decided_at: String,
    outcome: &'static str,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    iteration: Option<u64>,
}

impl From<wire::CronStatus> for CronStatus {
    fn from(status: wire::CronStatus) -> Self {
        let run = |run: wire::CronRun| CronRun {
            due: run.due_at.map(times::rfc3339),
            last_due: run.last_due_at.map(times::rfc3339),
            decided_at: times::rfc3339(run.decided_at),
            outcome: outcome(run.outcome()),
            iteration: run.run.map(|run| run.iteration),
        };
        Self {
            next_run: status.next_at.map(times::rfc3339),
            waiting: status.waiting.into_iter().map(times::rfc3339).collect(),
            runs: status.runs.into_iter().map(run).collect(),
        }
    }
}

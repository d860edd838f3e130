//! The list of jobs, and of the runs that the schedule of one has begun.

use super::{
    listing::{Listing, Row},
    quote, services, times,
};
use docker_core::{filters::Filters, matching, service::outcome, times::rfc3339};
use gotmpl::Value;
use proto::wire::{CronRun, JobStatus, Service, ServiceSpec, cron_run::Outcome, service_spec::Mode};

/// What a list of jobs shows.
pub const LISTING: Listing = Listing {
    fields: &[
        ("ID", "ID"),
        ("Name", "NAME"),
        ("Schedule", "SCHEDULE"),
        ("TimeZone", "TIME ZONE"),
        ("LastRun", "LAST RUN"),
        ("NextRun", "NEXT RUN"),
        ("Image", "IMAGE"),
    ],
    table: "{{.ID}}\t{{.Name}}\t{{.Schedule}}\t{{.TimeZone}}\t{{.LastRun}}\t{{.NextRun}}\t{{.Image}}",
    quiet: "{{.ID}}",
};

/// What a list of the runs of a job shows.
pub const RUNS: Listing = Listing {
    fields: &[
        ("Run", "RUN"),
        ("Due", "DUE"),
        ("Decided", "DECIDED"),
        ("Outcome", "OUTCOME"),
        ("Error", "ERROR"),
    ],
    table: "{{.Run}}\t{{.Due}}\t{{.Decided}}\t{{.Outcome}}\t{{.Error}}",
    quiet: "{{.Run}}",
};

/// The keys a list of jobs can be filtered by.
pub const FILTERS: &[&str] = &["id", "label", "name"];

/// The rows of the jobs that match, by name.
pub fn rows(mut services: Vec<Service>, filters: &Filters, now_ms: i64) -> Vec<Row> {
    let has_job = |service: &Service| service.spec.as_ref().is_some_and(is_job);
    services.retain(|service| has_job(service) && matching::service(service, filters));
    let name = |service: &Service| service.spec.as_ref().map(|spec| spec.name.clone());
    services.sort_by_key(name);
    services.iter().map(|service| row(service, now_ms)).collect()
}

/// Whether a service's tasks run to their end.
pub fn is_job(spec: &ServiceSpec) -> bool {
    matches!(spec.mode, Some(Mode::ReplicatedJob(_) | Mode::GlobalJob(_)))
}

fn row(service: &Service, now_ms: i64) -> Row {
    let spec = service.spec.clone().unwrap_or_default();
    let schedule = spec.schedule.clone().unwrap_or_default();
    let image = spec.task.and_then(|task| task.container).unwrap_or_default().image;
    let next = service.cron.as_ref().and_then(|cron| cron.next_at);
    let next = match next {
        _ if schedule.suspended => "suspended".to_owned(),
        Some(at) => times::ahead(at, now_ms),
        None => String::new(),
    };
    let ago = |at| times::ago(at, now_ms).to_lowercase();
    let last = service.job.as_ref().map(|run| match run.ended_at {
        Some(at) => format!("{} {}", ended(run), ago(at)),
        None => format!("running, started {}", ago(run.started_at)),
    });
    Row::from([
        ("ID", Value::from(quote::id(&service.id, true))),
        ("Name", Value::from(spec.name)),
        ("Schedule", Value::from(schedule.cron)),
        ("TimeZone", Value::from(schedule.time_zone)),
        ("LastRun", Value::from(last.unwrap_or_default())),
        ("NextRun", Value::from(next)),
        ("Image", Value::from(services::image_word(&image))),
    ])
}

fn ended(run: &JobStatus) -> &'static str {
    if run.failure.is_empty() { "complete" } else { "failed" }
}

/// The rows of what became of a job's schedule, the newest first. How the present run goes stands in the service.
pub fn run_rows(service: &Service) -> Vec<Row> {
    let runs = service.cron.iter().flat_map(|cron| cron.runs.iter().rev());
    runs.map(|run| run_row(run, service.job.as_ref())).collect()
}

fn run_row(entry: &CronRun, present: Option<&JobStatus>) -> Row {
    let begun = entry.run.as_ref();
    let is_present = |run: &&JobStatus| begun.is_some_and(|begun| begun.iteration == run.iteration);
    let present = present.filter(is_present);
    let run = present.or(begun);
    let became = match (entry.outcome(), run) {
        // One that has not ended when the next began was stopped for it.
        (Outcome::Begun, Some(run)) if run.ended_at.is_none() && present.is_none() => "replaced",
        (Outcome::Begun, Some(run)) if run.ended_at.is_none() => "running",
        (Outcome::Begun, Some(run)) => ended(run),
        (other, _) => outcome(other),
    };
    let due = match (entry.due_at, entry.last_due_at) {
        (Some(first), Some(last)) => format!("{} to {}", rfc3339(first), rfc3339(last)),
        (Some(at), None) => rfc3339(at),
        (None, _) => "by hand".to_owned(),
    };
    Row::from([
        ("Run", Value::from(run.map(|run| run.iteration.to_string()).unwrap_or_default())),
        ("Due", Value::from(due)),
        ("Decided", Value::from(rfc3339(entry.decided_at))),
        ("Outcome", Value::from(became)),
        ("Error", Value::from(run.map(|run| run.failure.clone()).unwrap_or_default())),
    ])
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::{
        fixtures::{self, NOW_MS},
        listing::{Format, render},
    };
    use proto::wire::{CronStatus, Schedule, service_spec::ReplicatedJob};

    fn report() -> Service {
        let mut service = fixtures::service("report", Mode::ReplicatedJob(ReplicatedJob::default()));
        let schedule = Schedule { cron: "0 * * * *".into(), time_zone: "UTC".into(), ..Default::default() };
        service.spec.as_mut().unwrap().schedule = Some(schedule);
        let run = |iteration, ended_at| JobStatus { iteration, ended_at, ..Default::default() };
        service.job = Some(run(3, Some(NOW_MS - 120_000)));
        let entry = |outcome: Outcome, run| CronRun {
            due_at: Some(NOW_MS),
            outcome: outcome.into(),
            run,
            ..Default::default()
        };
        let runs = vec![
            entry(Outcome::Begun, Some(run(2, None))),
            entry(Outcome::Skipped, None),
            entry(Outcome::Begun, Some(run(3, None))),
        ];
        service.cron = Some(CronStatus { next_at: Some(NOW_MS + 600_000), runs, ..Default::default() });
        service
    }

    #[test]
    fn jobs_are_listed_with_their_last_and_next_run() {
        let format =
            Format::choose(&LISTING, Some("{{.Name}}: {{.Schedule}}, {{.LastRun}}, {{.NextRun}}"), false);
        let rows = rows(vec![fixtures::web(), report()], &Filters::new([]), NOW_MS);
        let expected = "report: 0 * * * *, complete 2 minutes ago, in 10 minutes\n";
        assert_eq!(render(&LISTING, &format, rows).unwrap(), expected);
    }

    #[test]
    fn the_newest_run_comes_first_with_what_became_of_it() {
        let format = Format::choose(&RUNS, Some("{{.Run}} {{.Outcome}}"), false);
        let expected = "3 complete\n skipped\n2 replaced\n";
        assert_eq!(render(&RUNS, &format, run_rows(&report())).unwrap(), expected);
    }
}

//! `job ls`, `history`, `start`, `suspend` and `resume`.

use crate::{
    args::job::{JobHistoryArgs, JobListArgs, JobNames, JobStartArgs},
    commands::{Session, service::edit::edit, several::Refusals},
    error::CliError,
    output::{jobs, listing, times},
    parse::filters,
};
use proto::{
    convert::cron_labels::{ENABLE, is_enabled},
    model::Problems,
    wire::{GetServiceRequest, ListServicesRequest, ServiceSpec, StartJobRequest},
};

/// Lists jobs.
pub async fn list(session: &Session, args: JobListArgs) -> Result<(), CliError> {
    let filters = filters::checked(&args.list.filters, jobs::FILTERS, |_, _| ())?;
    let mut control = session.client().await?.control();
    let all = control.list_services(ListServicesRequest {}).await.map_err(CliError::cluster)?.into_inner();
    let format = listing::Format::choose(&jobs::LISTING, args.list.format.as_deref(), args.list.quiet);
    let rows = jobs::rows(all.services, &filters, times::now_ms());
    Ok(session.printer.data(listing::render(&jobs::LISTING, &format, rows)?)?)
}

/// Shows what became of a job's schedule.
pub async fn history(session: &Session, args: JobHistoryArgs) -> Result<(), CliError> {
    let request = GetServiceRequest { service: args.job };
    let mut control = session.client().await?.control();
    let found = control.get_service(request).await.map_err(CliError::cluster)?.into_inner();
    let (rows, spec) = (jobs::run_rows(&found), found.spec.unwrap_or_default());
    if rows.is_empty() && spec.schedule.is_none() {
        return Err(unscheduled(&spec).into());
    }
    let format = listing::Format::choose(&jobs::RUNS, args.format.as_deref(), false);
    Ok(session.printer.data(listing::render(&jobs::RUNS, &format, rows)?)?)
}

fn unscheduled(spec: &ServiceSpec) -> Problems {
    let name = &spec.name;
    let message = match jobs::is_job(spec) {
        true => {
            format!("has no schedule: add one with `shoal service update --schedule '@daily' {name}`")
        }
        false => "is not a job, so it has no schedule: `shoal job ls` lists jobs".to_owned(),
    };
    Problems::one(name.as_str(), message)
}

/// Runs jobs now.
pub async fn start(session: &Session, args: JobStartArgs) -> Result<(), CliError> {
    let client = session.client().await?;
    let mut refusals = Refusals::default();
    for job in args.jobs {
        let request = StartJobRequest { service: job.clone() };
        let started = client.control().start_job(request).await.map_err(CliError::cluster);
        if refusals.take(started)?.is_some() {
            session.printer.line(&job)?;
        }
    }
    refusals.finish()
}

/// Suspends the schedules of jobs, or resumes them.
pub async fn suspend(session: &Session, args: JobNames, suspended: bool) -> Result<(), CliError> {
    let client = session.client().await?;
    let mut refusals = Refusals::default();
    for job in args.jobs {
        let change = |spec: &mut ServiceSpec| match &mut spec.schedule {
            Some(_) if !suspended && is_enabled(spec.labels.get(ENABLE)) == Some(false) => {
                Err(Problems::one(
                    job.as_str(),
                    format!(
                        "is suspended by a label: run `shoal service update --label-add {ENABLE}=true {job}`"
                    ),
                ))
            }
            Some(schedule) => {
                schedule.suspended = suspended;
                Ok(())
            }
            None => Err(unscheduled(spec)),
        };
        if refusals.take(edit(&client, &job, change).await)?.is_some() {
            session.printer.line(&job)?;
        }
    }
    refusals.finish()
}

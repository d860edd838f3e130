//! `shoal job`.

mod schedule;

use super::{
    Session,
    image::resolve,
    service::{
        converge::{Watch, hostnames},
        create,
        display::Display,
        logs,
    },
};
use crate::{
    args::{
        job::{JobCommand, RunArgs},
        service::CreateArgs,
    },
    client::Client,
    error::{CliError, JobFailed},
    output::{
        logs::Style,
        progress::{Goal, Progress},
        times,
    },
};
use proto::{
    model::Problems,
    wire::{LogOptions, RemoveServiceRequest, Service, ServiceView, StartJobRequest, Task},
};
use std::pin::pin;

/// Carries a command out.
pub async fn run(session: &Session, command: JobCommand) -> Result<(), CliError> {
    match command {
        JobCommand::Run(args) => run_job(session, *args).await,
        JobCommand::Ls(args) => schedule::list(session, args).await,
        JobCommand::History(args) => schedule::history(session, args).await,
        JobCommand::Start(args) if args.wait => start_and_wait(session, &args.jobs).await,
        JobCommand::Start(args) => schedule::start(session, args).await,
        JobCommand::Suspend(args) => schedule::suspend(session, args, true).await,
        JobCommand::Resume(args) => schedule::suspend(session, args, false).await,
    }
}

/// Creates a job; if asked to, waits for its end, prints its output, and fails as its tasks did.
async fn run_job(session: &Session, mut args: RunArgs) -> Result<(), CliError> {
    check(&args)?;
    as_job(&mut args.create);
    let mut spec = create::spec_of(&args.create)?;
    let client = session.client().await?;
    let login = resolve::pin(session, &client, &args.create.task.image, &mut spec).await?;
    let service = create::made(&client, args.create.name.is_some(), spec, login).await?;
    if !args.waits() {
        return Ok(session.printer.line(&service.id)?);
    }
    let view = end(session, &client, &service, 0, args.create.wait.quiet).await?;
    print_output(session, &service.id).await?;
    if args.rm {
        let request = RemoveServiceRequest { service: service.id.clone() };
        client.control().remove_service(request).await.map_err(CliError::cluster)?;
    }
    failure(&view, args.rm).map_or(Ok(()), |failed| Err(failed.into()))
}

/// Starts a run of a job, waits for it, and prints the output of that run only.
async fn start_and_wait(session: &Session, jobs: &[String]) -> Result<(), CliError> {
    let [job] = jobs else {
        return Err(Problems::one("--wait", "waits for one job: start each with its own command").into());
    };
    let client = session.client().await?;
    let request = StartJobRequest { service: job.clone() };
    let service = client.control().start_job(request).await.map_err(CliError::cluster)?.into_inner();
    let is_queued = service.cron.as_ref().is_some_and(|cron| !cron.waiting.is_empty());
    let iteration = service.job.as_ref().map_or(0, |run| run.iteration) + u64::from(is_queued);
    let mut view = end(session, &client, &service, iteration, false).await?;
    let run = view.service.as_ref().and_then(|service| service.job.clone()).unwrap_or_default();
    if run.iteration != iteration {
        session.printer.warning(&format!("a later run of job {job} superseded this one; its result follows"));
    }
    view.tasks.retain(|task| task.created_at >= run.started_at && !task.node_id.is_empty());
    view.tasks.sort_by_key(|task| task.created_at);
    for task in &view.tasks {
        print_output(session, &task.id).await?;
    }
    failure(&view, false).map_or(Ok(()), |failed| Err(failed.into()))
}

fn check(args: &RunArgs) -> Result<(), Problems> {
    let mut problems = Problems::default();
    if args.rm && !args.waits() {
        problems.add("--rm", "removes the job after waiting for it to finish: add --wait");
    }
    if args.waits() && args.create.task.job_ttl.is_some() {
        problems.add(
            "--job-ttl",
            "conflicts with --wait, as the job could be removed before its result is read: use --rm instead",
        );
    }
    if args.waits() && args.create.task.schedule.schedule.is_some() {
        problems.add("--schedule", "cannot wait for a scheduled job: omit --wait");
    }
    if args.wait && args.create.wait.is_detached() {
        problems.add("--detach", "conflicts with --wait: omit one of them");
    }
    problems.finish(())
}

/// What is different from `service create`: the mode, and one try unless more are asked for.
fn as_job(args: &mut CreateArgs) {
    for (word, job) in [("replicated", "replicated-job"), ("global", "global-job")] {
        if args.mode == word {
            args.mode = job.to_owned();
        }
    }
    args.task.restart.restart_condition.get_or_insert_with(|| "none".to_owned());
}

/// Waits until the run `iteration` or a later one has ended, and shows what its tasks wait for.
async fn end(
    session: &Session,
    client: &Client,
    service: &Service,
    iteration: u64,
    is_quiet: bool,
) -> Result<ServiceView, CliError> {
    let mut progress = Progress::new(Goal::Spec, service, hostnames(session, client, service).await?);
    let mut display = Display::new(&session.printer, is_quiet);
    let mut watch = Watch::new(session, client.clone(), service);
    let mut interrupted = pin!(tokio::signal::ctrl_c());
    loop {
        let view = tokio::select! {
            // A view is taken from the stream whole or not at all.
            view = watch.next() => view?,
            signal = &mut interrupted => {
                signal.map_err(CliError::Signal)?;
                return Err(CliError::Interrupted { job: name(service) });
            }
        };
        if let Some(step) = progress.view(view, times::now_ms()) {
            display.show(&step);
        }
        let run = view.service.as_ref().and_then(|service| service.job.as_ref());
        if run.is_some_and(|run| run.iteration >= iteration && run.ended_at.is_some()) {
            return Ok(view.clone());
        }
    }
}

fn name(service: &Service) -> String {
    service.spec.as_ref().map(|spec| spec.name.clone()).unwrap_or_default()
}

/// Prints the raw output of a job or task. A search would include earlier jobs of the same name.
async fn print_output(session: &Session, id: &str) -> Result<(), CliError> {
    let options = LogOptions { stdout: true, stderr: true, ..LogOptions::default() };
    let style = Style { raw: true, timestamps: false, resolve: false, task_ids: false, shorten: false };
    logs::show(session, &session.client().await?, id.to_owned(), options, style).await
}

/// Why the job failed, if it did, with the code of the task that failed last.
fn failure(view: &ServiceView, is_removed: bool) -> Option<JobFailed> {
    let service = view.service.as_ref()?;
    let reason = &service.job.as_ref()?.failure;
    let code = |task: &Task| task.status.as_ref().and_then(|status| status.exit_code);
    let failed = view.tasks.iter().filter(|task| code(task).is_some_and(|code| code != 0));
    let last = failed.max_by_key(|task| task.created_at).and_then(code);
    let detail = if is_removed {
        let newest = view.tasks.iter().max_by_key(|task| task.created_at);
        let error = newest.and_then(|task| task.status.as_ref()).map(|status| &status.error);
        error
            .filter(|error| !error.is_empty())
            .map(|error| format!("; last task: {error}"))
            .unwrap_or_default()
    } else {
        format!("; see 'shoal service ps --no-trunc {}' for every task", name(service))
    };
    (!reason.is_empty()).then(|| JobFailed {
        job: name(service),
        reason: format!("{reason}{detail}"),
        code: last.and_then(|code| u8::try_from(code).ok()).unwrap_or(1),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::fixtures;
    use proto::wire::{JobStatus, TaskState};

    #[test]
    fn a_job_fails_with_the_code_of_the_task_that_failed_last() {
        let task = |created_at, exit_code| {
            let mut task = Task { created_at, ..fixtures::task("task1", "0", TaskState::Failed) };
            task.status.get_or_insert_default().exit_code = exit_code;
            task
        };
        let view = |failure: &str, tasks| {
            let run = JobStatus { ended_at: Some(1), failure: failure.into(), ..Default::default() };
            let service = Some(Service { job: Some(run), ..fixtures::web() });
            ServiceView { service, tasks, ..Default::default() }
        };
        let tasks = || vec![task(1, Some(4)), task(2, Some(7)), task(3, Some(0)), task(4, None)];
        assert_eq!(failure(&view("why", tasks()), false).unwrap().code, 7);
        assert_eq!(failure(&view("why", vec![task(4, None)]), false).unwrap().code, 1);
        assert!(failure(&view("", tasks()), false).is_none());
    }
}

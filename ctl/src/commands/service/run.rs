//! `service run`.

use super::{Session, converge::Watch, own_variable};
use crate::{
    args::service::ServiceRunArgs,
    client::Client,
    commands::{
        container_stream::open,
        exec::ExecFailed,
        streams::{self, Joining, Muted},
    },
    error::CliError,
    output::quote,
    parse::{env, words},
};
use proto::{
    model::Problems,
    wire::{
        AttachRequest, RemoveServiceRequest, RunServiceRequest, Service, TaskState, container_request::Action,
    },
};
use std::io::{self, IsTerminal};
use tonic::{Code, Status};

/// The exit status for a task that did not start, as in `docker run`.
const NOT_STARTED: u8 = 125;
/// The exit status after SIGINT, as in a shell.
const INTERRUPTED: u8 = 130;

/// Runs a command in a one-off job, and exits with its exit code.
pub async fn run(session: &Session, args: ServiceRunArgs) -> Result<(), CliError> {
    if args.tty && args.interactive && !io::stdin().is_terminal() {
        return Err(ExecFailed::NoTerminal.into());
    }
    let request = request(&args)?;
    let client = session.client().await?;
    let job = client.control().run_service(request).await.map_err(rejection)?.into_inner();
    let outcome = attach(session, &client, &job, &args).await;
    // If this fails, the job's TTL removes it.
    let _ = client.control().remove_service(RemoveServiceRequest { service: job.id }).await;
    outcome
}

/// Adds a remedy for an unknown service: `docker compose run` also finds the services of inactive profiles.
fn rejection(status: Status) -> CliError {
    if status.code() != Code::NotFound {
        return CliError::cluster(status);
    }
    CliError::cluster(Status::not_found(format!(
        "{}; if it is in a Compose profile, give it `deploy: {{replicas: 0}}` and deploy the stack with --profile",
        status.message()
    )))
}

fn request(args: &ServiceRunArgs) -> Result<RunServiceRequest, Problems> {
    let mut problems = Problems::default();
    let env = args
        .env
        .iter()
        .filter_map(|text| problems.take("--env", env::variable(text, own_variable)).flatten());
    let env = env.collect();
    let entrypoint =
        args.entrypoint.as_deref().and_then(|text| problems.take("--entrypoint", words::split(text)));
    let entrypoint = entrypoint.map(|words| if words.is_empty() { vec![String::new()] } else { words });
    problems.finish(RunServiceRequest {
        service: args.service.clone(),
        args: args.command.clone(),
        entrypoint: entrypoint.unwrap_or_default(),
        env,
        user: args.user.clone().unwrap_or_default(),
        workdir: args.workdir.clone().unwrap_or_default(),
        stdin: args.interactive,
        tty: args.tty,
    })
}

async fn attach(
    session: &Session,
    client: &Client,
    job: &Service,
    args: &ServiceRunArgs,
) -> Result<(), CliError> {
    let task = tokio::select! {
        task = prepared_task(session, client, job, &args.service) => task?,
        signal = tokio::signal::ctrl_c() => {
            signal.map_err(CliError::Signal)?;
            return Err(ExecFailed::Ended(INTERRUPTED).into());
        }
    };
    let (stdin, tty) = (args.interactive, args.tty);
    let request = AttachRequest { stdin, terminal: streams::size().filter(|_| tty) };
    let stream = open(client, &task, Action::Attach(request)).await?;
    // Detaching would stop the task, so there are no detach keys.
    let joining = Joining {
        stdin,
        tty,
        keys: None,
        is_main: true,
        signals: true,
        detach: false,
        muted: Muted::default(),
    };
    joining.join(session, stream).await.map(drop)
}

/// Returns the ID of the job's task once it waits for its client. Until then, prints why it has no node.
async fn prepared_task(
    session: &Session,
    client: &Client,
    job: &Service,
    service: &str,
) -> Result<String, CliError> {
    let mut watch = Watch::new(session, client.clone(), job);
    let mut cause = String::new();
    loop {
        let view = watch.next().await?;
        if let Some(task) = view.tasks.iter().max_by_key(|task| task.created_at)
            && let Some(status) = &task.status
        {
            if status.state() == TaskState::Starting {
                return Ok(task.id.clone());
            }
            let is_pending = status.state() == TaskState::Pending;
            let latest = if is_pending { &status.message } else { &status.error };
            if !latest.is_empty() && *latest != cause {
                cause.clone_from(latest);
                if is_pending {
                    session.printer.note(&format!("shoal: waiting: {}", quote::one_line(&cause)));
                }
            }
        }
        if let Some(run) = view.service.as_ref().and_then(|job| job.job.as_ref())
            && run.ended_at.is_some()
        {
            let cause = quote::one_line(if cause.is_empty() { &run.failure } else { &cause });
            let reason = format!(
                "cannot start a task of service {service}: {cause}; see 'shoal service ps {service}'"
            );
            return Err(ExecFailed::Refused { reason, code: NOT_STARTED }.into());
        }
    }
}

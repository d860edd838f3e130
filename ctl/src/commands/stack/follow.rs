//! `stack follow`, `stack sync` and `stack unfollow`, and waiting for a run.

use super::{Session, env};
use crate::{
    args::{
        service::WaitArgs,
        stack_sources::{FollowArgs, SyncArgs, UnfollowArgs},
    },
    client::Client,
    commands::{cluster_support, confirmation, registry::read_password, retry::until_over},
    error::CliError,
    output::stack_source,
    terminal,
};
use docker_core::words::short_commit;
use proto::{
    model::Problems,
    wire::{
        FollowStackRequest, GetStackSourceRequest, GitSource, PlanRunRequest, PreviewOptions, StackRun,
        StackSource, StackSourceName, SyncStackRequest, plan_run_request::Request, stack_run::State,
    },
};
use std::time::{Duration, Instant};
use tonic::Status;

/// How long `stack follow` waits for the user to add a deploy key.
const KEY_TIMEOUT: Duration = Duration::from_secs(600);

/// The reason why a requested run has not deployed its stack.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum RunError {
    #[error(
        "cannot fetch the repository of stack {stack}: {cause}\nthe leader keeps retrying: fix the access, or run 'shoal stack \
         follow' again with other options, such as --reset-host-keys for a server whose key was replaced"
    )]
    Fetch { stack: String, cause: String },
    #[error("stack {stack} is not deployed yet, and its run starts by itself later: {cause}")]
    AwaitsImages { stack: String, cause: String },
    #[error(
        "run {number} of stack {stack} failed{cause}\npush a fix, or retry with 'shoal stack sync {stack}'"
    )]
    Failed { stack: String, number: u64, cause: String },
    #[error(
        "run {number} of stack {stack} needs a confirmation{cause}\nto give it, run 'shoal stack sync --yes {stack}'"
    )]
    Unconfirmed { stack: String, number: u64, cause: String },
    #[error("run {number} of stack {stack} was canceled by another change: see 'shoal stack source {stack}'")]
    Canceled { stack: String, number: u64 },
}

/// Makes a stack follow a repository, and waits for the first run.
pub async fn follow(session: &Session, args: FollowArgs) -> Result<(), CliError> {
    let mut problems = Problems::default();
    let read = |path| compose::text::read(path).map_err(|error| format!("cannot read {path:?}: {error}"));
    let ca_pem =
        args.ca_file.as_ref().and_then(|path| problems.take("--ca-file", read(path))).unwrap_or_default();
    let password = if args.password_stdin { read_password(session, true)? } else { String::new() };
    let ssh_key =
        if args.ssh_key_stdin { terminal::read_text().map_err(CliError::Stdin)? } else { String::new() };
    // In the request, an empty value keeps the stored one, or selects the default.
    for (flag, is_empty) in [
        ("--password-stdin", args.password_stdin && password.is_empty()),
        ("--ssh-key-stdin", args.ssh_key_stdin && ssh_key.is_empty()),
        ("--user", args.user.as_deref() == Some("")),
        ("--images-from", args.images_from.as_deref() == Some("")),
    ] {
        if is_empty {
            problems.add(flag, "the value is empty: supply one, or omit the option");
        }
    }
    if args.ttl == Some(0) {
        problems.add("--ttl", "a preview always expires: specify a duration such as 30d");
    }
    problems.finish(())?;
    let (variables, env_files) = env::read_files(&args.env_files)?;
    let (max, ttl_ms) = (args.max_previews.unwrap_or(0), args.ttl.unwrap_or(0));
    let request = FollowStackRequest {
        stack: args.stack,
        url: args.url,
        files: args.files,
        profiles: args.profiles,
        images_from: args.images_from.unwrap_or_default(),
        user: args.user.unwrap_or_default(),
        password,
        ssh_key,
        ca_pem,
        variables,
        env_files,
        previews: (!args.branches.is_empty()).then_some(PreviewOptions {
            branches: args.branches,
            max,
            ttl_ms,
        }),
        version: String::new(),
        force: args.force,
        is_confirmed: args.yes,
        reset_host_keys: args.reset_host_keys,
    };
    let client = session.client().await?;
    if args.dry_run {
        return plan(session, &client, Request::Follow(request)).await;
    }
    if request.previews.is_some() {
        cluster_support::require_current(&client, "--branches").await?;
    }
    let source = client.sources().follow_stack(request).await.map_err(CliError::cluster)?.into_inner();
    let git = source.git.unwrap_or_default();
    if !git.deploy_key.is_empty() {
        session.printer.line(&format!("Deploy key: {}", git.deploy_key))?;
    }
    if git.webhook_url.is_empty() {
        session.printer.note("shoal: note: the leader polls every minute; a webhook needs 'shoal swarm update --dashboard HOST'");
    } else {
        session.printer.line(&format!("Webhook:    {}", git.webhook_url))?;
    }
    let awaits_key = !git.deploy_key.is_empty() && git.host_keys.is_empty();
    let mut waiter = Waiter::new(session, &source.stack, git.requested_run, &args.wait);
    waiter.key_deadline = awaits_key.then(|| Instant::now() + KEY_TIMEOUT);
    waiter.host_keys = Some(git.host_keys);
    waiter.run(client).await
}

/// Requests a run, and waits for it.
pub async fn sync(session: &Session, args: SyncArgs) -> Result<(), CliError> {
    let client = session.client().await?;
    let request = SyncStackRequest {
        stack: args.stack,
        overwrite_project_files: args.overwrite_project_files,
        is_confirmed: args.yes,
        confirmed_run: 0,
    };
    if args.dry_run {
        return plan(session, &client, Request::Sync(request)).await;
    }
    let source = client.sources().sync_stack(request).await.map_err(CliError::cluster)?.into_inner();
    Waiter::new(session, &source.stack, source.git.map_or(0, |git| git.requested_run), &args.wait)
        .run(client)
        .await
}

async fn plan(session: &Session, client: &Client, request: Request) -> Result<(), CliError> {
    let planned = client.sources().plan_run(PlanRunRequest { request: Some(request) }).await;
    let planned = planned.map_err(CliError::cluster)?.into_inner();
    if planned.is_unknown {
        return Err(CliError::cluster(Status::failed_precondition(planned.warnings.join("\n"))));
    }
    env::print(session, &planned, true)
}

/// Ends following.
pub async fn unfollow(session: &Session, args: UnfollowArgs) -> Result<(), CliError> {
    let mut sources = session.client().await?.sources();
    let source =
        sources.unfollow_stack(StackSourceName { stack: args.stack }).await.map_err(CliError::cluster)?;
    Ok(session.printer.line(&source.get_ref().stack)?)
}

/// Waits for one run, and prints its output.
pub(super) struct Waiter<'a> {
    session: &'a Session,
    stack: &'a str,
    number: u64,
    args: &'a WaitArgs,
    /// Until then, a failed fetch means that the deploy key is not added yet.
    key_deadline: Option<Instant>,
    has_asked_for_key: bool,

    /// The keys that were pinned before, if new ones are printed.
    host_keys: Option<Vec<String>>,
    /// The start of the attempt that is being printed, and the end of its printed output.
    printed: Option<(i64, u64)>,
}

impl<'a> Waiter<'a> {
    pub fn new(session: &'a Session, stack: &'a str, number: u64, args: &'a WaitArgs) -> Self {
        Self {
            session,
            stack,
            number,
            args,
            key_deadline: None,
            has_asked_for_key: false,

            host_keys: None,
            printed: None,
        }
    }

    pub async fn run(mut self, mut client: Client) -> Result<(), CliError> {
        if self.args.is_detached() {
            return Ok(());
        }
        // A commit that was pushed meanwhile asks again.
        loop {
            let outcome = self.wait(&mut client).await?;
            let Err(RunError::Unconfirmed { cause, .. }) = &outcome else { return Ok(outcome?) };
            let question = format!("Run {} needs a confirmation{cause}\nRepeat it with one?", self.number);
            if !confirmation::ask_in_terminal(&self.session.printer, &question)? {
                return Ok(outcome?);
            }
            let request = SyncStackRequest {
                stack: self.stack.to_owned(),
                confirmed_run: self.number,
                ..Default::default()
            };
            let source = client.sources().sync_stack(request).await.map_err(CliError::cluster)?.into_inner();
            (self.number, self.printed) = (source.git.map_or(0, |git| git.requested_run), None);
        }
    }

    async fn wait(&mut self, client: &mut Client) -> Result<Result<(), RunError>, CliError> {
        let request = GetStackSourceRequest { stack: self.stack.to_owned(), first_run: self.number };
        until_over(self.session, client, async |client| {
            Ok(self.observe(client.sources().get_stack_source(request.clone()).await?.into_inner()))
        })
        .await
    }

    /// Returns the outcome, once there is one.
    fn observe(&mut self, source: StackSource) -> Option<Result<(), RunError>> {
        let (stack, number, git) = (self.stack.to_owned(), self.number, source.git.unwrap_or_default());
        let run = git.runs.iter().find(|run| run.number == number);
        if let Some(run) = run {
            self.print(&git, run);
        }
        match run.map(|run| (run.state(), run)) {
            Some((State::Succeeded, _)) => Some(Ok(())),
            Some((State::Failed, run)) => {
                let cause = if self.args.quiet { format!(":\n{}", run.error) } else { String::new() };
                Some(Err(match run.needs_confirmation {
                    true => RunError::Unconfirmed { stack, number, cause },
                    false => RunError::Failed { stack, number, cause },
                }))
            }
            Some((State::Canceled | State::Unspecified, _)) => {
                Some(Err(RunError::Canceled { stack, number }))
            }
            None if let Some(template) = source.template.filter(|_| git.requested_run == 0) => {
                self.print_host_keys(&git);
                self.session.printer.note(&stack_source::listed(&stack, &template));
                Some(Ok(()))
            }
            None if git.requested_run != number => Some(Err(RunError::Canceled { stack, number })),
            _ if git.fetch_error.is_empty() => None,
            _ if git.awaits_images => {
                Some(Err(RunError::AwaitsImages { stack, cause: git.fetch_error.clone() }))
            }
            _ if self.key_deadline.is_some_and(|deadline| Instant::now() < deadline) => {
                if !std::mem::replace(&mut self.has_asked_for_key, true) {
                    self.session.printer.note(&format!(
                        "Add the deploy key to the repository, with read access. Waiting for up to 10 minutes.\nLast attempt: {}",
                        git.fetch_error
                    ));
                }
                None
            }
            _ => Some(Err(RunError::Fetch { stack, cause: git.fetch_error.clone() })),
        }
    }

    fn print_host_keys(&mut self, git: &GitSource) {
        let printer = &self.session.printer;
        if let Some(known) = self.host_keys.take() {
            git.host_keys
                .iter()
                .filter(|key| !known.contains(key))
                .for_each(|key| printer.note(&format!("Pinned the host key {key}")));
        }
    }

    fn print(&mut self, git: &GitSource, run: &StackRun) {
        self.print_host_keys(git);
        let printer = &self.session.printer;
        if self.args.quiet {
            return;
        }
        let end = match self.printed {
            Some((started_at, end)) if started_at == run.started_at => end,
            _ => {
                printer.note(&format!("Run {}: {} {}", run.number, short_commit(&run.commit), run.subject));
                0
            }
        };
        if run.output_offset > end {
            printer.note(&format!("[{} bytes are omitted]", run.output_offset - end));
        }
        let new = run.output.get(end.saturating_sub(run.output_offset) as usize..).unwrap_or_default();
        new.lines().for_each(|line| printer.note(line));
        self.printed = Some((run.started_at, end.max(run.output_offset + run.output.len() as u64)));
    }
}

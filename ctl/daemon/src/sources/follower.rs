//! The task that polls and deploys one followed stack. It lives for one term of the leader.

use super::{Shared, checkout::Checkout, lock, polls::Pushes};
use crate::node::Node;
use manager::{
    caller::{Caller, CallerKind},
    clock::Clock,
    consensus::store::{ProposeError, Store},
};
use manager_core::{
    authz::{self, Proof},
    sources::{self, OutputBuffer, previews, runs, schedule::Schedule},
    state::{
        State, Transaction,
        records::sources::{Repository, Run, Source, Sources, Trigger},
    },
};
use proto::{
    error_chain::full_chain,
    model::{Name, TokenDigest},
};
use std::{
    sync::{Arc, Mutex},
    time::Duration,
};
use tokio::{
    sync::watch,
    time::{Instant, sleep, sleep_until, timeout},
};
use tracing::{info, warn};
use worker::{BuildOutput, BuildRunError};

/// The limit for a run's builds and its release.
const RUN_TIMEOUT: Duration = Duration::from_secs(3600);
/// The delay after a proposal that was not committed.
const PROPOSAL_RETRY: Duration = Duration::from_secs(1);

pub(super) struct Follower {
    node: Node,
    store: Store,
    shared: Arc<Shared>,
    stack: Name,
    /// Changes with any source. It can lag behind the store, so it is only a signal.
    followed: watch::Receiver<Sources>,
    pushes: watch::Receiver<Pushes>,
    schedule: Schedule<Instant>,
}

impl Follower {
    pub fn new(
        node: Node,
        store: Store,
        shared: Arc<Shared>,
        stack: Name,
        followed: watch::Receiver<Sources>,
    ) -> Self {
        let (pushes, schedule) = (shared.polls.pushes(), Schedule::new(Instant::now()));
        Self { node, store, shared, stack, followed, pushes, schedule }
    }

    pub async fn run(mut self) {
        while let Some(since) = self.wait_until_due().await {
            if let Some(since) = self.poll(since).await {
                self.deploy(since).await;
            }
        }
    }

    /// Returns the source and its repository, unless following has ended or is suspended.
    fn source(&self) -> Option<(Source, Repository)> {
        let source = self.store.latest().source(&self.stack).filter(|source| !source.is_suspended)?.clone();
        let repository = source.repository.clone()?;
        Some((source, repository))
    }

    /// Waits for a request, a webhook or the next poll. Returns the time since which the repository may have changed.
    async fn wait_until_due(&mut self) -> Option<Instant> {
        loop {
            let mut due = None;
            if let Some((source, repository)) = self.source() {
                if runs::is_pending(&source) && repository.fetch_failure.is_none() {
                    self.schedule = Schedule::new(Instant::now());
                    return Some(Instant::now());
                }
                let pushed_at = self.pushes.borrow_and_update().get(&repository.url.remote).copied();
                due = Some(self.schedule.due(pushed_at));
            }
            let poll = async {
                let due = due?;
                sleep_until(due.at).await;
                Some(due.since)
            };
            // All arms only wait.
            tokio::select! {
                Some(since) = poll => return Some(since),
                changed = self.followed.changed() => changed.ok()?,
                changed = self.pushes.changed() => changed.ok()?,
            }
        }
    }

    /// If a run is due, returns the time from which on a checkout has its commit.
    async fn poll(&mut self, since: Instant) -> Option<Instant> {
        let (source, repository) = self.source()?;
        if source.template.is_some() {
            self.list_branches(&source, &repository).await;
            return None;
        }
        if runs::is_pending(&source) {
            return Some(Instant::now());
        }
        let poll = self.shared.polls.since(&self.node, &repository, since).await;
        self.schedule.started(poll.started_at);
        match poll.head {
            Ok(head) if self.is_due(&source, &head.commit) => return Some(poll.started_at),
            Ok(head) => self.record_idle(&source, &head.known_hosts).await,
            Err(reason) => self.record_failure(&source, reason, Duration::ZERO).await,
        }
        None
    }

    /// Records the branches of a template, unless a user changes its settings meanwhile.
    async fn list_branches(&mut self, source: &Source, repository: &Repository) {
        self.schedule.started(Instant::now());
        let listed = self.shared.polls.branches(&self.node, repository).await;
        let generation = |it: &Source| it.template.as_ref().map(|template| template.generation);
        // The creation of a preview changes the source too.
        while let Some((current, _)) = self
            .source()
            .filter(|(it, its)| generation(it) == generation(source) && its.url == repository.url)
        {
            let updated = listed.as_ref().map_err(String::clone).and_then(|branches| {
                let fetched = runs::fetched(&current, &branches.known_hosts);
                previews::listed(&self.store.latest(), &self.stack, fetched, &branches.heads, Clock::wall())
                    .map_err(|error| error.to_string())
            });
            let updated = match updated {
                Ok(updated) => updated,
                Err(reason) => return self.record_failure(&current, reason, Duration::ZERO).await,
            };
            if updated == current || self.commit(updated).await {
                return self.schedule.succeeded();
            }
        }
    }

    fn is_due(&self, source: &Source, commit: &str) -> bool {
        runs::is_due(source, commit) && !runs::awaits_images(&self.store.latest(), source, commit)
    }

    /// Checks out the head, and runs it. A user's change during the checkout makes the start stale, so it is fetched again.
    async fn deploy(&mut self, mut since: Instant) {
        let shared = self.shared.clone();
        let Some((source, repository)) = self.source().filter(|(it, _)| it.template.is_none()) else {
            return;
        };
        if runs::is_pending(&source) {
            since = Instant::now();
            self.schedule.started(since);
        }
        let (checkout, checkout_time) = shared.polls.checkout(&self.node, &repository, since).await;
        let checkout = match checkout {
            Ok(checkout) => checkout,
            Err(reason) => return self.record_failure(&source, reason, checkout_time).await,
        };
        let head = &checkout.head;
        if runs::is_pending(&source) && !self.is_due(&source, &head.commit) {
            self.schedule.failed(Instant::now(), checkout_time);
            return self.record(&source, runs::images_missing(&source, &head.commit, Clock::wall())).await;
        }
        if !self.is_due(&source, &head.commit) {
            return self.record_idle(&source, &head.known_hosts).await;
        }
        self.schedule.succeeded();
        let mut token = TokenDigest([0; 32]);
        getrandom::fill(&mut token.0).expect("Linux always has randomness for a running process");
        let fetched = runs::fetched(&source, &head.known_hosts);
        let started = runs::start(fetched, &head.commit, &head.subject, token, Clock::wall());
        let output = Arc::new(Mutex::new(OutputBuffer::default()));
        {
            let mut outputs = lock(&shared.outputs);
            outputs.retain(|_, output| output.strong_count() > 0);
            outputs.insert(self.stack.clone(), Arc::downgrade(&output));
        }
        if !self.commit(started.clone()).await {
            return;
        }
        let mut states = self.store.watch();
        let canceled =
            async move { drop(states.wait_for(|state| state.source_of_run(token).is_none()).await) };
        let mut states = self.store.watch();
        let has_release = async move {
            let release_of = |state: &State| state.source_of_run(token)?.1.running()?.release;
            drop(states.wait_for(|state| release_of(state).is_some()).await);
        };
        let execute = Box::pin(self.execute(&checkout, &started, token, &output));
        // Canceling the command removes its container. Its token is revoked, so it can change nothing more.
        let exit_code = tokio::select! {
            outcome = shared.runs.run(execute, has_release) => outcome,
            () = canceled => None,
        };
        if let Some(exit_code) = exit_code {
            self.finish(token, exit_code, &output).await;
        }
    }

    /// Returns the exit code of the deployment, or `None` if the run must be repeated.
    async fn execute(
        &self,
        checkout: &Checkout,
        source: &Source,
        token: TokenDigest,
        output: &Mutex<OutputBuffer>,
    ) -> Option<i32> {
        let (run, proof) = (source.running()?, Proof::Token(token));
        info!(stack = %self.stack, run = run.number, commit = run.commit, "run started");
        let fail = |reason: &str| {
            let mut output = lock(output);
            output.flush();
            output.push(format!("shoal: error: {reason}\n").as_bytes());
            Some(1)
        };
        if authz::find(&self.store.latest(), proof).is_none() {
            return fail(
                "the user of this stack's runs was removed or has expired: follow again with another --user",
            );
        }
        let caller = Caller { kind: CallerKind::Person(proof), addr: None };
        // The release stores the run's own secrets, before any task has them.
        let mut masked_for = None;
        let collect = |(BuildOutput::Stdout(bytes) | BuildOutput::Stderr(bytes))| {
            let (state, mut output) = (self.store.latest(), lock(output));
            let release = state.source_of_run(token).and_then(|(_, source)| source.running()?.release);
            if masked_for.replace(release) != Some(release) {
                output.mask_secrets(&state, &self.stack);
            }
            output.push(&bytes);
        };
        let (args, source) = {
            let state = self.store.latest();
            let is_confirmed = previews::template_of(&state, source).is_some_and(|(_, it)| it.is_confirmed);
            (deploy_args(run, is_confirmed), previews::with_inherited(&state, source.clone()))
        };
        match timeout(RUN_TIMEOUT, checkout.run(&self.stack, &source, args, caller, collect)).await {
            Ok(Ok(code)) => Some(code),
            Ok(Err(BuildRunError::Stopping | BuildRunError::Canceled)) => None,
            Ok(Err(error)) => fail(&full_chain(&error)),
            Err(_) => fail("the run exceeded the limit of one hour; a release that it has started continues"),
        }
    }

    async fn finish(&self, token: TokenDigest, exit_code: i32, output: &Mutex<OutputBuffer>) {
        info!(stack = %self.stack, exit_code, "run ended");
        lock(output).flush();
        let output = lock(output).output().clone();

        loop {
            let Some(source) =
                runs::finish(&self.store.latest(), token, exit_code, output.clone(), Clock::wall())
            else {
                return;
            };
            if self.commit(source).await {
                return;
            }
        }
    }

    async fn record_idle(&mut self, source: &Source, known_hosts: &str) {
        self.schedule.succeeded();
        self.record(source, runs::fetched(source, known_hosts)).await;
    }

    async fn record_failure(&mut self, source: &Source, reason: String, checkout_time: Duration) {
        if self.schedule.failed(Instant::now(), checkout_time) {
            warn!(stack = %self.stack, error = reason, "cannot fetch a stack's repository");
        }
        self.record(source, runs::fetch_failed(source, reason, Clock::wall())).await;
    }

    async fn record(&self, old: &Source, new: Source) {
        if new != *old {
            self.commit(new).await;
        }
    }

    /// Stores a source, unless it has changed since it was read.
    async fn commit(&self, source: Source) -> bool {
        let change = sources::store(&self.store.latest(), &self.stack, source);
        match self.store.propose(Transaction::of(vec![change])).await {
            Ok(_) => return true,
            Err(ProposeError::Refused(_)) => {}
            Err(error) => {
                warn!(stack = %self.stack, %error, "cannot store a stack's source");
                sleep(PROPOSAL_RETRY).await;
            }
        }
        false
    }
}

/// With `changed`, an unrelated commit cannot upgrade an image whose tag has moved.
pub(super) fn resolve_arg(trigger: Trigger) -> &'static str {
    if trigger == Trigger::Sync { "--resolve-image=always" } else { "--resolve-image=changed" }
}

fn deploy_args(Run { request, subject, .. }: &Run, is_confirmed: bool) -> Vec<String> {
    let resolve = resolve_arg(request.trigger);
    let overwrite = request.overwrites_project_files.then_some("--overwrite-project-files");
    let message = format!("--message={subject}");
    let args = ["deploy", "--progress=plain", resolve, &message];
    args.into_iter()
        .chain(overwrite)
        .chain((request.is_confirmed || is_confirmed).then_some("--yes"))
        .map(str::to_owned)
        .collect()
}

//! How a run starts and ends.
//!
//! ```text
//! poll: a new commit --.                      .--> Succeeded, Failed
//! a user's request ----+--> checkout --> Running --> Canceled, by a user's change
//! a new leader --------'  (a failure is retried)
//! ```
//!
//! Each function returns the source to store, with the revision that it was given. So the result of a fetch is discarded if a
//! user has changed the source meanwhile.

use crate::state::{
    State,
    records::{
        releases::Release,
        sources::{FetchFailure, Run, RunOutput, RunRequest, RunState, Source, Sources, Trigger},
    },
};
use proto::model::stack::UNCONFIRMED_EXIT_CODE;
use proto::model::{Name, Timestamp, TokenDigest};

const RUNS_MAX: usize = 10;

/// Returns the sources that the leader polls and deploys.
pub fn followed(state: &State) -> Sources {
    let is_active =
        |source: &Source| source.repository.is_some() && !source.is_suspended && !state.backups().is_standby;
    let active = state.sources().iter().filter(|(_, source)| is_active(source));
    active.map(|(stack, source)| (stack.clone(), source.clone())).collect()
}

/// Returns whether a run is due whatever the commit is: it was requested, or an earlier leader left it unfinished.
pub fn is_pending(source: &Source) -> bool {
    source.running().is_some() || source.repository.as_ref().is_some_and(|it| it.request.is_some())
}

/// Returns whether a run is due for a commit. A commit that has failed is not retried. A URL may abbreviate it.
pub fn is_due(source: &Source, commit: &str) -> bool {
    let last = source.repository.as_ref().and_then(|repository| repository.runs.last());
    is_pending(source) || last.is_none_or(|run| !run.commit.starts_with(commit))
}

/// Returns whether a run waits for the stack that provides the images. If that follows the same branch, it must have deployed
/// the commit, or the files would meet older images.
pub fn awaits_images(state: &State, source: &Source, commit: &str) -> bool {
    let Some(own) = &source.repository else { return false };
    let Some(stack) = &own.images_from else { return false };
    let release = state.stack_named(stack).and_then(|stack| state.latest_release(stack.id));
    let other = state.source(stack);
    let lacks_commit = other.and_then(|it| it.repository.as_ref()).is_some_and(|other| {
        // A run succeeds when its canaries await promotion, and they may be rejected.
        // A later release of the same commit, such as that of a clone, has the same images.
        let has_it = |run: &Run| {
            let is_of_run = |it: &Release| Some(it.number) == run.release || it.origin.commit == run.commit;
            let has_passed = release.is_some_and(|it| is_of_run(it) && it.has_succeeded());
            run.commit.starts_with(commit) && run.has_succeeded() && (run.release.is_none() || has_passed)
        };
        (&other.url.remote, &other.url.reference) == (&own.url.remote, &own.url.reference)
            && !other.runs.last().is_some_and(has_it)
    });
    lacks_commit || other.is_some_and(is_pending) || release.is_some_and(|it| it.is_running())
}

/// Records a successful fetch, and pins the host keys that it has seen.
pub fn fetched(source: &Source, known_hosts: &str) -> Source {
    let mut source = source.clone();
    if let Some(repository) = &mut source.repository {
        repository.fetch_failure = None;
        known_hosts.clone_into(&mut repository.credentials.known_hosts);
    }
    source
}

/// Records a failed fetch.
pub fn fetch_failed(source: &Source, reason: String, now: Timestamp) -> Source {
    delayed(source, FetchFailure { since: now, reason, awaits_images: false })
}

/// Records that the requested run of `commit` [waits for its images](awaits_images).
pub fn images_missing(source: &Source, commit: &str, now: Timestamp) -> Source {
    let stack = source.repository.as_ref().and_then(|it| it.images_from.as_ref()).map_or("", Name::as_str);
    let reason =
        format!("waiting for stack {stack} to deploy commit {commit}: see 'shoal stack source {stack}'");
    delayed(source, FetchFailure { since: now, reason, awaits_images: true })
}

fn delayed(source: &Source, mut failure: FetchFailure) -> Source {
    let mut source = source.clone();
    if let Some(repository) = &mut source.repository {
        let previous = repository.fetch_failure.take().filter(|it| it.awaits_images == failure.awaits_images);
        failure.since = previous.map_or(failure.since, |it| it.since);
        repository.fetch_failure = Some(failure);
    }
    source
}

/// Starts a run. An unfinished one is repeated under its number, and its old token stops working.
pub fn start(mut source: Source, commit: &str, subject: &str, token: TokenDigest, now: Timestamp) -> Source {
    let unfinished =
        source.running().map(|run| (run.number, run.request, run.release.filter(|_| run.commit == commit)));
    let Some(repository) = &mut source.repository else { return source };
    let (number, mut request, release) = unfinished.unwrap_or_else(|| {
        let number = repository.runs.last().map_or(0, |run| run.number) + 1;
        (number, repository.request.take().unwrap_or(RunRequest::new(Trigger::Commit)), None)
    });
    repository.runs.retain(|run| run.number < number && run.number + RUNS_MAX as u64 > number);
    if request.confirms_previous {
        request.is_confirmed = repository.runs.last().is_some_and(|previous| previous.commit == commit);
    }
    repository.runs.push(Run {
        number,
        request,
        commit: commit.to_owned(),
        subject: subject.to_owned(),
        started_at: now,
        release,
        state: RunState::Running(token),
        needs_confirmation: false,
        output: RunOutput::default(),
    });
    source
}

/// Ends the run that has a token, with the exit code of its command. Returns `None` if it was canceled or repeated.
pub fn finish(
    state: &State,
    token: TokenDigest,
    exit_code: i32,
    output: RunOutput,
    now: Timestamp,
) -> Option<Source> {
    let mut source = state.source_of_run(token)?.1.clone();
    let run = source.repository.as_mut()?.runs.last_mut()?;
    run.state = if exit_code == 0 { RunState::Succeeded(now) } else { RunState::Failed(now) };
    run.needs_confirmation = exit_code == i32::from(UNCONFIRMED_EXIT_CODE) && state.has_private_defaults();
    run.output = output;
    source.replaced_text.take_if(|_| exit_code == 0);
    Some(source)
}

/// Cancels the unfinished run, which revokes its token.
pub(super) fn cancel(source: &mut Source, now: Timestamp) {
    let last = source.repository.as_mut().and_then(|repository| repository.runs.last_mut());
    if let Some(run) = last.filter(|run| matches!(run.state, RunState::Running(_))) {
        run.state = RunState::Canceled(now);
    }
}

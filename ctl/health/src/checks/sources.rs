//! The `Sources` check.

use crate::{
    observed::Observed,
    problem::{Check, Harm, Object, Problem},
    wording::one_line,
};
use docker_core::{times, words::short_commit};
use proto::wire::{StackSource, release, stack_run::State};

/// A forge may be down for this long, because nothing changes meanwhile.
const FETCH_GRACE_MS: i64 = 15 * 60_000;

/// Checks that the stacks that follow a repository have its last commit. Returns `None` without such stacks.
pub(crate) fn check(observed: &Observed, now_ms: i64) -> Option<Check> {
    let followed: Vec<&StackSource> = observed.sources.iter().filter(|source| source.git.is_some()).collect();
    let problems: Vec<Problem> = followed.iter().filter_map(|source| problem(source, now_ms)).collect();
    let current = followed.iter().filter(|source| is_up_to_date(observed, source)).count();
    let summary = format!("{current} of {} followed stacks up to date", followed.len());
    (!followed.is_empty()).then(|| Check::new(summary, problems))
}

/// Returns whether a run has reported the failure of a release. One whose canaries awaited promotion fails after its run.
pub(crate) fn has_reported(sources: &[StackSource], stack: &str, release: u64) -> bool {
    let source = sources.iter().find(|source| source.stack == stack && !source.is_suspended);
    let last = source.and_then(|source| source.git.as_ref()?.runs.last());
    last.is_some_and(|run| run.state() != State::Succeeded || run.release != release)
}

/// Returns whether the last commit that was seen is deployed, and nothing hides a newer one.
fn is_up_to_date(observed: &Observed, source: &StackSource) -> bool {
    let Some(git) = source.git.as_ref().filter(|_| !source.is_suspended) else { return false };
    // Canaries can be rejected after their run has succeeded.
    let has_failed = |number| {
        let mut releases = observed.releases.get(&source.stack).into_iter().flatten();
        releases.any(|it| it.number == number && it.state() == release::State::Failed)
    };
    let is_deployed = git.runs.last().is_some_and(|run| {
        run.state() == State::Succeeded && !run.awaits_promotion && !has_failed(run.release)
    });
    (is_deployed || source.template.is_some())
        && !git.is_rejected
        && git.fetch_error.is_empty()
        && git.requested_run == 0
}

fn problem(source: &StackSource, now_ms: i64) -> Option<Problem> {
    let (stack, git) = (&source.stack, source.git.as_ref()?);
    let object = Object::new("source", stack, stack, &format!("stacks/{stack}/source"));
    let inspect = format!("shoal stack source {stack}");
    if source.is_suspended {
        let reason =
            "new commits are not deployed, because the stack was deployed or rolled back by hand".to_owned();
        // The user has just done that, and needs no alert.
        return Some(
            object
                .problem(Harm::Risk, reason, &format!("shoal stack sync {stack}"))
                .advise_command()
                .alerts_if(false),
        );
    }
    if !git.fetch_error.is_empty() && now_ms - git.failing_since >= FETCH_GRACE_MS {
        let since = times::ago(git.failing_since, now_ms);
        let cause = one_line(&git.fetch_error);
        let reason = if git.awaits_images {
            format!("its run (requested {since}) is {cause}")
        } else {
            format!("cannot fetch the repository (first failure {since}): {cause}")
        };
        return Some(object.problem(Harm::Risk, reason, &inspect));
    }
    let run = git.runs.last().filter(|run| run.state() == State::Failed)?;
    let lines: Vec<String> = run.error.lines().map(one_line).collect();
    let reason = format!(
        "run {} did not deploy commit {}: {}",
        run.number,
        short_commit(&run.commit),
        lines.join(" | ")
    );
    // Work in progress often fails, and must not wake anyone.
    Some(match source.preview {
        Some(_) => object.problem(Harm::Risk, reason, &inspect).alerts_if(false),
        None => object.problem(Harm::Degraded, reason, &inspect),
    })
}

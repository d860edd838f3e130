//! Compares what a run would deploy with what the last one did, so that a run deploys only a change, and only once.

use super::{SourceError, store};
use crate::{
    authz::Proof,
    state::{
        Change, State, Transaction,
        records::{
            releases::{Outcome, Release},
            sources::{Rendering, Source, Trigger},
        },
    },
};
use proto::{
    model::{Name, Service, stack::stack_of},
    wire,
};

/// The result of a run that repeats the last one.
pub struct Repetition {
    /// The run's stack.
    pub stack: Name,
    /// What to commit in place of its deployment.
    pub transaction: Transaction,
    /// Fails if the version is not to return.
    pub outcome: Result<(), SourceError>,
}

/// Returns `None` unless `proof` is that of a run whose deployment would repeat the last one.
pub fn repetition(state: &State, proof: Option<Proof>, sent: &wire::Rendering) -> Option<Repetition> {
    let Proof::Token(token) = proof? else { return None };
    let (stack, source) = state.source_of_run(token)?;
    let (run, last) = (source.running()?, source.rendering.as_ref()?);
    let release = check_not_failed(state, stack, last.release);
    let is_same = sent.digest == last.digest;
    let has_same_files = run.commit == last.commit || sent.files_digest == last.files_digest;
    let outcome = match &release {
        _ if run.request.trigger == Trigger::Sync => return None,
        _ if last.is_rejected && (is_same || has_same_files && !replaces_image(state, stack, last, sent)) => {
            Err(SourceError::Rejected(stack.clone()))
        }
        // A new leader's attempt waits for the release of the previous one.
        _ if !is_same || run.release.is_some() => return None,
        Err(failure) => Err(failure.clone()),
        // A run must not report a stack as deployed that lacks one of its services.
        Ok(_) if lacks_service(state, stack) => return None,
        Ok(_) => Ok(()),
    };
    let mut updated = source.clone();
    updated.rendering = Some(Rendering {
        commit: run.commit.clone(),
        files_digest: sent.files_digest.clone(),
        ..last.clone()
    });
    if let (Ok(()), Ok(release), Some(repository)) = (&outcome, release, &mut updated.repository) {
        repository.may_prune = true;
        // The run's commit is deployed only if that release succeeds.
        repository.runs.last_mut()?.release = release.filter(|it| it.is_running()).map(|it| it.number);
    }
    let changes = Vec::from_iter((updated != *source).then(|| store(state, stack, updated)));
    Some(Repetition { stack: stack.clone(), transaction: Transaction::of(changes), outcome })
}

/// Returns whether a service that the last run changed gets another image. Only so does a variable or a setting make a new version.
fn replaces_image(state: &State, stack: &Name, last: &Rendering, sent: &wire::Rendering) -> bool {
    let release = find_release(state, stack, last.release);
    let was_changed = |service: &str| {
        release.is_none_or(|it| it.progress.services.keys().any(|name| name.as_str() == service))
    };
    let mut images = last.images.iter().filter(|(service, _)| was_changed(service));
    images.any(|(service, image)| sent.images.get(service).is_some_and(|new| new != image))
}

fn lacks_service(state: &State, stack: &Name) -> bool {
    let release = state.stack_named(stack).and_then(|it| state.latest_release(it.id));
    let mut services = release.filter(|it| !it.is_running()).into_iter().flat_map(|it| &it.spec.services);
    services.any(|one| state.service_named(&one.spec.name).is_none_or(|it| it.removing))
}

fn find_release<'a>(state: &'a State, stack: &Name, number: Option<u64>) -> Option<&'a Release> {
    let releases = state.releases(state.stack_named(stack)?.id);
    releases.iter().find(|it| Some(it.number) == number).map(AsRef::as_ref)
}

/// Returns a release of a stack, if it is still kept and has not failed.
pub(super) fn check_not_failed<'a>(
    state: &'a State,
    stack: &Name,
    number: Option<u64>,
) -> Result<Option<&'a Release>, SourceError> {
    let Some(release) = find_release(state, stack, number) else { return Ok(None) };
    match &release.progress.end {
        Some((_, Outcome::Failed(failure))) => {
            Err(SourceError::ReleaseFailed(stack.clone(), release.number, failure.service.clone()))
        }
        _ => Ok(Some(release)),
    }
}

/// Returns the record of what a run deploys.
pub(super) fn record(sent: &wire::Rendering, commit: &str, release: Option<u64>) -> Rendering {
    Rendering {
        digest: sent.digest.clone(),
        files_digest: sent.files_digest.clone(),
        images: sent.images.clone().into_iter().collect(),
        commit: commit.to_owned(),
        release,
        is_rejected: false,
    }
}

/// Marks what a run has last deployed as rejected by a user.
pub(super) fn rejected(mut source: Source) -> Source {
    source.rendering.iter_mut().for_each(|it| it.is_rejected = true);
    source
}

/// Returns the rejection that a user's rollback of a service implies: it goes back before the last release that changed it.
pub fn rejection(state: &State, service: &Service, rollback: &Transaction) -> Option<Change> {
    let stack = state.stack_named(&stack_of(&service.spec.labels)?.parse().ok()?)?;
    let source = state
        .source(&stack.spec.name)
        .filter(|it| it.rendering.as_ref().is_some_and(|it| !it.is_rejected))?;
    let restores = rollback.changes.iter().find_map(|change| match change {
        Change::PutService(restored) if restored.id == service.id => restored.revision.restores,
        _ => None,
    })?;
    let target = service.revisions.iter().find(|it| it.mark.number == restores)?;
    let name = &service.spec.name;
    let release = state
        .releases(stack.id)
        .iter()
        .rfind(|it| it.progress.services.contains_key(name) && !it.withholds(name))?;
    (release.restores.is_none() && target.mark.since < release.created_at)
        .then(|| store(state, &stack.spec.name, rejected(source.clone())))
}

/// Returns the commit whose files a stack runs, or an empty string.
pub fn deployed_commit<'a>(state: &'a State, stack: &Name, source: &'a Source) -> &'a str {
    let is_current = !source.is_suspended && source.rendering.as_ref().is_some_and(|it| !it.is_rejected);
    let last = source.repository.as_ref().and_then(|it| it.runs.last()).filter(|run| {
        is_current && run.has_succeeded() && check_not_failed(state, stack, run.release).is_ok()
    });
    let released = || {
        let releases = state.releases(state.stack_named(stack)?.id);
        releases.iter().rfind(|it| it.has_succeeded()).map(|it| it.origin.commit.as_str())
    };
    last.map(|run| run.commit.as_str()).or_else(released).unwrap_or_default()
}

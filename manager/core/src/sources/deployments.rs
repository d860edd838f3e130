//! The effect of deployments and rollbacks on a source. It is committed with them, so the source always matches the stack.

use super::{
    SourceError, open, renderings, runs,
    settings::{change_variables, check_ordinary},
    store,
};
use crate::{
    authz::{self, Proof},
    releases::Started,
    requests::stack::{Action, StackObject},
    state::{Change, State, records::sources::Source},
};
use proto::{
    model::{
        Name, Timestamp, User,
        variables::{STORED_BYTES_MAX, Variables},
    },
    wire::{ApplyStackRequest, StackText},
};

/// Checks a deployment against its stack's source, and returns the change to that. `proof` is that of a user or a run.
pub fn deployed(
    state: &State,
    proof: Option<Proof>,
    stack: &Name,
    started: &Started,
    request: &ApplyStackRequest,
    now: Timestamp,
) -> Result<Option<Change>, SourceError> {
    let text = request.text.as_ref();
    // Otherwise a run that was canceled after its authentication would count as a manual deployment.
    let user = proof.map(|proof| authz::find(state, proof).ok_or(SourceError::Revoked)).transpose()?;
    if text.is_some_and(|it| it.text.len() > STORED_BYTES_MAX) {
        return Err(SourceError::TextTooLarge);
    }
    let run = match proof {
        Some(Proof::Token(token)) => state.source_of_run(token),
        Some(Proof::Certificate(_)) | None => None,
    };
    if let Some(source) = state.source(stack).filter(|_| run.is_none() && !request.dry_run) {
        check_ordinary(stack, source)?;
    }
    let source = match (run, text, state.source(stack)) {
        (Some((own, _)), ..) if own != stack => return Err(SourceError::OutOfScope(stack.clone())),
        (Some((_, source)), ..) => by_run(state, stack, source.clone(), started, request)?,
        (None, Some(text), _) => with_text(state, user, stack, text)?,
        (None, None, Some(source)) if started.release.is_some() => {
            // The next run has something to deploy, whatever the last one did.
            let rendering = source.rendering.clone().filter(|it| it.is_rejected);
            suspended(Source { text: None, replaced_text: None, rendering, ..source.clone() }, now)
        }
        (None, None, _) => return Ok(None),
    };
    Ok(store_if_changed(state, stack, source))
}

/// Suspends the source of a stack that a user rolls back, so that neither a run nor a new variable undoes that.
pub fn rolled_back(state: &State, stack: &Name, started: &Started, now: Timestamp) -> Option<Change> {
    let source = state.source(stack).filter(|_| started.release.is_some())?;
    store_if_changed(state, stack, suspended(renderings::rejected(source.clone()), now))
}

fn store_if_changed(state: &State, stack: &Name, source: Source) -> Option<Change> {
    (state.source(stack) != Some(&source)).then(|| store(state, stack, source))
}

fn by_run(
    state: &State,
    stack: &Name,
    mut source: Source,
    started: &Started,
    request: &ApplyStackRequest,
) -> Result<Source, SourceError> {
    // A new leader repeats an unfinished run, whose release may have failed meanwhile.
    renderings::check_not_failed(state, stack, source.running().and_then(|run| run.release))?;
    if source.preview.is_some() && source.rendering.is_none() && state.stack_named(stack).is_some() {
        return Err(SourceError::Invalid(
            "another stack has taken the name of this preview: rename the branch",
        ));
    }
    let whole = &started.whole;
    if whole.state.stack(whole.stack).is_none_or(|it| it.spec.services.is_empty()) {
        return Err(SourceError::NoServices(stack.clone()));
    }
    let repository = source.repository.as_mut().ok_or(SourceError::Revoked)?;
    let removed = whole
        .changes
        .iter()
        .filter(|it| it.action == Action::Remove && matches!(it.object, StackObject::Service { .. }));
    let removed: Vec<String> = removed.map(|it| it.name.clone()).collect();
    if !repository.may_prune && !removed.is_empty() {
        return Err(SourceError::FirstPrune(stack.clone(), removed.join(", ")));
    }
    repository.may_prune = true;
    source.removed_variables.clear();
    if let Some(run) = repository.runs.last_mut() {
        run.release = started.release.or(run.release);
        let sent = request.rendering.as_ref().filter(|_| state.has_previews());
        source.rendering = sent.map(|sent| renderings::record(sent, &run.commit, run.release));
    }
    Ok(Source { text: request.text.as_ref().map(|it| it.text.clone()), ..source })
}

fn with_text(
    state: &State,
    user: Option<&User>,
    stack: &Name,
    text: &StackText,
) -> Result<Source, SourceError> {
    let mut source = open(state, user, stack)?;
    if source.repository.is_some() {
        return Err(SourceError::Following(stack.clone()));
    }
    if source.revision != text.revision {
        let error = if text.revision == 0 { SourceError::Unnamed } else { SourceError::Changed };
        return Err(error(stack.clone()));
    }
    let set = Variables::from_iter(
        text.variables.iter().filter(|(name, value)| source.variables.0.get(*name) != Some(*value)),
    );
    let unset =
        Vec::from_iter(source.variables.0.keys().filter(|name| !text.variables.contains_key(*name)).cloned());
    change_variables(state, user, stack, &mut source, &set, &unset, &[])?;
    source.removed_variables.clear();
    Ok(Source { text: Some(text.text.clone()), is_suspended: false, ..source })
}

fn suspended(mut source: Source, now: Timestamp) -> Source {
    runs::cancel(&mut source, now);
    if let Some(repository) = &mut source.repository {
        (repository.request, repository.fetch_failure) = (None, None);
    }
    Source { is_suspended: source.repository.is_some() || source.text.is_some(), ..source }
}

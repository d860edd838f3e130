//! Restores an earlier release of a stack.

use super::{Started, batch, left_over, start, verdict};
use crate::{
    requests::{
        registry_login,
        stack::{self, NewIds, Selection},
    },
    stacks,
    state::{
        Change, State,
        records::releases::{Origin, Release},
    },
};
use proto::model::{
    Content, IdSource, Name, Payload, PayloadKind, PayloadName, Problems, RolloutConfig, RolloutOrder,
    RolloutState, Service, Stack, StackService, StackSpec, Timestamp,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    mem::discriminant,
    sync::Arc,
};

/// Why a stack cannot be rolled back.
#[derive(Debug, Clone, thiserror::Error)]
pub enum RollbackError {
    /// No release before the latest has succeeded.
    #[error("stack {0} has no earlier successful release: deploy the files that you want instead")]
    NoPrevious(Name),
    /// The requested release is not kept.
    #[error("stack {0} has no release {1}: see `shoal stack history {0}`")]
    NotFound(Name, u64),
    /// The requested release's steps may not have run.
    #[error(
        "release {1} of stack {0} did not succeed: choose another from `shoal stack history {0}`, or deploy its files again"
    )]
    Unsuccessful(Name, u64),
    /// A user removed a secret or config of the release.
    #[error("{0} {1} of release {2} was removed: deploy that release's files instead")]
    PayloadGone(PayloadKind, PayloadName, u64),
    /// The release conflicts with the cluster's current state.
    #[error(transparent)]
    Rejected(#[from] Problems),
}

/// Starts a release with the contents of release `to`, or of the previous successful one. No update waits, and no step or job runs.
pub fn rollback(
    state: &State,
    stack: &Stack,
    to: Option<u64>,
    origin: Origin,
    ids: &mut dyn IdSource,
    now: Timestamp,
) -> Result<Started, RollbackError> {
    restore(state, stack, target(state, stack, to)?, &BTreeSet::new(), origin, ids, now)
}

/// Like [`rollback`], but neither changes nor removes the services in `kept`.
pub(super) fn restore(
    state: &State,
    stack: &Stack,
    target: &Release,
    kept: &BTreeSet<Name>,
    origin: Origin,
    ids: &mut dyn IdSource,
    now: Timestamp,
) -> Result<Started, RollbackError> {
    let target = &left_over::with_pruned(state, stack, target);
    let ids = NewIds::draw(&target.spec, ids);
    let mut spec = with_current_ids(state, target, &ids);
    // A job would run if it got its mode back, so the service that has taken its name is only removed.
    let was_job = |one: &&StackService| {
        let has_other_mode = |it: &Arc<Service>| discriminant(&it.spec.mode) != discriminant(&one.spec.mode);
        verdict::runs_once(&spec, &one.spec)
            && state.service_named(&one.spec.name).is_some_and(has_other_mode)
    };
    let former_jobs: BTreeSet<Name> =
        spec.services.iter().filter(was_job).map(|one| one.spec.name.clone()).collect();
    spec.services.retain(|one| !former_jobs.contains(&one.spec.name));
    let run_once = spec.services.iter().filter(|one| verdict::runs_once(&spec, &one.spec));
    let selection = Selection {
        skipped: run_once.map(|one| one.spec.name.clone()).chain(kept.iter().cloned()).collect(),
        removed: &(&added_since(state, stack, target) | &former_jobs) - kept,
        ignores_dependencies: true,
        ..Selection::default()
    };
    let mut whole =
        stack::apply_selected(state, spec.clone(), contents(state, stack, target)?, &selection, &ids, now)?;
    for change in &mut whole.transaction.changes {
        if let Change::PutService(service) = change
            && spec.services.iter().any(|one| one.spec.name == service.spec.name)
        {
            configure_rollout(service);
        }
    }
    // A service's current credentials for the same registry are newer.
    let mut logins = target.logins.clone();
    logins.retain(|name, login| {
        let current = state.service_named(name).and_then(|service| service.registry_login.as_ref());
        !selection.skipped.contains(name) && current.is_none_or(|it| it.registry != login.registry)
    });
    registry_login::give(state, &mut whole.transaction, &logins);
    let (transaction, latest) = (whole.transaction.clone(), state.latest_release(stack.id));
    if start::changes_nothing(&whole, latest) {
        return Ok(Started { whole, transaction, release: None, needs_snapshot: false });
    }
    let mut progress =
        start::follow(state, &whole, &spec, latest, now, |name| batch::applied_phase(&whole, name, now));
    progress.services.retain(|name, _| !selection.skipped.contains(name));
    let release = Release {
        number: latest.map_or(0, |latest| latest.number) + 1,
        origin: Origin { commit: target.origin.commit.clone(), snapshot: String::new(), ..origin },
        restores: Some(target.number),
        logins: target.logins.clone(),
        progress,
        ..start::record(&whole.state, Arc::new(spec), now)
    };
    Ok(start::started(state, whole, transaction, release))
}

/// Returns release `to`, or the last successful one before the latest and its restarts.
pub(super) fn target<'a>(
    state: &'a State,
    stack: &Stack,
    to: Option<u64>,
) -> Result<&'a Release, RollbackError> {
    let (mut releases, name) = (state.releases(stack.id).iter().rev(), stack.spec.name.clone());
    let Some(number) = to else {
        let deployed = releases.next().filter(|it| it.has_succeeded() && it.restores.is_none());
        let is_restart =
            |it: &Release| deployed.is_some_and(|new| (&new.spec, &new.payloads) == (&it.spec, &it.payloads));
        let succeeded = releases.map(Arc::as_ref).filter(|it| it.has_succeeded());
        return succeeded.min_by_key(|it| is_restart(it)).ok_or(RollbackError::NoPrevious(name));
    };
    match releases.find(|it| it.number == number) {
        Some(release) if release.has_succeeded() => Ok(release),
        Some(_) => Err(RollbackError::Unsuccessful(name, number)),
        None => Err(RollbackError::NotFound(name, number)),
    }
}

/// Returns a release's spec with the IDs that its networks, secrets and configs have now, or get when they are created again.
fn with_current_ids(state: &State, release: &Release, ids: &NewIds) -> StackSpec {
    let mut payloads = BTreeMap::new();
    for (spec, recorded) in release.spec.payloads.iter().zip(&release.payloads) {
        let current = state.payload_named(spec.kind, &spec.name).map(|it| it.id);
        let new = ids.payloads.get(&(spec.kind, spec.name.clone())).copied();
        payloads.extend(recorded.map(|(id, _)| id).zip(current.or(new)));
    }
    let network = |name: &Name| state.network_named(name).map(|it| it.id).or(ids.networks.get(name).copied());
    let mut spec = StackSpec::clone(&release.spec);
    for task in spec.services.iter_mut().map(|one| &mut one.spec.task) {
        for attachment in &mut task.attachments {
            attachment.network =
                release.networks.get(&attachment.network).and_then(network).unwrap_or(attachment.network);
        }
        for used in task.container.payloads_mut() {
            used.payload = payloads.get(&used.payload).copied().unwrap_or(used.payload);
        }
    }
    batch::use_newest_external_payloads(state, &mut spec);
    spec
}

/// Returns the contents for a rollback to `release`.
fn contents(state: &State, stack: &Stack, release: &Release) -> Result<Vec<Content>, RollbackError> {
    let content = |(id, version)| {
        let payload = state.payload(id).or_else(|| state.history(stack.id)?.pruned.get(&id))?;
        Some(payload.current(version)?.1.content.clone())
    };
    let payloads = release.spec.payloads.iter().zip(&release.payloads);
    payloads
        .map(|(spec, recorded)| {
            let secret =
                state.payload_named(spec.kind, &spec.name).filter(|_| spec.kind == PayloadKind::Secret);
            let accepted = secret.and_then(|it| content((it.id, accepted_version(state, stack, it))));
            accepted
                .or_else(|| recorded.and_then(content))
                .ok_or_else(|| RollbackError::PayloadGone(spec.kind, spec.name.clone(), release.number))
        })
        .collect()
}

/// Returns the version of a secret that a rollback uses: the newest, unless an unsuccessful release made it. An older one may have
/// been revoked.
fn accepted_version(state: &State, stack: &Stack, secret: &Payload) -> u64 {
    let with = |version: u64| {
        let releases = state.releases(stack.id).iter();
        releases.filter(move |release| release.payloads.contains(&Some((secret.id, version))))
    };
    let is_rejected =
        |version: u64| with(version).next().is_some() && !with(version).any(|it| it.has_succeeded());
    let newest = secret.newest();
    let is_from_release = with(newest).any(|release| release.created_at == secret.updated_at);
    let accepted = secret.editions.keys().copied().rfind(|version| !is_rejected(*version));
    accepted.filter(|_| is_from_release).unwrap_or(newest)
}

/// Returns the services that later releases created, except for steps and jobs that are running.
fn added_since(state: &State, stack: &Stack, target: &Release) -> BTreeSet<Name> {
    let is_added = |service: &&Arc<Service>| {
        let has_it =
            |release: &Release| release.spec.services.iter().any(|one| one.spec.name == service.spec.name);
        let is_busy = |release: &Release| {
            verdict::runs_once(&release.spec, &service.spec)
                && state.tasks_of(service.id).any(|task| verdict::is_executing(task))
        };
        let last = state.releases(stack.id).iter().rfind(|release| has_it(release));
        service.created_at > target.created_at
            && !has_it(target)
            && last.is_some_and(|release| !is_busy(release))
    };
    stacks::services_of(state, stack).filter(is_added).map(|service| service.spec.name.clone()).collect()
}

/// Skips the canaries, and selects `rollback_config` if the service has one that would not turn start-first into stop-first.
fn configure_rollout(service: &mut Service) {
    let Some(rollout) = service.rollout.as_mut().filter(|it| it.state == RolloutState::Updating) else {
        return;
    };
    let (update, rollback) = (&service.spec.update, &service.spec.rollback);
    rollout.promoted = true;
    let is_configured = *rollback != RolloutConfig::default()
        && *rollback != RolloutConfig { order: update.order, ..Default::default() };
    if is_configured
        && (rollback.order == RolloutOrder::StartFirst || update.order == RolloutOrder::StopFirst)
    {
        (rollout.state, rollout.message) = (RolloutState::RollingBack, "rollback in progress".to_owned());
    }
}

//! Turns a deployment into a release.

use super::{
    batch::{self, Batch},
    left_over, order,
    unseen_steps::is_unseen,
    verdict,
};
use crate::{
    backups::Planned,
    requests::{
        registry_login,
        stack::{self, Action, Applied, NewIds, Selection, StackObject},
    },
    state::{
        Change, Expect, ObjectId, State, Transaction,
        derived::{claims::claims, health_grace::unready_writers},
        records::releases::{Options, Origin, Outcome, Phase, Progress, Release, RouteCheck},
    },
};
use proto::model::{Content, Name, Problems, RegistryLogin, Service, Stack, StackSpec, TaskId, Timestamp};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

/// A request to deploy a stack.
#[derive(Debug, Clone)]
pub struct Deployment {
    /// The stack.
    pub spec: StackSpec,
    /// The contents of `spec.payloads`.
    pub contents: Vec<Content>,
    /// Registry credentials by service.
    pub logins: BTreeMap<Name, RegistryLogin>,
    /// Who deploys, and why.
    pub origin: Origin,
    /// How the release is applied.
    pub options: Options,
    /// The services whose tasks are replaced even if their spec is unchanged.
    pub replaced: BTreeSet<Name>,
    /// The snapshot to take first, if the release may change data.
    pub snapshot: Option<Planned>,
}

/// The start of a deployment or rollback.
#[derive(Debug, Clone)]
pub struct Started {
    /// All of its changes, as if no update waited. The caller authorizes and reports these.
    pub whole: Applied,
    /// What to commit now.
    pub transaction: Transaction,
    /// The release to wait for; `None` if there is nothing to do.
    pub release: Option<u64>,
    /// Whether it needs an automatic snapshot, even if none could be planned.
    pub needs_snapshot: bool,
}

/// Validates a deployment, and starts its release.
pub fn deploy(
    state: &State,
    deployment: Deployment,
    ids: &NewIds,
    now: Timestamp,
) -> Result<Started, Problems> {
    let Deployment { spec, contents, logins, origin, mut options, replaced, snapshot } = deployment;
    let known = state.stack_named(&spec.name);
    // A stack without releases gets a baseline.
    options.rollback_on_failure &= known.is_some_and(|stack| {
        let releases = state.releases(stack.id);
        releases.is_empty() || releases.iter().any(|it| it.has_succeeded())
    });
    let latest = known.and_then(|stack| state.latest_release(stack.id));
    let selection = Selection {
        reruns: &reruns(state, &spec, latest, options) | &replaced,
        removed: batch::obsolete_steps(state, &spec),
        prune: options.prune,
        ..Selection::default()
    };
    let mut whole = stack::apply_selected(state, spec.clone(), contents.clone(), &selection, ids, now)?;
    registry_login::give(state, &mut whole.transaction, &logins);
    let mut release = Release {
        origin,
        options,
        logins,
        reruns: selection.reruns,
        pruned: if options.prune { left_over::names(state, &spec) } else { BTreeSet::new() },
        ..record(&whole.state, Arc::new(spec), now)
    };
    if options.is_ordered && !options.cancel_running {
        release.awaited_tasks = known.map(|stack| running_steps(state, stack)).unwrap_or_default();
    }
    release.progress = follow(state, &whole, &release.spec, latest, now, |_| Phase::Waiting);
    // A rollback that skipped a writer has succeeded without it.
    for writer in services(state, &release.spec).filter(|it| unready_writers(state, it).next().is_some()) {
        let name = &writer.spec.name;
        release.progress.services.entry(name.clone()).or_insert(batch::applied_phase(&whole, name, now));
    }
    if options.is_ordered {
        // An unchanged step that has not completed holds back its dependents too.
        for step in services(state, &release.spec).filter(|it| order::is_step(&release.spec, &it.spec.name)) {
            let name = &step.spec.name;
            if !verdict::has_completed(state, step) {
                release
                    .progress
                    .services
                    .entry(name.clone())
                    .or_insert(batch::applied_phase(&whole, name, now));
            }
        }
    }
    if let Some(broken) = latest.filter(|it| it.has_broken_routes()) {
        // Deploying the same files again must not turn the failure into a success.
        release.progress.route_check = Some(RouteCheck::Pending);
        for name in services(state, &release.spec).map(|it| &it.spec.name) {
            if broken.progress.services.contains_key(name) {
                release
                    .progress
                    .services
                    .entry(name.clone())
                    .or_insert(batch::applied_phase(&whole, name, now));
            }
        }
    }
    let is_idle = known.is_some() && changes_nothing(&whole, latest) && release.progress.services.is_empty();
    if is_idle {
        return Ok(Started {
            transaction: whole.transaction.clone(),
            whole,
            release: None,
            needs_snapshot: false,
        });
    }
    if let Some(running) = latest.filter(|latest| repeats(&release, latest)) {
        return Ok(Started {
            whole,
            transaction: Transaction::default(),
            release: Some(running.number),
            needs_snapshot: false,
        });
    }
    let needs_snapshot =
        options.is_ordered && release.origin.snapshot.is_empty() && may_change_data(state, &release);
    let snapshot = snapshot.filter(|_| needs_snapshot);
    release.snapshot = snapshot.as_ref().map(|it| it.operation.id);
    let ready = if snapshot.is_some() { BTreeSet::new() } else { batch::ready(state, &release) };
    let batch = Batch { state, release: &release, contents: Some(&contents), ids, now };
    let (Applied { mut transaction, .. }, progress) = batch.apply(&ready)?;
    transaction.changes.extend(snapshot.into_iter().flat_map(|it| it.transaction.changes));
    let mut number = latest.map_or(0, |latest| latest.number) + 1;
    if let Some(stack) = known.filter(|_| latest.is_none()) {
        transaction
            .changes
            .push(Change::AddRelease { stack: stack.id, release: Box::new(baseline(state, stack)) });
        number += 1;
    }
    Ok(Started {
        needs_snapshot,
        ..started(state, whole, transaction, Release { number, progress, ..release })
    })
}

/// Returns the services with `depends_on.restart` on one whose tasks these changes replace.
pub fn restarted_dependents(spec: &proto::wire::StackSpec, changes: &[stack::StackChange]) -> Vec<Name> {
    let is_replaced = |name: &str| {
        changes.iter().any(|change| match &change.object {
            StackObject::Service { before: Some(before), after: Some(after) } => {
                change.name == name && after.needs_new_tasks(before)
            }
            _ => false,
        })
    };
    let dependents = spec
        .services
        .iter()
        .filter(|one| one.depends_on.iter().any(|it| it.restart && is_replaced(&it.service)));
    dependents.filter_map(|one| one.spec.as_ref()?.name.parse().ok()).collect()
}

/// Returns whether a release runs a step, or changes the image of a service that writes data.
fn may_change_data(state: &State, release: &Release) -> bool {
    let mut changed =
        release.spec.services.iter().map(|one| &one.spec).filter(|it| release.withholds(&it.name));
    changed.any(|spec| {
        let has_other_image = |it: &Arc<Service>| it.spec.task.container.image != spec.task.container.image;
        order::is_step(&release.spec, &spec.name)
            || claims(spec).next().is_some() && state.service_named(&spec.name).is_some_and(has_other_image)
    })
}

/// Adds a release to the transaction that starts it.
pub(super) fn started(
    state: &State,
    whole: Applied,
    mut transaction: Transaction,
    release: Release,
) -> Started {
    let (object, number) = (ObjectId::Stack(whole.stack), release.number);
    transaction.expect.push(Expect { object, version: state.version_of(object) });
    transaction.changes.push(Change::AddRelease { stack: whole.stack, release: Box::new(release) });
    Started { whole, transaction, release: Some(number), needs_snapshot: false }
}

/// Returns a first release of `spec`, with the networks, secrets and configs that it has in `state`.
pub(super) fn record(state: &State, spec: Arc<StackSpec>, now: Timestamp) -> Release {
    let payloads = spec.payloads.iter().map(|it| state.payload_named(it.kind, &it.name));
    let networks = spec.networks.iter().filter_map(|it| state.network_named(&it.name));
    Release {
        number: 1,
        created_at: now,
        origin: Origin::default(),
        options: Options::default(),
        restores: None,
        payloads: payloads.map(|payload| payload.map(|it| (it.id, it.newest()))).collect(),
        networks: networks.map(|it| (it.id, it.spec.name.clone())).collect(),
        left_over: left_over::names(state, &spec),
        pruned: BTreeSet::new(),
        spec,
        logins: BTreeMap::new(),
        reruns: BTreeSet::new(),
        awaited_tasks: BTreeSet::new(),
        progress: Progress::default(),
        snapshot: None,
    }
}

/// Records a stack from before the upgrade, so that its next release can be rolled back.
fn baseline(state: &State, stack: &Stack) -> Release {
    let mut release = record(state, stack.spec.clone(), stack.updated_at);
    release.origin.message = "deployed before the upgrade to 0.3".to_owned();
    release.progress.end = Some((stack.updated_at, Outcome::Succeeded));
    release
}

/// Returns whether a request would leave everything as the last release successfully made it.
pub(super) fn changes_nothing(whole: &Applied, latest: Option<&Release>) -> bool {
    whole.changes.iter().all(|change| change.action == Action::None)
        && latest.is_none_or(Release::has_succeeded)
}

/// Returns the initial progress: the changed services in the phase `of_changed`, and those that `latest` left unfinished.
pub(super) fn follow(
    state: &State,
    whole: &Applied,
    spec: &StackSpec,
    latest: Option<&Release>,
    now: Timestamp,
    of_changed: impl Fn(&Name) -> Phase,
) -> Progress {
    let changes = whole
        .changes
        .iter()
        .filter(|it| it.action != Action::None && matches!(it.object, StackObject::Service { .. }));
    let changed: BTreeSet<&str> = changes.map(|it| it.name.as_str()).collect();
    let mut progress = Progress::default();
    for name in spec.services.iter().map(|one| &one.spec.name) {
        if changed.contains(name.as_str()) {
            progress.services.insert(name.clone(), of_changed(name));
        } else if is_unfinished(latest, name) && state.service_named(name).is_some() {
            progress.services.insert(name.clone(), batch::applied_phase(whole, name, now));
        }
    }
    progress
}

fn is_unfinished(latest: Option<&Release>, service: &Name) -> bool {
    latest.is_some_and(|it| matches!(it.progress.services.get(service), Some(Phase::Applied { .. })))
}

/// Returns whether `latest` is still running, and does all that `new` would.
fn repeats(new: &Release, latest: &Release) -> bool {
    latest.is_running()
        && !new.options.cancel_running
        && (&new.spec, &new.payloads, &new.networks) == (&latest.spec, &latest.payloads, &latest.networks)
        && (&new.origin, new.options, &new.logins) == (&latest.origin, latest.options, &latest.logins)
        && new.progress.services.keys().all(|name| !new.withholds(name) || latest.withholds(name))
}

/// Returns the steps that have not succeeded with their current spec on the current data, and the jobs that failed in the last release.
fn reruns(state: &State, spec: &StackSpec, latest: Option<&Release>, options: Options) -> BTreeSet<Name> {
    let runs_again = |service: &&Service| {
        let name = &service.spec.name;
        if options.is_ordered && order::is_step(spec, name) && is_unseen(state, service) {
            true
        } else if !options.is_ordered
            || !verdict::runs_once(spec, &service.spec)
            || verdict::has_completed(state, service)
        {
            false
        } else if !order::is_step(spec, name) {
            is_unfinished(latest, name) && service.job.as_ref().is_some_and(|run| run.end.is_some())
        } else if state.tasks_of(service.id).any(|task| verdict::is_executing(task)) {
            options.cancel_running
        } else {
            !service.restarts.is_empty() || service.job.as_ref().is_some_and(|run| run.end.is_some())
        }
    };
    services(state, spec).filter(runs_again).map(|service| service.spec.name.clone()).collect()
}

/// Returns the tasks that are executing a step of the stack's last release or current spec.
fn running_steps(state: &State, stack: &Stack) -> BTreeSet<TaskId> {
    let released = state.releases(stack.id).iter().rfind(|it| it.restores.is_none()).map(|it| &it.spec);
    let specs = released.into_iter().chain([&stack.spec]);
    let steps = specs.flat_map(|spec| services(state, spec).filter(|it| order::is_step(spec, &it.spec.name)));
    let tasks = steps.flat_map(|step| state.tasks_of(step.id));
    tasks.filter(|task| verdict::is_executing(task)).map(|task| task.id).collect()
}

fn services<'a>(state: &'a State, spec: &'a StackSpec) -> impl Iterator<Item = &'a Service> {
    spec.services.iter().filter_map(|one| state.service_named(&one.spec.name)).map(Arc::as_ref)
}

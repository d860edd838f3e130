//! Which volumes change nodes together, and which node can take them and their services.

use super::{
    BackupError,
    mounts::mounters,
    policy::{is_copyable, needs_request},
    select::{check_node, is_ready},
    switch::volume_changes,
};
use crate::{
    orchestrator::{new_task, takes_tasks},
    queries::{
        backups::is_restorable,
        contacts::{Contact, Liveness},
        dependencies,
        followers::companions,
        host_directories::{root_of, with_nested},
        placement,
    },
    scheduler::{self, TrialIds},
    state::{
        Change, NewTask, State, Transaction,
        derived::{
            claims::{Claim, claims, mounted_name},
            nodes::hostname,
            tasks::is_live,
        },
        invariants::holds::Mounter,
        records::{
            backups::{Operation, OperationVolume},
            volumes::{Contents, Owner, Storage, VolumeRecord},
        },
    },
};
use proto::model::{
    DesiredState, NodeId, ServiceId, ServiceSpec, SlotKey, TaskState, TaskStatus, Timestamp,
    host_path::contains, stack::stack_of,
};
use std::{collections::BTreeSet, sync::Arc};

/// How many nodes are tried for an operation without a target. Each trial runs the scheduler.
pub(crate) const TRIALS_MAX: usize = 32;

/// Returns a volume, followed by those that the same tasks, their owners or their followers mount on a node, transitively. Host directories that
/// [need a request](needs_request) follow only each other.
pub(crate) fn group(state: &State, name: &str, node: NodeId) -> Vec<String> {
    let is_requested = state.volume(name, node).is_some_and(|copy| needs_request(state, copy));
    let (mut names, mut queue) = (vec![name.to_owned()], with_companions(mounters(state, name, node)));
    while let Some(mounter) = queue.pop() {
        for claim in claims(mounter.spec).filter(|claim| claim.binds && !claim.is_system()) {
            let source = mounter.expand(claim.source);
            let follows = |copy: &VolumeRecord| {
                // A restore must not depend on a snapshot of data that the slot can run without.
                let fails_over = !is_ready(state, node)
                    && !is_restorable(state, &copy.name, node)
                    && state.dispensable_home(mounter.spec, mounter.slot, claim.source).is_some();
                is_copyable(state, copy) && (is_requested || !needs_request(state, copy)) && !fails_over
            };
            let other = match root_of(state, &source, node) {
                Some(copy) if follows(copy) => copy.name.clone(),
                None if !claim.is_on_host() => source,
                _ => continue,
            };
            if names.contains(&other) {
                continue;
            }
            let more = mounters(state, &other, node);
            if !more.is_empty() {
                queue.extend(with_companions(more));
                names.push(other);
            }
        }
    }
    names
}

/// Adds the same slots of the services that run wherever these do.
fn with_companions(slots: Vec<Mounter<'_>>) -> Vec<Mounter<'_>> {
    let others = slots.iter().flat_map(|&slot| {
        companions(slot.state, slot.spec)
            .into_iter()
            .map(move |service| Mounter { spec: &service.spec, ..slot })
    });
    others.chain(slots.iter().copied()).collect()
}

/// Sets an operation's target: the given one, or else the least busy node that passes [`check`].
pub(super) fn place(
    state: &State,
    mut operation: Operation,
    target: Option<NodeId>,
    now: Timestamp,
) -> Result<Operation, BackupError> {
    let mut first_error = None;
    for node in target.map_or_else(|| candidates(state, &operation), |node| vec![node]) {
        operation.target = node;
        match check(state, &operation, now) {
            Ok(()) => return Ok(operation),
            Err(error) => first_error = first_error.or(Some(error)),
        }
    }
    Err(first_error.unwrap_or_else(|| BackupError::NoTarget(operation.volumes[0].name.clone())))
}

/// Returns the nodes to try as the target, the best first.
pub(super) fn candidates(state: &State, operation: &Operation) -> Vec<NodeId> {
    let slots = moved_slots(state, operation);
    let mut nodes =
        Vec::from_iter(state.nodes().filter(|node| node.id != operation.source && takes_tasks(node)));
    nodes.sort_by_cached_key(|node| {
        let is_excluded =
            slots.iter().any(|it| placement::first_unmet(node, &it.spec.task.constraints).is_some());
        let arriving = state
            .backups()
            .active()
            .filter(|it| {
                it.kind.switches() && it.volumes.iter().any(|volume| it.part_of(volume).target == node.id)
            })
            .count();
        (is_excluded, arriving + state.tasks_on(node.id).filter(|task| is_live(task)).count())
    });
    nodes.iter().take(TRIALS_MAX).map(|node| node.id).collect()
}

pub(crate) fn moved_slots<'a>(state: &'a State, operation: &Operation) -> Vec<Mounter<'a>> {
    with_companions(
        operation.volumes.iter().flat_map(|it| mounters(state, &it.name, operation.source)).collect(),
    )
}

/// Checks that the target of one part of a restore or move can take the volumes, and run their services.
pub(crate) fn check(state: &State, operation: &Operation, now: Timestamp) -> Result<(), BackupError> {
    let (source, target) = (operation.source, operation.target);
    check_node(state, target)?;
    if let Some(name) = operation.new_name() {
        if state.volumes_named(name).next().is_some() {
            return Err(BackupError::NameTaken(name.to_owned()));
        }
        let is_reserved = state.backups().sets_named(name).any(|set| set.owner != operation.volumes[0].owner);
        return if is_reserved { Err(BackupError::NameReserved(name.to_owned())) } else { Ok(()) };
    }
    for volume in &operation.volumes {
        // A part that is in use would be hidden, and one that was moved there would hide the new data.
        if let Some(part) = with_nested(state, &volume.name, target).into_iter().find(|part| {
            source != target
                && operation.names().all(|name| name != part.name)
                && (part.storage == Storage::Moved || !mounters(state, &part.name, target).is_empty())
        }) {
            return Err(BackupError::Occupied { volume: part.name.clone(), node: part.hostname.clone() });
        }
        for copy in [source, target].into_iter().filter_map(|node| state.volume(&volume.name, node)) {
            if copy.contents == Contents::External {
                return Err(BackupError::External(volume.name.clone()));
            }
            let is_foreign = copy.owner != Owner::None && copy.owner != volume.owner;
            if is_foreign || (copy.node != source && !mounters(state, &volume.name, target).is_empty()) {
                return Err(BackupError::Occupied {
                    volume: volume.name.clone(),
                    node: copy.hostname.clone(),
                });
            }
        }
    }
    if source == target {
        return Ok(());
    }
    for volume in &operation.volumes {
        let name = &volume.name;
        if let Some(other) = group(state, name, source)
            .into_iter()
            .find(|other| operation.names().all(|it| it != other.as_str()))
        {
            return Err(BackupError::Apart { volume: name.clone(), other });
        }
        check_parents(state, operation, volume)?;
        with_companions(mounters(state, name, source))
            .into_iter()
            .try_for_each(|mounter| check_slot(mounter, name, operation))?;
    }
    try_scheduling(state, operation, now)
}

/// Whether a service's next task has a copy of a read-only path. Sending one replaces no task, so a task's spec may lack it.
fn is_sent(state: &State, spec: &ServiceSpec, path: &str) -> bool {
    state.service_named(&spec.name).is_some_and(|service| service.spec.has_copy_of(path))
}

/// Rejects leaving a service of the same stack behind that sees a host path through a parent, and would see outdated files.
fn check_parents(state: &State, operation: &Operation, volume: &OperationVolume) -> Result<(), BackupError> {
    let Owner::Stack(stack) = &volume.owner else { return Ok(()) };
    let tasks =
        state.tasks_on(operation.source).filter(|task| is_live(task) && is_ready(state, operation.source));
    for task in tasks.filter(|task| stack_of(&task.spec.labels) == Some(stack.as_str())) {
        // A parent is sent only if the writable paths below it have their own mounts.
        let stays = |path: &&str| {
            contains(path, &volume.name)
                && !is_sent(state, &task.spec, path)
                && !operation.names().any(|moved| contains(moved, path))
        };
        if let Some(parent) = claims(&task.spec).map(|claim| claim.source).find(stays) {
            let (service, path) = (task.spec.name.clone(), volume.name.clone());
            return Err(BackupError::SeenThroughParent { service, path, parent: parent.to_owned() });
        }
    }
    Ok(())
}

/// Checks what ties a slot to its node, even if it has no task now.
fn check_slot(mounter: Mounter<'_>, name: &str, operation: &Operation) -> Result<(), BackupError> {
    let target = operation.target;
    let Mounter { state, spec, slot, node: source } = mounter;
    let (service, node) = (spec.name.clone(), hostname(state, target));
    let follows = mounter
        .mounts_of(name)
        .all(|(it, mount)| Claim::of(mount).is_some() && mounted_name(it, &spec.name, slot).is_some());
    if !follows || matches!(slot, SlotKey::Node(_)) {
        return Err(BackupError::PerNode { volume: name.to_owned(), service });
    }
    if let Some(unmet) = state.node(target).and_then(|it| placement::first_unmet(it, &spec.task.constraints))
    {
        return Err(BackupError::Unfit {
            service,
            node,
            why: format!("it does not meet the constraint {unmet}"),
        });
    }
    for claim in claims(spec).filter(|claim| claim.is_on_host()) {
        let Some(path) = mounted_name(claim.source, &spec.name, slot) else { continue };
        if operation.names().any(|moved| contains(moved, &path)) {
            continue;
        }
        let has_files = |copy: &VolumeRecord| copy.contents != Contents::Empty;
        let is_missing = state.homes_of(spec, slot).any(|home| home == (claim.source, source))
            || !(claim.is_device || claim.is_system() && claim.creates)
                && state.volumes_named(&path).any(has_files)
                && !state.volume(&path, target).is_some_and(has_files);
        if is_missing && !is_sent(state, spec, claim.source) {
            return Err(BackupError::HostPath { service, path, node });
        }
    }
    Ok(())
}

/// Schedules the replacements of all affected tasks on a copy of the state in which the switch has happened.
fn try_scheduling(state: &State, operation: &Operation, now: Timestamp) -> Result<(), BackupError> {
    let waiting = dependencies::waiting(state);
    let slots: BTreeSet<(ServiceId, SlotKey)> = moved_slots(state, operation)
        .iter()
        .filter_map(|it| Some((state.service_named(&it.spec.name)?.id, it.slot)))
        .collect();
    let mut switched = vec![Change::ChangeVolumes(volume_changes(state, operation))];
    let (mut ids, mut replacements) = (TrialIds::default(), Vec::<NewTask>::new());
    for (id, slot) in slots {
        let Some(service) = state.service(id).filter(|_| !waiting.contains_key(&id)) else { continue };
        // An owner's replacement stands for those of its followers.
        let is_placed = !service.spec.mode.is_job() && service.spec.task.follows.is_none();
        if is_placed && state.tasks_in(id, slot).any(|task| is_live(task)) {
            replacements.push(new_task(service, slot, DesiredState::Running, now, &mut ids));
        }
        for task in state.tasks_in(id, slot) {
            let status = TaskStatus { state: TaskState::Shutdown, ..TaskStatus::new(now) };
            switched.push(Change::SetDesired { task: task.id, desired: DesiredState::Shutdown });
            switched.push(Change::ReportStatus { task: task.id, status });
        }
    }
    let contacts = state.nodes().map(|node| (node.id, Contact { connected: true, ..Contact::default() }));
    let liveness = Liveness { contacts: Arc::new(contacts.collect()), ..Liveness::default() };
    for own in replacements.chunk_by(|one, next| one.service == next.service) {
        let Some(service) = state.service(own[0].service) else { continue };
        let unfit = |why: String| BackupError::Unfit {
            service: service.spec.name.clone(),
            node: hostname(state, operation.target),
            why,
        };
        // The other services' replacements compete for the same node.
        let others = replacements.iter().filter(|new| new.service != service.id).flat_map(|new| {
            [
                Change::CreateTask(new.clone()),
                Change::SetPending { task: new.id, message: String::new(), at: now },
            ]
        });
        let mut scratch = state.without_backups();
        scratch
            .apply(&Transaction::of(switched.iter().cloned().chain(others).collect()))
            .map_err(|error| unfit(error.to_string()))?;
        let created = own.iter().cloned().map(Change::CreateTask).collect();
        let outcomes = scheduler::try_replacements(&scratch, service, created, now, &liveness);
        if outcomes.values().any(|outcome| *outcome != Ok(operation.target)) {
            // The trial's own explanation suggests leaving the data.
            let fits = scheduler::fits(&scratch, service, &liveness, now).map_err(unfit)?;
            let fit = fits.iter().find(|fit| fit.node == operation.target && !fit.reasons.is_empty());
            return Err(unfit(fit.map_or_else(
                || "the tasks that share its volumes do not all fit there".to_owned(),
                |fit| fit.reasons.join("; "),
            )));
        }
    }
    Ok(())
}

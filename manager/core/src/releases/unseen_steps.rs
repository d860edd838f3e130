//! The steps that restored data has not seen. After a clone they run at once. After a restore they wait for the next deployment,
//! because one of them may have done the damage.

use super::{order, start, verdict};
use crate::{
    backups::{self, BackupError, transaction},
    queries::dependencies::dependencies,
    stacks,
    state::{
        Change, Expect, ObjectId, State, Transaction,
        records::{
            backups::{BackupChange, Operation, OperationId, OperationKind, OperationVolume},
            releases::{Options, Origin, Phase, Release},
            volumes::Owner,
        },
    },
};
use proto::model::{Name, NodeId, Service, Stack, Timestamp, retired::Retired};
use std::collections::BTreeSet;

/// Returns whether the last run of a step is missing from its stack's data.
pub(super) fn is_unseen(state: &State, step: &Service) -> bool {
    state.backups().unseen_steps.get(&step.id) == Some(&step.task_version)
}

/// Returns the [switch](backups::switch) of a restore or move, with what follows from it for the steps of its stack.
pub fn switch_data(
    state: &State,
    id: OperationId,
    kept: &[(NodeId, String)],
    now: Timestamp,
) -> Result<Transaction, BackupError> {
    let mut switch = backups::switch(state, id, kept, now)?;
    let Some(operation) = state.backups().operation(id).filter(|it| !it.is_finished()) else {
        return Ok(switch);
    };
    let (steps, notes) = after_restore(state, operation, now);
    for change in &mut switch.changes {
        let Change::ChangeBackups(changes) = change else { continue };
        for change in changes {
            if let BackupChange::PutOperation(finished) = change
                && finished.id == id
            {
                finished.notes.extend_from_slice(&notes);
            }
        }
    }
    switch.expect.extend(steps.expect);
    switch.changes.extend(steps.changes);
    Ok(switch)
}

/// Returns what goes with the switch of a restore, and the notes for its user.
fn after_restore(state: &State, operation: &Operation, now: Timestamp) -> (Transaction, Vec<String>) {
    let stack = match &operation.volumes[0].owner {
        Owner::Stack(name) => name.parse().ok().and_then(|name| state.stack_named(&name)),
        Owner::None | Owner::Ambiguous => None,
    };
    let is_restore = operation.kind == OperationKind::Restore { new_name: None } && state.protects_data();
    let Some(stack) = stack.filter(|it| is_restore && !it.removing) else { return Default::default() };
    let taken_at = operation.volumes.iter().map(|volume| time_of_data(state, volume)).min().flatten();
    let steps = Vec::from_iter(stacks::services_of(state, stack).filter(|it| {
        order::is_step(&stack.spec, &it.spec.name)
            && verdict::has_completed(state, it)
            && taken_at < Some(completed_at(state, it))
    }));
    if steps.is_empty() {
        return Default::default();
    }
    let mut unseen = state.backups().unseen_steps.clone();
    unseen.retain(|&id, _| state.service(id).is_some_and(|it| is_unseen(state, it)));
    unseen.extend(steps.iter().map(|it| (it.id, it.task_version)));
    let mut changes = transaction(vec![BackupChange::SetUnseenSteps(unseen)]);
    let names = BTreeSet::from_iter(steps.iter().map(|it| it.spec.name.clone()));
    let listed = Vec::from_iter(names.iter().map(ToString::to_string)).join(", ");
    let is_clone = operation.volumes.iter().any(|it| it.from_set.is_some());
    let Some(latest) = state.latest_release(stack.id).filter(|it| is_clone && !it.is_running()) else {
        return (
            changes,
            vec![format!(
                "the data has not seen the last run of {listed}, which the next deployment repeats"
            )],
        );
    };
    let object = ObjectId::Stack(stack.id);
    changes.expect.push(Expect { object, version: state.version_of(object) });
    let release = Box::new(rerun(state, stack, latest, names, now));
    changes.changes.push(Change::AddRelease { stack: stack.id, release });
    (changes, vec![format!("running {listed} on the cloned data")])
}

/// Returns up to when a volume's new data has seen the stack's steps; `None` if it is another stack's.
fn time_of_data(state: &State, volume: &OperationVolume) -> Option<Timestamp> {
    match &volume.from_volume {
        Some(copy) => Retired::parse(copy)?.retired_at(),
        None if volume.from_set.is_some() => None,
        None => Some(state.backups().set(volume.set?)?.snapshot(&volume.snapshot)?.created_at),
    }
}

fn completed_at(state: &State, step: &Service) -> Timestamp {
    let tasks = state.tasks_of(step.id).filter(|task| task.task_version == step.task_version);
    tasks.map(|task| task.status.at).max().unwrap_or(step.updated_at)
}

/// Returns a release that only runs some steps again.
fn rerun(state: &State, stack: &Stack, latest: &Release, steps: BTreeSet<Name>, now: Timestamp) -> Release {
    let message = "the data was cloned".to_owned();
    let mut release = Release {
        number: latest.number + 1,
        origin: Origin { commit: latest.origin.commit.clone(), message, ..Origin::default() },
        options: Options { is_ordered: true, ..Options::default() },
        logins: latest.logins.clone(),
        ..start::record(state, stack.spec.clone(), now)
    };
    // A release waits only for the dependencies that it follows, and the clone has restarted them.
    for name in steps.iter().flat_map(|step| dependencies(&stack.spec, step)).map(|it| &it.service) {
        if let Some(service) = state.service_named(name) {
            let applied =
                Phase::Applied { revision: service.revision.number, since: Some(now), ready_since: None };
            release.progress.services.insert(name.clone(), applied);
        }
    }
    release.progress.services.extend(steps.iter().map(|name| (name.clone(), Phase::Waiting)));
    Release { reruns: steps, ..release }
}

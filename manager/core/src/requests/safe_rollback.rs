//! The limits of a rollback: it undoes code and settings, and leaves a service with its data.

use crate::{
    queries::{budget::serves, dependencies::is_step},
    state::{
        Change, State, Transaction,
        derived::claims::{Claim, describe},
    },
};
use proto::model::{Name, RolloutState, Service, ServiceSpec};
use std::collections::BTreeSet;

/// Error for a rollback after which a service would use older data.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "the rollback would switch service {service} from {} back to {}, which lacks everything written since: deploy the old code \
     with the current mounts instead, or roll back with --force",
    describe(.from),
    describe(.to)
)]
pub struct VolumeSwitch {
    service: Name,
    from: String,
    to: String,
}

/// Rejects a rollback that switches a service to another volume.
pub fn check_volumes(state: &State, rollback: &Transaction) -> Result<(), VolumeSwitch> {
    let switch = rollback.changes.iter().find_map(|change| match change {
        Change::PutService(restored) => volume_switch(&state.service(restored.id)?.spec, &restored.spec),
        _ => None,
    });
    switch.map_or(Ok(()), Err)
}

/// Returns whether an automatic rollback to `restored` must skip a service to protect its data. Only an update that has neither
/// completed nor a serving task may be undone across such a change.
pub(crate) fn holds_newer_data(state: &State, service: &Service, restored: &ServiceSpec) -> bool {
    let is_unproven = service.rollout.as_ref().is_some_and(|it| it.state.is_unsettled())
        && service.previous.as_ref().is_some_and(|previous| !risks_data(&previous.spec, restored))
        && !state
            .tasks_of(service.id)
            .any(|task| task.task_version == service.task_version && serves(state, task));
    risks_data(&service.spec, restored) && !is_unproven
}

/// Returns whether a rollback would switch a volume, or give a known store an image that may not read its upgraded files.
fn risks_data(current: &ServiceSpec, restored: &ServiceSpec) -> bool {
    let is_downgrade = current.is_known_store()
        && current.task.container.image != restored.task.container.image
        && !written(current).is_empty();
    is_downgrade || volume_switch(current, restored).is_some()
}

/// Makes the update of `service` in a transaction roll back if it fails, provided that there is a working version to return to.
pub fn arm(state: &State, service: &Service, update: &mut Transaction) {
    let spec = &service.spec;
    let applies = state.has_default_rollbacks()
        && (state.served(service.id).serving > 0 || service.replicas() == Some(0))
        && !spec.mode.is_job()
        && !state.stack_with(spec).is_some_and(|stack| is_step(&stack.spec, &spec.name));
    for change in update.changes.iter_mut().filter(|_| applies) {
        if let Change::PutService(updated) = change
            && updated.id == service.id
            && updated.task_version != service.task_version
            && updated.previous.as_ref().is_some_and(|previous| !risks_data(&updated.spec, &previous.spec))
            && let Some(rollout) = &mut updated.rollout
        {
            rollout.rolls_back = true;
        }
    }
}

/// Returns the revision to roll back to if the previous spec differs only by a restart; `None` selects the previous spec.
pub fn before_restarts(service: &Service) -> Option<u64> {
    let is_restart = |spec: &ServiceSpec| {
        let mut restarted = ServiceSpec { mode: service.spec.mode, ..spec.clone() };
        restarted.task.force_update = service.spec.task.force_update;
        restarted == *service.spec
    };
    service.previous.as_ref().filter(|previous| is_restart(&previous.spec))?;
    let has_worked = |state| matches!(state, RolloutState::Completed | RolloutState::RolledBack);
    let mut worked =
        service.revisions.iter().filter(|it| it.rollout.as_ref().is_none_or(|it| has_worked(it.state)));
    worked.rfind(|it| !is_restart(&it.spec)).map(|it| it.mark.number)
}

/// Compares sources and not targets, because a new version may also keep its data at another path.
fn volume_switch(current: &ServiceSpec, restored: &ServiceSpec) -> Option<VolumeSwitch> {
    let (now, then) = (written(current), written(restored));
    Some(VolumeSwitch {
        service: current.name.clone(),
        from: (*now.difference(&then).next()?).to_owned(),
        to: (*then.difference(&now).next()?).to_owned(),
    })
}

fn written(spec: &ServiceSpec) -> BTreeSet<&str> {
    let mounts = spec.task.container.mounts.iter().filter(|mount| !mount.read_only);
    mounts.filter_map(Claim::of).filter(|claim| !claim.is_system()).map(|claim| claim.source).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        requests::service as requests,
        testing::{BROKEN_IMAGE, ServiceBuilder, TestHarness, node, service},
        updater::GoBack,
    };
    use proto::model::{FailureAction, ServiceId};
    use std::time::Duration;

    fn running(service: ServiceBuilder) -> (TestHarness, ServiceId) {
        let mut harness = TestHarness::new();
        harness.add(node(1));
        let id = harness.create(service);
        harness.run_for(Duration::from_secs(1));
        (harness, id)
    }

    #[test]
    fn a_failed_update_is_rolled_back_unless_the_user_chose_otherwise_or_nothing_served() {
        let web = || service("web");
        for (before, expected) in [
            (web(), RolloutState::RolledBack),
            (web().update(|it| it.pause_is_explicit = true), RolloutState::Paused),
            (web().update(|it| it.failure_action = FailureAction::Continue), RolloutState::Completed),
            (web().image(BROKEN_IMAGE), RolloutState::Paused),
        ] {
            let (mut harness, id) = running(before);
            let service = harness.service(id);
            let mut spec = ServiceSpec::clone(&service.spec);
            (spec.task.container.image, spec.task.force_update) = (BROKEN_IMAGE.to_owned(), 1);
            let mut update =
                requests::update(&harness.state, &service, service.version, spec, harness.now).unwrap();
            arm(&harness.state, &service, &mut update);
            harness.apply(&update);
            harness.run_for(Duration::from_secs(40));
            assert_eq!(harness.service(id).rollout.as_ref().unwrap().state, expected);
        }
    }

    #[test]
    fn only_a_return_to_another_volume_is_a_switch() {
        let db = |volumes: &[&str]| volumes.iter().fold(service("db"), |db, name| db.volume(name)).build();
        assert!(volume_switch(&db(&["data", "cache"]), &db(&["data"])).is_none());
        assert!(volume_switch(&db(&[]), &db(&["data"])).is_none());
        let (mut harness, id) = running(service("db").volume("pg15"));
        harness.update(id, |spec| spec.task = db(&["pg17"]).task);
        let rollback =
            requests::rollback(&harness.state, &harness.service(id), GoBack::default(), harness.now);
        let error = check_volumes(&harness.state, &rollback.unwrap()).unwrap_err().to_string();
        assert!(error.contains("service db from volume pg17 back to volume pg15"), "{error}");
    }

    #[test]
    fn a_rollback_skips_restarts() {
        let (mut harness, id) = running(service("web"));
        harness.update_image(id, "app:2");
        harness.settle();
        assert_eq!(before_restarts(&harness.service(id)), None);
        for _ in 0..2 {
            harness.update(id, |spec| spec.task.force_update += 1);
            harness.settle();
        }
        assert_eq!(before_restarts(&harness.service(id)), Some(1));
    }
}

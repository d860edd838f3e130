//! A restore of the whole cluster from the bucket or its holder: the state that it starts with, and the automatic restore of its volumes.

use super::{BackupError, cluster_copy::Keeper, start, transaction, update_set};
use crate::{
    node_removal,
    orchestrator::takes_tasks,
    queries::{
        backups::{copy_of, global_mounters, is_per_node, set_of},
        placement,
    },
    scheduler::TrialIds,
    state::{
        Change, Refusal, State, Transaction,
        derived::claims::{claims, describe},
        records::{
            backups::{BackupChange, BackupSet, ClusterCopy, Location, Operation, SetId},
            volumes::{Contents, Status, VolumeChange, VolumeRecord},
        },
    },
    volumes::users,
};
use proto::{
    model::{BackupMode, IdSource, Node, NodeId, Timestamp},
    shell::quote_if_needed,
    wire::{
        GetRecoveryResponse, ResticSnapshot, StartVolumeOperationRequest,
        start_volume_operation_request as request,
    },
};
use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

/// How long after a failure the restore of a volume is retried.
const RETRY_DELAY: Duration = Duration::from_secs(300);

/// How a copy of the state is restored.
pub struct Recovery {
    /// The bucket with the credentials that the user gave, or the holder, which becomes the manager.
    pub source: Keeper,
    /// When the state was copied.
    pub copied_at: Timestamp,
    /// The snapshots that the source has now, which can be newer than the state.
    pub listings: BTreeMap<SetId, Vec<ResticSnapshot>>,
    /// Whether the nodes are removed, and their volumes restored. A holder removes only the managers.
    pub nodes_lost: bool,
    /// Whether tasks and restores wait for the user.
    pub hold: bool,
}

/// Puts a state from the bucket in standby, and removes lost nodes. This precedes the start of its manager, which therefore never has the addresses of removed nodes.
/// Returns the data that is not restored.
pub fn prepare(state: &mut State, recovery: &Recovery, now: Timestamp) -> Result<Vec<String>, Refusal> {
    if let Keeper::Bucket(target) = &recovery.source {
        let target = state.backups().inherit_verify_limit(target.clone());
        state.apply(&transaction(vec![
            BackupChange::SetTarget { target: Some(target), at: now },
            BackupChange::SetClusterCopy(ClusterCopy { at: Some(recovery.copied_at), error: None }),
            BackupChange::SetStandby(true),
            BackupChange::HoldServices(recovery.hold),
        ]))?;
    }
    for (&id, listing) in &recovery.listings {
        state.apply(&update_set(state, id, |set| set.reconcile(recovery.source.location(), listing)))?;
    }
    if !recovery.nodes_lost {
        return Ok(Vec::new());
    }
    let (before, mut warnings) = (state.clone(), Vec::new());
    let is_lost = |node: &Node| matches!(recovery.source, Keeper::Bucket(_)) || node.manager.is_some();
    let lost = Vec::from_iter(before.nodes().filter(|node| is_lost(node)));
    for set in
        before.backups().sets.values().filter(|set| before.node(set.node).is_none_or(|node| is_lost(node)))
    {
        let mut set = BackupSet::clone(set);
        lost.iter().for_each(|node| set.remove_repository(Location::Node(node.id)));
        let (set, name, hostname) = (&set, &set.name, &set.hostname);
        let Some(copy) = current_copy(&before, set) else { continue };
        let Some(snapshot) = newest_files(set) else {
            // The report covers the volumes that tasks wait for.
            if before.bound_to(name, set.node).next().is_none() {
                warnings.extend(
                    dump_remedy(set)
                        .map(|it| format!("tasks start without volume {name} of node {hostname}: {it}")),
                );
            }
            continue;
        };
        if let Some(before) = set.before_loss().filter(|it| it.id != snapshot) {
            warnings.push(format!(
                "volume {name} is restored from after a loss of its data; for the last snapshot from before: shoal volume \
                 restore --snapshot {} {name}",
                before.id
            ));
        }
        match await_restore(&before, set, copy) {
            Some(awaited) => _ = state.apply(&awaited)?,
            None => warnings.push(format!(
                "volume {name} was on several nodes, and the copy of node {hostname} is not restored, so tasks start \
                 without it; to restore it on NODE: shoal volume restore --snapshot {snapshot} --node NODE {name}"
            )),
        }
        if is_named_after_node(&before, set) {
            warnings.push(format!(
                "volume {name} is named after node {hostname}, so a global task on another node starts without it; \
                 to export its files: shoal volume restore --snapshot {snapshot} -o {name}.tar {name}"
            ));
        }
    }
    for node in lost {
        for removal in node_removal::removal(state, node, now) {
            state.apply(&removal)?;
        }
    }
    Ok(warnings)
}

/// Returns the record of a set's volume, unless it was removed or given up.
fn current_copy<'a>(state: &'a State, set: &BackupSet) -> Option<&'a VolumeRecord> {
    copy_of(state, set).filter(|copy| copy.node == set.node)
}

/// Marks a set for the automatic restore, unless it is one of several with its name and no slot is bound to it.
fn await_restore(state: &State, set: &BackupSet, copy: &VolumeRecord) -> Option<Transaction> {
    let mut awaited = transaction(vec![BackupChange::AwaitRestore { set: set.id, is_awaited: true }]);
    if state.bound_to(&set.name, set.node).next().is_none() {
        let has_volume = |other: &&BackupSet| current_copy(state, other).is_some();
        if state.backups().sets_named(&set.name).filter(has_volume).count() > 1 {
            return None;
        }
        // Without a binding, only the record of an import outlives its node.
        let kept = VolumeRecord { status: Status::Imported, ..copy.clone() };
        awaited.changes.push(Change::ChangeVolumes(vec![VolumeChange::Put(kept)]));
    }
    Some(awaited)
}

/// Returns whether a global service mounts a set's volume by a template that expands differently on other nodes.
fn is_named_after_node(state: &State, set: &BackupSet) -> bool {
    is_per_node(state, &set.name, set.node)
        && global_mounters(state, &set.name, NodeId::from_bits(0)).is_empty()
}

/// Returns the ID of the newest snapshot, unless that is a dump. Older files may be years behind it.
fn newest_files(set: &BackupSet) -> Option<&str> {
    set.snapshots.first().filter(|it| it.mode != BackupMode::Dump).map(|it| it.id.as_str())
}

/// Describes how to get the newest snapshot, if that is a dump.
fn dump_remedy(set: &BackupSet) -> Option<String> {
    let dump = set.snapshots.first().filter(|it| it.mode == BackupMode::Dump)?;
    Some(format!(
        "its newest snapshot is a dump, to load into the running service from `shoal volume restore --snapshot {} -o FILE {}`",
        dump.id, set.name
    ))
}

/// Returns the next step of the automatic restore. One operation runs at a time, so that each is placed with the last in view.
pub fn next(state: &State, now: Timestamp, ids: &mut dyn IdSource) -> Option<Transaction> {
    let backups = state.backups();
    if let Some(&set) = backups.awaiting_restore.iter().find(|&&id| awaited(state, id).is_none()) {
        return Some(transaction(vec![BackupChange::AwaitRestore { set, is_awaited: false }]));
    }
    if backups.holds_services || backups.active().any(|operation| operation.kind.switches()) {
        return None;
    }
    all_awaited(state)
        .filter(|set| last_attempt(state, set).is_none_or(|last| now.since(last.phase_since) >= RETRY_DELAY))
        .find_map(|set| plan(state, set, now, ids).ok())
}

fn all_awaited(state: &State) -> impl Iterator<Item = &BackupSet> {
    state.backups().awaiting_restore.iter().filter_map(move |&id| awaited(state, id))
}

/// Returns a set, unless the user has since given up its volume, supplied another copy or removed the bucket.
fn awaited(state: &State, id: SetId) -> Option<&BackupSet> {
    let set = state.backups().set(id)?;
    newest_files(set)?;
    let copy = current_copy(state, set)?;
    let is_supplied =
        state.volumes_named(&set.name).any(|it| it.status == Status::Imported && !it.is_lost(state));
    (copy.is_lost(state) && !is_supplied).then_some(set)
}

/// Returns the last restore of a set since the cluster was restored.
fn last_attempt<'a>(state: &'a State, set: &BackupSet) -> Option<&'a Operation> {
    let restored_at = state.cluster()?.generation.since;
    let operations = state.backups().operations.values().map(|operation| &**operation);
    operations
        .filter(|it| it.kind.switches() && it.new_name().is_none() && Some(it.started_at) >= restored_at)
        .filter(|it| it.volumes.iter().any(|volume| volume.set == Some(set.id)))
        .max_by_key(|it| it.sequence)
}

fn plan(
    state: &State,
    set: &BackupSet,
    now: Timestamp,
    ids: &mut dyn IdSource,
) -> Result<Transaction, BackupError> {
    let snapshot = newest_files(set).unwrap_or_default().to_owned();
    let to_node = global_target(state, set)?.map(|node| node.to_string()).unwrap_or_default();
    let restore = StartVolumeOperationRequest {
        volume: set.name.clone(),
        node: set.node.to_string(),
        kind: Some(request::Kind::Restore(request::Restore { snapshot, to_node, ..Default::default() })),
        dry_run: false,
    };
    Ok(start(state, None, &restore, now, ids)?.transaction)
}

/// Returns the node for a global service's volume, which no task would follow to another one; `None` for other volumes.
/// The choice ignores load, so that the volumes of one task stay together.
fn global_target(state: &State, set: &BackupSet) -> Result<Option<NodeId>, BackupError> {
    let name = &set.name;
    if state.bound_to(name, set.node).next().is_some()
        || state.nodes().all(|node| global_mounters(state, name, node.id).is_empty())
    {
        return Ok(None);
    }
    let eligible = state.nodes().filter(|node| {
        takes_tasks(node)
            && global_mounters(state, name, node.id)
                .iter()
                .any(|it| placement::first_unmet(node, &it.spec.task.constraints).is_none())
    });
    eligible.map(|node| node.id).min().map(Some).ok_or_else(|| BackupError::NoTarget(name.clone()))
}

/// Reports what is still being restored, what needs the user, and which services can run.
pub fn report(state: &State, now: Timestamp) -> GetRecoveryResponse {
    let is_starting = !state.managers().any(|node| node.has_registered());
    let mut report = GetRecoveryResponse { is_starting, ..Default::default() };
    for set in all_awaited(state).filter(|_| !state.backups().holds_services) {
        let name = &set.name;
        match last_attempt(state, set) {
            Some(Operation { error: Some(error), .. }) => {
                report.failures.push(format!("volume {name}: {error}"))
            }
            Some(last) if !last.is_finished() => report.restoring.push(name.clone()),
            _ => match plan(state, set, now, &mut TrialIds::default()) {
                Ok(_) => report.restoring.push(name.clone()),
                Err(error) => report.failures.push(format!("volume {name} is not restored yet: {error}")),
            },
        }
    }
    let mut without_data = BTreeSet::new();
    for copy in state.volumes().filter(|copy| copy.is_lost(state)) {
        without_data.extend(users(state, copy));
        if !all_awaited(state).any(|set| set.name == copy.name && set.node == copy.node) {
            let cause = set_of(state, copy).and_then(dump_remedy);
            // `service leave-data` would also give up the service's other volumes.
            report.failures.push(format!(
                "{} of node {} {}, and {}; supply a copy, or start without this volume with `shoal volume rm --force \
                 --node {} {}`",
                describe(&copy.name),
                copy.hostname,
                if copy.contents == Contents::Empty { "was last seen empty" } else { "is lost" },
                cause.as_deref().unwrap_or(if state.backups().target.is_some() { "the bucket has no snapshot of it" } else { "it has no snapshot" }),
                copy.node,
                quote_if_needed(&copy.name),
            ));
        }
    }
    let mut services: Vec<_> = state.services().filter(|service| !service.removing).collect();
    // Other services may fail until the databases run.
    services.sort_by_key(|service| claims(&service.spec).next().is_none());
    for service in services {
        let (name, constraints) = (&service.spec.name, &service.spec.task.constraints);
        if state.nodes().all(|node| placement::first_unmet(node, constraints).is_some()) {
            let constraints: Vec<_> = constraints.iter().map(ToString::to_string).collect();
            report.failures.push(format!(
                "no node meets the constraints of service {name} ({}): add or label a node, or run `shoal service \
                 update --constraint-rm CONSTRAINT {name}`",
                constraints.join(", ")
            ));
        } else if !(state.backups().holds_services
            || service.spec.mode.is_job()
            || without_data.contains(name))
        {
            report.service_ids.push(service.id.to_string());
        }
    }
    report
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use crate::{
        backups::finish,
        requests::data,
        state::records::backups::Snapshot,
        testing::{ServiceBuilder, TestHarness, node, service},
    };
    use proto::model::{BackupTarget, ServiceId};

    pub(in crate::backups) fn target() -> BackupTarget {
        BackupTarget {
            url: "s3:https://s3.example.com/backups".into(),
            access_key: "id".into(),
            secret_key: "secret".into(),
            ..BackupTarget::default()
        }
    }

    /// Restores a service with the volume `db` on node 2, from a state that predates its snapshots.
    fn recovered(service: ServiceBuilder, hold: bool) -> (TestHarness, ServiceId) {
        let mut harness = TestHarness::new();
        let old = harness.add(node(1).manager());
        let service = harness.create(service.volume("db"));
        harness.settle();
        let id = SetId::from_bits(1);
        let set = BackupSet::new(id, harness.state.volume("db", old).unwrap(), harness.now);
        harness.apply(&transaction(vec![BackupChange::PutSet(Box::new(set))]));
        let snapshot = |n: i64| ResticSnapshot { id: format!("s{n}"), created_at: n, ..Default::default() };
        let listings = BTreeMap::from([(id, vec![snapshot(1), snapshot(2)])]);
        let recovery = Recovery {
            source: Keeper::Bucket(target()),
            listings,
            nodes_lost: true,
            hold,
            copied_at: harness.now,
        };
        prepare(&mut harness.state, &recovery, harness.now).unwrap();
        assert_eq!(harness.state.nodes().count(), 0);
        harness.add(node(2).manager());
        harness.settle();
        (harness, service)
    }

    fn step(harness: &mut TestHarness) -> bool {
        let step = next(&harness.state, harness.now, &mut TrialIds::default());
        step.inspect(|step| harness.apply(step)).is_some()
    }

    #[test]
    fn no_task_starts_before_the_newest_snapshot_is_restored_and_a_failure_is_retried() {
        for builder in [service("db"), service("db").global()] {
            let (mut harness, db) = recovered(builder, true);
            assert!(!step(&mut harness));
            harness.apply(&transaction(vec![BackupChange::HoldServices(false)]));
            harness.settle();
            assert!(!harness.states(db).contains(&proto::model::TaskState::Running));
            assert_eq!([step(&mut harness), step(&mut harness)], [true, false]);
            let operation = harness.state.backups().active().next().unwrap().clone();
            assert_eq!(operation.volumes[0].snapshot, "s2");

            let error = Some("disk full".to_owned());
            harness.apply(&finish(&harness.state, operation.id, error, Vec::new(), harness.now).unwrap());
            assert_eq!(report(&harness.state, harness.now).failures, ["volume db: disk full"]);
            assert!(!step(&mut harness));
            assert!(next(&harness.state, harness.now + RETRY_DELAY, &mut TrialIds::default()).is_some());
        }
    }

    #[test]
    fn older_files_are_not_restored_over_a_newer_dump() {
        let (mut harness, db) = recovered(service("db"), false);
        let dump = Snapshot {
            id: "dump".into(),
            created_at: Timestamp(3),
            mode: BackupMode::Dump,
            ..Default::default()
        };
        harness.apply(&update_set(&harness.state, SetId::from_bits(1), |set| {
            set.add_snapshot(dump, Location::Bucket)
        }));
        while step(&mut harness) {}
        harness.settle();
        assert!(harness.state.backups().operations.is_empty());
        assert!(!harness.states(db).contains(&proto::model::TaskState::Running));
        let failures = report(&harness.state, harness.now).failures;
        assert!(
            failures[0].contains("--snapshot dump -o FILE db") && failures[0].contains("volume rm --force"),
            "{failures:?}"
        );
    }

    #[test]
    fn a_volume_waits_for_a_node_that_meets_the_constraints() {
        let (mut harness, db) = recovered(service("db").constraint("node.hostname==node-1"), false);
        let found = report(&harness.state, harness.now);
        assert_eq!((found.restoring.len(), found.failures.len(), found.service_ids.len()), (0, 2, 0));
        assert!(!step(&mut harness));
        harness.update(db, |spec| spec.task.constraints.clear());
        assert!(step(&mut harness));
    }

    #[test]
    fn the_volume_of_a_global_service_waits_for_a_node_that_runs_it() {
        let (mut harness, _) = recovered(service("db").global().constraint("node.hostname!=node-2"), false);
        assert!(!step(&mut harness));
        let eligible = harness.add(node(3));
        assert!(step(&mut harness));
        assert_eq!(harness.state.backups().active().next().unwrap().target, eligible);
    }

    #[test]
    fn each_copy_of_a_global_service_is_reported_with_a_command_that_works_on_any_node() {
        let mut harness = TestHarness::new();
        let old = [(1, harness.add(node(1).manager())), (2, harness.add(node(2)))];
        harness.create(service("db").global().volume("db"));
        harness.settle();
        let mut listings = BTreeMap::new();
        for (number, on) in old {
            let id = SetId::from_bits(number);
            let set = BackupSet::new(id, harness.state.volume("db", on).unwrap(), harness.now);
            harness.apply(&transaction(vec![BackupChange::PutSet(Box::new(set))]));
            listings.insert(id, vec![ResticSnapshot { id: format!("s{number}"), ..Default::default() }]);
        }
        let recovery = Recovery {
            source: Keeper::Bucket(target()),
            listings,
            nodes_lost: true,
            hold: false,
            copied_at: harness.now,
        };
        let warnings = prepare(&mut harness.state, &recovery, harness.now).unwrap();
        for builder in [node(3).manager(), node(4)] {
            let new = harness.add(builder);
            harness.settle();
            let state = &harness.state;
            assert!(state.backups().sets_named("db").all(|set| copy_of(state, set).is_none()));
            for snapshot in ["s1", "s2"] {
                let command = format!("shoal volume restore --snapshot {snapshot} --node NODE db");
                assert!(warnings.iter().any(|it| it.ends_with(&command)), "{warnings:?}");
                let options = request::Restore {
                    snapshot: snapshot.into(),
                    to_node: new.to_string(),
                    ..Default::default()
                };
                let restore = StartVolumeOperationRequest {
                    volume: "db".into(),
                    node: String::new(),
                    kind: Some(request::Kind::Restore(options)),
                    dry_run: false,
                };
                let planned = start(state, None, &restore, harness.now, &mut TrialIds::default()).unwrap();
                assert_eq!((planned.operation.source, planned.operation.target), (new, new));
            }
        }
    }

    #[test]
    fn a_volume_that_the_user_gives_up_is_no_longer_awaited() {
        let (mut harness, db) = recovered(service("db"), true);
        harness.apply(&data::leave(&harness.state, &harness.service(db), None).unwrap());
        assert!(step(&mut harness));
        assert!(harness.state.backups().awaiting_restore.is_empty());
    }
}

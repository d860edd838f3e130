//! The listing of volumes with their backups, and which of those are late.

use super::{
    automatic::is_automatic,
    cluster_copy::has_single_key,
    copies::missing_copy,
    damage, data_loss, destinations,
    mounts::{keeps_data, mounters, service_names},
    policy::stored_policy,
    repositories::describe_location,
    restore::last_replaced,
    retention::DAY,
    select::{check_node, is_ready, owns},
    stacks,
};
use crate::{
    queries::{backups::set_of, host_directories::is_volume},
    state::{
        State,
        derived::{claims::is_host_path, nodes::hostname},
        records::{
            backups::{BackupSet, Location, Operation, Phase, Snapshot, StoredPolicy},
            volumes::{Contents, Owner, Status, VolumeRecord},
        },
    },
    volumes::is_left_behind,
};
use proto::{
    hidden_values::HIDDEN,
    model::UserRole,
    model::alert::remove_output,
    model::{BackupMode, Timestamp, User, writers::is_system_path},
    wire,
};
use std::collections::BTreeSet;

/// Lists the volumes and operations that a user may see.
pub fn list(
    state: &State,
    user: Option<&User>,
    request: &wire::ListVolumeBackupsRequest,
    now: Timestamp,
) -> wire::ListVolumeBackupsResponse {
    let backups = state.backups();
    let is_wanted = |name: &str| request.volume.is_empty() || request.volume == name;
    let stack = Some(&request.stack).filter(|it| !it.is_empty()).map(|it| stacks::name_of(state, it));
    let is_shown =
        |owner: &Owner| owns(user, owner) && stack.as_ref().is_none_or(|it| *it == stack_name(owner));
    let (mut volumes, mut listed, mut writable_binds) = (Vec::new(), BTreeSet::new(), 0);
    let local = state
        .volumes()
        .filter(|copy| copy.contents != Contents::External && copy.status != Status::Abandoned);
    for copy in local.filter(|copy| is_wanted(&copy.name) && is_shown(&copy.owner)) {
        let has_data = copy.contents == Contents::Data;
        if !is_volume(state, copy) {
            continue;
        }
        let set = set_of(state, copy);
        listed.extend(set.map(|set| set.id));
        let status = of_copy(state, copy, set, request.all_snapshots, now);
        writable_binds += u32::from(is_host_path(&copy.name) && has_data && status.is_unprotected);
        if has_data || set.is_some() || status.policy.is_some() || !status.services.is_empty() {
            volumes.push(status);
        }
    }
    let removed = backups
        .sets
        .values()
        .filter(|set| !listed.contains(&set.id) && is_wanted(&set.name) && is_shown(&set.owner));
    volumes.extend(removed.map(|set| of_set(state, set, request.all_snapshots, false, now)));

    volumes.sort_by(|one, other| (&one.name, &one.hostname).cmp(&(&other.name, &other.hostname)));
    let mut operations = Vec::from_iter(
        backups
            .operations
            .values()
            .filter(|it| it.volumes.iter().all(|it| is_shown(&it.owner)) && it.names().any(is_wanted)),
    );
    operations.sort_by_key(|it| it.sequence);
    let left_behind =
        state.volumes().filter(|it| is_wanted(&it.name) && is_shown(&it.owner) && is_left_behind(state, it));
    let stack = stack.as_deref().filter(|it| owns(user, &Owner::Stack((*it).to_owned())));
    let members = stack.map(|stack| stacks::members(state, stack)).unwrap_or_default();
    let mut response = wire::ListVolumeBackupsResponse {
        volumes,
        stack_snapshots: stacks::snapshots(&members),
        has_replaced_data: members
            .iter()
            .filter_map(|it| it.copy)
            .any(|it| last_replaced(state, it).is_some()),
        left_behind: left_behind.map(|copy| of_copy(state, copy, None, false, now)).collect(),
        default_policy: backups
            .default_policy
            .as_ref()
            .filter(|it| it.policy.cron.is_some())
            .map(|it| (&it.policy).into()),
        target_url: backups.target.as_ref().map(|it| it.url.clone()).unwrap_or_default(),
        verify_limit_bytes: backups.target.as_ref().and_then(|it| it.verify_limit_bytes),
        is_standby: backups.is_standby,
        holds_services: backups.holds_services,
        writable_binds,
        cluster_backup_at: backups.cluster_copy.at.map(|at| at.0),
        cluster_backup_error: backups
            .cluster_copy
            .error
            .clone()
            .filter(|_| owns(user, &Owner::None))
            .unwrap_or_default(),
        operations: operations.into_iter().map(|it| describe(state, user, it)).collect(),
        now: now.0,
        state_holder: backups.state_holder.as_ref().filter(|_| owns(user, &Owner::None)).map(|it| {
            wire::StateHolder {
                node_id: it.node.to_string(),
                hostname: hostname(state, it.node),
                copied_at: it.copy.at.map(|at| at.0),
                error: it.copy.error.clone().unwrap_or_default(),
            }
        }),
        has_single_key: owns(user, &Owner::None) && has_single_key(state),
    };
    if is_viewer(user) {
        hide_commands(&mut response);
    }
    response
}

fn is_viewer(user: Option<&User>) -> bool {
    user.is_some_and(|user| user.level < UserRole::Operator)
}

/// Hides the commands of policies and their output, which can contain the value of a variable.
fn hide_commands(response: &mut wire::ListVolumeBackupsResponse) {
    for volume in response.volumes.iter_mut().chain(&mut response.left_behind) {
        remove_output(&mut volume.error);
        let words = volume
            .policy
            .iter_mut()
            .flat_map(|it| it.command.iter_mut().chain(&mut it.before).chain(&mut it.after));
        words.for_each(|word| HIDDEN.clone_into(word));
    }
}

fn of_copy(
    state: &State,
    copy: &VolumeRecord,
    set: Option<&BackupSet>,
    all: bool,
    now: Timestamp,
) -> wire::VolumeBackupStatus {
    let slots = mounters(state, &copy.name, copy.node);
    let group = state.backups().replication.group_of(&copy.name, copy.node);
    let policy = stored_policy(state, &copy.name, copy.node);
    let is_scheduled = policy.is_some_and(|it| it.policy.cron.is_some());
    let status = set.map(|set| of_set(state, set, all, is_scheduled, now)).unwrap_or_default();
    wire::VolumeBackupStatus {
        name: copy.name.clone(),
        node_id: copy.node.to_string(),
        hostname: copy.hostname.clone(),
        stack: stack_name(&copy.owner),
        services: service_names(&slots),
        policy: policy.map(|it| (&it.policy).into()),
        is_late: policy.is_some_and(|policy| is_late(state, copy, set, policy, now)),
        missing_copy: set
            .filter(|_| {
                is_scheduled && !state.backups().is_standby && !is_automatic(state, &copy.name, copy.node)
            })
            .and_then(|set| missing_copy(state, set))
            .unwrap_or_default(),
        is_unprotected: policy.is_none()
            && keeps_data(&slots, &copy.name)
            && !is_system_path(copy.name.as_ref()),
        is_unreachable: !is_ready(state, copy.node),
        is_removed: false,
        has_standby: group.is_some_and(|it| it.pair.standby.is_some()),
        ..status
    }
}

/// Returns the status of a set, as if its volume were removed. Without a schedule, nothing would clear a snapshot's error.
fn of_set(
    state: &State,
    set: &BackupSet,
    all: bool,
    is_scheduled: bool,
    now: Timestamp,
) -> wire::VolumeBackupStatus {
    let shown =
        set.snapshots.iter().filter(|it| all || set.is_good(it)).take(if all { usize::MAX } else { 1 });
    let damage = set
        .damaged
        .first()
        .map(|(location, cause)| format!("{} is damaged: {cause}", describe_location(state, *location)));
    let errors =
        [set.error.clone().filter(|_| is_scheduled), damage.or_else(|| set.maintenance_error.clone())];
    wire::VolumeBackupStatus {
        name: set.name.clone(),
        node_id: set.node.to_string(),
        hostname: set.hostname.clone(),
        stack: stack_name(&set.owner),
        // The bucket sorts last, and is the one that users open with restic.
        repository: set.repositories.last().map(|&it| set.repository(it)).unwrap_or_default(),
        snapshots: shown.map(|it| of_snapshot(state, it)).collect(),
        is_removed: true,
        notice: notice(state, set, now),
        error: Vec::from_iter(errors.into_iter().flatten()).join("; "),
        verified_at: set.verified_at.map(|at| at.0),
        size_bytes: set
            .snapshots
            .iter()
            .filter(|it| it.mode != BackupMode::Dump)
            .map(|it| it.size_bytes)
            .find(|&size| size > 0),
        ..Default::default()
    }
}

/// Returns the latest loss within a day.
fn notice(state: &State, set: &BackupSet, now: Timestamp) -> Option<wire::VolumeNotice> {
    let latest = damage::notice(state, set).max(data_loss::notice(set));
    let (at, message) = latest.filter(|(at, _)| now.since(*at) < DAY)?;
    Some(wire::VolumeNotice { at: at.0, message })
}

fn of_snapshot(state: &State, snapshot: &Snapshot) -> wire::VolumeSnapshot {
    let holder = |location: &Location| match *location {
        Location::Node(node) => Some(hostname(state, node)),
        Location::Bucket => None,
    };
    let mut holders = Vec::from_iter(snapshot.locations.iter().filter_map(holder));
    holders.sort();
    wire::VolumeSnapshot {
        id: snapshot.id.clone(),
        created_at: snapshot.created_at.0,
        mode: wire::BackupMode::from(snapshot.mode).into(),
        size_bytes: snapshot.size_bytes,
        added_bytes: snapshot.added_bytes,
        pause_ms: snapshot.pause_ms,
        holders,
        is_in_bucket: snapshot.locations.contains(&Location::Bucket),
    }
}

fn stack_name(owner: &Owner) -> String {
    match owner {
        Owner::Stack(stack) => stack.clone(),
        Owner::None | Owner::Ambiguous => String::new(),
    }
}

/// Returns whether the holders or the bucket have gone without a snapshot for two intervals.
fn is_late(
    state: &State,
    copy: &VolumeRecord,
    set: Option<&BackupSet>,
    stored: &StoredPolicy,
    now: Timestamp,
) -> bool {
    let backups = state.backups();
    let deadline = |since: Timestamp| {
        let first = stored.policy.next(since)?;
        let second = stored.policy.next(first)?;
        // Intervals may differ in length, as on weekdays only, so two scheduled times must have passed as well.
        Some(second.max(since + second.since(first) * 2))
    };
    let is_overdue = |since: Timestamp| {
        !backups.is_standby && deadline(since.max(stored.since)).is_some_and(|at| at < now)
    };
    // On a working node, the first snapshot is about to start.
    let Some(set) = set else { return check_node(state, copy.node).is_err() && is_overdue(stored.since) };
    destinations(state, set).into_iter().any(|destination| {
        let is_bucket = destination == Location::Bucket;
        let counts = |&it: &Location| (it == Location::Bucket) == is_bucket && !set.is_damaged(it);
        let newest = set.snapshots.iter().find(|it| it.locations.iter().any(counts));
        // The bucket may have been the only destination until another node joined.
        let newest = newest.or(set.snapshots.first().filter(|it| !is_bucket && set.is_good(it)));
        let since = newest.map_or(set.created_at, |it| it.created_at);
        is_overdue(if is_bucket { since.max(backups.target_since) } else { since })
    })
}

/// Returns an operation's committed state. The leader adds the progress of the current step.
pub fn describe(state: &State, user: Option<&User>, operation: &Operation) -> wire::VolumeOperation {
    let mut error = operation.error.clone().unwrap_or_default();
    if is_viewer(user) {
        remove_output(&mut error);
    }
    let step = match operation.phase {
        Phase::Queued => "queued",
        Phase::Running => "running",
        Phase::Stopping => "stopping tasks",
        Phase::Switching => "switching",
        Phase::Storing => "storing",
        Phase::Finished => "finished",
    };
    wire::VolumeOperation {
        id: operation.id.to_string(),
        kind: operation.kind.name().to_owned(),
        volumes: operation.volumes.iter().map(|it| operation.target_name(it).to_owned()).collect(),
        hostname: target_names(state, operation),
        stack: operation.stack.as_ref().map(|it| it.name.clone()).unwrap_or_default(),
        step: step.to_owned(),
        is_finished: operation.is_finished(),
        error,
        snapshot: operation.volumes.first().map(|it| it.snapshot.clone()).unwrap_or_default(),
        snapshot_created_at: operation.volumes.first().filter(|_| operation.kind.switches()).and_then(|it| {
            Some(state.backups().set(it.snapshot_set()?)?.snapshot(&it.snapshot)?.created_at.0)
        }),
        services: operation.services.clone(),
        notes: operation.notes.clone(),
        started_at: operation.started_at.0,
        ..Default::default()
    }
}

/// Returns the hostnames of the nodes that have an operation's data afterwards.
pub fn target_names(state: &State, operation: &Operation) -> String {
    let names = operation.volumes.iter().map(|volume| hostname(state, operation.part_of(volume).target));
    Vec::from_iter(names.collect::<BTreeSet<_>>()).join(", ")
}

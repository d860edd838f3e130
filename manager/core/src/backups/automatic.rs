//! Automatic snapshots: those that Shoal takes of whatever services write, unless a policy says otherwise.

use super::{
    BackupError,
    mounts::tasks_using,
    phases::find,
    policy::stored_policy,
    retention::{DAY, HOUR},
    transaction,
};
use crate::{
    queries::backups::{copy_of, set_of},
    state::{
        State, Transaction,
        derived::tasks::is_live,
        records::{
            backups::{BackupChange, BackupSet, Operation, OperationId, StoredPolicy},
            volumes::{Owner, VolumeRecord},
        },
    },
};
use proto::model::{BackupPolicy, NodeId, TaskState, Timestamp};
use std::{sync::LazyLock, time::Duration};

/// How long automatic snapshots are kept, and how long they outlive their volume.
pub(super) const KEEP: Duration = DAY.saturating_mul(7);
/// How long a new volume's tasks run before its first snapshot, so that it has an initialized database.
const FIRST_DELAY: Duration = Duration::from_secs(15);

/// How long a release or a starting task can postpone the first snapshot.
const FIRST_DELAY_MAX: Duration = Duration::from_secs(600);

pub(super) static POLICY: LazyLock<StoredPolicy> = LazyLock::new(|| StoredPolicy {
    policy: BackupPolicy { keep: KEEP, .."@hourly".parse().expect("it is a schedule") },
    stack: None,
    since: Timestamp::default(),
    covers_all_storage: true,
});

/// Returns whether a node's copy has automatic snapshots, and no policy that a user has set.
pub(super) fn is_automatic(state: &State, name: &str, node: NodeId) -> bool {
    stored_policy(state, name, node).is_some_and(|stored| std::ptr::eq(stored, &*POLICY))
}

/// Returns whether the snapshot that a part of an operation takes of a volume is automatic.
pub fn takes_automatic(state: &State, operation: &Operation, name: &str) -> bool {
    operation.precedes_release() || operation.is_scheduled && is_automatic(state, name, operation.source)
}

/// Returns whether a copy's snapshots are taken alone and less often, because the last one exceeded the pause or the space.
pub(super) fn is_unfit(state: &State, copy: &VolumeRecord) -> bool {
    set_of(state, copy).is_some_and(|set| set.overruns > 0) && is_automatic(state, &copy.name, copy.node)
}

/// Returns the time between two attempts of a set that does not fit.
pub(super) fn backoff(set: &BackupSet) -> Duration {
    proto::backoff::delay(HOUR * 2, DAY, set.overruns.saturating_sub(1))
}

/// Returns when a copy's first snapshot is due; `None` while one of its tasks is starting. It also waits for the release of its
/// stack, because a writer that starts during the capture fails it.
pub(super) fn first_due(state: &State, copy: &VolumeRecord, now: Timestamp) -> Option<Timestamp> {
    if let Owner::Stack(name) = &copy.owner
        && let Some(stack) = name.parse().ok().and_then(|name| state.stack_named(&name))
        && let Some(release) = state.latest_release(stack.id).filter(|it| it.is_running())
        && release.created_at <= now
        && now < release.created_at + FIRST_DELAY_MAX
    {
        return Some(release.created_at + FIRST_DELAY_MAX);
    }
    let mut tasks = tasks_using(state, &copy.name, copy.node);
    tasks.retain(|task| is_live(task));
    // A service that keeps failing must not postpone it.
    if tasks.is_empty() || tasks.iter().any(|task| now.since(task.created_at) > FIRST_DELAY_MAX) {
        return Some(now);
    }
    if tasks.iter().any(|it| it.status.state < TaskState::Running) {
        return None;
    }
    let started =
        tasks.iter().filter(|it| it.status.state == TaskState::Running).map(|it| it.status.at).max()?;
    // A time in the future is from a clock that is ahead.
    Some(if started > now + FIRST_DELAY { now } else { started + FIRST_DELAY })
}

/// Records that a running snapshot has exceeded the pause or the space. Of several volumes, each is then tried alone.
pub fn record_overrun(state: &State, id: OperationId) -> Result<Transaction, BackupError> {
    let (operation, mut changes) = (find(state, id)?, Vec::new());
    for volume in operation.volumes.iter().filter(|_| operation.is_scheduled && !operation.is_finished()) {
        if let Some(set) = volume.set.and_then(|id| state.backups().set(id))
            && is_automatic(state, &set.name, set.node)
            && set.snapshot(&volume.snapshot).is_none()
        {
            let (overruns, is_due_alone) = (set.overruns.saturating_add(1), operation.volumes.len() > 1);
            changes.push(BackupChange::PutSet(Box::new(BackupSet { overruns, is_due_alone, ..set.clone() })));
        }
    }
    Ok(transaction(changes))
}

/// Returns since when a set has had no volume, if all its snapshots are automatic.
pub(super) fn orphaned_at(state: &State, set: &BackupSet, now: Timestamp) -> Option<Timestamp> {
    let is_automatic = !set.snapshots.is_empty() && set.snapshots.iter().all(|it| it.is_automatic);
    // Nobody removed the volumes that vanished with a node.
    (is_automatic && copy_of(state, set).is_none() && state.node(set.node).is_some())
        .then(|| set.orphaned_at.unwrap_or(now))
}

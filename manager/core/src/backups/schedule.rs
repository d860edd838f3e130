//! Which snapshots and maintenance are due.

use super::{
    automatic,
    concurrency::{NEVER, admits_maintenance, snapshot_start},
    eviction::evicted,
    expired, maintainable, missing_copies,
    mounts::mounters,
    plan::{Planner, captured_with, is_removable},
    policy::stored_policy,
    policy_of, replaceable,
    retention::{DAY, HOUR},
    select::check_node,
    stacks::STACK_VOLUMES_MAX,
};
use crate::{
    queries::{backups::set_of, reboots},
    state::{
        State, Transaction,
        records::{
            backups::{BackupSet, Operation},
            volumes::{Owner, Status, VolumeRecord},
        },
    },
};
use proto::model::{BackupMode, BackupPolicy, IdSource, Timestamp};
use std::time::Duration;

/// The delay before a failed snapshot or maintenance is retried. It doubles with each failure, up to the next scheduled time.
const RETRY_DELAY: Duration = Duration::from_secs(60);
/// The time between two runs of maintenance that succeed but leave work.
const REPAIR_DELAY: Duration = Duration::from_secs(2);
/// How long a volume waits until the others of its stack can start too, before it is taken without them.
const STACK_WAIT: Duration = Duration::from_secs(120);
/// How many expired snapshots a repository collects before maintenance runs early.
const EXPIRED_MAX: usize = 48;

/// What the schedule needs next.
#[derive(Debug, Clone, PartialEq)]
pub enum Due {
    /// This transaction starts an operation.
    Now(Transaction),
    /// Nothing until then, unless the state changes.
    At(Timestamp),
    /// Nothing until the state changes.
    Never,
}

#[derive(Clone, Copy)]
enum Work<'a> {
    Snapshot(&'a VolumeRecord, &'a BackupPolicy),
    Maintenance(&'a BackupSet),
}

/// Returns the most overdue operation that can start. Times that were missed lead to a single run.
pub fn next_due(state: &State, now: Timestamp, ids: &mut dyn IdSource) -> Due {
    let backups = state.backups();
    // A node that is about to go still counts as a holder, and would fail the operation.
    if backups.is_standby || reboots::is_imminent(state) {
        return Due::Never;
    }
    let is_idle = |name: &str| backups.active().all(|it| it.names().all(|busy| busy != name));
    let mut all = Vec::new();
    for copy in state.volumes() {
        if let Some(policy) = policy_of(state, &copy.name, copy.node)
            && let Some(at) = snapshot_due(state, copy, policy, now)
        {
            all.push((at, Work::Snapshot(copy, policy)));
        }
    }
    // Maintenance can take hours, for which a round of reboots would wait.
    if admits_maintenance(state) && !reboots::is_running(state) {
        let sets = backups.sets.values();
        all.extend(sets.filter_map(|set| Some((maintenance_due(state, set, now)?, Work::Maintenance(set)))));
    }
    all.sort_by_key(|(at, _)| *at);
    let mut wake_at = NEVER;
    for &(due_at, work) in &all {
        if due_at >= wake_at {
            break;
        }
        let mut together = Vec::new();
        let start = match work {
            Work::Snapshot(copy, policy) => {
                let start_of = |copies: &mut dyn Iterator<Item = &VolumeRecord>| {
                    let starts = copies.map(|it| {
                        if is_idle(&it.name) { snapshot_start(state, &it.owner, it.node) } else { NEVER }
                    });
                    starts.fold(due_at, Timestamp::max)
                };
                let alone = start_of(&mut captured_with(state, copy, policy.mode).into_iter());
                together = same_schedule(state, copy, policy, &all, now);
                match start_of(&mut together.iter().map(|(it, _)| *it)) {
                    _ if together.is_empty() => alone,
                    joint if joint <= now => joint,
                    joint => {
                        together.clear();
                        joint.min(alone.max(due_at + STACK_WAIT))
                    }
                }
            }
            Work::Maintenance(set) if is_idle(&set.name) && backups.active().all(|it| !it.clones(set.id)) => {
                due_at
            }
            Work::Maintenance(_) => NEVER,
        };
        if start <= now {
            let mut planner = Planner::new(state, None, now, ids);
            let operation = match work {
                Work::Snapshot(VolumeRecord { owner: Owner::Stack(stack), .. }, _)
                    if !together.is_empty() =>
                {
                    planner.stack_snapshot(stack, &together)
                }
                Work::Snapshot(copy, policy) => planner.snapshot(copy, policy.mode),
                Work::Maintenance(set) => planner.maintenance(set),
            };
            return Due::Now(planner.finish(Operation { is_scheduled: true, ..operation }).transaction);
        }
        wake_at = wake_at.min(start);
    }
    if wake_at == NEVER { Due::Never } else { Due::At(wake_at) }
}

/// Returns the volumes of a copy's stack that have its schedule, with their modes. It is empty if the copy is taken without them:
/// for a retry, or as a dump, which has no instant and may take hours.
fn same_schedule<'a>(
    state: &'a State,
    copy: &'a VolumeRecord,
    policy: &BackupPolicy,
    scheduled: &[(Timestamp, Work<'a>)],
    now: Timestamp,
) -> Vec<(&'a VolumeRecord, BackupMode)> {
    let may_join = |copy: &VolumeRecord, policy: &BackupPolicy| {
        policy.mode != BackupMode::Dump
            && set_of(state, copy).is_none_or(|set| !set.is_due_alone)
            && !automatic::is_unfit(state, copy)
    };
    let last = set_of(state, copy).and_then(|set| set.attempted_at);
    let is_retry = last.and_then(|last| policy.next(last)).is_some_and(|at| at > now);
    let mut together = Vec::new();
    if is_retry || !matches!(copy.owner, Owner::Stack(_)) || !may_join(copy, policy) {
        return together;
    }
    for &(due_at, work) in scheduled {
        if let Work::Snapshot(other, own) = work
            && other.owner == copy.owner
            && own.cron == policy.cron
            && may_join(other, own)
            && (own.mode != BackupMode::Stop || due_at <= now)
        {
            for member in captured_with(state, other, own.mode) {
                if !together.contains(&(member, own.mode)) {
                    together.push((member, own.mode));
                }
            }
        }
    }
    if together.len() <= captured_with(state, copy, policy.mode).len() || together.len() > STACK_VOLUMES_MAX {
        together.clear();
    }
    together
}

fn snapshot_due(
    state: &State,
    copy: &VolumeRecord,
    policy: &BackupPolicy,
    now: Timestamp,
) -> Option<Timestamp> {
    let awaits_first_task = copy.status == Status::Unused
        && !(copy.is_observed && mounters(state, &copy.name, copy.node).is_empty());
    if policy.cron.is_none()
        || awaits_first_task
        || check_node(state, copy.node).is_err()
        || state.backups().is_retiring(&copy.name, copy.node)
    {
        return None;
    }
    let (set, is_automatic) = (set_of(state, copy), automatic::is_automatic(state, &copy.name, copy.node));
    if is_automatic && set.is_none() {
        return automatic::first_due(state, copy, now);
    }
    // A time in the future was written by a clock that was ahead.
    let last = set.filter(|set| !set.is_due_alone).and_then(|set| set.attempted_at);
    let Some(last) = last.filter(|&at| at <= now + RETRY_DELAY) else {
        return Some(Timestamp::default());
    };
    // A policy starts with a snapshot, also where automatic ones preceded it.
    let newest = set.and_then(|set| set.snapshots.first());
    if newest.is_none_or(|it| it.is_automatic)
        && stored_policy(state, &copy.name, copy.node).is_some_and(|it| it.since > last && it.since <= now)
    {
        return Some(Timestamp::default());
    }
    if let Some(set) = set.filter(|set| is_automatic && set.overruns > 0) {
        return Some(last + automatic::backoff(set));
    }
    let needs_new =
        |set: &BackupSet| set.snapshots.is_empty() || set.destroyed.is_some_and(|(at, _)| at > last);
    let retries = set.and_then(|set| set.failures.checked_sub(1).or(needs_new(set).then_some(0)));
    // Retrying in mode `stop` would interrupt the service outside its schedule.
    let retries = retries.filter(|_| policy.mode != BackupMode::Stop);
    // Each attempt pauses the service, so one that nobody asked for is repeated only if a snapshot is missing.
    let retries =
        retries.filter(|_| !is_automatic || newest.is_none_or(|it| last.since(it.created_at) > HOUR / 2));
    let retry = retries.map(|retries| last + proto::backoff::delay(RETRY_DELAY, Duration::MAX, retries));
    policy.next(last).into_iter().chain(retry).min()
}

fn maintenance_due(state: &State, set: &BackupSet, now: Timestamp) -> Option<Timestamp> {
    let most_expired =
        maintainable(state, set).into_iter().map(|it| expired(state, set, it, now).len()).max()?;
    let lacks_copies = || !missing_copies(state, set, now).is_empty();
    let must_evict = || maintainable(state, set).into_iter().any(|at| !evicted(state, set, at).is_empty());
    let has_new_bucket = set.maintained_at < Some(state.backups().target_since);
    let interval = match most_expired {
        _ if set.maintenance_error.is_some() && must_evict() => RETRY_DELAY,
        // Releases before 0.4 stored errors without a count.
        _ if set.maintenance_error.is_some() && !has_new_bucket => {
            set.maintenance_failures.checked_sub(1).map_or(HOUR, |retries| {
                let max = if set.damaged.is_empty() && lacks_copies() { HOUR } else { DAY };
                proto::backoff::delay(RETRY_DELAY, max, retries)
            })
        }
        _ if is_removable(state, set, now)
            || lacks_copies()
            || must_evict()
            || !replaceable(state, set).is_empty() =>
        {
            REPAIR_DELAY
        }
        0 => DAY,
        EXPIRED_MAX.. => RETRY_DELAY,
        _ => policy_of(state, &set.name, set.node)
            .map_or(DAY, |policy| policy.keep.clamp(Duration::from_secs(1), DAY)),
    };
    let last = set.maintained_at.unwrap_or(set.created_at);
    Some(if last > now + DAY { now } else { last + interval })
}

//! Which snapshots and maintenance are due.

use super::{
    concurrency::{NEVER, admits_maintenance, snapshot_start},
    expired, maintainable, missing_copies,
    mounts::mounters,
    plan::{Planner, captured_with, is_removable},
    policy_of, replaceable,
    retention::{DAY, HOUR},
    select::check_node,
};
use crate::{
    queries::backups::set_of,
    state::{
        State, Transaction,
        records::{
            backups::{BackupSet, Operation},
            volumes::{Status, VolumeRecord},
        },
    },
};
use proto::model::{BackupMode, BackupPolicy, IdSource, Timestamp};
use std::time::Duration;

/// The delay before a failed snapshot or maintenance is retried. It doubles with each failure, up to the next scheduled time.
const RETRY_DELAY: Duration = Duration::from_secs(60);
/// The time between two runs of maintenance that succeed but leave work.
const REPAIR_DELAY: Duration = Duration::from_secs(2);
/// How many expired snapshots a repository collects before maintenance runs early.
const EXPIRED_MAX: usize = 48;
/// Daily maintenance reads all data in this many days.
const CHECK_PARTS: u32 = 7;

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

enum Work<'a> {
    Snapshot(&'a VolumeRecord, BackupMode),
    Maintenance(&'a BackupSet),
}

/// Returns the most overdue operation that can start. Times that were missed lead to a single run.
pub fn next_due(state: &State, now: Timestamp, ids: &mut dyn IdSource) -> Due {
    let backups = state.backups();
    if backups.is_standby {
        return Due::Never;
    }
    let is_idle = |name: &str| backups.active().all(|it| it.names().all(|busy| busy != name));
    let mut all = Vec::new();
    for copy in state.volumes() {
        if let Some(policy) = policy_of(state, &copy.name, copy.node)
            && let Some(at) = snapshot_due(state, copy, policy, now)
        {
            all.push((at, Work::Snapshot(copy, policy.mode)));
        }
    }
    if admits_maintenance(state) {
        let sets = backups.sets.values();
        all.extend(sets.filter_map(|set| Some((maintenance_due(state, set, now)?, Work::Maintenance(set)))));
    }
    all.sort_by_key(|(at, _)| *at);
    let mut wake_at = NEVER;
    for (due_at, work) in all {
        if due_at >= wake_at {
            break;
        }
        let start = match work {
            Work::Snapshot(copy, mode)
                if captured_with(state, copy, mode).iter().all(|it| is_idle(&it.name)) =>
            {
                due_at.max(snapshot_start(state, &copy.owner, copy.node))
            }
            Work::Maintenance(set) if is_idle(&set.name) => due_at,
            _ => NEVER,
        };
        if start <= now {
            let mut planner = Planner::new(state, None, now, ids);
            let operation = match work {
                Work::Snapshot(copy, mode) => planner.snapshot(copy, mode),
                Work::Maintenance(set) => planner.maintenance(set),
            };
            return Due::Now(planner.finish(Operation { is_scheduled: true, ..operation }).transaction);
        }
        wake_at = wake_at.min(start);
    }
    if wake_at == NEVER { Due::Never } else { Due::At(wake_at) }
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
    let set = set_of(state, copy);
    // A time in the future was written by a clock that was ahead.
    let Some(last) = set.and_then(|set| set.attempted_at).filter(|&at| at <= now + RETRY_DELAY) else {
        return Some(Timestamp::default());
    };
    let needs_new =
        |set: &BackupSet| set.snapshots.is_empty() || set.destroyed.is_some_and(|(at, _)| at > last);
    let retries = set.and_then(|set| set.failures.checked_sub(1).or(needs_new(set).then_some(0)));
    // Retrying in mode `stop` would interrupt the service outside its schedule.
    let retries = retries.filter(|_| policy.mode != BackupMode::Stop);
    let retry = retries.map(|retries| last + proto::backoff::delay(RETRY_DELAY, Duration::MAX, retries));
    policy.next(last).into_iter().chain(retry).min()
}

fn maintenance_due(state: &State, set: &BackupSet, now: Timestamp) -> Option<Timestamp> {
    let most_expired =
        maintainable(state, set).into_iter().map(|it| expired(state, set, it, now).len()).max()?;
    let lacks_copies = || !missing_copies(state, set, now).is_empty();
    let has_new_bucket = set.maintained_at < Some(state.backups().target_since);
    let interval = match most_expired {
        // A cluster below feature level 14 counts no failures.
        _ if set.maintenance_error.is_some() && !has_new_bucket => {
            set.maintenance_failures.checked_sub(1).map_or(HOUR, |retries| {
                let max = if set.damaged.is_empty() && lacks_copies() { HOUR } else { DAY };
                proto::backoff::delay(RETRY_DELAY, max, retries)
            })
        }
        _ if is_removable(state, set) || lacks_copies() || !replaceable(state, set).is_empty() => {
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

/// Returns the part of the data, from 1, that today's maintenance reads, and the number of parts.
pub fn check_part(now: Timestamp) -> (u32, u32) {
    let day = now.since(Timestamp::default()).as_secs() / DAY.as_secs();
    (1 + (day % u64::from(CHECK_PARTS)) as u32, CHECK_PARTS)
}

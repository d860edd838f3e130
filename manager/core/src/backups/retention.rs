//! Which snapshots expire.
//!
//! Within a policy's `keep`, a repository retains the newest snapshot of each hour for a day, of each day for a year, and of each
//! week after that. The newest three never expire, nor does the last one from before a loss of data.
//! Automatic snapshots have a `keep` of their own. Others expire only under a schedule that a user has set.

use super::{
    automatic, destinations, eviction::evicted, policy::schedule_of, repositories::is_reachable, update_set,
};
use crate::{
    queries::backups::set_of,
    state::{
        State, Transaction,
        records::{
            backups::{BackupSet, Location, Snapshot},
            volumes::VolumeRecord,
        },
    },
};
use proto::model::{BackupMode, Stack, Timestamp};
use std::{collections::BTreeSet, time::Duration};

pub(super) const HOUR: Duration = Duration::from_secs(3600);
pub(super) const DAY: Duration = HOUR.saturating_mul(24);
const ALWAYS_KEPT: usize = 3;

/// Returns the IDs of the snapshots to remove from one repository. Nothing expires in a damaged one.
pub fn expired(state: &State, set: &BackupSet, location: Location, now: Timestamp) -> Vec<String> {
    if set.is_damaged(location) {
        return Vec::new();
    }
    // A destination keeps its own newest, however far it lags. A former one may rely on the others.
    let is_destination = destinations(state, set).contains(&location);
    let counts = |&it: &Location| {
        it == location || (!is_destination && !set.is_damaged(it) && is_reachable(state, it))
    };
    let is_held = |it: &Snapshot| it.locations.contains(&location);
    let mut ids = expired_among(state, set, now, &is_held, &|it| it.locations.iter().any(counts));
    let evicted =
        Vec::from_iter(evicted(state, set, location).into_iter().filter(|id| !ids.contains(id)).cloned());
    ids.extend(evicted);
    ids
}

/// Returns the snapshots with a good copy that no repository would expire, newest first.
pub(super) fn retained<'a>(state: &State, set: &'a BackupSet, now: Timestamp) -> Vec<&'a Snapshot> {
    let is_good = |it: &Snapshot| set.is_good(it);
    let expired = expired_among(state, set, now, &is_good, &is_good);
    set.snapshots.iter().filter(|it| is_good(it) && !expired.contains(&it.id)).collect()
}

/// Marks the snapshots of an expired stack's volume for removal, unless they began before the stack. It must precede the removal of
/// the volume's record.
pub fn expire_with(state: &State, stack: &Stack, copy: &VolumeRecord) -> Transaction {
    let set = set_of(state, copy).filter(|set| set.created_at >= stack.created_at);
    set.map(|set| update_set(state, set.id, |set| set.is_expired = true)).unwrap_or_default()
}

/// Applies retention to the snapshots that are held. Those that count are candidates for the newest three.
fn expired_among(
    state: &State,
    set: &BackupSet,
    now: Timestamp,
    is_held: &dyn Fn(&Snapshot) -> bool,
    counts: &dyn Fn(&Snapshot) -> bool,
) -> Vec<String> {
    // A snapshot from the future is kept, but displaces no other.
    let past = || set.snapshots.iter().filter(|it| it.created_at <= now);
    let good = || past().filter(|it| counts(it));
    let newest = good().take(ALWAYS_KEPT).chain(good().find(|it| it.mode != BackupMode::Dump));
    let mut protected: BTreeSet<&str> = newest.map(|it| it.id.as_str()).collect();
    protected.extend(state.backups().active().flat_map(|it| &it.volumes).map(|it| it.snapshot.as_str()));
    protected.extend(set.before_loss().map(|it| it.id.as_str()));
    let policy = schedule_of(state, &set.name, set.node);
    let (mut periods, mut ids) = (BTreeSet::new(), Vec::new());
    for snapshot in past().filter(|it| is_held(it)) {
        let keep = if snapshot.is_automatic { Some(automatic::KEEP) } else { policy.map(|it| it.keep) };
        let Some(keep) = keep else { continue };
        // A pinned one displaces no other, which the stack's other volumes may share.
        let is_retained = (snapshot.is_pinned || periods.insert(period(snapshot, now)))
            && now.since(snapshot.created_at) <= keep;
        if !is_retained && !protected.contains(snapshot.id.as_str()) {
            ids.push(snapshot.id.clone());
        }
    }
    // A `keep` below the schedule's interval has a mistyped unit.
    if !ids.is_empty() && policy.is_some_and(|it| it.check_keep().is_err()) {
        ids.clear();
    }
    ids
}

/// Returns the length and the number of the period that a snapshot may represent.
fn period(snapshot: &Snapshot, now: Timestamp) -> (Duration, u64) {
    let length = match now.since(snapshot.created_at) {
        age if age <= DAY => HOUR,
        age if age <= DAY * 365 => DAY,
        _ => DAY * 7,
    };
    (length, snapshot.created_at.since(Timestamp::default()).as_secs() / length.as_secs())
}

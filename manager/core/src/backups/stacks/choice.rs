//! Chooses the snapshot that each volume of a stack is restored from.

use crate::{
    backups::{BackupError, loss_warning, retention::HOUR},
    state::records::backups::{BackupSet, Snapshot},
};
use proto::{duration, model::Timestamp, wire::start_stack_operation_request::Restore};
use std::{collections::BTreeSet, time::Duration};

/// How much newer a volume's snapshot may be than the shared one that is restored unasked.
const PASSED_OVER_MAX: Duration = HOUR;
/// How long after a snapshot the stack's other volumes may have been taken separately.
const SEPARATE_MAX: Duration = Duration::from_secs(30 * 60);

/// The snapshots to restore.
pub(super) struct Choice<'a> {
    /// A set without an entry was created later.
    pub snapshots: Vec<(&'a BackupSet, &'a Snapshot)>,
    pub warnings: Vec<String>,
}

/// Prefers one instant for all sets, and warns of each exception.
pub(super) fn choose<'a>(
    stack: &str,
    sets: &[&'a BackupSet],
    options: &Restore,
) -> Result<Choice<'a>, BackupError> {
    let (reference, mut warnings) = (reference(stack, sets, options)?, Vec::new());
    let mut snapshots = Vec::new();
    for &set in sets {
        let latest = options.at.map_or(reference.created_at + SEPARATE_MAX, Timestamp);
        let candidates = set.snapshots.iter().filter(|it| it.created_at <= latest);
        let closest = candidates.min_by_key(|it| it.created_at.0.abs_diff(reference.created_at.0));
        let snapshot = match set.snapshot(&reference.id).or(closest) {
            Some(snapshot) => snapshot,
            None if set.created_at > reference.created_at => continue,
            None => {
                return Err(BackupError::InstantLost { volume: set.name.clone(), id: reference.id.clone() });
            }
        };
        if snapshot.id != reference.id {
            let order = if snapshot.created_at < reference.created_at { "before" } else { "after" };
            warnings.push(format!(
                "volume {} is restored from another instant: snapshot {}, taken {} {order} snapshot {}",
                set.name,
                snapshot.id,
                gap(snapshot, reference),
                reference.id
            ));
        }
        if options.snapshot.is_empty() {
            warnings.extend(loss_warning(set, snapshot));
            if let Some(newer) = newest(set, options).filter(|it| it.created_at > snapshot.created_at) {
                warnings.push(format!(
                    "volume {} has the newer snapshot {}, which the stack's other volumes do not share",
                    set.name, newer.id
                ));
            }
        }
        snapshots.push((set, snapshot));
    }
    Ok(Choice { snapshots, warnings })
}

/// Returns the named snapshot, or else the one that all sets share and that is the newest of one, or else the newest of any.
fn reference<'a>(
    stack: &str,
    sets: &[&'a BackupSet],
    options: &Restore,
) -> Result<&'a Snapshot, BackupError> {
    let missing = || BackupError::NoStackSnapshot(stack.to_owned());
    if !options.snapshot.is_empty() {
        if options.at.is_some() {
            return Err(BackupError::Invalid("name either a snapshot or a time"));
        }
        let all = sets.iter().flat_map(|set| &set.snapshots);
        let found = Vec::from_iter(all.filter(|it| it.id.starts_with(&options.snapshot)));
        if BTreeSet::from_iter(found.iter().map(|it| &it.id)).len() > 1 {
            return Err(BackupError::AmbiguousSnapshot(options.snapshot.clone()));
        }
        return found.first().copied().ok_or_else(missing);
    }
    let latest = Vec::from_iter(sets.iter().filter_map(|&set| Some((set, newest(set, options)?))));
    let &(set, last) = latest.iter().max_by_key(|(_, it)| it.created_at).ok_or_else(missing)?;
    let is_shared = |snapshot: &&Snapshot| latest.iter().all(|(set, _)| set.snapshot(&snapshot.id).is_some());
    match latest.iter().map(|&(_, it)| it).find(is_shared) {
        Some(shared) if last.created_at.since(shared.created_at) > PASSED_OVER_MAX => {
            Err(BackupError::StaleInstant {
                stack: stack.to_owned(),
                volume: set.name.clone(),
                gap: gap(shared, last),
                shared: shared.id.clone(),
                newest: last.id.clone(),
            })
        }
        shared => Ok(shared.unwrap_or(last)),
    }
}

fn newest<'a>(set: &'a BackupSet, options: &Restore) -> Option<&'a Snapshot> {
    set.snapshots.iter().find(|it| options.at.is_none_or(|at| it.created_at.0 <= at))
}

fn gap(one: &Snapshot, other: &Snapshot) -> String {
    duration::go_text(one.created_at.0.abs_diff(other.created_at.0).div_ceil(1000).saturating_mul(1000))
}

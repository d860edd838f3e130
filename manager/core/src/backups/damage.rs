//! The replacement of damaged repositories.
//!
//! A damaged repository is only read. Its snapshots are copied into the next generation at the same location, which then takes
//! over in one transaction. That works for any damage, with any restic, and in a bucket that forbids deletions.

use super::{maintainable, repositories::describe_location, retention::DAY};
use crate::state::{
    State,
    records::backups::{BackupSet, Location, Replacement},
};
use proto::{model::Timestamp, wire::ResticSnapshot};
use std::time::Duration;

/// How long a replaced repository stays. Backups of the cluster state from before the replacement still name it.
pub(super) const REPLACED_KEPT: Duration = DAY.saturating_mul(7);

/// Returns the damaged repositories that can be replaced now.
pub fn replaceable(state: &State, set: &BackupSet) -> Vec<Location> {
    let mut locations = maintainable(state, set);
    locations.retain(|&it| set.is_damaged(it));
    locations
}

/// Returns the replaced repositories to delete now, each with its generation.
pub fn obsolete(state: &State, set: &BackupSet, now: Timestamp) -> Vec<(Location, usize)> {
    let mut found = Vec::new();
    for location in maintainable(state, set) {
        let replaced = set.replacements.iter().filter(|it| it.location == location).enumerate();
        let due =
            replaced.filter(|(_, it)| !it.is_deleted && !it.has_unsaved && now.since(it.at) >= REPLACED_KEPT);
        found.extend(due.map(|(generation, _)| (location, generation)));
    }
    found
}

/// Returns when snapshots were last destroyed, and a description.
pub(super) fn notice(state: &State, set: &BackupSet) -> Option<(Timestamp, String)> {
    let (at, count) = set.destroyed?;
    let mut message = format!("{count} of its snapshots had no intact copy, and cannot be restored");
    if let Some(Replacement { location, .. }) =
        set.replacements.last().filter(|it| it.has_unsaved && it.at == at)
    {
        let (place, path) =
            (describe_location(state, *location), set.repository_path(set.generation(*location) - 1));
        message += &format!("; restic may recover files from {path}, which {place} keeps");
    }
    Some((at, message))
}

impl BackupSet {
    /// Switches from a damaged generation to the next one, which has the listed snapshots. Idempotent.
    pub fn replace_repository(
        &mut self,
        location: Location,
        generation: usize,
        listed: &[ResticSnapshot],
        now: Timestamp,
    ) {
        if self.generation(location) == generation {
            let known = Vec::from_iter(self.snapshots.iter().map(|it| it.id.clone()));
            self.record_check(location, None);
            self.record_destroyed(location, listed, &[], now);
            self.reconcile(location, listed);
            let has_unsaved = known.iter().any(|id| self.snapshot(id).is_none());
            self.replacements.push(Replacement { location, at: now, has_unsaved, is_deleted: false });
        }
    }

    /// Records that a replaced generation was deleted.
    pub fn record_deleted(&mut self, location: Location, generation: usize) {
        if let Some(replaced) =
            self.replacements.iter_mut().filter(|it| it.location == location).nth(generation)
        {
            replaced.is_deleted = true;
        }
    }

    /// Records the snapshots whose only copy is missing from a listing, unless they have expired.
    pub fn record_destroyed(
        &mut self,
        location: Location,
        listed: &[ResticSnapshot],
        expired: &[String],
        now: Timestamp,
    ) {
        let destroyed = self.snapshots.iter().filter(|known| {
            known.locations.iter().eq([&location])
                && !expired.contains(&known.id)
                && listed.iter().all(|it| it.id != known.id)
        });
        if let count @ 1.. = destroyed.count() {
            self.destroyed = Some((now, count));
        }
    }
}

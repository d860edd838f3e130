//! Retention never removes a volume's newest snapshot from its last repository, and no transaction forgets it.
//!
//! This models the repositories' contents. Only the removal of their nodes may lose a snapshot.

use super::{Broken, Kept, Step};
use manager_core::state::{
    State,
    records::backups::{Location, SetId},
};
use proto::wire::ResticSnapshot;
use std::collections::{BTreeMap, BTreeSet};

const PROMISE: &str = "the_last_good_snapshot_stays";

/// The IDs of the snapshots in each repository.
#[derive(Debug, Default)]
pub struct Repositories(BTreeMap<(SetId, Location), BTreeSet<String>>);

impl Repositories {
    /// Adds a snapshot.
    pub fn store(&mut self, set: SetId, location: Location, id: &str) {
        self.0.entry((set, location)).or_default().insert(id.to_owned());
    }

    /// Removes snapshots. Returns the listing of those that remain and are recorded, and the check of the removal.
    pub fn forget(
        &mut self,
        state: &State,
        set: SetId,
        location: Location,
        ids: &[String],
    ) -> (Vec<ResticSnapshot>, Kept) {
        let held = self.0.entry((set, location)).or_default();
        held.retain(|id| !ids.contains(id));
        let recorded = state.backups().set(set).map_or(&[][..], |set| &set.snapshots);
        let listed = recorded.iter().filter(|it| held.contains(&it.id));
        let listed = listed
            .map(|it| ResticSnapshot { id: it.id.clone(), created_at: it.created_at.0, mode: 0 })
            .collect();
        let lost = recorded.first().filter(|newest| {
            newest
                .locations
                .iter()
                .all(|&it| self.0.get(&(set, it)).is_none_or(|held| !held.contains(&newest.id)))
        });
        (listed, lost.map_or(Ok(()), |it| Err(Broken::new(PROMISE, format!("retention has removed {it:?}")))))
    }
}

pub(super) fn check(step: &Step<'_>) -> Kept {
    for set in step.before.backups().sets.values() {
        let Some(newest) = set.snapshots.first() else { continue };
        let has_holder = newest
            .locations
            .iter()
            .any(|it| !matches!(it, Location::Node(node) if step.after.node(*node).is_none()));
        if has_holder && step.after.backups().set(set.id).is_none_or(|it| it.snapshot(&newest.id).is_none()) {
            return Err(Broken::new(PROMISE, format!("volume {} has lost {newest:?}", set.name)));
        }
    }
    Ok(())
}

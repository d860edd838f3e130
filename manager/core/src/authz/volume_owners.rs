//! Authorization of named volumes by their owners.
//!
//! A mount names a volume but no node, so every copy counts. That includes a lost one, whose name is reserved for the restore.

use super::{Denied, fields, granted};
use crate::{
    queries::ownership::{expand, is_own_volume, known_stacks, mounting_stacks, owners, patterns},
    state::{ObjectId, State},
};
use proto::model::{StackSpec, Template, User};
use std::collections::BTreeSet;

/// A stack's default name for a volume is that of another stack's volume.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "volume {volume} belongs to stack {owner}: rename it in the Compose file or, to share the data, set `name: {volume}` \
     and deploy as a user who may use both stacks"
)]
pub struct VolumeCollision {
    volume: String,
    owner: String,
}

/// Rejects a stack that would start to share another stack's volume by accident, such as `prod_data` of `shop` and `data` of
/// `shop_prod`. `implicit` has the volumes that its Compose file declares without `name` or `external`.
pub fn check_implicit_volumes(
    state: &State,
    spec: &StackSpec,
    implicit: &[String],
) -> Result<(), VolumeCollision> {
    let own = Some(spec.name.as_str());
    let implicit: BTreeSet<&String> = implicit.iter().collect();
    let mounted: BTreeSet<String> = spec.services.iter().flat_map(|it| patterns(&it.spec)).collect();
    for volume in mounted.into_iter().filter(|volume| implicit.contains(volume)) {
        if let Some(owner) = owners(state, &volume).into_iter().flatten().find(|owner| Some(*owner) != own)
            && !mounting_stacks(state, &volume).contains(&own)
        {
            return Err(VolumeCollision { volume: volume.clone(), owner: owner.to_owned() });
        }
    }
    Ok(())
}

/// Rejects a new mount of a volume that the user may not use. A service keeps the volumes that it has.
pub(super) fn check(user: &User, before: &State, after: &State, object: ObjectId) -> Result<(), Denied> {
    let ObjectId::Service(id) = object else { return Ok(()) };
    let [old, new]: [BTreeSet<String>; 2] =
        [granted::spec(user, before, after, id), after.service(id).map(|it| &*it.spec)]
            .map(|spec| spec.into_iter().flat_map(patterns).collect());
    // In `after`, the new mount itself would make its stack an owner.
    let mut added = new.difference(&old).flat_map(|pattern| candidates(before, pattern));
    let Some(volume) = added.find(|volume| !is_own_volume(user, before, volume)) else { return Ok(()) };
    let mount =
        after.service(id).and_then(|it| Some((it.spec.name.clone(), fields::mount_of(&it.spec, &volume)?)));
    Err(Denied::Volume { name: user.name.clone(), volume, mount })
}

/// Returns the names to authorize for a pattern: itself, and the expansions that could be another stack's.
fn candidates(state: &State, pattern: &str) -> BTreeSet<String> {
    let mut all = BTreeSet::from([pattern.to_owned()]);
    if Template::is_in(pattern) {
        let mounted: Vec<String> = state.services().flat_map(|service| patterns(&service.spec)).collect();
        let mut known: Vec<&str> = mounted.iter().map(String::as_str).collect();
        known.extend(state.volumes().map(|record| record.name.as_str()));
        known.extend(state.backups().sets.values().map(|set| set.name.as_str()));
        known.extend(known_stacks(state));
        all.extend(expand(state, pattern, &known));
    }
    all
}

//! Volumes that a service names.
//!
//! What a volume shows is said when it is made, on each node by itself, and the managers do not know it: a folder of its own, or
//! any folder, disk or server that an admin has chosen. Its name alone must not lead others there. So services remember which
//! volumes they were given by whom nodes' files are not open to; nodes let them have such a volume only if it is a folder of its own.

use crate::queries::ownership::named_volume;
use proto::model::{Mount, MountKind, ServiceSpec, User, UserRole, VolumeOptions};

/// Notes of each volume that a spec names whether it has to be a folder of its own. That is not up to the request: what the
/// service had before stays as it was, and the rest goes by who asks; `None` is root.
pub fn note_volumes(spec: &mut ServiceSpec, before: Option<&ServiceSpec>, person: Option<&User>) {
    let is_bound = person.is_some_and(|person| person.level < UserRole::Admin);
    for mount in &mut spec.task.container.mounts {
        let Some((name, options)) = named_mut(mount) else { continue };
        let known = before.into_iter().flat_map(|spec| &spec.task.container.mounts).filter_map(named_volume);
        let known = known.filter(|(known, _)| *known == name).map(|(_, options)| options.folder_only);
        options.folder_only = known.min().unwrap_or(is_bound);
    }
}

fn named_mut(mount: &mut Mount) -> Option<(&str, &mut VolumeOptions)> {
    match &mut mount.kind {
        MountKind::Volume { name: Some(name), options } => Some((name, options)),
        _ => None,
    }
}

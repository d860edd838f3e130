//! Which host directories are volumes, and which of them are copied without a request that names them.

use crate::state::{
    State,
    derived::{claims::is_host_path, volume_usage::is_runtime_path},
    records::volumes::{Contents, Owner, Status, Storage, VolumeRecord},
};
use proto::model::{
    NodeId,
    host_path::{contains, normalize},
};
use std::path::Path;

/// Returns the copy that has the files of a volume or host path. Nested paths of one stack are one volume: the outermost that
/// it writes to, or the nearest that was moved to this node.
pub(crate) fn root_of<'a>(state: &'a State, name: &str, node: NodeId) -> Option<&'a VolumeRecord> {
    if !is_host_path(name) {
        return state.volume(name, node);
    }
    let path = normalize(name);
    let own = state.volume(&path, node)?;
    let ancestors = Path::new(&path).ancestors().filter_map(|it| state.volume(it.to_str()?, node));
    let is_written = |outer: &&VolumeRecord| {
        contains(&outer.name, &path)
            && matches!(outer.owner, Owner::Stack(_))
            && outer.owner == own.owner
            && outer.contents != Contents::External
            && state.bound_specs(outer).next().is_some()
    };
    let moved = ancestors.clone().find(|it| it.storage == Storage::Moved);
    moved.or_else(|| ancestors.filter(is_written).last()).or(Some(own))
}

/// Returns a node's records of a volume, and of the host paths below it.
pub fn with_nested<'a>(state: &'a State, name: &str, node: NodeId) -> Vec<&'a VolumeRecord> {
    if !is_host_path(name) {
        return Vec::from_iter(state.volume(name, node));
    }
    state.volumes_from(name).filter(|it| it.node == node && contains(name, &it.name)).collect()
}

/// Returns false for a host path that no task has written to, that is not on a local disk, or that is part of another.
pub fn is_volume(state: &State, copy: &VolumeRecord) -> bool {
    !is_host_path(&copy.name)
        || (copy.status != Status::Unused || copy.storage == Storage::Moved)
            && copy.contents != Contents::External
            && !is_runtime_path(&copy.name)
            && root_of(state, &copy.name, copy.node).is_some_and(|root| root.name == copy.name)
}

/// Returns whether a copy is a host directory outside its stack's project, which may be terabytes of media.
pub(crate) fn is_outside_project(state: &State, copy: &VolumeRecord) -> bool {
    let paths = match &copy.owner {
        Owner::Stack(stack) => stack.parse().ok().and_then(|stack| state.project_paths(&stack)),
        Owner::None | Owner::Ambiguous => None,
    };
    let mut sources = paths.into_iter().flat_map(|paths| paths.values()).map(|path| Path::new(&path.source));
    (copy.is_host_directory() || copy.storage == Storage::Moved)
        && !sources.any(|it| it == Path::new(&copy.name))
}

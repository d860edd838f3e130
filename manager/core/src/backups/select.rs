//! Finds the volumes, snapshots and operations that a request names, among those that its user may reach.

use super::{BackupError, mounts::mounters, policy::needs_request, sources};
use crate::{
    queries::{
        backups::copy_of,
        find,
        host_directories::{is_volume, root_of},
        ownership::is_own_volume,
    },
    state::{
        State,
        derived::nodes::hostname,
        records::{
            backups::{BackupSet, Operation, Snapshot},
            volumes::{Contents, Owner, Status, VolumeRecord},
        },
    },
};
use proto::{
    model::{NodeId, NodeState, User, UserRole},
    wire,
};

/// Checks that a node can run steps.
pub(super) fn check_node(state: &State, node: NodeId) -> Result<(), BackupError> {
    if is_ready(state, node) { Ok(()) } else { Err(BackupError::NodeDown(hostname(state, node))) }
}

pub(crate) fn is_ready(state: &State, node: NodeId) -> bool {
    state.node(node).is_some_and(|node| node.status.state == NodeState::Ready)
}

pub(crate) fn check_admin(user: Option<&User>, directory: &str) -> Result<(), BackupError> {
    if user.is_none_or(|user| user.level >= UserRole::Admin) {
        Ok(())
    } else {
        Err(BackupError::HostDenied(directory.to_owned()))
    }
}

/// Rejects a host path that is only a part of a volume.
pub(crate) fn check_whole(state: &State, name: &str, node: NodeId) -> Result<(), BackupError> {
    let root = root_of(state, name, node).filter(|root| root.name != name);
    root.map_or(Ok(()), |root| Err(BackupError::Nested { path: name.to_owned(), root: root.name.clone() }))
}

pub(crate) fn check_access(state: &State, user: Option<&User>, volume: &str) -> Result<(), BackupError> {
    let is_used = state.volumes_named(volume).any(|copy| copy.status == Status::Used);
    let mut current = state.volumes_named(volume).filter(|copy| !is_used || copy.status == Status::Used);
    if current.any(|copy| needs_request(state, copy)) {
        check_admin(user, volume)?;
    }
    if user.is_none_or(|user| is_own_volume(user, state, volume)) {
        Ok(())
    } else {
        Err(BackupError::Denied(volume.to_owned()))
    }
}

/// Returns whether a user may reach an owner's snapshots. The name is not enough, since it may have passed to another stack.
pub(crate) fn owns(user: Option<&User>, owner: &Owner) -> bool {
    user.is_none_or(|user| {
        user.stacks.is_empty() || matches!(owner, Owner::Stack(stack) if user.has_stack(stack))
    })
}

/// Returns whether `wanted` is empty, or names a node that may have been removed.
fn is_named(state: &State, wanted: &str, node: NodeId, hostname: &str) -> bool {
    wanted.is_empty()
        || wanted == hostname
        || wanted.parse::<NodeId>() == Ok(node)
        || find::node(state, wanted).is_ok_and(|it| it.id == node)
}

/// Finds a volume's copy. Without a node, one that is in use wins over leftovers.
pub(super) fn find_copy<'a>(
    state: &'a State,
    name: &str,
    node: &str,
) -> Result<&'a VolumeRecord, BackupError> {
    let mut copies =
        Vec::from_iter(state.volumes_named(name).filter(|it| is_named(state, node, it.node, &it.hostname)));
    let rank = |copy: &VolumeRecord| {
        (
            !mounters(state, name, copy.node).is_empty(),
            is_volume(state, copy),
            copy.status != Status::Abandoned,
        )
    };
    let best = copies.iter().map(|copy| rank(copy)).max();
    copies.retain(|copy| Some(rank(copy)) == best);
    match copies[..] {
        [] if node.is_empty() => Err(BackupError::NoVolume(name.to_owned())),
        [] => Err(BackupError::NoVolume(format!("{name} on node {node}"))),
        [copy] if copy.contents == Contents::External => Err(BackupError::External(name.to_owned())),
        [copy] if copy.status == Status::Abandoned => {
            Err(BackupError::Abandoned { volume: name.to_owned(), node: copy.hostname.clone() })
        }
        [copy] if !is_volume(state, copy) => {
            check_whole(state, name, copy.node).and(Err(BackupError::NoVolume(name.to_owned())))
        }
        [copy] => Ok(copy),
        _ => Err(ambiguous(name, copies.iter().map(|copy| copy.hostname.as_str()).collect())),
    }
}

/// Finds the set of a volume that has a snapshot with a prefix, or if none has, any set of the volume.
pub(super) fn find_set<'a>(
    state: &'a State,
    user: Option<&User>,
    name: &str,
    node: &str,
    prefix: &str,
) -> Result<&'a BackupSet, BackupError> {
    let is_there = |set: &BackupSet| {
        is_named(state, node, set.node, &set.hostname)
            || copy_of(state, set).is_some_and(|it| is_named(state, node, it.node, &it.hostname))
    };
    let mut sets = Vec::from_iter(
        state.backups().sets_named(name).filter(|set| owns(user, &set.owner) && is_there(set)),
    );
    let has_it = |set: &&BackupSet| set.snapshots.iter().any(|it| it.id.starts_with(prefix));
    if sets.iter().any(has_it) {
        sets.retain(has_it);
    }
    let Some(newest) = sets.iter().copied().max_by_key(|set| set.attempted_at) else {
        check_access(state, user, name)?;
        return Err(BackupError::NoSnapshots(if node.is_empty() {
            name.to_owned()
        } else {
            format!("{name} on node {node}")
        }));
    };
    if sets.iter().any(|set| set.node != newest.node && (node.is_empty() || set.hostname != newest.hostname))
    {
        return Err(ambiguous(name, sets.iter().map(|set| set.hostname.as_str()).collect()));
    }
    check_readable(state, user, newest)?;
    Ok(newest)
}

/// Keeps the snapshots of a host directory that no admin has named from other users.
pub(super) fn check_readable(state: &State, user: Option<&User>, set: &BackupSet) -> Result<(), BackupError> {
    let is_restricted =
        set.is_unrequested && copy_of(state, set).is_none_or(|copy| needs_request(state, copy));
    if is_restricted { check_admin(user, &set.name) } else { Ok(()) }
}

fn ambiguous(name: &str, mut nodes: Vec<&str>) -> BackupError {
    nodes.sort_unstable();
    BackupError::AmbiguousVolume { volume: name.to_owned(), nodes: nodes.join(", ") }
}

/// Finds a snapshot by a prefix of its ID.
pub(super) fn by_prefix<'a>(set: &'a BackupSet, prefix: &str) -> Result<&'a Snapshot, BackupError> {
    let mut found = set.snapshots.iter().filter(|it| !prefix.is_empty() && it.id.starts_with(prefix));
    match (found.next(), found.next()) {
        (Some(snapshot), None) => Ok(snapshot),
        (Some(_), Some(_)) => Err(BackupError::AmbiguousSnapshot(prefix.to_owned())),
        (None, _) => Err(BackupError::NoSnapshot { volume: set.name.clone(), id: prefix.to_owned() }),
    }
}

/// Finds a snapshot that can be read. The default is the newest: an older one is never chosen unasked.
pub fn find_snapshot<'a>(
    state: &'a State,
    user: Option<&User>,
    selector: &wire::VolumeSnapshotSelector,
) -> Result<(&'a BackupSet, &'a Snapshot), BackupError> {
    super::plan::check_name(&selector.volume)?;
    let set = find_set(state, user, &selector.volume, &selector.node, &selector.snapshot)?;
    let snapshot = match selector.snapshot.as_str() {
        "" => set.snapshots.first().ok_or_else(|| BackupError::NoSnapshots(set.name.clone()))?,
        prefix => by_prefix(set, prefix)?,
    };
    if sources(state, set, snapshot, set.node).is_empty() {
        return Err(BackupError::Unreachable { volume: set.name.clone(), id: snapshot.id.clone() });
    }
    Ok((set, snapshot))
}

/// Returns the sets of a volume whose repositories may have newer snapshots than the state, which was restored since their last one.
pub fn outdated_sets<'a>(state: &'a State, user: Option<&User>, volume: &str) -> Vec<&'a BackupSet> {
    let Some(restored_at) = state.cluster().and_then(|cluster| cluster.generation.since) else {
        return Vec::new();
    };
    let sets = state.backups().sets_named(volume).filter(|set| owns(user, &set.owner));
    sets.filter(|set| set.snapshots.first().is_none_or(|newest| newest.created_at < restored_at)).collect()
}

/// Finds a running or recent operation.
pub fn find_operation<'a>(
    state: &'a State,
    user: Option<&User>,
    id: &str,
) -> Result<&'a Operation, BackupError> {
    let operation = id.parse().ok().and_then(|id| state.backups().operation(id));
    operation.filter(|it| may_see(user, it)).ok_or_else(|| BackupError::NoOperation(id.to_owned()))
}

fn may_see(user: Option<&User>, operation: &Operation) -> bool {
    operation.volumes.iter().all(|volume| owns(user, &volume.owner))
}

//! Updates the volume records from what a node has on its disks.

use super::{has_failed_over, usage::transaction, users};
use crate::{
    queries::ownership::mounting_stacks,
    state::{
        State, Transaction,
        derived::{
            claims::{claims, host_paths, is_host_path},
            volume_usage::{owner_of_new_copy, tasks_on_copy},
        },
        records::volumes::{Contents, Owner, Status, Storage, VolumeChange, VolumeRecord, hostname},
    },
};
use proto::model::{Node, NodeId, Timestamp, retired::Retired};
use std::collections::BTreeSet;

/// The number of a node's records that are kept for host paths which no service mounts. A deployment probes its paths before it
/// creates its services, so they cannot be removed at once.
const IDLE_PATHS_MAX: usize = 256;

/// A volume or host path that a node has.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Observation {
    /// The volume's name, or an absolute host path.
    pub name: String,
    /// What it holds.
    pub contents: Contents,
    /// The stack of its label or import.
    pub stack: Option<String>,
    /// When it was last imported.
    pub imported_at: Option<Timestamp>,
    /// The contents of the host directory that the volume binds, if any.
    pub host_contents: Option<Contents>,
}

/// Returns the changes that make a node's records match its inventory.
///
/// `found` has all of the node's named volumes, and those of `asked_paths` that exist. `as_of` is the version of the state before
/// the node was queried: records that changed since are left alone.
pub fn observe(
    state: &State,
    node: NodeId,
    as_of: u64,
    asked_paths: &BTreeSet<String>,
    found: Vec<Observation>,
) -> Transaction {
    let Some(node) = state.node(node) else {
        return transaction(Vec::new());
    };
    let names: BTreeSet<&str> = found.iter().map(|found| found.name.as_str()).collect();
    let (missing, unasked): (Vec<_>, Vec<_>) = state
        .volumes()
        .filter(|record| record.node == node.id && record.version <= as_of && !names.contains(&*record.name))
        .filter(|record| !is_replicated(state, record))
        .partition(|record| !is_host_path(&record.name) || asked_paths.contains(&record.name));
    // A task may be about to create it, or its disk may not be mounted yet.
    let missing = missing.into_iter().filter(|record| users(state, record).is_empty());
    let remove =
        |record: &VolumeRecord| VolumeChange::Remove { name: record.name.clone(), node: node.id, as_of };
    let mut changes: Vec<VolumeChange> = missing.chain(surplus_paths(state, unasked)).map(remove).collect();
    for found in found {
        let known = state.volume(&found.name, node.id);
        let record = updated(state, node, known, found);
        if known.is_none_or(|known| known.version <= as_of && *known != record) {
            changes.push(VolumeChange::Put(record));
        }
    }
    // The next observation adds the rest.
    changes.truncate(crate::CHANGES_MAX);
    transaction(changes)
}

/// Returns whether a copy is in a replication group. It looks missing or empty while the device is not mounted.
fn is_replicated(state: &State, copy: &VolumeRecord) -> bool {
    state.backups().replication.group_of(&copy.name, copy.node).is_some()
}

fn updated(state: &State, node: &Node, known: Option<&VolumeRecord>, found: Observation) -> VolumeRecord {
    let mut record = known.cloned().unwrap_or_else(|| VolumeRecord {
        is_provided: is_provided(state, &found.name, node.id),
        ..VolumeRecord::new(&found.name, node)
    });
    if record.owner == Owner::None {
        match found.stack {
            Some(stack) => record.owner = Owner::Stack(stack),
            None if known.is_none() => record.owner = inferred_owner(state, &record.name, node.id),
            None => {}
        }
    }
    if known.is_some_and(|known| is_replicated(state, known)) {
        return VolumeRecord { hostname: hostname(node), imported_at: found.imported_at, ..record };
    }
    let is_new_import = found.imported_at.is_some() && found.imported_at != record.imported_at;
    if is_new_import && (record.status != Status::Used || users(state, &record).is_empty()) {
        record.status = Status::Imported;
    }
    // A former primary reports the volume until it has removed its link.
    if has_failed_over(state, &record) {
        return record;
    }
    if found.host_contents.is_some() {
        record.storage = Storage::HostDirectory;
    } else if record.storage == Storage::HostDirectory {
        record.storage = Storage::Named;
    }
    let contents = found.host_contents.unwrap_or(found.contents);
    // Removing the stack and recreating its directory is how a user starts over.
    if record.is_host_directory()
        && contents == Contents::Empty
        && record.status == Status::Used
        && users(state, &record).is_empty()
    {
        record.status = Status::Unused;
    }
    VolumeRecord {
        hostname: hostname(node),
        contents,
        imported_at: found.imported_at,
        is_observed: true,
        ..record
    }
}

/// Returns the owner of a newly found copy without a label. Its name may come from a template with node fields or labels, which
/// task assignments do not record.
fn inferred_owner(state: &State, name: &str, node: NodeId) -> Owner {
    // A stack's volumes have no label, so a retired copy takes the owner from the record that it replaces.
    if let Some(original) = Retired::parse(name).and_then(|retired| state.volume(retired.volume, node)) {
        return original.owner.clone();
    }
    match owner_of_new_copy(state, name, None) {
        Owner::None => match Vec::from_iter(mounting_stacks(state, name))[..] {
            [Some(stack)] => Owner::Stack(stack.to_owned()),
            _ => Owner::None,
        },
        owner => owner,
    }
}

/// Returns whether the user created a newly found host path. If a service creates missing sources, the path may instead be a
/// leftover from before records were kept, unless the user is known to provide it on other nodes.
fn is_provided(state: &State, name: &str, node: NodeId) -> bool {
    let mut creators = state.services().filter(|service| {
        claims(&service.spec).any(|claim| claim.creates && is_host_path(claim.source))
            && host_paths(&service.spec).contains(name)
    });
    let is_provided_elsewhere = || state.volumes_named(name).any(|copy| copy.is_provided);
    is_host_path(name)
        && (creators.next().is_none()
            || is_provided_elsewhere() && tasks_on_copy(state, name, node).next().is_none())
}

/// Returns the oldest records of host paths that nothing refers to, beyond [`IDLE_PATHS_MAX`].
fn surplus_paths<'a>(state: &State, mut paths: Vec<&'a VolumeRecord>) -> Vec<&'a VolumeRecord> {
    if paths.len() > IDLE_PATHS_MAX {
        let mounted: BTreeSet<String> =
            state.services().flat_map(|service| host_paths(&service.spec)).collect();
        paths.retain(|path| {
            path.storage != Storage::Moved
                && !mounted.contains(&path.name)
                && state.bound_to(&path.name, path.node).next().is_none()
        });
        paths.sort_by_key(|path| path.version);
    }
    paths.truncate(paths.len().saturating_sub(IDLE_PATHS_MAX));
    paths
}

//! The volumes in which a stack keeps its data, and the snapshots that they share.

use crate::{
    backups::{
        mounts::{keeps_data, mounters},
        policy::{is_copyable, needs_request},
        policy_of,
    },
    queries::{
        backups::{copy_of, set_of},
        host_directories::is_volume,
    },
    state::{
        State,
        invariants::holds::Mounter,
        records::{
            backups::BackupSet,
            volumes::{Contents, Owner, Status, VolumeRecord},
        },
    },
};
use proto::{
    model::{BackupMode, NodeId, ServiceSpec, SlotKey, stack::stack_of, writers::is_system_path},
    wire::StackSnapshot,
};
use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
};

/// A volume of a stack on one node.
#[derive(Clone, Copy)]
pub(in crate::backups) struct Member<'a> {
    pub name: &'a str,
    /// The node that has or last had it.
    pub node: NodeId,
    /// `None` if it was removed, and only its snapshots remain.
    pub copy: Option<&'a VolumeRecord>,
    pub set: Option<&'a BackupSet>,
    /// Whether its policy is `off`.
    pub is_off: bool,
}

/// Returns a stack's own volumes that its services write to or that have a schedule, by name. Without services, any volume that
/// it has used counts.
pub(in crate::backups) fn members<'a>(state: &'a State, stack: &str) -> Vec<Member<'a>> {
    let (owner, has_services) = (Owner::Stack(stack.to_owned()), specs(state, stack).next().is_some());
    let is_written = |name: &str, node: NodeId| keeps_data(&slots(state, stack, name, node), name);
    let mut members = Vec::new();
    for copy in state.volumes().filter(|it| it.owner == owner && it.status != Status::Abandoned) {
        let (name, node) = (copy.name.as_str(), copy.node);
        let is_scheduled = policy_of(state, name, node).map(|it| it.cron.is_some());
        let is_used = if has_services { is_written(name, node) } else { copy.status != Status::Unused };
        // The host's own files are no data of the stack, unless an admin has named them.
        let is_used = is_used && !(is_system_path(name.as_ref()) && needs_request(state, copy));
        if is_copyable(state, copy) && (is_used || is_scheduled == Some(true)) {
            let is_off = is_scheduled == Some(false);
            members.push(Member { name, node, copy: Some(copy), set: set_of(state, copy), is_off });
        }
    }
    let sets = state.backups().sets.values().filter(|it| it.owner == owner && copy_of(state, it).is_none());
    let mut sets = Vec::from_iter(sets);
    sets.sort_by_key(|set| Reverse(set.attempted_at));
    for set in sets {
        if members.iter().all(|it| it.name != set.name) && (!has_services || is_written(&set.name, set.node))
        {
            members.push(Member {
                name: &set.name,
                node: set.node,
                copy: None,
                set: Some(set),
                is_off: false,
            });
        }
    }
    members.sort_by_key(|it| (it.name, it.node));
    members
}

/// Describes each volume that a stack writes to, and that is neither one of its members nor has the policy `off`.
pub(super) fn omissions(state: &State, stack: &str, members: &[Member<'_>]) -> BTreeSet<String> {
    let mut warnings = BTreeSet::new();
    for copy in state.volumes().filter(|it| it.status == Status::Used && is_volume(state, it)) {
        let mut slots = mounters(state, &copy.name, copy.node);
        slots.retain(|it| stack_of(&it.spec.labels) == Some(stack));
        let is_off = state.backups().policies.get(&copy.name).is_some_and(|it| it.policy.cron.is_none());
        if is_off
            || is_system_path(copy.name.as_ref())
            || !keeps_data(&slots, &copy.name)
            || members.iter().any(|it| it.copy == Some(copy))
        {
            continue;
        }
        let cause = match &copy.owner {
            _ if copy.contents == Contents::External => "it is not stored on a node's disk".to_owned(),
            Owner::Stack(owner) if owner == stack => format!("node {} needs an upgrade", copy.hostname),
            _ => format!("it does not belong to stack {stack} alone"),
        };
        warnings.insert(format!("volume {} is left out, because {cause}", copy.name));
    }
    warnings
}

fn specs<'a>(state: &'a State, stack: &str) -> impl Iterator<Item = &'a ServiceSpec> {
    let services = state.services().filter(|it| !it.removing).map(|it| &*it.spec);
    services.filter(move |spec| stack_of(&spec.labels) == Some(stack))
}

/// Returns the first slots of those services of a stack that would mount a volume on a node.
pub(super) fn declared_slots<'a>(
    state: &'a State,
    stack: &str,
    name: &str,
    node: NodeId,
) -> Vec<Mounter<'a>> {
    let slots = specs(state, stack).map(|spec| Mounter { state, spec, slot: SlotKey::Replica(1), node });
    slots.filter(|it| it.mounts(name)).collect()
}

/// Returns the slots that use a copy. If no copy of the volume is in use, as at zero replicas, the stack's specs decide.
pub(super) fn slots<'a>(state: &'a State, stack: &str, name: &str, node: NodeId) -> Vec<Mounter<'a>> {
    let is_in_use = state.volumes_named(name).any(|copy| !mounters(state, name, copy.node).is_empty());
    if is_in_use { mounters(state, name, node) } else { declared_slots(state, stack, name, node) }
}

/// Groups the snapshots of a stack's volumes by their ID, newest first.
pub(in crate::backups) fn snapshots(members: &[Member<'_>]) -> Vec<StackSnapshot> {
    let members = || members.iter().filter(|it| !it.is_off);
    let mut all = BTreeMap::<&str, StackSnapshot>::new();
    for (member, set) in members().filter_map(|it| Some((it, it.set?))) {
        for snapshot in &set.snapshots {
            let shared = all.entry(&snapshot.id).or_default();
            (shared.id, shared.created_at) = (snapshot.id.clone(), snapshot.created_at.0);
            shared.size_bytes += snapshot.size_bytes;
            shared.has_dump |= snapshot.mode == BackupMode::Dump;
            shared.volumes.push(member.name.to_owned());
        }
    }
    let mut all = Vec::from_iter(all.into_values());
    for shared in &mut all {
        let missing = members().filter(|it| it.set.is_none_or(|set| set.snapshot(&shared.id).is_none()));
        shared.missing_volumes = missing.map(|it| it.name.to_owned()).collect();
        shared.missing_volumes.dedup();
        shared.volumes.dedup();
    }
    all.sort_by_key(|it| Reverse(it.created_at));
    all
}

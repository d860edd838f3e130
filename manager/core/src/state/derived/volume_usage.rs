//! The tasks that mount a copy of a volume, and the stack that owns it.

use super::{
    claims::{Claim, first_slot, mounted_name, named_sources},
    tasks::runs,
};
use crate::state::{
    State,
    records::volumes::{Contents, Owner, Status, VolumeRecord},
};
use proto::model::{NodeId, ServiceSpec, SlotKey, Task, host_path::contains, stack::stack_of};
use std::collections::BTreeSet;

fn mounts(spec: &ServiceSpec, slot: SlotKey, name: &str) -> bool {
    named_sources(spec).any(|(source, _)| mounted_name(source, &spec.name, slot).as_deref() == Some(name))
}

/// Returns the tasks that were assigned to a copy, in any state.
pub(crate) fn tasks_on_copy<'a>(
    state: &'a State,
    name: &'a str,
    node: NodeId,
) -> impl Iterator<Item = &'a Task> {
    state.tasks_on(node).map(AsRef::as_ref).filter(move |task| mounts(&task.spec, task.slot, name))
}

/// Returns whether a task is running on a copy.
pub(crate) fn is_mounted(state: &State, copy: &VolumeRecord) -> bool {
    tasks_on_copy(state, &copy.name, copy.node).any(|task| runs(state, task))
}

/// Returns the volumes and host paths that must exist on an assigned task's node. Only the node can check that in time: a task
/// is replaced long before the next observation.
pub(crate) fn required_by(state: &State, task: &Task) -> Vec<String> {
    let (Some(node), SlotKey::Replica(_)) = (task.node, task.slot) else { return Vec::new() };
    let required = |claim: Claim<'_>| {
        let copy = state.volume(&mounted_name(claim.source, &task.spec.name, task.slot)?, node)?;
        let is_used = copy.status == Status::Used;
        let is_expected = if claim.is_on_host() {
            is_used && state.manages_directories(node) && !is_runtime_path(&copy.name)
        } else {
            is_used || state.homes_of(&task.spec, task.slot).any(|home| home == (claim.source, node))
        };
        (is_expected && copy.contents != Contents::External).then(|| copy.name.clone())
    };
    state.claims(&task.spec).filter_map(required).collect()
}

/// Returns whether a host path is for sockets and locks, which do not outlive their programs.
pub(crate) fn is_runtime_path(name: &str) -> bool {
    ["/run", "/var/run", "/var/lock"].iter().any(|directory| contains(directory, name))
}

/// Returns the owner of the other copies of a volume, or else that of the services that mount it, including `mounter`.
pub(crate) fn owner_of_new_copy(state: &State, name: &str, mounter: Option<&ServiceSpec>) -> Owner {
    if let Some(copy) = state.volumes_named(name).find(|copy| copy.owner != Owner::None) {
        return copy.owner.clone();
    }
    let specs =
        state.services().map(|service| &*service.spec).filter(|spec| mounts(spec, first_slot(spec), name));
    let stacks: BTreeSet<Option<&str>> = specs.chain(mounter).map(|spec| stack_of(&spec.labels)).collect();
    match stacks.first() {
        _ if stacks.len() > 1 => Owner::Ambiguous,
        Some(Some(stack)) => Owner::Stack((*stack).to_owned()),
        _ => Owner::None,
    }
}

//! Placement rules for kept anonymous volumes, beyond those of named volumes.

use super::{Location, rebinding::has_failed_over};
use crate::{
    queries::placement,
    state::{
        State,
        derived::{
            claims::{first_slot, mounted_name},
            nodes::{hostname, is_available},
            tasks::runs,
        },
        records::volumes::{Contents, Status, VolumeRecord},
    },
};
use proto::model::{Availability, Mount, NodeId, ServiceSpec, SlotKey, Task};
use std::collections::BTreeSet;

/// Returns a source that the slot's next task adopts, and the node on which its predecessor has that data.
pub(crate) fn pending_adoption<'a>(
    state: &State,
    spec: &'a ServiceSpec,
    slot: SlotKey,
) -> Option<(&'a str, NodeId)> {
    let (source, last) = adoption_source(state, spec, slot)?;
    let node = state.node(last.node?)?;
    let is_usable = is_available(state, node.id)
        && node.spec.availability == Availability::Active
        && placement::may_keep(node, &spec.task);
    is_usable.then_some((source, node.id))
}

/// Returns a warning if the next task of a service, placed within `location`, cannot adopt its predecessor's volumes.
pub(super) fn missed_adoption(state: &State, spec: &ServiceSpec, location: &Location<'_>) -> Option<String> {
    let (_, last) = adoption_source(state, spec, first_slot(spec))?;
    let node = last.node?;
    let returns = location.required.as_ref().is_some_and(|(_, nodes)| nodes.contains(&node));
    let cause = if returns {
        return None;
    } else if !is_available(state, node) {
        "is down, drained or removed"
    } else if state.node(node).is_some_and(|it| it.spec.availability == Availability::Pause) {
        "is paused"
    } else {
        "is excluded by the service's placement rules or other data"
    };
    let is_new = |mount: &&Mount| {
        last.spec.task.container.mounts.iter().all(|old| old.kept_anonymous() != mount.kept_anonymous())
    };
    let missed = spec.task.container.mounts.iter().filter(|it| it.is_adopted()).filter(is_new);
    let targets: Vec<&str> = missed.map(|it| it.target.as_str()).collect();
    Some(format!(
        "service {} starts without its data in {}, because node {} {cause}: to keep the data, copy it from \
         task-volumes/{} in that node's data directory before the task leaves the history",
        spec.name,
        targets.join(", "),
        hostname(state, node),
        last.id
    ))
}

/// Returns a source that the slot has yet to adopt, and the task that has its data.
pub(crate) fn adoption_source<'a, 's>(
    state: &'s State,
    spec: &'a ServiceSpec,
    slot: SlotKey,
) -> Option<(&'a str, &'s Task)> {
    let mut adopted = spec
        .task
        .container
        .mounts
        .iter()
        .filter(|it| it.is_adopted())
        .filter_map(Mount::kept_anonymous)
        .peekable();
    adopted.peek()?;
    let tasks = state.tasks_in(state.service_named(&spec.name)?.id, slot);
    // After a failed start-first update, the task that ran last is not the newest.
    let last = tasks
        .filter(|task| task.status.running_at.is_some())
        .max_by_key(|task| (runs(state, task), task.status.at, task.created_at, task.id))?;
    let source = adopted.find(|source| {
        last.spec.task.container.mounts.iter().all(|it| it.kept_anonymous() != Some(*source))
    })?;
    Some((source, &**last))
}

/// Returns the nodes on which a slot's anonymous volume was last seen unwritten. A container may have written to it since.
pub fn unwritten_nodes(state: &State) -> BTreeSet<NodeId> {
    let mut nodes = BTreeSet::new();
    for service in state.services() {
        let spec = &*service.spec;
        for source in spec.task.container.mounts.iter().filter_map(Mount::kept_anonymous) {
            let slots = state.slots_with_data(&spec.name).into_iter();
            nodes.extend(slots.filter_map(|slot| state.dispensable_home(spec, slot, source)));
        }
    }
    nodes
}

/// Returns whether a copy is an anonymous volume with data, whose slot now uses a copy on another node.
pub(crate) fn is_left_behind(state: &State, copy: &VolumeRecord) -> bool {
    let is_anonymous_in = |spec: &ServiceSpec, slot: SlotKey| {
        let mut sources = spec.task.container.mounts.iter().filter_map(Mount::kept_anonymous);
        sources.any(|source| mounted_name(source, &spec.name, slot).as_ref() == Some(&copy.name))
    };
    let replaces_it = |other: &VolumeRecord| {
        other.node != copy.node
            && state.bound_to(&other.name, other.node).any(|(service, slot)| {
                state.service_named(service).is_some_and(|service| is_anonymous_in(&service.spec, slot))
            })
    };
    copy.contents == Contents::Data
        && matches!(copy.status, Status::Used | Status::Abandoned)
        && !state.backups().retirements.iter().any(|it| it.node == copy.node && it.name == copy.name)
        && !has_failed_over(state, copy)
        && state.volumes_named(&copy.name).any(replaces_it)
}

//! Placement rules for kept anonymous volumes, beyond those of named volumes.

use crate::{
    queries::placement,
    state::{
        State,
        derived::{claims::mounted_name, nodes::is_available},
        records::volumes::{Contents, Status, VolumeRecord},
    },
};
use proto::model::{Availability, Mount, NodeId, ServiceSpec, SlotKey};

/// Returns a source that the slot's next task adopts, and the node on which its predecessor has that data.
pub(crate) fn pending_adoption<'a>(
    state: &State,
    spec: &'a ServiceSpec,
    slot: SlotKey,
) -> Option<(&'a str, NodeId)> {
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
    let last = tasks
        .filter(|task| task.status.running_at.is_some())
        .max_by_key(|task| (task.created_at, task.id))?;
    let source = adopted.find(|source| {
        last.spec.task.container.mounts.iter().all(|it| it.kept_anonymous() != Some(*source))
    })?;
    let node = state.node(last.node?)?;
    let is_usable = is_available(state, node.id)
        && node.spec.availability == Availability::Active
        && placement::may_keep(node, &spec.task);
    is_usable.then_some((source, node.id))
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
        && state.volumes_named(&copy.name).any(replaces_it)
}

//! Stacks: which services wait for others before they are started, and what goes when a stack, or a part of it, was
//! removed.
//!
//! A service waits only before its first start. Once what it depends on has come far enough it is let go for good, so
//! that a database which fails later does not take the services that need it along. Its tasks are made all the same, and
//! report what they wait for. Later updates are ordered by [`crate::releases`].

use crate::{
    Decision,
    moment::Moment,
    queries::dependencies::{dependents, unmet},
    state::{
        Change, Expect, IpamOwner, ObjectId, State,
        derived::{
            services::being_removed,
            tasks::{holds_node, is_lost},
        },
        invariants::payloads,
        records::volumes::{Owner, VolumeRecord},
    },
    volumes::{check_unneeded, is_defined_by_stack},
};
use proto::model::{
    NetworkId, Payload, PayloadId, Service, ServiceId, Stack, Task, TaskState,
    stack::{DEPENDENTS_WAIT, StackTtl, stack_of},
};
use std::{collections::BTreeSet, sync::Arc};

/// Lets services go whose dependencies have come far enough, and forgets networks, secrets, configs and stacks that are to
/// go and that nothing needs any more.
pub(crate) fn decide(state: &State, moment: Moment) -> Decision {
    let mut decision = Decision::default();
    for stack in state.stacks() {
        if stack.removing {
            remove_dependencies(state, stack, moment, &mut decision);
        }
        let expect = Some(Expect { object: ObjectId::Stack(stack.id), version: stack.version });
        let still = |id: &&ServiceId| {
            let service = state.service(**id).filter(|service| !service.removing);
            service.is_some_and(|service| unmet(state, stack, service).next().is_some())
        };
        let waiting: BTreeSet<ServiceId> = stack.waiting.iter().filter(still).copied().collect();
        let (gone, leaving): (Vec<NetworkId>, Vec<NetworkId>) =
            stack.leaving.iter().copied().partition(|&id| is_unused(state, id));
        let there = gone.into_iter().filter(|&id| state.network(id).is_some());
        let mut changes: Vec<Change> = there.map(Change::DeleteNetwork).collect();
        let is_needed = |id: &PayloadId| payloads::is_in_use(state, *id);
        let (leaving_payloads, gone): (BTreeSet<PayloadId>, BTreeSet<PayloadId>) =
            stack.leaving_payloads.iter().copied().partition(is_needed);
        let there = gone.iter().filter(|&&id| state.payload(id).is_some());
        changes.extend(there.copied().map(Change::DeletePayload));
        let nothing_left =
            leaving.is_empty() && leaving_payloads.is_empty() && volumes_to_remove(state, stack).is_empty();
        if stack.removing && nothing_left && services_of(state, stack).next().is_none() {
            changes.push(Change::DeleteStack(stack.id));
        } else if waiting != stack.waiting || leaving.len() != stack.leaving.len() || !gone.is_empty() {
            let leaving = leaving.into_iter().collect();
            let left = Stack { waiting, leaving, leaving_payloads, ..Stack::clone(stack) };
            changes.push(Change::PutStack(Box::new(left)));
        }
        decision.propose(expect, changes);
    }
    decision
}

/// Removes the services that the removal of their stack has left to their dependents, once those have stopped.
fn remove_dependencies(state: &State, stack: &Stack, moment: Moment, decision: &mut Decision) {
    let deadline = moment.due(stack.updated_at + DEPENDENTS_WAIT, DEPENDENTS_WAIT);
    for service in services_of(state, stack).filter(|service| !service.removing) {
        if deadline > moment.now && has_dependents(state, service) {
            decision.wake(deadline);
        } else {
            let expect = Expect { object: ObjectId::Service(service.id), version: service.version };
            decision
                .propose(Some(expect), [Change::PutService(Box::new(being_removed(service, moment.now)))]);
        }
    }
}

/// Returns whether a container that depends on a service may be running, so that the service should stop later.
pub(crate) fn has_dependents(state: &State, service: &Service) -> bool {
    let mut tasks = dependents(state, service).flat_map(|other| state.tasks_of(other.id));
    state.has_planned_reboots()
        && tasks
            .any(|task| task.status.state >= TaskState::Starting && holds_node(task) && !is_lost(state, task))
}

/// The services that belong to a stack, those included that are being removed.
pub fn services_of<'a>(state: &'a State, stack: &'a Stack) -> impl Iterator<Item = &'a Arc<Service>> {
    let name = stack.spec.name.as_str();
    state.services().filter(move |service| stack_of(&service.spec.labels) == Some(name))
}

/// The networks that belong to a stack.
pub fn networks_of<'a>(state: &'a State, stack: &'a Stack) -> impl Iterator<Item = NetworkId> + 'a {
    let name = stack.spec.name.as_str();
    let own = state.networks().filter(move |network| stack_of(&network.spec.labels) == Some(name));
    own.map(|network| network.id)
}

/// The secrets and configs that belong to a stack.
pub fn payloads_of<'a>(state: &'a State, stack: &'a Stack) -> impl Iterator<Item = &'a Arc<Payload>> {
    let name = stack.spec.name.as_str();
    state.payloads().filter(move |payload| stack_of(&payload.spec.labels) == Some(name))
}

/// Whether nothing is in a network, or on its way there: no service, no holder of an address, and no task that was made
/// for an older spec and waits for a node.
fn is_unused(state: &State, id: NetworkId) -> bool {
    let attaches = |task: &Arc<Task>| {
        task.is_runnable() && task.spec.task.attachments.iter().any(|attachment| attachment.network == id)
    };
    state.services_in(id).next().is_none()
        && !state.held_in(id).any(|(_, holder)| !matches!(holder, IpamOwner::Node(_)))
        && !state.tasks().any(attaches)
}

/// Returns the copies that an expired stack has left to remove, once its services are gone.
pub fn volumes_to_remove<'a>(state: &'a State, stack: &Stack) -> Vec<&'a VolumeRecord> {
    let is_due = |ttl: &&StackTtl| ttl.removed_at.is_some() && services_of(state, stack).next().is_none();
    let Some(ttl) = stack.ttl.as_ref().filter(is_due) else { return Vec::new() };
    let owner = Owner::Stack(stack.spec.name.to_string());
    let is_removable = |copy: &&VolumeRecord| {
        copy.owner == owner
            && copy.imported_at.is_none()
            && is_defined_by_stack(state, copy)
            && check_unneeded(state, &copy.name, copy.node, false).is_ok()
    };
    ttl.volumes.iter().flat_map(|name| state.volumes_named(name)).filter(is_removable).collect()
}

//! Orchestrators: which tasks a service has.
//!
//! The words used throughout: a task is *live* while it is meant to be ready or to run, even if it
//! has ended; it is *lost* if its node is gone or down. A slot is *filled* while it has a live task,
//! or while the restart policy has given it up. Every slot is in exactly one hand at a time:
//!
//! ```text
//! of a job    -> job                   makes tasks, and replaces those that ended without completing
//! of a follower -> followers           has one task for each of its owner's; restart and updater replace it there
//! empty       -> replicated, global    make a task
//! surplus     -> replicated, global    have the tasks stopped
//! lost        -> failover              keeps a started task until its replacement has a node
//! ended       -> restart               replaces the task, or gives the slot up
//! out of date -> updater               replaces the task
//! misplaced   -> enforcer              replaces the task elsewhere
//! being handed over -> handover        starts the new task, then or before stops the old one
//! ```
//!
//! Whoever replaces a task stops the old and makes the new one in the same transaction, so that a
//! slot is never seen empty in between.

pub mod enforcer;
pub(crate) mod failover;
pub(crate) mod followers;
pub mod global;
pub mod handover;
mod host_ports;
pub mod job;
pub mod replicated;
pub mod restart;
pub mod shutdown;
mod single_writer;
mod spare_capacity;
mod standby;
pub mod start_order;
pub mod taints;

use crate::{
    queries::{
        placement,
        replication::awaits_switchover,
        slots::{SlotTasks, age},
        taints::expels,
    },
    state::{
        Change, NewTask, State,
        derived::{
            services::{runs_beside, slot_spec},
            tasks::{holds_node, runs},
        },
        new_task_id,
    },
};
use proto::model::{
    Availability, DesiredState, IdSource, Node, NodeState, RolloutOrder, Service, SlotKey, Task, TaskState,
    Timestamp,
};

/// Returns whether the task's node exists and the task may not stay on it. Proxies have the rules of `queries::edge` instead,
/// and followers leave with their owners.
pub(crate) fn must_leave(state: &State, task: &Task) -> bool {
    if task.status.state < TaskState::Assigned || task.spec.task.edge || task.owner.is_some() {
        return false;
    }
    let Some(node) = task.node.and_then(|node| state.node(node)) else { return false };
    match node.spec.availability {
        _ if node.status.state == NodeState::Down => false,
        Availability::Drain => !awaits_switchover(state, &task.spec, task.slot, node),
        _ if node.is_shutting_down() && shutdown::moves(state, task) => true,
        Availability::Active => {
            placement::first_unmet(node, &task.spec.task.constraints).is_some()
                || expels(node, &task.spec.task)
        }
        Availability::Pause => expels(node, &task.spec.task),
    }
}

/// Whether new tasks may go to the node at all.
pub(crate) fn takes_tasks(node: &Node) -> bool {
    node.status.state == NodeState::Ready
        && node.spec.availability == Availability::Active
        && !node.is_shutting_down()
        && placement::pressure(node).is_none()
}

/// A new task for a slot, of the spec that is wanted of it now.
pub(crate) fn new_task(
    service: &Service,
    slot: SlotKey,
    desired: DesiredState,
    now: Timestamp,
    ids: &mut dyn IdSource,
) -> NewTask {
    let node = match slot {
        SlotKey::Replica(_) => None,
        SlotKey::Node(node) => Some(node),
    };
    NewTask {
        id: new_task_id(service.id, ids.next_bits()),
        service: service.id,
        slot,
        node,
        desired,
        start_after: None,
        at: now,
        moved: None,
        owner: None,
    }
}

/// The order that applies to a slot. Start-first falls back to stop-first if both tasks would write to the slot's volume, or if the
/// new one needs the old one's host port, its share of a replica limit or, with a default order, its capacity. It also does for a
/// follower, whose tasks would share a namespace, and for an owner whose follower cannot have two tasks. Canary steps wait for
/// capacity instead, because their weights need the old tasks.
pub(crate) fn order_in(state: &State, service: &Service, slot: SlotKey, order: RolloutOrder) -> RolloutOrder {
    let is_single = |follower: &&std::sync::Arc<Service>| {
        let task = &follower.spec.task;
        is_exclusive(state, follower, slot)
            || task.has_fixed_address()
            || task.container.confinement.mac_address.is_some()
    };
    let falls_back = order == RolloutOrder::StartFirst
        && (service.spec.task.follows.is_some()
            || is_exclusive(state, service, slot)
            || state.followers_of(&service.spec).iter().any(is_single)
            || runs_beside(service).is_none()
                && (spare_capacity::is_at_replica_limit(state, service, slot)
                    || spare_capacity::is_lacking(state, service, slot)));
    if falls_back { RolloutOrder::StopFirst } else { order }
}

/// Returns whether a slot's next task needs a volume or a host port that its current task holds.
fn is_exclusive(state: &State, service: &Service, slot: SlotKey) -> bool {
    let (spec, _) = slot_spec(service, slot);
    single_writer::blocks_replacement(state, service.id, slot, spec)
        || host_ports::blocks_replacement(state, service.id, slot, spec)
}

/// Replaces what is live in a slot by a task of the spec that is wanted of it: the changes that stop it,
/// and the new task.
///
/// The old task is stopped first, and the new one started when it has ended; with start-first, one
/// that runs is left for [`handover`] to stop when the new one runs.
pub(crate) fn replace(
    state: &State,
    service: &Service,
    slot: &SlotTasks<'_>,
    order: RolloutOrder,
    now: Timestamp,
    ids: &mut dyn IdSource,
) -> (Vec<Change>, NewTask) {
    let kept = match order {
        RolloutOrder::StartFirst => {
            let running = slot.live().filter(|task| runs(state, task) && !task.status.is_unhealthy());
            // Any other version was superseded before it had passed.
            let is_wanted = |task: &Task| {
                task.task_version == service.task_version
                    || service.previous.as_ref().is_some_and(|it| it.task_version == task.task_version)
            };
            running
                .max_by_key(|task| (task.status.is_ready(), is_wanted(task), age(task)))
                .map(|task| task.id)
        }
        RolloutOrder::StopFirst => None,
    };
    let stopped = slot.live().filter(|task| Some(task.id) != kept);
    let changes =
        stopped.map(|task| Change::SetDesired { task: task.id, desired: DesiredState::Shutdown }).collect();
    let waits = slot.tasks.iter().any(|task| Some(task.id) != kept && holds_node(task));
    let desired = if waits { DesiredState::Ready } else { DesiredState::Running };
    (changes, followers::beside_owner(state, service, slot, new_task(service, slot.key, desired, now, ids)))
}

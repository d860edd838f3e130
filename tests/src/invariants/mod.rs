//! What must hold in every history, a file for each promise.
//!
//! Most are looked at after each committed transaction, or when a container starts; those of
//! [`converged`] hold when nothing has gone wrong for a while.

pub mod a_node_gets_only_its_own_tasks;
mod a_task_is_started_once;
pub mod acknowledged_changes_stay;
pub mod agents_clean_up;
mod agents_know_what_managers_know;
mod budgets_are_kept;
mod canaries_stay_few;
mod containers;
mod contents_stay_while_used;
pub mod converged;
mod drained_nodes_empty_out;
mod drains_end_in_time;
mod each_time_has_one_run;
mod followers_stay_with_their_owners;
mod generic_resources_are_owned_once;
pub mod idle_services_follow_their_clients;
mod images_are_replicated;
mod jobs_end;
pub mod members_agree;
mod moves_keep_their_pace;
mod moves_make_things_better;
mod no_hold_outlives_its_operation;
mod no_host_port_twice;
mod no_leases_are_left;
pub mod no_number_twice;
mod no_port_of_every_node_twice;
pub mod no_task_starts_on_a_replaced_copy;
mod no_time_is_overdue;
mod no_two_tasks_of_a_slot_run;
mod nodes_know_their_networks;
mod nothing_else_runs;
pub mod numbers_do_not_swing;
pub mod numbers_stay_in_bounds;
mod only_less_important_tasks_make_room;
mod placements_satisfy_constraints;
mod plan_rests;
mod referenced_images_stay;
mod releases_end;
mod releases_keep_serving;
mod reservations_fit;
mod rollouts_end;
mod running_tasks_are_kept;
mod services_run_as_wanted;
pub mod specs_are_the_users;
mod stacks_come_and_go;
pub mod state_never_goes_back;
pub mod stops_wait_for_balancers;
mod tags_are_followed;
mod tasks_find_their_data;
mod tasks_that_wait_have_to;
mod the_best_node_is_taken;
pub mod the_last_good_snapshot_stays;
mod update_respects_parallelism;
mod volumes_have_one_writer;

use acknowledged_changes_stay::Acknowledged;
use containers::Containers;
use each_time_has_one_run::Begun;
use manager_core::{
    Decision,
    queries::contacts::Liveness,
    state::{
        Change, Event, EventKind, ObjectId, State, Transaction, derived::volume_binding::kept_volumes,
        records::backups::OperationId,
    },
};
use numbers_do_not_swing::Swings;
use proto::model::{IdSource, Node, NodeId, ServiceId, Task, TaskId, TaskState, Timestamp};
use specs_are_the_users::Written;
use std::{collections::BTreeSet, sync::Arc, time::Duration};
use stops_wait_for_balancers::Draining;

/// A promise that was broken.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Broken {
    /// The name of its file.
    pub promise: &'static str,
    /// What was seen.
    pub what: String,
}

impl Broken {
    /// A broken promise.
    pub fn new(promise: &'static str, what: String) -> Self {
        Self { promise, what }
    }
}

/// Whether a promise was kept.
pub type Kept = Result<(), Broken>;

/// A transaction that was committed.
#[derive(Debug, Clone, Copy)]
pub struct Step<'a> {
    /// The state before it.
    pub before: &'a State,
    /// The state after it.
    pub after: &'a State,
    /// The transaction.
    pub transaction: &'a Transaction,
    /// What it changed.
    pub events: &'a [Event],
}

impl<'a> Step<'a> {
    fn put(&self) -> impl Iterator<Item = ObjectId> + use<'a> {
        self.events.iter().filter(|event| event.kind == EventKind::Put).map(|event| event.object)
    }

    /// The tasks that are new or changed.
    fn tasks(&self) -> impl Iterator<Item = &'a Arc<Task>> + use<'a> {
        let after = self.after;
        self.put().filter_map(move |object| match object {
            ObjectId::Task(id) => after.task(id),
            _ => None,
        })
    }

    /// The services that are new or changed, or of which a task is.
    fn services(&self) -> BTreeSet<ServiceId> {
        let changed = self.put().filter_map(|object| match object {
            ObjectId::Service(id) => Some(id),
            _ => None,
        });
        changed.chain(self.tasks().map(|task| task.service)).collect()
    }

    /// The nodes that are new or changed, or of which a task is.
    fn nodes(&self) -> BTreeSet<NodeId> {
        let changed = self.put().filter_map(|object| match object {
            ObjectId::Node(id) => Some(id),
            _ => None,
        });
        changed.chain(self.tasks().filter_map(|task| task.node)).collect()
    }
}

/// What must hold, with what has to be remembered for it.
#[derive(Debug, Default)]
pub struct Promises {
    /// The specs that people wrote.
    pub written: Written,
    /// What people were told is done.
    pub acknowledged: Acknowledged,
    /// The tasks that drain.
    pub draining: Draining,
    /// How numbers follow loads.
    pub swings: Swings,
    /// The data that each copy of a volume has.
    pub copies: no_task_starts_on_a_replaced_copy::Copies,
    /// The stored snapshots.
    pub repositories: the_last_good_snapshot_stays::Repositories,
    begun: Begun,
    containers: Containers,
    disks: tasks_find_their_data::Disks,
}

impl Promises {
    /// Looks at a committed transaction.
    pub fn after_transaction(&mut self, step: &Step<'_>, now: Duration) -> Kept {
        self.containers.note_absences(step, now);
        state_never_goes_back::check(step)?;
        self.written.check(step)?;
        no_two_tasks_of_a_slot_run::check(step)?;
        no_host_port_twice::check(step)?;
        no_number_twice::check(step)?;
        no_port_of_every_node_twice::check(step)?;
        reservations_fit::check(step)?;
        generic_resources_are_owned_once::check(step)?;
        contents_stay_while_used::check(step)?;
        referenced_images_stay::check(step)?;
        the_last_good_snapshot_stays::check(step)?;
        self.copies.check(step)?;
        self.begun.check(step)?;
        self.swings.check(step)?;
        budgets_are_kept::check(step, now)?;
        releases_keep_serving::check(step)?;
        only_less_important_tasks_make_room::check(step)?;
        update_respects_parallelism::check(step)?;
        canaries_stay_few::check(step)
    }

    /// Looks at a container that begins to run.
    pub fn container_started(&mut self, task: &Task, node: NodeId, now: Duration, state: &State) -> Kept {
        a_task_is_started_once::check(&self.containers, task)?;
        no_host_port_twice::check_containers(&self.containers, task, node)?;
        if !a_task_is_started_once::is_restart(task) {
            no_two_tasks_of_a_slot_run::check_containers(&self.containers, task, node, now, state)?;
            no_number_twice::check_containers(&self.containers, task, state)?;
            reservations_fit::check_containers(&self.containers, task, node, state)?;
        }
        generic_resources_are_owned_once::check_containers(&self.containers, task, node)?;
        volumes_have_one_writer::check(&self.containers, task, node)?;
        followers_stay_with_their_owners::check_start(&self.containers, task, node)?;
        self.disks.start(task, node)?;
        self.copies.start(task, node, state)?;
        self.containers.start(task, node);
        Ok(())
    }

    /// Records that an operation has put its data into a node's copy of a volume.
    pub fn volume_committed(&mut self, name: &str, node: NodeId, operation: OperationId) {
        self.disks.add(name, node);
        self.copies.commit(name, node, operation);
    }

    /// Returns whether a running container has mounted a node's copy of a volume.
    pub fn is_mounted(&self, name: &str, node: NodeId) -> bool {
        self.containers
            .running()
            .any(|it| it.node == node && kept_volumes(&it.task.spec.task).any(|it| it == name))
    }

    /// How many containers were ever started.
    pub fn containers_started(&self) -> usize {
        self.containers.started()
    }

    /// Notes that a container has ended.
    pub fn container_ended(&mut self, task: TaskId) {
        self.containers.end(task);
    }
}

/// Looks at what a leader has decided, before it is proposed.
pub fn after_pass(
    state: &State,
    now: Timestamp,
    liveness: &Liveness,
    decision: &Decision,
    ids: &mut dyn IdSource,
) -> Kept {
    let mut next = state.clone();
    let keeps_room = the_best_node_is_taken::keeps_room(state, decision);
    for transaction in &decision.transactions {
        look_at_placements(&next, transaction, |state, task, node| {
            placements_satisfy_constraints::check(state, task, node, liveness)?;
            if keeps_room { Ok(()) } else { the_best_node_is_taken::check(state, task, node, liveness) }
        })?;
        moves_make_things_better::check(&next, transaction)?;
        moves_keep_their_pace::check(&next, transaction, now)?;
        let before = next.clone();
        next.apply(transaction)
            .map_err(|refusal| plan_rests::broken(format!("a decision does not apply: {refusal}")))?;
        running_tasks_are_kept::check(&before, transaction, &next)?;
    }
    no_hold_outlives_its_operation::check(&next, now, liveness)?;
    drains_end_in_time::check(&next, now, decision.wake_at)?;
    no_time_is_overdue::check(&next, liveness.wall(now))?;
    plan_rests::check(&next, now, liveness, decision.wake_at, ids)
}

/// Looks at each task that a transaction places, at its node, and at the state just before that.
fn look_at_placements(
    state: &State,
    transaction: &Transaction,
    look: impl Fn(&State, &Task, &Node) -> Kept,
) -> Kept {
    if !transaction.changes.iter().any(|change| matches!(change, Change::AssignTask { .. })) {
        return Ok(());
    }
    let mut next = state.clone();
    for change in &transaction.changes {
        if let Change::AssignTask { task, node, .. } = change
            && let (Some(task), Some(node)) = (next.task(*task), next.node(*node))
        {
            look(&next, task, node)?;
        }
        // Whether all of it applies is looked at as well.
        let _ = next.apply(&Transaction::of(vec![change.clone()]));
    }
    Ok(())
}

/// Whether a task may occupy its node: it was assigned, and its end is not confirmed.
fn holds_node(task: &Task) -> bool {
    task.status.state >= TaskState::Assigned && !task.status.state.is_terminal()
}

/// A task as a message names it.
fn named(task: &Task) -> String {
    format!(
        "task {} of {}.{}, which is {} and wanted {}",
        task.id.short(6),
        task.spec.name,
        task.slot,
        task.status.state,
        task.desired
    )
}

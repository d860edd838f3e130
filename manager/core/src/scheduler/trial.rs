//! Predicts where the replacements of a stop-first update would go, by scheduling them on a copy of the state.

use crate::{
    networks::lacks_vip,
    queries::{contacts::Liveness, followers::tasks_following},
    state::{
        Change, State, Transaction,
        derived::tasks::{holds_node, is_live, is_lost},
    },
};
use proto::model::{
    DesiredState, IdSource, NodeId, Service, SlotKey, TaskId, TaskState, TaskStatus, Timestamp,
};
use std::collections::BTreeMap;

/// The scheduler needs separate rounds to preempt, to place, and to explain why the rest is pending.
const ROUNDS_MAX: usize = 8;
const UNSCHEDULED: &str = "waiting to be scheduled";

/// IDs for tasks that exist only in a trial.
#[derive(Default)]
pub(crate) struct TrialIds(u128);

impl IdSource for TrialIds {
    fn next_bits(&mut self) -> u128 {
        self.0 += 1;
        self.0.wrapping_mul(0xda94_2042_e4dd_58b5_2545_f491_4f6c_dd1d)
    }
}

/// Returns the node of each task that `changes` create, or why it would stay pending even after its predecessor has stopped.
pub(crate) fn try_replacements(
    state: &State,
    service: &Service,
    mut changes: Vec<Change>,
    now: Timestamp,
    liveness: &Liveness,
) -> BTreeMap<SlotKey, Result<NodeId, String>> {
    let created = |change: &Change| match change {
        Change::CreateTask(new) => Some((new.slot, new.id)),
        _ => None,
    };
    let tasks: Vec<(SlotKey, TaskId)> = changes.iter().filter_map(created).collect();
    let message = match lacks_vip(state, service, &service.spec) {
        Some(network) => format!("the service has no VIP in network {} yet", network.spec.name),
        None => UNSCHEDULED.to_owned(),
    };
    changes.extend(tasks.iter().map(|&(_, task)| Change::SetPending {
        task,
        message: message.clone(),
        at: now,
    }));
    // Followers stop with their owners.
    let stopped = changes.iter().filter_map(|change| match change {
        Change::SetDesired { task, .. } => state.task(*task),
        _ => None,
    });
    let followers = Vec::from_iter(stopped.flat_map(|task| tasks_following(state, task)).map(|task| task.id));
    changes.extend(
        followers.into_iter().map(|task| Change::SetDesired { task, desired: DesiredState::Shutdown }),
    );
    let mut scratch = state.clone();
    let mut transactions = vec![Transaction::of(changes)];
    for round in 0..ROUNDS_MAX {
        let is_applied = transactions.iter().all(|transaction| scratch.apply(transaction).is_ok());
        if !is_applied || tasks.iter().all(|&(_, task)| outcome(&scratch, task).is_ok()) {
            break;
        }
        // As in a real update, the first round takes a free node without waiting for the old tasks.
        if round > 0 {
            let stopped = stop_predecessors(&scratch, service, &transactions, now);
            if scratch.apply(&stopped).is_err() {
                break;
            }
        }
        transactions = super::decide(&scratch, now, liveness).transactions;
        if round > 0 && transactions.is_empty() {
            break;
        }
    }
    tasks.into_iter().map(|(slot, task)| (slot, outcome(&scratch, task))).collect()
}

/// Reports as stopped the predecessors of the service's pending tasks, and the tasks that `decided` preempted.
fn stop_predecessors(
    state: &State,
    service: &Service,
    decided: &[Transaction],
    now: Timestamp,
) -> Transaction {
    let pending = state.tasks_unplaced().filter(|task| task.service == service.id);
    let predecessors = pending.flat_map(|task| state.tasks_in(service.id, task.slot)).map(AsRef::as_ref);
    let predecessors = predecessors.flat_map(|task| tasks_following(state, task).chain([task]));
    let changes = decided.iter().flat_map(|transaction| &transaction.changes);
    let victims = changes.filter_map(|change| match change {
        Change::PreemptTask { task, .. } => state.task(*task).map(AsRef::as_ref),
        _ => None,
    });
    let stopping = predecessors
        .chain(victims)
        .filter(|task| !is_live(task) && holds_node(task) && !is_lost(state, task));
    let status = TaskStatus { state: TaskState::Shutdown, ..TaskStatus::new(now) };
    let reports = stopping.map(|task| Change::ReportStatus { task: task.id, status: status.clone() });
    // A new fixed address may be the VIP, which is released with the old task.
    let mut vips = service.vips.clone();
    vips.retain(|&network, _| service.spec.task.fixed_address(network).is_none());
    let released = (vips != service.vips).then_some(Change::SetVips { service: service.id, vips });
    Transaction::of(reports.chain(released).collect())
}

fn outcome(state: &State, task: TaskId) -> Result<NodeId, String> {
    let task = state.task(task).ok_or_else(|| UNSCHEDULED.to_owned())?;
    task.node.filter(|_| holds_node(task)).ok_or_else(|| task.status.message.to_string())
}

//! What it would take to make room for a task on one node.

use super::{
    Preemption,
    victims::{self, Candidate},
};
use crate::{
    queries::{budget::is_available, slots::SlotTasks},
    scheduler::{
        filter::{self, Need},
        node_capacity::NodeCapacity,
        priority::{Rank, outranks, rank},
    },
    state::{
        State,
        derived::tasks::{holds_node, is_live},
    },
};
use proto::model::{ServiceId, ServiceSpec, Task, TaskState};
use std::{collections::BTreeMap, sync::Arc};

/// A way to make room on a node.
pub(super) struct Offer<'a> {
    /// The tasks that would be stopped. With none it is enough to wait for others, which end anyway.
    pub victims: Vec<Candidate<'a>>,
    made_for: MadeFor,
}

/// For whom tasks on a node are ending.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum MadeFor {
    /// For the service that asks: its tasks come back to where room was made for them.
    Own,
    /// For nobody.
    Nobody,
    /// For a task of another service that still waits: it would have others stopped once more.
    Another,
}

/// How dear an offer is: the less the better.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Cost {
    /// The tasks that their services' budgets would keep.
    kept_up: usize,
    /// The highest priority of those that would be stopped.
    highest: Option<Rank>,
    tasks: usize,
    made_for: MadeFor,
}

impl<'a> Offer<'a> {
    /// How room could be made on a node where a task does not fit now; `None` if it could not.
    pub fn of(
        state: &'a State,
        preemption: &mut Preemption,
        room: &NodeCapacity<'_>,
        need: &Need<'_>,
        spec: &ServiceSpec,
    ) -> Option<Self> {
        // Most nodes that can't have the task are known without a look at what runs there.
        filter::check_node(room, need).ok()?;
        if need.avoid.contains(&room.node.id) {
            return None;
        }
        let holders = state.tasks_on(room.node.id).map(AsRef::as_ref).filter(|task| holds_node(task));
        let (staying, leaving): (Vec<&Task>, Vec<&Task>) =
            holders.partition(|task| is_live(task) && !preemption.stopped.contains(&task.id));
        let mut room = room.clone();
        leaving.iter().for_each(|task| room.let_go(state, task, need.service));
        let candidates = candidates(state, preemption, &staying, spec);
        let victims = victims::choose(state, room, need, candidates)?;
        let made_for = made_for(state, &leaving, need.service);
        (!victims.is_empty() || !leaving.is_empty()).then_some(Self { victims, made_for })
    }

    pub fn cost(&self) -> Cost {
        Cost {
            kept_up: self.victims.iter().filter(|victim| victim.is_kept_up).count(),
            highest: self.victims.iter().map(|victim| victim.priority).max(),
            tasks: self.victims.len(),
            made_for: self.made_for,
        }
    }
}

/// Returns the tasks that a service can preempt.
fn candidates<'a>(
    state: &'a State,
    preemption: &mut Preemption,
    tasks: &[&'a Task],
    spec: &ServiceSpec,
) -> Vec<Candidate<'a>> {
    let mut spent: BTreeMap<ServiceId, usize> = BTreeMap::new();
    let mut candidates = Vec::new();
    for &task in tasks {
        // The service's current priority counts, because changing it replaces no task.
        let Some(service) = state.service(task.service) else { continue };
        // A follower's replacement would be placed first, on the same node. It stops only with its owner.
        if !outranks(spec, &service.spec) || task.owner.is_some() {
            continue;
        }
        let is_kept_up = preemption.spare(state, service).is_some_and(|spare| {
            let others: Vec<&Task> = state.tasks_in(task.service, task.slot).map(AsRef::as_ref).collect();
            if !is_available(state, &SlotTasks { key: task.slot, tasks: &others }) {
                return false;
            }
            let spent = spent.entry(task.service).or_default();
            *spent += 1;
            *spent > spare
        });
        candidates.push(Candidate { task, priority: rank(&service.spec), is_kept_up });
    }
    candidates
}

fn made_for(state: &State, leaving: &[&Task], asking: ServiceId) -> MadeFor {
    let preemptors = leaving.iter().filter_map(|task| state.task(task.preempted_by.as_ref()?.task));
    let waits = |task: &&Arc<Task>| task.status.state < TaskState::Assigned && is_live(task);
    let of = |task: &Arc<Task>| if task.service == asking { MadeFor::Own } else { MadeFor::Another };
    preemptors.filter(waits).map(of).min().unwrap_or(MadeFor::Nobody)
}

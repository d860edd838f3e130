//! Tasks that return to their data: each goes to the node that has its slot's volumes, or waits for it.

use super::{Placing, explain};
use crate::{
    orchestrator::{
        slots::{holds_node, is_live},
        volume_binding,
    },
    state::State,
};
use proto::model::{DesiredState, Network, NodeId, NodeState, Task};

impl<'a> Placing<'a> {
    /// Places those of some alike tasks whose slots have data on a node, or says why they wait. Gives the others.
    pub(super) fn return_to_data(&mut self, tasks: Vec<&'a Task>, networks: &[&'a Network]) -> Vec<&'a Task> {
        if tasks.first().is_none_or(|task| volume_binding::kept_volumes(&task.spec.task).next().is_none()) {
            return tasks;
        }
        tasks.into_iter().filter(|task| !self.returns(task, networks)).collect()
    }

    /// Whether the task has data to return to; it is dealt with then.
    fn returns(&mut self, task: &'a Task, networks: &[&'a Network]) -> bool {
        let homes: Vec<(&str, NodeId)> = self.state.homes_of(&task.spec, task.slot).collect();
        let Some(&(volume, home)) = homes.first() else { return false };
        let Some(own) = self.rooms.place_of(home) else { return false };
        let elsewhere = homes.iter().find(|(_, node)| *node != home);
        if let Some(other) = elsewhere {
            let why = format!(
                "volume {} is on another node",
                volume_binding::shown(other.0, &task.spec.name, task.slot)
            );
            let message = explain::away_from_data(&self.rooms[own], task, volume, &why);
            self.say(task, &message);
        } else if self.rooms[own].node.status.state == NodeState::Ready && is_in_use(self.state, task, home) {
            let why = "the previous task has not stopped there";
            let message = explain::away_from_data(&self.rooms[own], task, volume, why);
            self.say(task, &message);
        } else {
            self.place_on(task, own, networks, |room, need, unfit| {
                explain::away_from_data(room, task, volume, &explain::describe(unfit, &[room], need))
            });
        }
        true
    }
}

/// Whether a task before it still has the data, and nobody waits for its end: a node that was away for a while comes back with
/// what ran there, and a service that was removed ends while another one of its name begins. Two programs that write the same
/// files may ruin them.
fn is_in_use(state: &State, task: &Task, home: NodeId) -> bool {
    let is_before = |other: &Task| {
        (other.slot, &other.spec.name) == (task.slot, &task.spec.name)
            && (other.service != task.service || !is_live(other))
            && holds_node(other)
    };
    task.desired == DesiredState::Running && state.tasks_on(home).any(|other| is_before(other))
}

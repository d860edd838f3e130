//! What tasks hold on each node: an index, kept up to date with the tasks, so that the scheduler need not count them.
//!
//! Processors, memory and host ports are a task's from when it is assigned until its end is confirmed.

use super::{
    State,
    btree::{Map, Set},
    derived::tasks::{holds_node, is_live},
    invariants::ports::PortNumber,
};
use proto::model::{NodeId, ServiceSpec, Task, TaskId};
use std::sync::Arc;

/// The tasks on a node, and what they hold.
#[derive(Debug, Clone, Default, PartialEq)]
pub(super) struct OnNode {
    /// Ended ones included.
    pub tasks: Set<TaskId>,
    load: Load,
}

/// What the tasks on a node hold. Cloning it costs nothing.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct Load {
    /// Reserved processors, in billionths. Their sum may be larger than what the node has, if that has shrunk.
    pub nano_cpus: u128,
    /// Reserved memory.
    pub memory_bytes: u128,
    /// The measured memory of the tasks that reserve none.
    pub measured_bytes: u128,
    /// The tasks that are meant to be ready or to run. One on its way out holds what it has, but is none to spread against.
    pub tasks: u32,
    /// How many tasks have each port of the node itself.
    ports: Map<PortNumber, u32>,
    /// The tasks that have generic resources.
    with_generic: Set<TaskId>,
}

impl Load {
    /// Whether a port of the node itself is taken.
    pub fn has_port(&self, port: PortNumber) -> bool {
        self.ports.contains_key(&port)
    }

    /// The tasks that have generic resources.
    pub fn with_generic(&self) -> impl Iterator<Item = TaskId> {
        self.with_generic.iter().copied()
    }

    /// Adds what a live task of a spec holds, but for generic resources.
    pub fn add(&mut self, spec: &ServiceSpec) {
        self.tasks += 1;
        self.nano_cpus += u128::from(spec.task.reservations.nano_cpus);
        self.memory_bytes += u128::from(spec.task.reservations.memory_bytes);
        for port in host_ports(spec) {
            self.ports.change_or_default(port, |count| *count += 1);
        }
    }

    /// Adds what a task holds.
    pub fn enter(&mut self, task: &Task) {
        self.add(&task.spec);
        self.tasks -= u32::from(!is_live(task));
        if !task.generic.is_empty() {
            self.with_generic.insert_mut(task.id);
        }
    }

    /// Takes out what a task holds, which must be in it, and was live or not when it was entered.
    pub fn leave(&mut self, task: &Task, was_live: bool) {
        self.tasks -= u32::from(was_live);
        self.nano_cpus -= u128::from(task.spec.task.reservations.nano_cpus);
        self.memory_bytes -= u128::from(task.spec.task.reservations.memory_bytes);
        for port in host_ports(&task.spec) {
            if self.ports.get(&port).is_some_and(|&count| count > 1) {
                self.ports.change_or_default(port, |count| *count -= 1);
            } else {
                self.ports.remove_mut(&port);
            }
        }
        self.with_generic.remove_mut(&task.id);
    }
}

/// What a task has of its node's load: `None` if it holds nothing, and whether it is live.
pub(super) type Share = Option<bool>;

/// The share of a task.
pub(super) fn share(task: &Task) -> Share {
    (task.node.is_some() && holds_node(task)).then(|| is_live(task))
}

/// The ports of the node itself that a task takes.
pub(crate) fn host_ports(spec: &ServiceSpec) -> impl Iterator<Item = PortNumber> {
    spec.host_ports().filter_map(PortNumber::of)
}

impl State {
    /// What the tasks on a node hold.
    pub(crate) fn load_of(&self, node: NodeId) -> Load {
        self.on_nodes.get(&node).map(|on| on.load.clone()).unwrap_or_default()
    }

    /// Brings what is known of a task's node up to date with the share that the task had there, if it was there, and has.
    pub(super) fn index_on_node(&mut self, task: &Task, was_there: bool, before: Share, now: Share) {
        let Some(node) = task.node else { return };
        if was_there && before == now {
            return;
        }
        self.index_place(task.service, node, before, now);
        self.on_nodes.change_or_default(node, |on| {
            let OnNode { tasks, load } = Arc::make_mut(on);
            if !was_there {
                tasks.insert_mut(task.id);
            }
            before.into_iter().for_each(|was_live| load.leave(task, was_live));
            now.into_iter().for_each(|_| load.enter(task));
        });
        let measured = self.unreserved_memory(task.service, &task.spec);
        self.replace_measured(task, before.map_or(0, |_| measured), now.map_or(0, |_| measured));
    }

    /// Replaces a task's part of the measured memory on its node.
    pub(super) fn replace_measured(&mut self, task: &Task, before: u64, now: u64) {
        if before != now
            && let Some(on) = task.node.and_then(|node| self.on_nodes.get_mut(&node))
        {
            let measured = &mut Arc::make_mut(on).load.measured_bytes;
            *measured = *measured + u128::from(now) - u128::from(before);
        }
    }

    /// Takes a task out of what is known of its node.
    pub(super) fn forget_on_node(&mut self, task: &Task) {
        let Some(node) = task.node else { return };
        self.replace_measured(
            task,
            share(task).map_or(0, |_| self.unreserved_memory(task.service, &task.spec)),
            0,
        );
        let Some(OnNode { tasks, load }) = self.on_nodes.get_mut(&node).map(Arc::make_mut) else { return };
        tasks.remove_mut(&task.id);
        share(task).into_iter().for_each(|was_live| load.leave(task, was_live));
        if tasks.is_empty() {
            self.on_nodes.remove_mut(&node);
        }
        self.tasks_over.remove_mut(&(node, task.id));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{TestHarness, node, service};
    use proto::model::TaskState;

    #[test]
    fn a_task_holds_what_it_has_until_its_end_is_confirmed_and_counts_until_it_is_to_stop() {
        let mut harness = TestHarness::new();
        let on = harness.add(node(1).resources(4, 1 << 30));
        let web = harness.create(service("web").replicas(2).memory(100));
        harness.settle();
        let held = |harness: &TestHarness| {
            let load = harness.state.load_of(on);
            (load.memory_bytes, load.tasks, harness.state.tasks_of_by_node(web).values().sum::<u32>())
        };
        assert_eq!(held(&harness), (200, 2, 2));
        harness.scale(web, 1);
        harness.pass();
        assert_eq!(held(&harness), (200, 1, 1));
        harness.settle();
        assert_eq!(held(&harness), (100, 1, 1));
        let last = harness.live(web)[0].clone();
        harness.report(&last, TaskState::Failed);
        assert_eq!(harness.state.load_of(on), Load::default());
    }
}

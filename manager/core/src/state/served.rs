//! How many slots of each service are served: an index, kept up to date with tasks and nodes, so that disruption budgets need not
//! look at every task.

use super::{
    State,
    derived::tasks::{is_live, is_lost},
};
use proto::model::{NodeId, NodeState, ServiceId, SlotKey, Task, TaskState};
use std::collections::BTreeSet;

/// Slots by what their tasks do for them.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Served {
    /// Those with a task that is meant to be ready or to run.
    pub filled: usize,
    /// Those with one of these that runs on a node that is not lost, and is ready.
    pub serving: usize,
}

impl Served {
    /// What a task does for its slot, unless its node is lost.
    pub(super) fn by(task: &Task) -> Self {
        let is_live = is_live(task);
        let serves = is_live && task.status.state == TaskState::Running && task.status.is_ready();
        Self { filled: is_live.into(), serving: serves.into() }
    }

    fn unless_lost(self, state: &State, task: &Task) -> Self {
        match self.serving > 0 && is_lost(state, task) {
            true => Self { serving: 0, ..self },
            false => self,
        }
    }

    /// What two tasks do for the same slot.
    fn or(self, other: Self) -> Self {
        Self { filled: self.filled.max(other.filled), serving: self.serving.max(other.serving) }
    }
}

impl State {
    /// How the slots of a service are served.
    pub(crate) fn served(&self, service: ServiceId) -> Served {
        self.served.get(&service).copied().unwrap_or_default()
    }

    /// Takes in what a task does for its slot, and did before.
    pub(super) fn index_served(&mut self, task: &Task, before: Served, now: Served) {
        if before == now {
            return;
        }
        // As a rule each task has a slot of its own, and then none has to be looked up.
        if before.filled > 0 && self.served(task.service).filled == self.count_tasks_of(task.service) {
            let [before, now] = [before, now].map(|own| own.unless_lost(self, task));
            return self.count_slot(task.service, before, now);
        }
        let state = &*self;
        let others = state.task_ids_in(task.service, task.slot).filter(|&other| other != task.id);
        let others = others.filter_map(|other| state.task(other));
        let others = others.map(|other| Served::by(other).unless_lost(state, other));
        let others = others.fold(Served::default(), Served::or);
        let [before, now] = [before, now].map(|own| others.or(own.unless_lost(state, task)));
        self.count_slot(task.service, before, now);
    }

    /// The slots that a node's tasks serve, and how they are served, if the node goes down by being in that state, or comes back.
    pub(super) fn served_from(&self, node: NodeId, next: NodeState) -> Vec<(ServiceId, SlotKey, Served)> {
        let was_down = self.node(node).is_none_or(|known| known.status.state == NodeState::Down);
        if was_down == (next == NodeState::Down) {
            return Vec::new();
        }
        let serving = self.tasks_on(node).filter(|task| Served::by(task).serving > 0);
        let slots: BTreeSet<(ServiceId, SlotKey)> = serving.map(|task| (task.service, task.slot)).collect();
        slots.into_iter().map(|(service, slot)| (service, slot, self.served_in(service, slot))).collect()
    }

    /// Counts these slots anew, once the node is in that state, and among those that are away or not.
    pub(super) fn count_anew(&mut self, slots: Vec<(ServiceId, SlotKey, Served)>) {
        for (service, slot, before) in slots {
            let now = self.served_in(service, slot);
            self.count_slot(service, before, now);
        }
    }

    fn served_in(&self, service: ServiceId, slot: SlotKey) -> Served {
        let tasks = self.tasks_in(service, slot);
        tasks.map(|task| Served::by(task).unless_lost(self, task)).fold(Served::default(), Served::or)
    }

    fn count_slot(&mut self, service: ServiceId, before: Served, now: Served) {
        if before == now {
            return;
        }
        let mut filled = 0;
        self.served.change_or_default(service, |all| {
            filled = all.filled + now.filled - before.filled;
            *all = Served { filled, serving: all.serving + now.serving - before.serving };
        });
        // None is served that is not filled.
        if filled == 0 {
            self.served.remove_mut(&service);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{TestHarness, node, service};
    use proto::model::RolloutOrder;
    use std::time::Duration;

    fn served(harness: &TestHarness, service: ServiceId) -> (usize, usize) {
        let Served { filled, serving } = harness.state.served(service);
        (filled, serving)
    }

    #[test]
    fn a_slot_is_served_by_any_of_its_tasks_and_not_by_those_of_a_node_that_is_lost() {
        let mut harness = TestHarness::new();
        let first = harness.add(node(1));
        let web = harness.create(service("web").replicas(3).order(RolloutOrder::StartFirst).parallelism(0));
        harness.pass();
        assert_eq!(served(&harness, web), (3, 0));
        harness.settle();
        harness.update_image(web, "app:2");
        harness.pass();
        // The old and the new tasks run side by side, all on the only node.
        harness.agents_obey();
        assert_eq!((served(&harness, web), harness.live(web).len()), ((3, 3), 6));
        harness.offline.insert(first);
        harness.now = harness.now + Duration::from_secs(60);
        harness.pass();
        assert_eq!(served(&harness, web), (3, 0));
        harness.offline.remove(&first);
        harness.settle();
        assert_eq!(served(&harness, web), (3, 3));
        harness.unready_one(web);
        assert_eq!(served(&harness, web), (3, 2));
        harness.remove(web);
        harness.settle();
        assert_eq!(served(&harness, web), (0, 0));
    }
}

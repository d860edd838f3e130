//! Index of task counts per node for large services, kept in sync with the tasks, so that placing one task of
//! ten thousand need not count the others. Tasks of a small service are counted on demand, which takes no
//! memory.

use super::{
    State,
    btree::Map,
    loads::{Share, share},
};
use proto::model::{NodeId, ServiceId, Task};
use std::collections::BTreeMap;

/// A service is large that has so many tasks, ended ones included. Tests have small clusters.
const LARGE: usize = if cfg!(test) { 4 } else { 100 };

/// How many tasks a service has on each node, but those on their way out.
pub(super) type NodeTaskCounts = Map<NodeId, u32>;

/// Whether a task counts that has that share of its node's load.
fn counts(share: Share) -> bool {
    share == Some(true)
}

impl State {
    /// How many tasks of a service there are on each node; those on their way out do not count.
    pub(crate) fn tasks_of_by_node(&self, service: ServiceId) -> BTreeMap<NodeId, u32> {
        if let Some(places) = self.places.get(&service) {
            return places.iter().map(|(node, tasks)| (*node, *tasks)).collect();
        }
        let mut by_node = BTreeMap::new();
        let tasks = self.tasks_of(service).filter(|task| counts(share(task)));
        tasks.filter_map(|task| task.node).for_each(|node| *by_node.entry(node).or_default() += 1);
        by_node
    }

    /// Begins to keep count of a service's tasks if it becomes large with one more.
    pub(super) fn expect_one_more(&mut self, service: ServiceId) {
        if self.count_tasks_of(service) + 1 == LARGE {
            let places = self.tasks_of_by_node(service).into_iter().collect();
            self.places.insert_mut(service, places);
        }
    }

    /// Counts a task of a service by the share that it has on a node, and not by the one that it had.
    pub(super) fn index_place(&mut self, service: ServiceId, node: NodeId, before: Share, now: Share) {
        let [was, is] = [before, now].map(counts);
        // Nothing is copied for a small one.
        if was == is || !self.places.contains_key(&service) {
            return;
        }
        self.places.change_or_default(service, |places| {
            let before = places.get(&node).copied().unwrap_or(0);
            match before + u32::from(is) - u32::from(was) {
                0 => _ = places.remove_mut(&node),
                tasks => places.insert_mut(node, tasks),
            }
        });
    }

    /// Takes a task out that is gone.
    pub(super) fn forget_place(&mut self, task: &Task) {
        if self.count_tasks_of(task.service) < LARGE {
            self.places.remove_mut(&task.service);
        } else if let Some(node) = task.node {
            self.index_place(task.service, node, share(task), None);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{TestHarness, node, service};

    #[test]
    fn the_tasks_of_a_service_are_counted_alike_whether_it_is_large_or_small() {
        let mut harness = TestHarness::new();
        (1..=3).for_each(|n| _ = harness.add(node(n)));
        let web = harness.create(service("web").replicas(0));
        for replicas in [2, 9, 3, 12, 1, 0] {
            harness.scale(web, replicas);
            for is_settled in [false, true] {
                if is_settled {
                    harness.settle();
                } else {
                    harness.pass();
                }
                let mut counted = BTreeMap::new();
                for node in
                    harness.tasks(web).iter().filter(|task| counts(share(task))).filter_map(|it| it.node)
                {
                    *counted.entry(node).or_default() += 1;
                }
                assert_eq!(harness.state.tasks_of_by_node(web), counted);
                let is_large = harness.tasks(web).len() >= LARGE;
                assert_eq!(harness.state.places.contains_key(&web), is_large);
            }
        }
    }
}

//! Placing compared with the slow and simple way: looking at every node for every task.

use super::pools::{WISHES, any_node, cluster};
use crate::{
    scheduler,
    state::Change,
    testing::{TestHarness, oracle::best},
};
use proptest::{collection::vec, option, prelude::*, sample::select};
use proto::model::{NodeId, Task};

fn best_of_all(harness: &TestHarness, task: &Task) -> Option<NodeId> {
    best(&harness.state, task, |_| true)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(512))]

    /// Services come, grow and shrink, and each task that waits goes where one that looks at every node would put it.
    #[test]
    fn each_task_goes_to_the_best_of_all_nodes(
        nodes in vec(any_node(), 1..10),
        services in vec(vec(select(WISHES.to_vec()), 0..4), 2..7),
        rounds in vec(vec(option::of(0u32..7), 7), 1..5),
    ) {
        let (mut harness, services) = cluster(nodes, services);
        for round in rounds {
            for (&service, replicas) in services.iter().zip(round) {
                replicas.into_iter().for_each(|replicas| harness.scale(service, replicas));
            }
            harness.fill_slots();
            // Some have to be near others that are placed after them.
            loop {
                let decision = scheduler::decide(&harness.state, harness.now, &harness.liveness);
                if decision.is_empty() {
                    break;
                }
                for change in decision.transactions.into_iter().flat_map(|transaction| transaction.changes) {
                    if let Change::AssignTask { task, node, .. } = &change {
                        let task = harness.state.task(*task).unwrap();
                        prop_assert_eq!(best_of_all(&harness, task), Some(*node), "{}", task.name());
                    }
                    harness.change(change);
                }
            }
            for task in harness.state.tasks_unplaced().filter(|task| task.is_runnable()) {
                prop_assert_eq!(best_of_all(&harness, task), None, "{} waits", task.name());
            }
            harness.agents_obey();
        }
    }
}

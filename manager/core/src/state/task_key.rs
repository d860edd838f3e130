//! In which order the state has its tasks: those of a service side by side.
//!
//! What happens at one moment is mostly about tasks of a few services. Ids that are random throughout would have each of these tasks in
//! a leaf of its own. A change copies the leaf as long as somebody has the state before it, and so touches all tasks that are in
//! there: among a million of them, none of which is in the processor's caches, that takes longer than the change itself.

use proto::model::{ServiceId, TaskId};
use std::cmp::Ordering;

/// So many bits of a task's id, the last ones, are those of its service. People and the kernel know tasks by the first ones.
const SHARED_BITS: u32 = 32;
const SHARED: u128 = (1 << SHARED_BITS) - 1;

/// The id of a new task, made of 128 random bits. They may be counted numbers as well, which stay apart.
pub(crate) fn new_task_id(service: ServiceId, random: u128) -> TaskId {
    let own = (random >> SHARED_BITS) ^ (random & SHARED);
    TaskId::from_bits(own << SHARED_BITS | service.bits() & SHARED)
}

/// A task's id, in the order in which the state has them. Those that earlier programs have made are anywhere.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct TaskKey(pub TaskId);

impl Ord for TaskKey {
    fn cmp(&self, other: &Self) -> Ordering {
        let shared_first = |key: &Self| key.0.bits().rotate_right(SHARED_BITS);
        shared_first(self).cmp(&shared_first(other))
    }
}

impl PartialOrd for TaskKey {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{TestHarness, node, service};
    use proto::model::Id;
    use std::collections::BTreeSet;

    #[test]
    fn tasks_of_a_service_are_side_by_side_though_their_ids_begin_at_random() {
        let mut harness = TestHarness::new();
        harness.add(node(1));
        let services = ["web", "db", "cache"].map(|name| harness.create(service(name)));
        for replicas in [5, 20] {
            services.iter().for_each(|&service| harness.scale(service, replicas));
            harness.pass();
        }
        let tasks: Vec<_> = harness.state.tasks().cloned().collect();
        let together: Vec<usize> =
            tasks.chunk_by(|one, next| one.service == next.service).map(<[_]>::len).collect();
        assert_eq!(together, [20; 3]);
        let beginnings: BTreeSet<String> = tasks.iter().map(|task| task.id.short(8)).collect();
        assert_eq!(beginnings.len(), tasks.len());
    }

    #[test]
    fn numbers_that_are_counted_make_ids_that_differ() {
        for step in [1, 1 << 40, 1 << 90] {
            let ids: BTreeSet<TaskId> = (1..1000).map(|n| new_task_id(Id::from_bits(7), n * step)).collect();
            assert_eq!(ids.len(), 999, "{step}");
        }
    }
}

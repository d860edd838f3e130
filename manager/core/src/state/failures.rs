//! Tasks that were rejected or have failed: an index, so that who looks for the nodes at fault need not look at all tasks.

use super::State;
use proto::model::{ServiceId, Task, TaskId, TaskState, Timestamp};
use std::sync::Arc;

/// The service and task version of such a task, and when it was made; `None` if it was rejected, which counts however long ago it was.
pub(super) type Failure = (ServiceId, u64, Option<Timestamp>, TaskId);

/// What is kept of a task that a node has rejected, or on which it has failed.
pub(super) fn failure(task: &Task) -> Option<Failure> {
    let made_at = match task.status.state {
        TaskState::Rejected => None,
        TaskState::Failed => Some(task.created_at),
        _ => return None,
    };
    task.node.map(|_| (task.service, task.task_version, made_at, task.id))
}

impl State {
    /// The tasks of a service and task version that were rejected, and those that have failed and were made after a time.
    pub(crate) fn failures_of(
        &self,
        service: ServiceId,
        task_version: u64,
        after: Timestamp,
    ) -> impl Iterator<Item = &Arc<Task>> {
        let [first, last] = [0, u128::MAX].map(TaskId::from_bits);
        let key = |made_at, id| (service, task_version, made_at, id);
        let rejected = key(None, first)..=key(None, last);
        let failed = key(Some(after), last)..=key(Some(Timestamp(i64::MAX)), last);
        let failures = self.failures.range(rejected).chain(self.failures.range(failed));
        failures.filter_map(|(.., id)| self.task(*id))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{TestHarness, node, service};

    #[test]
    fn a_rejected_task_counts_for_ever_and_one_that_failed_for_some_time() {
        let mut harness = TestHarness::new();
        harness.add(node(1));
        let web = harness.create(service("web").replicas(3));
        harness.settle();
        let (begun, tasks) = (harness.now, harness.live(web));
        harness.report(&tasks[0], TaskState::Rejected);
        harness.report(&tasks[1], TaskState::Failed);
        let count =
            |harness: &TestHarness, version, after| harness.state.failures_of(web, version, after).count();
        let before = Timestamp(tasks[1].created_at.0 - 1);
        assert_eq!(
            (count(&harness, 1, before), count(&harness, 1, begun), count(&harness, 2, before)),
            (2, 1, 0)
        );
        // It is no failure of its node that the managers give a task up.
        harness.report(&tasks[0], TaskState::Orphaned);
        assert_eq!(count(&harness, 1, before), 1);
        harness.remove(web);
        harness.settle();
        assert!(harness.state.failures.is_empty());
    }
}

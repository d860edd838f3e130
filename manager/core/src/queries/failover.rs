//! Lost tasks that are kept, and the substitutes that may replace them. `orchestrator::failover` has the rules.

use crate::state::{
    State,
    derived::tasks::{is_live, is_lost},
};
use proto::model::{DesiredState, NodeId, NodeState, ServiceId, SlotKey, Task, TaskState, Timestamp};
use std::{collections::BTreeMap, time::Duration};

/// The `start_after` that marks a substitute. It is stored.
pub(crate) const SUBSTITUTE_MARK: Timestamp = Timestamp(0);

/// How long a node that has reconnected may take to report the tasks that ended in the meantime.
pub(crate) const REPORT_WAIT: Duration = Duration::from_secs(5);

/// Returns whether a task was created to replace a lost one, and has no node yet.
pub(crate) fn is_substitute(task: &Task) -> bool {
    task.start_after == Some(SUBSTITUTE_MARK) && is_live(task) && task.status.state < TaskState::Assigned
}

/// Returns whether a task may continue after an outage of its node: it was started, and its slot's data is still there.
/// A one-off job ends with its client's connection.
pub(crate) fn is_keepable(state: &State, task: &Task) -> bool {
    task.desired == DesiredState::Running
        && matches!(task.status.state, TaskState::Starting | TaskState::Running)
        && !task.spec.is_one_off()
        && state.homes_of(&task.spec, task.slot).all(|(_, home)| task.node == Some(home))
}

/// Returns whether a task is a replica on a node that is down. It is live only until it is replaced, and must not be counted.
pub fn is_lost_replica(state: &State, task: &Task) -> bool {
    matches!(task.slot, SlotKey::Replica(_)) && task.is_runnable() && is_lost(state, task)
}

/// Returns whether a task is a substitute whose predecessor's node has returned.
pub(crate) fn awaits_report(state: &State, task: &Task) -> bool {
    is_substitute(task)
        && state.tasks_in(task.service, task.slot).any(|old| is_keepable(state, old) && !is_lost(state, old))
}

/// Counts a service's live tasks on each node that is not down.
pub(crate) fn reachable_tasks_by_node(state: &State, service: ServiceId) -> BTreeMap<NodeId, u32> {
    let is_down = |id| state.node(id).is_some_and(|node| node.status.state == NodeState::Down);
    let mut counts = state.tasks_of_by_node(service);
    counts.retain(|&id, _| !(state.is_away(id) && is_down(id)));
    counts
}

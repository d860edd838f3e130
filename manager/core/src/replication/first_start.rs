//! Keeps a conversion from interrupting the first task on a volume. Images such as `postgres` initialize only an empty directory,
//! so they would never complete an interrupted initialization.
//!
//! That task is assigned with the desired state `Ready`. Its preparation creates the volume, and the conversion replaces it before
//! it has started.

use super::wanted;
use crate::{
    backups::mounts::tasks_using,
    moment::Moment,
    state::{
        State,
        invariants::replication::{first_mounts, may_convert_first},
    },
};
use proto::model::{DesiredState, NodeId, Task, TaskState, Timestamp};
use std::time::Duration;

/// How long a prepared task waits for its group to be created, which fails without a standby.
const GROUP_TIMEOUT: Duration = Duration::from_secs(15);
/// How long it waits for the group to reach the switch.
const CONVERSION_TIMEOUT: Duration = Duration::from_secs(180);
/// Policies and groups do not put a slot in the orchestrator's scope.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// How long a first task that was not held is assumed to initialize its volume.
const INITIALIZATION_TIME: Duration = Duration::from_secs(60);

/// Returns when to check again, if a task must not start yet.
pub(crate) fn start_delayed_until(state: &State, task: &Task, moment: Moment) -> Option<Timestamp> {
    if task.status.state > TaskState::Ready || !may_convert_first(state, task) {
        return None;
    }
    if let (Some(node), TaskState::Ready) = (task.node, task.status.state) {
        let set = wanted::sets(state).into_iter().find(|set| {
            set.obstacle.is_none() && first_mounts(state, task).any(|name| set.contains(&name, node))
        })?;
        let timeout = if set.group.is_some() { CONVERSION_TIMEOUT } else { GROUP_TIMEOUT };
        // The node's clock may be behind, and a new leader has no reports yet.
        let since = task.status.at.max(task.created_at).max(moment.leader_since);
        if moment.now.since(since) >= timeout {
            return None;
        }
    }
    Some(moment.now + POLL_INTERVAL)
}

/// Returns whether a slot's first task on a copy is starting, or started only recently.
pub(super) fn is_initializing(state: &State, name: &str, node: NodeId, now: Timestamp) -> bool {
    tasks_using(state, name, node).into_iter().any(|task| {
        task.desired == DesiredState::Running
            && task
                .status
                .running_at
                .is_none_or(|at| now.since(at.max(task.created_at)) < INITIALIZATION_TIME)
            && first_mounts(state, task).any(|it| it == name)
    })
}

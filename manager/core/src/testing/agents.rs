//! Agents that do at once what they are told, except for images that can't run.

use crate::state::{Change, State, Transaction};
use proto::model::{DesiredState, HealthStatus, NodeId, Task, TaskReason, TaskState, TaskStatus, Timestamp};
use std::{collections::BTreeSet, sync::Arc};

/// The image of a container that fails as soon as it is started; with a name before it, as digests have one, others begin so too.
pub const BROKEN_IMAGE: &str = "broken";
/// The name of an image, or the digest of one, that cannot be pulled.
pub const MISSING_IMAGE: &str = "missing";
/// The name of an image that there is not on the first node.
pub const MISSING_ON_FIRST_IMAGE: &str = "missing-on-first";

/// The image of a container that fails as soon as it is started on the first node, and runs on others.
pub const BROKEN_ON_FIRST_IMAGE: &str = "broken-on-first";

/// The image of a container that starts, and never passes its health check.
pub const SLOW_IMAGE: &str = "slow-start";

/// What the agents report next; nothing if all has been done. Nodes that are offline say nothing.
pub(super) fn report(state: &State, offline: &BTreeSet<NodeId>, now: Timestamp) -> Transaction {
    let online = state.nodes().filter(|node| !offline.contains(&node.id));
    report_of(online.flat_map(|node| state.tasks_on(node.id)), now)
}

/// The same of some tasks.
pub(super) fn report_of<'a>(tasks: impl Iterator<Item = &'a Arc<Task>>, now: Timestamp) -> Transaction {
    let changes = tasks.filter_map(|task| {
        let next = next_state(task);
        let runs = task.status.state == TaskState::Running && next.is_none();
        let carried_out = if runs { task.connections_version() } else { 0 };
        if next.is_none() && carried_out <= task.status.connections_version {
            return None;
        }
        let state = next.unwrap_or(task.status.state);
        let image = &task.spec.task.container.image;
        let reason =
            (state == TaskState::Rejected && is_missing_digest(image)).then_some(TaskReason::PullFailed);
        // Not a real node's wording, so that no rule can depend on it.
        let error = reason.map(|_| format!("no registry has `{image}`").into());
        let health = (state == TaskState::Starting).then(|| {
            Box::new(HealthStatus { serial: 1, ready: false, message: String::new(), has_failed: false })
        });
        let status = TaskStatus {
            state,
            error,
            reason,
            health,
            connections_version: carried_out,
            ..TaskStatus::new(now)
        };
        Some(Change::ReportStatus { task: task.id, status })
    });
    Transaction::of(changes.collect())
}

fn is_missing_digest(image: &str) -> bool {
    image.split_once('@').is_some_and(|(_, digest)| digest == MISSING_IMAGE)
}

fn next_state(task: &Task) -> Option<TaskState> {
    let is_first = task.node == Some(NodeId::from_bits(1));
    let observed = task.status.state;
    if observed < TaskState::Assigned || observed.is_terminal() {
        return None;
    }
    let image = task.spec.task.container.image.as_str();
    let is_broken = || {
        let digest = image.split_once('@').map(|(_, digest)| digest);
        image == BROKEN_IMAGE || digest.is_some_and(|digest| digest.starts_with(BROKEN_IMAGE))
    };
    let next = match task.desired_on_node() {
        DesiredState::Shutdown | DesiredState::Remove => TaskState::Shutdown,
        _ if image == MISSING_IMAGE || is_missing_digest(image) => TaskState::Rejected,
        _ if image == MISSING_ON_FIRST_IMAGE && is_first => TaskState::Rejected,
        DesiredState::Ready => TaskState::Ready,
        DesiredState::Running if is_broken() => TaskState::Failed,
        DesiredState::Running if image == BROKEN_ON_FIRST_IMAGE && is_first => TaskState::Failed,
        DesiredState::Running if image == SLOW_IMAGE => TaskState::Starting,
        DesiredState::Running => TaskState::Running,
    };
    (next > observed).then_some(next)
}

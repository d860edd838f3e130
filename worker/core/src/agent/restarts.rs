//! The rules by which a node restarts a service's task in place while no manager is reachable.
//!
//! The task keeps its ID and addresses, so the other nodes' tables stay valid. Delays and limits are those that the managers
//! apply, but the node counts only its own attempts.

use super::task_machine::TaskMachine;
use proto::model::{RestartCondition, RestartPolicy, Task, TaskState, restart_backoff};
use std::time::Duration;

/// The managers count as unreachable after this long without a session or an acknowledgement. It outlasts an election.
pub(super) const CONTACT_TIMEOUT: Duration = Duration::from_secs(10);
/// The same for an agent that has just started: the managers may be booting too, and only they apply `depends_on`.
pub(super) const STARTUP_TIMEOUT: Duration = Duration::from_secs(30);
/// After a longer downtime, a node restarts nothing by itself: the managers have released its tasks' addresses, and their
/// services may be gone.
pub(super) const DOWNTIME_MAX: Duration = Duration::from_secs(24 * 3600);

/// The restarts of one task since the agent started. Times are monotonic.
#[derive(Debug, Clone, Default)]
pub(super) struct Attempts {
    pub total: u32,
    streak: u32,
    /// The attempts that count toward the policy's limit.
    counted: Vec<Duration>,
}

impl Attempts {
    /// Counts an attempt after a run of length `ran`, and returns when it is due; `None` at the policy's limit.
    pub(super) fn schedule(
        &mut self,
        policy: &RestartPolicy,
        has_failed: bool,
        ran: Duration,
        now: Duration,
    ) -> Option<Duration> {
        if policy.max_attempts > 0 {
            self.counted.retain(|at| policy.window.is_zero() || now.saturating_sub(*at) < policy.window);
            if self.counted.len() >= policy.max_attempts as usize {
                return None;
            }
            self.counted.push(now);
        }
        let (delay, streak) = restart_backoff::next(policy, self.streak, has_failed, ran);
        (self.total, self.streak) = (self.total.saturating_add(1), streak);
        // No round trip to a manager slows down a task that keeps completing at once.
        Some(now.saturating_add(delay.max(restart_backoff::DELAY_MIN)))
    }
}

/// Whether a task has ended in a way that its restart condition covers. Only the managers retry a job.
pub(super) fn meets_condition(task: &Task) -> bool {
    let state = task.status.state;
    !task.spec.mode.is_job()
        && match task.spec.task.restart.condition {
            RestartCondition::None => false,
            RestartCondition::OnFailure => state == TaskState::Failed,
            RestartCondition::Any => matches!(state, TaskState::Failed | TaskState::Complete),
        }
}

/// Returns the status message of a new task whose slot, address or devices a superseded run may still hold.
pub(super) fn awaited<'a>(
    new: &Task,
    mut superseded: impl Iterator<Item = &'a TaskMachine>,
) -> Option<String> {
    let conflicts = |old: &Task| {
        (old.service, old.slot) == (new.service, new.slot)
            || old.addresses.iter().any(|address| new.addresses.contains(address))
            || !(old.generic.is_empty() || new.generic.is_empty())
    };
    superseded.find(|old| conflicts(old.task())).map(|old| format!("waiting for {} to stop", old.shown()))
}

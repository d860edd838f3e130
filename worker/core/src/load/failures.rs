//! Follows the node's service tasks, and remembers their failures and OOM kills after the tasks are removed.

use super::millis;
use crate::{agent::LedgerChange, own_task::is_own};
use proto::{
    model::{ServiceId, Task, TaskId, TaskState},
    wire::TaskFailure,
};
use std::{collections::BTreeMap, iter, time::Duration};

const WINDOW: Duration = Duration::from_secs(10 * 60);
const PER_SERVICE_MAX: usize = 20;
const ERROR_CHARS_MAX: usize = 300;
/// OOM kills this shortly before a task's failure are part of that failure.
const SAME_FAILURE: Duration = Duration::from_secs(5);

/// The node's service tasks and their recent failures. Times are monotonic.
#[derive(Debug, Default)]
pub struct TaskHistory {
    tasks: BTreeMap<TaskId, Known>,
    /// Oldest first.
    failures: BTreeMap<ServiceId, Vec<(Duration, TaskFailure)>>,
}

#[derive(Debug, Clone, Copy)]
struct Known {
    service: ServiceId,
    state: TaskState,
    oom_kills: u32,
}

impl TaskHistory {
    /// Applies a change of the task store.
    pub fn change(&mut self, change: &LedgerChange, now: Duration) {
        match change {
            LedgerChange::Put(task) => self.observe(task, now),
            LedgerChange::Remove(task) => _ = self.tasks.remove(task),
        }
    }

    /// Records a task's status. The first one is only a baseline, so the tasks that a reboot ended are not a crash loop.
    pub fn observe(&mut self, task: &Task, now: Duration) {
        if is_own(task) {
            return;
        }
        let status = &task.status;
        let first = Known { service: task.service, state: status.state, oom_kills: status.oom_kills };
        let known = self.tasks.entry(task.id).or_insert(first);
        if known.state.is_terminal() && status.state == TaskState::Starting {
            // It was restarted in place.
            *known = first;
        }
        let kills = status.oom_kills.saturating_sub(known.oom_kills);
        let has_failed = status.state == TaskState::Failed && !known.state.is_terminal();
        known.state = known.state.max(status.state);
        known.oom_kills += kills;
        if kills == 0 && !has_failed {
            return;
        }
        self.expire(now);
        let mut failure = TaskFailure {
            service_id: task.service.to_string(),
            task_id: task.id.to_string(),
            task_version: task.task_version,
            is_oom_kill: kills > 0,
            ..Default::default()
        };
        let failures = self.failures.entry(task.service).or_default();
        if has_failed {
            let before = failures.len();
            failures.retain(|(at, kill)| kill.task_id != failure.task_id || *at + SAME_FAILURE < now);
            failure.is_oom_kill |= failures.len() < before || status.exit.is_some_and(|exit| exit.oom_killed);
            failure.error =
                status.error.as_deref().unwrap_or("failed").chars().take(ERROR_CHARS_MAX).collect();
            failures.push((now, failure));
        } else {
            failures.extend(iter::repeat_n((now, failure), PER_SERVICE_MAX.min(kills as usize)));
        }
        let surplus = failures.len().saturating_sub(PER_SERVICE_MAX);
        failures.drain(..surplus);
    }

    /// Returns the tasks that may have a running container.
    pub fn running(&self) -> Vec<(TaskId, ServiceId)> {
        let running =
            self.tasks.iter().filter(|(_, it)| matches!(it.state, TaskState::Starting | TaskState::Running));
        running.map(|(task, known)| (*task, known.service)).collect()
    }

    /// Returns the failures of the last ten minutes.
    pub fn failures(&mut self, now: Duration) -> Vec<TaskFailure> {
        self.expire(now);
        let all = self.failures.values().flatten();
        all.map(|(at, it)| TaskFailure { age_ms: millis(now.saturating_sub(*at)), ..it.clone() }).collect()
    }

    fn expire(&mut self, now: Duration) {
        self.failures.retain(|_, failures| {
            failures.retain(|(at, _)| now < *at + WINDOW);
            !failures.is_empty()
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use TaskState::{Failed, Running, Shutdown};
    use proto::testing;

    /// Applies statuses as (second, state, OOM kills), and removes the task. Returns the failures at `second` as (age in
    /// seconds, whether it is an OOM kill, whether the task survived).
    fn failures(statuses: &[(u64, TaskState, u32)], second: u64) -> Vec<(u64, bool, bool)> {
        let (mut history, now) = (TaskHistory::default(), Duration::from_secs(second));
        let mut task = Task { service: ServiceId::from_bits(7), ..testing::sample(testing::task()) };
        (task.status.exit, task.status.error) = (None, None);
        for &(second, state, oom_kills) in statuses {
            (task.status.state, task.status.oom_kills) = (state, oom_kills);
            history.observe(&task, Duration::from_secs(second));
        }
        history.change(&LedgerChange::Remove(task.id), now);
        history
            .failures(now)
            .iter()
            .map(|it| (it.age_ms / 1000, it.is_oom_kill, it.error.is_empty()))
            .collect()
    }

    #[test]
    fn a_failure_counts_once_for_ten_minutes() {
        let statuses = [(0, Running, 0), (10, Failed, 0), (20, Failed, 0)];
        assert_eq!(failures(&statuses, 609), [(599, false, false)]);
        assert!(failures(&statuses, 610).is_empty());
    }

    #[test]
    fn a_shutdown_and_a_recovered_status_do_not_count() {
        assert!(failures(&[(0, Running, 3), (1, Shutdown, 3)], 2).is_empty());
        assert!(failures(&[(0, Failed, 0), (0, Running, 0), (0, Failed, 0)], 2).is_empty());
    }

    #[test]
    fn a_killed_child_process_counts_and_a_fatal_kill_counts_once() {
        let statuses = [(0, Running, 0), (10, Running, 1), (50, Running, 4), (50, Failed, 4)];
        assert_eq!(failures(&statuses, 60), [(50, true, true), (10, true, false)]);
        assert_eq!(
            failures(&[(0, Running, 0), (1, Running, 5), (2, Running, 900)], 2),
            [(0, true, true); 20]
        );
    }
}

//! The lifecycle of a standalone container across its runs, and its restart policy.
//!
//! ```text
//! created --> running <--> paused
//!              ^   |
//!              |   +--> restarting   the policy applies; after a backoff it runs again
//!              |   '--> exited       the policy does not apply, or a user stopped it
//!              '---------'
//! ```
//!
//! The task describes only the current run. [`Lifecycle`] holds the rest. Its marks name the run that they apply to, so a
//! start does not have to clear them in the same write that replaces the task.

use crate::own_task::{is_active, run_number};
use proto::{
    model::{
        DesiredState, ExitStatus, Task, TaskState, TaskStatus, Timestamp, standalone::ContainerRestartPolicy,
    },
    wire::ContainerState,
};
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// The delay before the first restart. It doubles with each further one.
const BACKOFF_MIN: Duration = Duration::from_millis(100);
const BACKOFF_MAX: Duration = Duration::from_secs(60);
/// A run of this length resets the backoff.
const STABLE_RUN: Duration = Duration::from_secs(10);
/// Docker's exit code for a container whose exit status was lost, as in a power failure.
const LOST: i32 = 255;
/// Docker's exit code for a failed start that has no code of its own.
const START_FAILED: i32 = 128;

/// The stored state of a standalone container that outlasts a run.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Lifecycle {
    /// The last run that a user stopped or killed.
    pub stopped_run: Option<u64>,
    /// The last run whose exit is exempt from the restart policy until the daemon starts again.
    pub canceled_run: Option<u64>,
    /// The last run that the restart policy started.
    pub policy_run: Option<u64>,
    /// Restarts by the policy since the last start by a user or with the daemon.
    pub restart_count: u32,
    /// The delay that preceded the current run.
    pub backoff: Duration,
    /// The last run before the current one in which the process started.
    pub previous: Option<FinishedRun>,
}

/// A run in which the container's process started and exited.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct FinishedRun {
    /// When it started.
    pub started_at: Timestamp,
    /// When it exited.
    pub finished_at: Timestamp,
    /// How it exited.
    pub exit: ExitStatus,
}

/// The reason for a start.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Trigger {
    /// A user requested it.
    User,
    /// The restart policy, after this delay.
    Policy(Duration),
    /// The restart policy, because the daemon has started.
    DaemonStart,
}

impl FinishedRun {
    /// Returns the run that a status describes, if its process started and has exited.
    pub fn of(status: &TaskStatus) -> Option<Self> {
        let started_at = status.running_at.filter(|_| status.state.is_terminal())?;
        let exit = status.exit.unwrap_or(ExitStatus { code: LOST, oom_killed: false });
        Some(Self { started_at, finished_at: status.at, exit })
    }
}

impl Lifecycle {
    /// Returns the delay from the end of the current run to the restart, or `None` if there is no restart.
    ///
    /// If a start by the policy fails, it is retried without limit: a network, a volume plugin or another container may not be
    /// ready yet. A user's failed start is not retried.
    pub fn restart_delay(&self, policy: ContainerRestartPolicy, task: &Task) -> Option<Duration> {
        let run = Some(run_number(task));
        let is_exempt = self.stopped_run == run || self.canceled_run == run;
        if !has_exited(task) || is_exempt || policy == ContainerRestartPolicy::No {
            return None;
        }
        let doubled = proto::backoff::delay(self.backoff, BACKOFF_MAX, 1).max(BACKOFF_MIN);
        match FinishedRun::of(&task.status) {
            // The restart is recorded and counted, but the task has not been replaced yet.
            _ if self.policy_run > run => Some(self.backoff),
            None => (self.policy_run == run).then_some(doubled),
            Some(last) if !self.allows(policy, last.exit) => None,
            Some(last) if last.finished_at.since(last.started_at) >= STABLE_RUN => Some(BACKOFF_MIN),
            Some(_) => Some(doubled),
        }
    }

    /// Whether a container that is not running starts with the daemon.
    pub fn starts_with_daemon(&self, policy: ContainerRestartPolicy, task: &Task) -> bool {
        let Some(last) = self.last_run(task).filter(|_| has_exited(task)) else { return false };
        let is_stopped = self.stopped_run == Some(run_number(task));
        policy == ContainerRestartPolicy::Always || (!is_stopped && self.allows(policy, last.exit))
    }

    /// Records that the run after the one in `task` begins.
    pub fn begin_run(&mut self, task: &Task, trigger: Trigger) {
        let (run, next) = (Some(run_number(task)), Some(run_number(task) + 1));
        self.previous = self.last_run(task);
        match trigger {
            Trigger::User => {
                (self.canceled_run, self.policy_run) = (run, None);
                (self.restart_count, self.backoff) = (0, Duration::ZERO);
            }
            Trigger::DaemonStart => {
                (self.policy_run, self.restart_count, self.backoff) = (next, 0, Duration::ZERO)
            }
            Trigger::Policy(delay) => {
                let counts = task.status.running_at.is_some() && self.policy_run != next;
                self.restart_count = self.restart_count.saturating_add(u32::from(counts));
                (self.policy_run, self.backoff) = (next, delay);
            }
        }
    }

    /// Returns the container's state. A paused container counts as running, because only the kernel records a pause.
    pub fn state(&self, policy: ContainerRestartPolicy, task: &Task) -> ContainerState {
        let is_policy_start = is_active(task) && self.policy_run == Some(run_number(task));
        if task.status.state == TaskState::Running {
            ContainerState::Running
        } else if task.desired == DesiredState::Remove {
            ContainerState::Removing
        } else if is_policy_start || self.restart_delay(policy, task).is_some() {
            ContainerState::Restarting
        } else if self.last_run(task).is_some() {
            ContainerState::Exited
        } else {
            ContainerState::Created
        }
    }

    /// Returns the last run whose process started and exited.
    pub fn last_run(&self, task: &Task) -> Option<FinishedRun> {
        FinishedRun::of(&task.status).or(self.previous)
    }

    /// Returns the exit status to show: that of a failed start or of the last run, and zero while the container runs.
    pub fn exit(&self, task: &Task) -> ExitStatus {
        let with_code = |code| ExitStatus { code, oom_killed: false };
        match self.last_run(task) {
            _ if task.status.state == TaskState::Running => with_code(0),
            _ if start_error(&task.status).is_some() => task.status.exit.unwrap_or(with_code(START_FAILED)),
            last => last.map_or(with_code(0), |last| last.exit),
        }
    }

    fn allows(&self, policy: ContainerRestartPolicy, exit: ExitStatus) -> bool {
        match policy {
            ContainerRestartPolicy::No => false,
            ContainerRestartPolicy::Always | ContainerRestartPolicy::UnlessStopped => true,
            ContainerRestartPolicy::OnFailure { max_retries } => {
                exit.code != 0 && (max_retries == 0 || self.restart_count < max_retries)
            }
        }
    }
}

/// Returns why the start failed, if it did.
pub fn start_error(status: &TaskStatus) -> Option<&str> {
    status.error.as_deref().filter(|_| status.running_at.is_none())
}

fn has_exited(task: &Task) -> bool {
    task.status.state.is_terminal() && task.desired != DesiredState::Remove
}

#[cfg(test)]
mod tests {
    use super::*;
    use ContainerRestartPolicy::{Always, No, OnFailure, UnlessStopped};
    use proto::testing;

    struct Container {
        policy: ContainerRestartPolicy,
        lifecycle: Lifecycle,
        task: Task,
    }

    impl Container {
        fn new(policy: ContainerRestartPolicy) -> Self {
            let status = TaskStatus { state: TaskState::Ready, ..TaskStatus::new(Timestamp(0)) };
            let task = Task {
                task_version: 0,
                desired: DesiredState::Ready,
                status,
                ..testing::sample(testing::task())
            };
            Self { policy, lifecycle: Lifecycle::default(), task }
        }

        /// Starts a run that lasts `seconds` and exits with `code`; without a code the start fails.
        fn run(&mut self, trigger: Trigger, seconds: i64, code: Option<i32>) {
            self.lifecycle.begin_run(&self.task, trigger);
            (self.task.task_version, self.task.desired) = (self.task.task_version + 1, DesiredState::Running);
            self.task.status = TaskStatus {
                state: TaskState::Failed,
                running_at: code.map(|_| Timestamp(0)),
                exit: code.map(|code| ExitStatus { code, oom_killed: false }),
                error: Some("failed".into()),
                ..TaskStatus::new(Timestamp(seconds * 1000))
            };
        }

        fn restart(&mut self, seconds: i64, code: Option<i32>) {
            self.run(Trigger::Policy(self.delay().unwrap()), seconds, code);
        }

        fn delay(&self) -> Option<Duration> {
            self.lifecycle.restart_delay(self.policy, &self.task)
        }

        fn state(&self) -> ContainerState {
            self.lifecycle.state(self.policy, &self.task)
        }

        fn starts_with_daemon(&self) -> bool {
            self.lifecycle.starts_with_daemon(self.policy, &self.task)
        }
    }

    #[test]
    fn the_backoff_doubles_up_to_a_minute_and_a_long_run_resets_it() {
        let mut container = Container::new(Always);
        container.run(Trigger::User, 0, Some(0));
        let mut delays = Vec::new();
        for _ in 0..12 {
            delays.push(container.delay().unwrap().as_millis());
            container.restart(9, Some(0));
        }
        assert_eq!(delays, [100, 200, 400, 800, 1600, 3200, 6400, 12_800, 25_600, 51_200, 60_000, 60_000]);
        container.restart(10, Some(0));
        assert_eq!((container.delay(), container.lifecycle.restart_count), (Some(BACKOFF_MIN), 13));
    }

    #[test]
    fn on_failure_restarts_up_to_its_limit_and_a_users_start_resets_the_count() {
        let mut container = Container::new(OnFailure { max_retries: 2 });
        container.run(Trigger::User, 0, Some(1));
        container.restart(0, Some(1));
        assert_eq!(container.state(), ContainerState::Restarting);
        container.restart(0, Some(1));
        assert_eq!((container.state(), container.starts_with_daemon()), (ContainerState::Exited, false));
        container.run(Trigger::User, 0, Some(1));
        container.restart(0, Some(0));
        assert_eq!((container.delay(), container.lifecycle.restart_count), (None, 1));
    }

    #[test]
    fn a_restart_that_is_recorded_twice_counts_once() {
        let mut container = Container::new(OnFailure { max_retries: 1 });
        container.run(Trigger::User, 0, Some(1));
        container.lifecycle.begin_run(&container.task, Trigger::Policy(BACKOFF_MIN));
        assert_eq!(container.state(), ContainerState::Restarting);
        container.restart(0, Some(1));
        assert_eq!((container.state(), container.lifecycle.restart_count), (ContainerState::Exited, 1));
    }

    #[test]
    fn only_always_starts_with_the_daemon_after_a_users_stop() {
        for (policy, if_lost, if_stopped) in [
            (No, false, false),
            (Always, true, true),
            (UnlessStopped, true, false),
            (OnFailure { max_retries: 0 }, true, false),
        ] {
            let mut container = Container::new(policy);
            assert_eq!((container.state(), container.starts_with_daemon()), (ContainerState::Created, false));
            container.run(Trigger::User, 0, Some(0));
            container.task.status.exit = None;
            assert_eq!(container.lifecycle.exit(&container.task).code, LOST);
            assert_eq!(container.starts_with_daemon(), if_lost, "{policy:?}");
            container.lifecycle.stopped_run = Some(1);
            assert_eq!((container.delay(), container.starts_with_daemon()), (None, if_stopped), "{policy:?}");
            container.run(Trigger::User, 0, Some(1));
            assert_eq!(container.delay().is_some(), policy != No, "the stop applies to one run");
        }
    }

    #[test]
    fn a_failed_start_is_retried_only_if_the_policy_made_it() {
        let mut container = Container::new(OnFailure { max_retries: 1 });
        container.run(Trigger::User, 0, None);
        assert_eq!((container.state(), container.starts_with_daemon()), (ContainerState::Created, false));
        assert_eq!(container.lifecycle.exit(&container.task).code, START_FAILED);
        container.run(Trigger::User, 0, Some(1));
        container.restart(0, None);
        container.restart(0, None);
        assert_eq!((container.state(), container.lifecycle.restart_count), (ContainerState::Restarting, 1));
        container.run(Trigger::User, 0, None);
        assert_eq!(container.state(), ContainerState::Exited);
    }
}

//! The transitions of a restart in place.
//!
//! ```text
//! Failed, Complete --delay, no manager--> preparing --> Starting --> Running
//!        ^-------- a fault, or a manager ------'
//! ```
//!
//! The task keeps its terminal status during the preparation. A manager that returns before the start therefore sees an
//! ordinary exit, and so does the next agent.

use super::{Action, Now, Outcome, Probing, TaskMachine, Work};
use crate::agent::{
    restarts::{Attempts, meets_condition},
    writers::may_write_twice,
};
use proto::model::{DesiredState, HealthStatus, Task, TaskState, TaskStatus};
use std::time::Duration;

/// The restart state of a task. Times are monotonic.
#[derive(Debug, Clone, Default)]
pub(super) struct Restarting {
    attempts: Attempts,
    /// The end of the policy's delay.
    due: Option<Duration>,
    pub running_since: Option<Duration>,
    /// Whether the managers have assigned the task during this run, without an exit on record.
    is_confirmed: bool,
}

impl TaskMachine {
    /// Whether the current run is a restart. Only such a run has an error: the cause of the restart.
    fn is_restarted(&self) -> bool {
        self.may_run() && !self.is_own() && self.task.status.error.is_some()
    }

    /// Whether this is a restarted run that must stop, and whose resources the managers may have reassigned already.
    pub(in crate::agent) fn is_superseded(&self) -> bool {
        self.is_restarted() && self.task.desired >= DesiredState::Shutdown && !self.restarting.is_confirmed
    }

    /// Whether the task has ended, and the node may restart it. A first start needs the managers, for the project files.
    pub(in crate::agent) fn is_restartable(&self) -> bool {
        let Task { status, desired, .. } = &self.task;
        let has_run =
            status.running_at.is_some() || status.exit.is_some() || self.restarting.attempts.total > 0;
        let is_wanted = *desired == DesiredState::Running && !self.is_own();
        has_run
            && is_wanted
            && (meets_condition(&self.task) || self.has_stopped_with_owner())
            && !may_write_twice(&self.task)
    }

    /// Rules out a restart after this exit. The desired state is stored, so it binds the next agent too.
    pub(in crate::agent) fn leave_to_managers(&mut self) {
        if self.is_restartable() {
            self.task.desired = DesiredState::Shutdown;
        }
    }

    /// Applies the state that the managers have on record. An exit there is final.
    pub(super) fn reconcile_restart(&mut self, recorded: TaskState) {
        self.restarting.is_confirmed = !recorded.is_terminal();
        if recorded.is_terminal() && (self.is_restarted() || self.is_restartable()) {
            self.task.desired = self.task.desired.max(DesiredState::Shutdown);
        }
    }

    /// Applies the restart policy after an exit or a failed attempt.
    pub(super) fn schedule_restart(&mut self, now: Now) {
        if !self.is_restartable() {
            return;
        }
        if self.has_stopped_with_owner() && self.work != Work::Preparing {
            self.restarting.due = Some(now.elapsed);
            return;
        }
        let has_failed = self.state() == TaskState::Failed || self.work == Work::Preparing;
        let Restarting { attempts, due, running_since, .. } = &mut self.restarting;
        let ran = running_since.take().map_or(Duration::ZERO, |since| now.elapsed.saturating_sub(since));
        *due = attempts.schedule(&self.task.spec.task.restart, has_failed, ran, now.elapsed);
        if due.is_none() {
            self.leave_to_managers();
        }
    }

    /// Returns when a restart begins if no manager is reachable then.
    pub(in crate::agent) fn restart_due(&self) -> Option<Duration> {
        self.restarting.due.filter(|_| {
            self.work == Work::Nothing && self.task.desired == DesiredState::Running && self.may_restart()
        })
    }

    /// Applies an outcome to a task that has ended.
    pub(super) fn observe_restart(&mut self, outcome: &Outcome, now: Now) {
        self.work = match (self.work, outcome) {
            (Work::Preparing, Outcome::Prepared) => Work::RestartPrepared,
            (Work::Preparing, Outcome::Failed { .. } | Outcome::PullFailed { .. }) => {
                self.schedule_restart(now);
                Work::Nothing
            }
            (
                Work::CancelingRestart,
                Outcome::Stopped | Outcome::Failed { .. } | Outcome::PullFailed { .. },
            ) => Work::Nothing,
            (work, _) => work,
        };
    }

    /// Begins, continues or cancels the restart of a task that has ended.
    pub(in crate::agent) fn proceed_with_restart(&mut self, is_isolated: bool, now: Now) -> Option<Action> {
        let due = self.restarting.due?;
        let is_wanted = is_isolated && self.task.desired == DesiredState::Running && self.may_restart();
        match self.work {
            Work::Nothing if is_wanted && due <= now.elapsed => Some(self.prepare()),
            Work::Preparing | Work::RestartPrepared if !is_wanted => {
                Some(self.begin(Work::CancelingRestart, Action::Stop))
            }
            Work::RestartPrepared => {
                self.reset_for_next_run(now);
                Some(self.begin(Work::Starting, Action::Start))
            }
            _ => None,
        }
    }

    fn reset_for_next_run(&mut self, now: Now) {
        let (last, attempt) = (&self.task.status, self.restarting.attempts.total);
        let clean_exit =
            if self.has_stopped_with_owner() { "its owner stopped" } else { "exited with code 0" };
        let cause = last.error.as_deref().unwrap_or(clean_exit);
        let error = format!("restarted without a manager (attempt {attempt}): {cause}");
        let unready = |serial| {
            Box::new(HealthStatus { serial, ready: false, message: error.clone(), has_failed: false })
        };
        self.task.status = TaskStatus {
            state: TaskState::Starting,
            message: TaskState::Starting.as_str().into(),
            health: last.health.as_ref().map(|health| unready(health.serial + 1)),
            error: Some(error.into()),
            connections_version: last.connections_version,
            running_at: last.running_at,
            ..TaskStatus::new(now.wall)
        };
        (self.hooks, self.has_lost_owner) = Default::default();
        (self.probing, self.connect_at) = (Probing::default(), None);
        (self.restarting.due, self.restarting.is_confirmed) = (None, false);
    }

    /// Returns the status for the managers. They ignore a state that goes back, and would miss that the task is not ready.
    pub(in crate::agent) fn reported_status(&self) -> TaskStatus {
        let status = self.status().clone();
        match self.is_restarted() && status.running_at.is_some() {
            true => TaskStatus { state: TaskState::Running, ..status },
            false => status,
        }
    }
}

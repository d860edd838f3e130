//! What a held task's probes lead to.

use super::{Action, Now, TaskMachine, Work};
use crate::{health::Finding, listeners::requires_route_port};
use proto::model::{DesiredState, HealthStatus, TaskState};

/// How a held task's probes stand.
#[derive(Debug, Clone, Default)]
pub(super) struct Probing {
    /// Whether its container has any.
    pub has_probes: bool,
    /// Whether they were asked for since this agent began.
    asked: bool,
    /// Whether the latest result since the agent started is a pass.
    pub is_passing: bool,
    /// Why it has to be replaced, if it has to.
    pub unhealthy: Option<String>,
    /// The same for a running task that the managers are asked to stop. They spare a service's last one, which may recover.
    pub reported: Option<String>,
}

impl TaskMachine {
    /// Has the container probed; it counts as running once it is ready.
    pub(super) fn await_ready(&mut self, pid: u32) -> Action {
        self.work = Work::Probing { pid };
        self.set_message("the container was started and is being probed", None);
        self.probe()
    }

    /// Whether its container runs, as it did before this agent began, and is not probed yet.
    pub(super) fn is_to_probe(&self) -> bool {
        self.state() == TaskState::Running && self.probing.has_probes && !self.probing.asked
    }

    pub(super) fn probe(&mut self) -> Action {
        self.probing.asked = true;
        Action::Probe(Box::new(self.task.clone()))
    }

    /// Whether it must stop because a probe or a `post_start` hook has failed.
    pub(super) fn is_unhealthy(&self) -> bool {
        self.may_run() && (self.probing.unhealthy.is_some() || self.hooks.failure.is_some())
    }

    /// Returns whether its health check has failed, and nothing stops it yet.
    pub(in crate::agent) fn awaits_health_verdict(&self) -> bool {
        self.probing.reported.is_some() && self.task.desired <= DesiredState::Running && self.may_run()
    }

    /// Stops an unhealthy task without the managers.
    pub(in crate::agent) fn stop_if_unhealthy(&mut self) {
        if self.awaits_health_verdict() {
            self.probing.unhealthy = self.probing.reported.take();
        }
    }

    /// Applies a result of the probes.
    pub(super) fn found(&mut self, found: Finding, now: Now) {
        if !self.may_run() {
            return;
        }
        if self.is_own() {
            return self.own_probed(found);
        }
        let is_replica =
            !self.task.spec.mode.is_job() && !self.task.spec.task.edge && self.task.owner.is_none();
        if is_replica && self.state() == TaskState::Running {
            self.probing.reported = found.unhealthy;
        } else {
            self.probing.unhealthy = self.probing.unhealthy.take().or(found.unhealthy);
        }
        let has_failed = self.probing.reported.is_some();
        let ready = found.ready && self.probing.unhealthy.is_none() && !has_failed;
        let message = self.probing.reported.clone().unwrap_or_else(|| found.message.clone());
        self.probing.is_passing = ready;
        let serial = self.task.status.health.as_ref().map_or(1, |health| health.serial + 1);
        self.task.status.health = Some(Box::new(HealthStatus { serial, ready, message, has_failed }));
        match self.work {
            // `proceed` starts the wait for the route's port.
            Work::Probing { .. } if ready && requires_route_port(&self.task.spec) => {}
            Work::Awaiting { pid, .. } if self.probing.has_probes && !ready => {
                self.work = Work::Probing { pid };
                self.set_message(found.message, None);
            }
            Work::Probing { pid } if ready => self.runs(pid, "started", now),
            Work::Probing { .. } if !found.message.is_empty() => self.set_message(found.message, None),
            _ => {}
        }
    }

    /// Returns its error, if it was stopped because of a probe or a hook, and not only by request.
    pub(super) fn failed_probe(&mut self) -> Option<String> {
        let is_wanted = self.task.desired <= DesiredState::Running;
        let unhealthy = self.probing.unhealthy.take().map(|why| format!("unhealthy: {why}"));
        let reported = self.probing.reported.take().map(|why| format!("unhealthy: {why}"));
        self.hooks.failure.take().or(unhealthy).filter(|_| is_wanted).or(reported)
    }
}

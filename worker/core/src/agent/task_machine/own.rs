//! The transitions that only standalone containers have: they run as soon as they are started, and they can run again.

use super::{Now, Origin, RecoveredContainer, TaskMachine, Work};
use crate::{
    health::Finding,
    own_events::is_unhealthy,
    own_task::{is_active, is_made_only},
};
use proto::model::{
    DesiredState, ExitStatus, HealthStatus, NetworkAddress, ServiceSpec, SparseBox, Task, TaskConnection,
    TaskState,
};
use std::{sync::Arc, time::Duration};

impl TaskMachine {
    /// Creates the state machine of a standalone container.
    pub(in crate::agent) fn of_node(task: Task) -> Self {
        Self::new(task, Origin::Node)
    }

    /// Whether it is a standalone container.
    pub(in crate::agent) fn is_own(&self) -> bool {
        self.origin == Origin::Node
    }

    /// Whether it is a standalone container that was never started.
    pub(super) fn is_created(&self) -> bool {
        self.is_own() && is_made_only(&self.task)
    }

    /// Begins the next run, unless the container is active or being removed.
    pub(in crate::agent) fn run_again(&mut self, task: Task) {
        if self.kept && !is_active(&self.task) {
            *self = Self::of_node(task);
        }
    }

    /// Replaces the spec.
    pub(in crate::agent) fn change(&mut self, spec: Arc<ServiceSpec>) {
        self.task.spec = spec;
    }

    /// Settles a start that the previous agent did not finish.
    pub(super) fn recover_own(&mut self, found: &RecoveredContainer, now: Now) {
        match found {
            RecoveredContainer::Running { pid, has_probes } => {
                self.probing.has_probes = *has_probes;
                self.own_started(*pid, now);
            }
            RecoveredContainer::Exited(_) | RecoveredContainer::ExitedBeforeBoot(_) => {
                self.advance(TaskState::Running, "started", now)
            }
            // Its ports and addresses may have been reserved only in memory, so the start cannot continue.
            RecoveredContainer::Absent if self.task.desired == DesiredState::Running => {
                self.fail("its node lost power, or the daemon exited, while starting the container", now);
            }
            RecoveredContainer::Absent | RecoveredContainer::Lost { .. } => {}
        }
    }

    /// Marks the container as running, and as starting if it has probes.
    pub(super) fn own_started(&mut self, pid: u32, now: Now) {
        self.runs(pid, "started", now);
        if self.probing.has_probes {
            let starting = || {
                Box::new(HealthStatus { serial: 0, ready: false, message: String::new(), has_failed: false })
            };
            self.task.status.health.get_or_insert_with(starting);
        }
    }

    /// Records the result of the probes. Unlike a service's task, an unhealthy container keeps running.
    ///
    /// The message stays empty while the container is starting or healthy.
    pub(super) fn own_probed(&mut self, found: Finding) {
        let status = &mut self.task.status;
        let was_ready = status.health.as_ref().is_some_and(|health| health.ready);
        let message = match found.unhealthy {
            Some(reason) => reason,
            None if found.ready => String::new(),
            None if was_ready || is_unhealthy(status) => found.message,
            None => return,
        };
        let serial = status.health.as_ref().map_or(1, |health| health.serial + 1);
        status.health =
            Some(Box::new(HealthStatus { serial, ready: found.ready, message, has_failed: false }));
    }

    /// Has its container be in these networks from when it runs, whatever it is in by now.
    pub(in crate::agent) fn want_connected(
        &mut self,
        addresses: Vec<NetworkAddress>,
        mut connections: SparseBox<Vec<TaskConnection>>,
    ) {
        let before = self.task.connections_version().max(self.task.status.connections_version);
        connections.iter_mut().for_each(|connection| connection.version = before + 1);
        (self.task.addresses, self.task.unusual.connections) = (addresses, connections);
        self.connect_at = None;
    }

    /// Forgets the networks that its container was to leave and has left by this version. Of other tasks managers do so.
    pub(super) fn forget_left(&mut self, version: u64) {
        let Task { unusual, addresses, .. } = &mut self.task;
        for left in unusual.connections.extract_if(.., |it| it.leaving && it.version <= version) {
            addresses.retain(|address| address.network != left.network);
        }
    }

    /// Stops the current run. The container is killed after `grace`, or else after the timeout of its spec.
    pub(in crate::agent) fn want_ended(&mut self, grace: Option<Duration>) {
        if !is_active(&self.task) {
            return;
        }
        self.grace = grace.or(self.grace);
        if let (Some(Duration::ZERO), Work::Stopping { kill_at }) = (grace, &mut self.work) {
            // An earlier stop has a longer timeout.
            *kill_at = Duration::ZERO;
        }
        self.task.desired = self.task.desired.max(DesiredState::Shutdown);
    }

    /// Records the exit code of a program that could not be run, for the client of a standalone container or one-off task.
    pub(super) fn not_started(&mut self, code: i32) {
        if self.is_own() || self.task.spec.is_one_off() {
            self.task.status.exit = Some(ExitStatus { code, oom_killed: false });
        }
    }
}

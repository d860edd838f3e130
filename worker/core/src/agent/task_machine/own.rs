//! What is different for a task that people on the node had made: it runs as soon as it is started, and is theirs to stop.

use super::{Origin, TaskMachine, Work};
use proto::model::{DesiredState, ExitStatus, NetworkAddress, SparseBox, Task, TaskConnection};
use std::{sync::Arc, time::Duration};

impl TaskMachine {
    /// Takes a task of the node's own.
    pub(in crate::agent) fn of_node(task: Task) -> Self {
        Self::new(task, Origin::Node)
    }

    /// Whether it is the node's own, which the managers leave alone.
    pub(in crate::agent) fn is_own(&self) -> bool {
        self.origin == Origin::Node
    }

    /// Lets it start, if it was only to be prepared.
    pub(in crate::agent) fn want_running(&mut self) {
        self.task.desired = self.task.desired.max(DesiredState::Running);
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

    /// Has it end; it stays on the node. It has this long before it is killed, or as long as its spec says.
    pub(in crate::agent) fn want_ended(&mut self, grace: Option<Duration>) {
        if let Some(grace) = grace {
            Arc::make_mut(&mut self.task.spec).task.container.stop_grace_period = Some(grace);
        }
        if let (Some(Duration::ZERO), Work::Stopping { kill_at }) = (grace, &mut self.work) {
            // Somebody has asked it to end before, and would have waited for longer.
            *kill_at = Duration::ZERO;
        }
        self.task.desired = self.task.desired.max(DesiredState::Shutdown);
    }

    /// Notes what a shell would say of a program that could not be run, as people expect it of a single container.
    pub(super) fn not_started(&mut self, code: i32) {
        if self.is_own() {
            self.task.status.exit = Some(ExitStatus { code, oom_killed: false });
        }
    }
}

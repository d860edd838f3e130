//! What is awaited of a held task's connections: the first before it counts as running, the last before it is stopped.

use super::{Action, Now, OwnerState, TaskMachine, Work};
use crate::listeners;
use proto::model::{MountKind, TaskReason, TaskState};

impl TaskMachine {
    /// Whether connections may lead to it that are to end before it does. One that the managers do not
    /// name any more is in no balancing.
    pub(super) fn is_to_drain(&self) -> bool {
        // An owner that is ending drains the connections of the whole namespace.
        let shares_address =
            self.task.network_holder() != self.task.id && self.link.owner == Some(OwnerState::Up);
        let is_balanced =
            self.state() == TaskState::Running && (!self.task.addresses.is_empty() || shares_address);
        is_balanced
            && self.is_assigned()
            && !self.drained
            && !self.is_unhealthy()
            && self.probing.reported.is_none()
    }

    pub(super) fn drain(&mut self, now: Now) -> Action {
        self.work = Work::Draining { until: now.elapsed.saturating_add(self.grace()) };
        Action::Drain(Box::new(self.task.clone()))
    }

    pub(super) fn await_listening(&mut self, pid: u32, now: Now) -> Action {
        let spec = &self.task.spec;
        let reason = listeners::requires_route_port(spec).then_some(TaskReason::NotListening);
        let timeout = listeners::route_deadline(spec).filter(|_| listeners::requires_route_port(spec));
        let timeout = timeout.unwrap_or_else(|| listeners::longest_patience(&listeners::awaited_ports(spec)));
        self.work = Work::Awaiting { pid, until: now.elapsed.saturating_add(timeout) };
        self.set_message(self.unheard(), reason);
        Action::AwaitListening(Box::new(self.task.clone()))
    }

    /// Handles the timeout of the wait for a listener. A routed task fails, because it would get requests that it cannot serve.
    pub(super) fn listening_timed_out(&mut self, pid: u32, now: Now) {
        if !listeners::requires_route_port(&self.task.spec) {
            return self.runs(pid, &format!("started, though {}", self.unheard()), now);
        }
        let Some(deadline) = listeners::route_deadline(&self.task.spec).filter(|_| !self.may_be_importing())
        else {
            let until = now.elapsed.saturating_add(listeners::longest_patience(&[]));
            self.work = Work::Awaiting { pid, until };
            return;
        };
        let ports: Vec<_> = self.task.spec.route_ports().iter().map(ToString::to_string).collect();
        self.probing.unhealthy = Some(format!(
            "the container did not listen on port {} within {deadline:?}: check the route's port, listen on \
             0.0.0.0 instead of localhost, or allow more time with a startup probe",
            ports.join(" or ")
        ));
    }

    /// Returns whether the health grace covers the wait for a listener: without a probe, nothing else shows that an import has ended.
    fn may_be_importing(&self) -> bool {
        let mut mounts = self.task.spec.task.container.mounts.iter();
        self.task.health_grace
            && !self.probing.has_probes
            && mounts.any(|mount| !mount.read_only && !matches!(mount.kind, MountKind::Tmpfs { .. }))
    }

    /// Says what a container that was started is waited for to do.
    pub(super) fn unheard(&self) -> String {
        let ports = listeners::awaited_ports(&self.task.spec);
        let ports: Vec<_> = ports.iter().map(|port| format!("{}/{}", port.target, port.protocol)).collect();
        let ports = if ports.is_empty() { "any port".to_owned() } else { ports.join(" and ") };
        format!("the container is not listening on {ports} yet")
    }
}

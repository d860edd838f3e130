//! The memory that a task of each service was measured to use.

use super::{State, loads::share};
use proto::model::{ServiceId, ServiceSpec};

impl State {
    /// Returns the bytes that a service's largest task uses, rounded up. Zero if that is little or unknown.
    pub fn measured_memory(&self, service: ServiceId) -> u64 {
        self.measured_memory.get(&service).copied().unwrap_or(0)
    }

    /// Returns the memory that a task with this spec is expected to use without having reserved it.
    pub(crate) fn unreserved_memory(&self, service: ServiceId, spec: &ServiceSpec) -> u64 {
        if spec.task.reservations.memory_bytes == 0 { self.measured_memory(service) } else { 0 }
    }

    /// Stores a figure, and updates the loads of the nodes that have tasks of the service.
    pub(super) fn set_measured_memory(&mut self, service: ServiceId, bytes: u64) {
        let holding = self.tasks_of(service).filter(|task| share(task).is_some());
        let tasks: Vec<_> =
            holding.map(|task| (task.clone(), self.unreserved_memory(service, &task.spec))).collect();
        if bytes > 0 && self.service(service).is_some() {
            self.measured_memory.insert_mut(service, bytes);
        } else {
            self.measured_memory.remove_mut(&service);
        }
        for (task, before) in tasks {
            self.replace_measured(&task, before, self.unreserved_memory(service, &task.spec));
        }
    }
}

//! The current failures of port redirects and relays, for health checks.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

/// The most failures that a report describes.
const REPORTED_MAX: usize = 5;

/// An operation that is retried until it succeeds.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum PortOperation {
    /// Opening the host's relays.
    Relays,
    /// Applying the redirects of the task with this ID.
    Redirects(String),
    /// Repairing the redirects of all tasks.
    Repair,
}

/// The operations whose last attempt failed. Reading them never waits for an attempt.
#[derive(Debug, Default)]
pub struct PortFaults {
    failures: Mutex<BTreeMap<PortOperation, String>>,
    occupied: Mutex<Vec<String>>,
}

impl PortFaults {
    /// Records an operation's failure; `None` if it succeeded or is no longer needed.
    pub fn set(&self, operation: PortOperation, fault: Option<String>) {
        match fault {
            Some(fault) => self.lock().insert(operation, fault),
            None => self.lock().remove(&operation),
        };
    }

    /// Records the ingress ports that host processes hold.
    pub fn set_occupied(&self, ports: Vec<String>) {
        *self.occupied.lock().unwrap_or_else(PoisonError::into_inner) = ports;
    }

    /// Returns those ports.
    pub fn occupied(&self) -> Vec<String> {
        self.occupied.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Describes the first failures, and counts the rest.
    pub fn report(&self) -> Vec<String> {
        let faults = self.lock();
        let mut report: Vec<String> = faults.values().take(REPORTED_MAX).cloned().collect();
        if faults.len() > REPORTED_MAX {
            report.push(format!("further failures of port redirects: {}", faults.len() - REPORTED_MAX));
        }
        report
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<PortOperation, String>> {
        self.failures.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_report_is_bounded_and_omits_operations_that_have_recovered() {
        let faults = PortFaults::default();
        for task in 0..8 {
            faults.set(PortOperation::Redirects(task.to_string()), Some(task.to_string()));
        }
        faults.set(PortOperation::Redirects("0".to_owned()), None);
        assert_eq!(faults.report(), ["1", "2", "3", "4", "5", "further failures of port redirects: 2"]);
    }
}

//! Host ports: a task is not started while another one on this node holds a port of its.
//!
//! The managers lease a port to one task at a time, and to the next when the one before has ended. Only
//! a task whose node was away for a day is given up without that: when the node is back, its port may
//! belong to a new task already, while the old container still has to be stopped.
//!
//! The node's own tasks wait for nobody and nobody for them, as they may run for ever: who comes second fails.

use super::task_machine::TaskMachine;
use proto::model::{PortProtocol, TaskId};
use std::{collections::BTreeMap, num::NonZeroU16};

/// Whom a task has to wait for that would be started now, for people; `None` if for nobody.
pub(super) fn awaited(tasks: &BTreeMap<TaskId, TaskMachine>, id: TaskId) -> Option<String> {
    let held = tasks.get(&id).filter(|held| waits(held))?;
    let others = tasks.iter().filter(|(other, _)| **other != id).map(|(_, other)| other);
    others.filter(|other| other.may_run() && !other.is_own()).find_map(|other| {
        let (protocol, port) = of(other).find(|port| of(held).any(|own| own == *port))?;
        Some(format!("waiting for {} to stop and release port {port}/{protocol}", other.shown()))
    })
}

/// The tasks that can perhaps be started now, as one of those touched has ended.
pub(super) fn released<'a, 'b>(
    tasks: &'a BTreeMap<TaskId, TaskMachine>,
    mut touched: impl Iterator<Item = &'b TaskId>,
) -> Vec<&'a TaskMachine> {
    let gives_up_ports = |id| tasks.get(id).is_some_and(|held| held.has_ended() && of(held).next().is_some());
    match touched.any(gives_up_ports) {
        true => tasks.values().filter(|held| waits(held)).collect(),
        false => Vec::new(),
    }
}

fn waits(held: &TaskMachine) -> bool {
    !held.is_own() && held.is_about_to_start() && of(held).next().is_some()
}

fn of(held: &TaskMachine) -> impl Iterator<Item = (PortProtocol, NonZeroU16)> {
    held.task().spec.host_ports().filter_map(|port| Some((port.protocol, port.published?)))
}

//! What is known of each task's use, by what its node told last.

use super::{Connections, Reading, Requests};
use crate::{
    queries::{budget::serves, failover::is_lost_replica},
    state::State,
};
use proto::model::{Service, Task, TaskId, Timestamp};
use std::{collections::BTreeMap, time::Duration};

/// After so long without a word of a task or service its node counts as silent.
pub(super) const SILENCE: Duration = Duration::from_secs(7);

/// What there is to do, as nodes told it last.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Usage {
    /// What tasks use.
    pub tasks: BTreeMap<TaskId, TaskUse>,
    /// The new connections to services.
    pub connections: Connections,
    /// The routed requests to services.
    pub requests: Requests,
}

/// What one task uses.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TaskUse {
    /// Thousandths of a processor; `None` until its node has looked at it for some time.
    pub millicpus: Option<u64>,
    /// Bytes of memory, without what can be given back at once; `None` if its node was not asked what it uses.
    pub memory_bytes: Option<u64>,
    /// When the leader heard of it.
    pub at: Timestamp,
    /// For how long nobody has been connected to it; `None` if its node does not say.
    pub idle: Option<Duration>,
}

/// What nodes are asked for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum MetricKind {
    Cpu,
    Memory,
}

impl MetricKind {
    pub fn name(self) -> &'static str {
        match self {
            MetricKind::Cpu => "cpu",
            MetricKind::Memory => "memory",
        }
    }

    /// The percentage of what is meant for the task.
    fn share(self, task: &Task, used: &TaskUse) -> Option<f64> {
        let (used, base) = match self {
            MetricKind::Cpu => (used.millicpus?.saturating_mul(1_000_000), task.spec.task.cpu_base()?),
            MetricKind::Memory => (used.memory_bytes?, task.spec.task.memory_base()?),
        };
        Some(used as f64 * 100.0 / base as f64)
    }
}

/// What is known of each task that a service has or is to have.
pub(super) fn of(
    state: &State,
    service: &Service,
    usage: &Usage,
    figure: MetricKind,
    now: Timestamp,
) -> Vec<Reading> {
    let tasks = state.tasks_of(service.id).filter(|task| task.is_runnable() && !is_lost_replica(state, task));
    let reading = |task: &Task| match heard(usage, task.id, now) {
        _ if !serves(state, task) => Reading::NotYet,
        Some(used) => figure.share(task, used).map_or(Reading::NotYet, Reading::Used),
        None => Reading::Silent,
    };
    tasks.map(|task| reading(task)).collect()
}

/// What was told of a task of late; `None` if its node is silent.
pub(super) fn heard(usage: &Usage, task: TaskId, now: Timestamp) -> Option<&TaskUse> {
    usage.tasks.get(&task).filter(|used| now.since(used.at) < SILENCE)
}

//! Services that have no task while nobody connects to them and there is no work.
//!
//! ```text
//! some tasks -- nobody connected and no work for long enough --> none -- a node holds a connection, or there is work --> `min` tasks
//! ```
//!
//! Work is what the loads tell that the service follows: see [`Recommendation`](super::Recommendation).
//!
//! While a schedule asks for tasks there are some: see [`raised`](super::schedules::raised).
//!
//! Nodes tell for how long nobody has been connected to each of their tasks that serve. What they do not tell counts as a
//! connection, and so does the time until the first task serves: whoever it is started for waits.

use super::{Usage, readings};
use crate::{queries::failover::is_lost_replica, state::State};
use proto::model::{Service, Task, TaskState, Timestamp};
use std::{fmt, sync::Arc, time::Duration};

/// What is known of who is connected to a service.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Contacts {
    /// Nobody has been for so long, which is long enough.
    Over(Duration),
    /// Nobody has been for so long.
    Quiet(Duration),
    /// Nobody can be yet, as no task serves.
    NotYet,
    /// Nodes do not say it of so many tasks.
    Unknown(usize),
}

impl Contacts {
    /// Gathers what nodes tell of the tasks that run; `idle` is long enough. Nobody waited for one for a time that is known by
    /// itself.
    pub fn of(
        state: &State,
        service: &Service,
        usage: &Usage,
        (idle, unasked): (Duration, Duration),
        now: Timestamp,
    ) -> Self {
        let tasks: Vec<&Arc<Task>> = state
            .tasks_of(service.id)
            .filter(|task| task.is_runnable() && !is_lost_replica(state, task))
            .collect();
        let running = || tasks.iter().filter(|task| task.status.state == TaskState::Running);
        if !tasks.is_empty() && !running().any(|task| task.status.is_ready()) {
            return Self::NotYet;
        }
        let told = || running().map(|task| readings::heard(usage, task.id, now).and_then(|told| told.idle));
        let unknown = told().filter(Option::is_none).count();
        if unknown > 0 {
            return Self::Unknown(unknown);
        }
        let quiet = told().flatten().fold(unasked, Duration::min);
        if quiet < idle {
            return Self::Quiet(quiet);
        }
        Self::Over(quiet)
    }
}

impl fmt::Display for Contacts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Over(quiet) | Self::Quiet(quiet) => {
                write!(f, "no connections for {:?}", Duration::from_secs(quiet.as_secs()))
            }
            Self::NotYet => f.write_str("no task is accepting connections yet"),
            Self::Unknown(tasks) => {
                write!(f, "no connection data for {tasks} tasks")
            }
        }
    }
}

//! After a leader's pass, no task waits for a snapshot, restore or move that has finished.

use super::{Broken, Kept, named};
use manager_core::{queries::contacts::Liveness, state::State};
use proto::model::{TaskState, Timestamp};
use std::time::Duration;

/// A new leader leaves pending tasks alone while it waits for the nodes' sessions.
const GRACE: Duration = Duration::from_secs(15);

pub(super) fn check(state: &State, now: Timestamp, liveness: &Liveness) -> Kept {
    if now.since(liveness.leader_since) < GRACE {
        return Ok(());
    }
    for operation in state.backups().operations.values().filter(|it| it.is_finished()) {
        for name in operation
            .names()
            .filter(|name| state.backups().active().all(|it| it.names().all(|it| it != *name)))
        {
            let hold = format!("waiting for the {} of volume {name}", operation.kind.name());
            let mut pending =
                state.tasks().filter(|it| it.is_runnable() && it.status.state == TaskState::Pending);
            if let Some(task) = pending.find(|it| *it.status.message == hold) {
                return Err(Broken::new(
                    "no_hold_outlives_its_operation",
                    format!("{}, is {hold}", named(task)),
                ));
            }
        }
    }
    Ok(())
}

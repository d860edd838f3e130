//! For how long nobody has been connected to tasks, of services that need none then.

use crate::containers::Containers;
use proto::{error_chain::Chain, model::TaskId};
use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};
use tracing::debug;
use worker_core::idleness::Idleness;

/// What was seen of tasks' clients, since they were asked for.
#[derive(Default)]
pub(super) struct IdleTasks(BTreeMap<TaskId, Idleness>);

impl IdleTasks {
    /// Tells of each task for how many milliseconds nobody has been connected; of none if it can't be found out. `now` is by a
    /// clock that is never set.
    pub async fn look(
        &mut self,
        containers: &Containers,
        task_ids: &[String],
        now: Duration,
    ) -> BTreeMap<String, u64> {
        let wanted: BTreeSet<TaskId> = task_ids.iter().filter_map(|id| id.parse().ok()).collect();
        self.0.retain(|task, _| wanted.contains(task));
        if wanted.is_empty() {
            return BTreeMap::new();
        }
        let found = match containers.inbound(&wanted).await {
            Ok(found) => found,
            Err(error) => {
                debug!(error = %Chain(&error), "cannot check task connections");
                return BTreeMap::new();
            }
        };
        let quiet = found.into_iter().map(|(task, connections)| {
            let known = self.0.entry(task).or_insert_with(|| Idleness::new(now));
            let quiet = known.note(now, connections).as_millis();
            (task.to_string(), u64::try_from(quiet).unwrap_or(u64::MAX))
        });
        quiet.collect()
    }
}

//! Reading the logs of tasks on any node.

use super::{ControlService, service::Answers};
use crate::{
    dispatcher::LogFollower,
    rpc::status::{leader_changing, of_find},
};
use futures::{StreamExt, stream};
use manager_core::{
    queries::find::{self, FindError},
    state::State,
};
use proto::{
    model::{NodeId, ServiceId, Task, TaskId, TaskState},
    wire::{LogChunk, LogOptions, LogsRequest},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tonic::Status;

/// How often it is looked at most whether a service that is followed has new tasks.
const LOOK_EVERY: Duration = Duration::from_millis(100);

impl ControlService {
    /// The logs of a service's tasks, or of one task.
    pub(super) async fn read_logs(&self, request: LogsRequest) -> Result<Answers<LogChunk>, Status> {
        let state = self.state().await?;
        let options =
            request.options.unwrap_or(LogOptions { stdout: true, stderr: true, ..LogOptions::default() });
        if options.follow
            && let Ok(service) = find::service(&state, &request.target)
        {
            let term = self.leadership.my_term().ok_or_else(leader_changing)?;
            return Ok(self.follow_logs(service.id, options, term));
        }
        let by_node = tasks_of_target(&state, &request.target)?;
        let stream = self.logs.read(&self.hub, by_node, &options);
        Ok(Box::pin(stream.map(Ok)))
    }

    /// Follows the logs of a service's current and future tasks, until it is removed or this manager loses the leadership.
    fn follow_logs(&self, service: ServiceId, options: LogOptions, term: u64) -> Answers<LogChunk> {
        let (leadership, clock, stop) = (self.leadership.clone(), self.clock, CancellationToken::new());
        let follower = LogFollower {
            broker: self.logs.clone(),
            hub: self.hub.clone(),
            states: self.store.watch(),
            stop: stop.clone(),
        };
        // The guard ends the retries after the last batch.
        let initial = (self.store.watch(), BTreeSet::new(), stop.drop_guard());
        let batches = stream::unfold(initial, move |(mut states, mut known, guard)| {
            let leadership = leadership.clone();
            async move {
                let batch = tokio::select! {
                    batch = new_tasks(service, &mut states, &mut known) => batch?,
                    // The nodes move their sessions to the new leader.
                    () = leadership.my_term_changed(Some(term)) => return None,
                };
                Some((batch, (states, known, guard)))
            }
        });
        let by_node = batches.enumerate().flat_map(move |(nth, batch)| {
            // Tasks that start later are read from their first line.
            let options = LogOptions { tail: options.tail.filter(|_| nth == 0), ..options };
            let follow = |(node, tasks)| follower.follow(node, tasks, options, clock.now()).boxed();
            stream::iter(batch.into_iter().map(follow).collect::<Vec<_>>())
        });
        Box::pin(by_node.flatten_unordered(None).map(Ok))
    }
}

/// Waits for tasks that their nodes have taken and that are not known yet; `None` once there will be no more.
async fn new_tasks(
    service: ServiceId,
    states: &mut watch::Receiver<State>,
    known: &mut BTreeSet<TaskId>,
) -> Option<BTreeMap<NodeId, Vec<TaskId>>> {
    loop {
        let state = states.borrow_and_update().clone();
        let found = state.service(service)?;
        let taken = state.tasks_of(service).filter(|task| task.status.state > TaskState::Assigned);
        let taken: BTreeMap<TaskId, NodeId> = taken.filter_map(|task| Some((task.id, task.node?))).collect();
        let mut new: BTreeMap<NodeId, Vec<TaskId>> = BTreeMap::new();
        for (&task, &node) in taken.iter().filter(|(task, _)| !known.contains(*task)) {
            new.entry(node).or_default().push(task);
        }
        *known = taken.into_keys().collect();
        if !new.is_empty() {
            return Some(new);
        }
        let has_ended = found.job.as_ref().is_some_and(|run| run.end.is_some());
        if has_ended && found.spec.schedule.is_none() {
            return None;
        }
        let changed_at = state.service_changed_at(service);
        drop(state);
        while states.borrow().service_changed_at(service) == changed_at {
            states.changed().await.ok()?;
            tokio::time::sleep(LOOK_EVERY).await;
        }
    }
}

/// The tasks meant, by node: a service's, or the one task. A task without a node has never said anything.
fn tasks_of_target(state: &State, target: &str) -> Result<BTreeMap<NodeId, Vec<TaskId>>, Status> {
    let tasks: Vec<&Arc<Task>> = match find::service(state, target) {
        Ok(service) => state.tasks_of(service.id).collect(),
        Err(FindError::NotFound { .. }) => match find::task(state, target) {
            Ok(task) => vec![task],
            Err(FindError::NotFound { .. }) => {
                return Err(Status::not_found(format!("no such service or task: {target}")));
            }
            Err(error) => return Err(of_find(error)),
        },
        Err(error) => return Err(of_find(error)),
    };
    let mut by_node: BTreeMap<NodeId, Vec<TaskId>> = BTreeMap::new();
    for task in tasks {
        if let Some(node) = task.node {
            by_node.entry(node).or_default().push(task.id);
        }
    }
    Ok(by_node)
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;
    use manager_core::testing::{TestHarness, node, service};

    #[test]
    fn a_service_that_is_affinity_target_has_new_tasks_until_it_is_removed() {
        let mut harness = TestHarness::new();
        harness.add(node(1));
        let web = harness.create(service("web").replicas(1));
        harness.settle();
        let (states, mut seen) = watch::channel(harness.state.clone());
        let mut known = BTreeSet::new();
        let mut new = || new_tasks(web, &mut seen, &mut known).now_or_never();
        let count = |new: Option<Option<BTreeMap<NodeId, Vec<TaskId>>>>| {
            new.map(|new| new.map(|by_node| by_node.into_values().flatten().count()))
        };
        assert_eq!(count(new()), Some(Some(1)));
        assert_eq!(count(new()), None, "there is no other yet");
        harness.scale(web, 3);
        harness.settle();
        states.send_replace(harness.state.clone());
        assert_eq!(count(new()), Some(Some(2)));
        harness.remove(web);
        harness.settle();
        states.send_replace(harness.state.clone());
        assert_eq!(count(new()), Some(None));
    }
}

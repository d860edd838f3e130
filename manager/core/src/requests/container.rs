//! Which container a person means, and what may be done in it.

use super::policy::{self, NotAllowed};
use crate::{
    queries::{
        failover::is_lost_replica,
        find::{self, FindError},
    },
    state::State,
};
use proto::model::{NodeId, Permission, Task, TaskId, TaskState};
use std::sync::Arc;

/// Says why something can't be done with a container.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ContainerError {
    /// The name leads nowhere, or to several.
    #[error(transparent)]
    Find(#[from] FindError),
    /// None of the service's tasks runs.
    #[error("service {service} has no running task: see 'shoal service ps {service}'")]
    NoneRuns {
        /// Its name.
        service: String,
    },
    /// It does not run.
    #[error("container {task} is not running: its task is {state}")]
    NotRunning {
        /// The container's name.
        task: String,
        /// How far the task has come.
        state: TaskState,
    },
    /// The cluster does not let anybody do it.
    #[error(transparent)]
    NotAllowed(#[from] NotAllowed),
}

/// Where a container is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ContainerLocation {
    /// Its task.
    pub task: TaskId,
    /// The node that has it.
    pub node: NodeId,
}

/// Finds the container of a task, or the first one that runs of a service. Where `must_run` is not set one that has
/// ended will do.
pub fn place(state: &State, name: &str, must_run: bool) -> Result<ContainerLocation, ContainerError> {
    let task = match find::service(state, name) {
        Ok(service) => {
            let running = state
                .tasks_of(service.id)
                .filter(|task| runs(task) && task.is_runnable() && !is_lost_replica(state, task));
            running
                .min_by_key(|task| (task.slot, task.created_at))
                .ok_or_else(|| ContainerError::NoneRuns { service: service.spec.name.to_string() })?
        }
        Err(FindError::NotFound { .. }) => {
            find::task(state, name).map_err(|error| error.of_kind("container"))?
        }
        Err(error) => return Err(error.into()),
    };
    match task.node.filter(|_| runs(task) || !must_run) {
        Some(node) => Ok(ContainerLocation { task: task.id, node }),
        None => Err(ContainerError::NotRunning { task: task.name(), state: task.status.state }),
    }
}

/// While a task starts its container may run already, and its probes not have succeeded yet.
fn runs(task: &Arc<Task>) -> bool {
    matches!(task.status.state, TaskState::Starting | TaskState::Running)
}

/// Refuses a privileged program if the cluster lets no service have one.
pub fn check_privileged(state: &State) -> Result<(), ContainerError> {
    Ok(policy::check_allowed(state, [(Permission::Privileged, "--privileged")].into_iter())?)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{TestHarness, node, service};

    #[test]
    fn a_service_stands_for_its_first_task_that_runs_and_a_slot_for_its_newest() {
        let mut harness = TestHarness::new();
        harness.add(node(1));
        let id = harness.create(service("web").replicas(2));
        assert_eq!(
            place(&harness.state, "web", true),
            Err(ContainerError::NoneRuns { service: "web".into() })
        );
        harness.settle();
        let slots = harness.live(id);
        let place = |name: &str| place(&harness.state, name, true).map(|place| place.task);
        let by_slot = |slot: &str| slots.iter().find(|task| task.slot.to_string() == slot).unwrap().id;
        assert_eq!(place("web"), Ok(by_slot("1")));
        assert_eq!(place("web.2"), Ok(by_slot("2")));
        assert_eq!(place(&by_slot("2").to_string()[..12]), Ok(by_slot("2")));
        assert_eq!(place("db").unwrap_err().to_string(), "container `db` was not found");
    }

    #[test]
    fn a_container_that_ended_is_found_only_by_those_who_need_no_running_one() {
        let mut harness = TestHarness::new();
        let node = harness.add(node(1));
        let id = harness.create(service("web"));
        harness.settle();
        let task = harness.live(id)[0].clone();
        harness.report(&task, TaskState::Failed);
        let name = task.id.to_string();
        assert_eq!(place(&harness.state, &name, false), Ok(ContainerLocation { task: task.id, node }));
        let refused = place(&harness.state, &name, true).unwrap_err().to_string();
        assert!(refused.ends_with("is not running: its task is failed"), "{refused}");
    }

    #[test]
    fn a_privileged_program_needs_the_clusters_permission() {
        let mut harness = TestHarness::new();
        let refused = check_privileged(&harness.state).unwrap_err().to_string();
        assert!(refused.contains("shoal swarm update --allow privileged"), "{refused}");
        harness.edit_cluster(|cluster| cluster.spec.allowed = [Permission::Privileged].into());
        assert_eq!(check_privileged(&harness.state), Ok(()));
    }
}

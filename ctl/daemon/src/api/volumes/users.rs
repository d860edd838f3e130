//! Finds the containers and services that use a volume, and decides whether it can be removed.

use crate::node::{Node, Standing, agent::Agent};
use manager::Manager;
use proto::{
    error_chain::full_chain,
    model::{DesiredState, Service, Task},
};
use std::sync::Arc;
use tonic::Status;
use worker::{is_own, needs_volume, uses_volume};

const UNKNOWN_CONTAINERS: &str = "this node has not rejoined its cluster, so it cannot check which containers use the \
    volume: see `shoal info`";
const UNKNOWN_SERVICES: &str = "a service may have used it, and only a manager can check whether one still needs it on \
    this node; if none does, use `volume rm --force`";

/// The users of volumes that a node can see.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Visibility {
    /// All: it is a manager, or in no cluster.
    All,
    /// Its containers, but not the cluster's services: it is a worker.
    Containers,
    /// None: it is locked, or cannot rejoin its cluster.
    Nothing,
}

/// Access to the containers and services that may use a node's volumes.
#[derive(Clone)]
pub struct Users {
    node: Node,
    agent: Option<Agent>,
    manager: Option<Arc<Manager>>,
    visibility: Visibility,
}

impl Users {
    /// Returns those of a node, once it is not joining or leaving a cluster.
    pub async fn of(node: &Node) -> Self {
        let engine = node.existing_engine().await;
        let (manager, visibility) = match (&engine, node.standing()) {
            (Ok(_), Standing::Outside) => (None, Visibility::All),
            (Ok(_), Standing::Active(snapshot)) => match &snapshot.manager {
                Some(manager) => (Some(manager.clone()), Visibility::All),
                None => (None, Visibility::Containers),
            },
            _ => (None, Visibility::Nothing),
        };
        Self { node: node.clone(), agent: engine.ok().flatten(), manager, visibility }
    }

    /// Returns the node's tasks, including those that have exited. Blocking.
    pub fn tasks(&self) -> Result<Vec<Task>, Status> {
        // The node's first container may have started the agent since.
        let Some(agent) = self.agent.clone().or_else(|| self.node.running_engine()) else {
            return Ok(Vec::new());
        };
        agent.tasks().map_err(|error| Status::internal(full_chain(&error)))
    }

    /// Names the containers among `tasks`, and the services, that use a volume.
    pub fn names(&self, volume: &str, tasks: &[Task]) -> Vec<String> {
        let name = |task: &Task| match is_own(task) {
            true => format!("container {}", task.spec.name),
            false => format!("task {}", task.name()),
        };
        tasks.iter().filter(|task| uses_volume(task, volume)).map(name).chain(self.services(volume)).collect()
    }

    /// Whether a volume is used only by tasks that are being removed. Blocking.
    pub fn are_leaving(&self, volume: &str) -> Result<bool, Status> {
        let state = self.manager.as_ref().map(|manager| manager.store().snapshot());
        // A manager knows of a removal before its agent does.
        let is_leaving = |task: &Task| {
            let at_managers = state.as_ref().filter(|_| !is_own(task)).map(|state| state.task(task.id));
            task.desired == DesiredState::Remove
                || at_managers
                    .is_some_and(|known| known.is_none_or(|known| known.desired == DesiredState::Remove))
        };
        let mut tasks = self.tasks()?;
        tasks.retain(|task| uses_volume(task, volume));
        Ok(!tasks.is_empty() && self.services(volume).is_empty() && tasks.iter().all(is_leaving))
    }

    /// Returns the reason why a volume must stay, if there is one. `ignores_services` allows the removal on a node that cannot
    /// see them. Blocking.
    pub fn obstacle(&self, volume: &str, ignores_services: bool) -> Option<String> {
        match self.tasks() {
            Ok(tasks) => obstacle(&self.names(volume, &tasks), self.visibility, ignores_services),
            Err(status) => Some(status.message().to_owned()),
        }
    }

    /// Names the services that have a volume in their spec, or in the one that a rollback restores.
    fn services(&self, volume: &str) -> Vec<String> {
        let Some(manager) = &self.manager else { return Vec::new() };
        let needs = |service: &&Arc<Service>| {
            let previous = service.previous.iter().map(|previous| &previous.spec);
            previous.chain([&service.spec]).any(|spec| needs_volume(&spec.task.container, volume))
        };
        let state = manager.store().snapshot();
        let services = state.services().filter(|service| !service.removing).filter(needs);
        services.map(|service| format!("service {}", service.spec.name)).collect()
    }
}

fn obstacle(users: &[String], visibility: Visibility, ignores_services: bool) -> Option<String> {
    if !users.is_empty() {
        return Some(format!("it is in use by {}", users.join(", ")));
    }
    match visibility {
        Visibility::Nothing => Some(UNKNOWN_CONTAINERS.to_owned()),
        Visibility::Containers if !ignores_services => Some(UNKNOWN_SERVICES.to_owned()),
        Visibility::Containers | Visibility::All => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_volume_stays_while_it_is_in_use_or_the_node_cannot_rule_that_out() {
        let users = ["task web.1.x".to_owned()];
        for force in [false, true] {
            assert_eq!(obstacle(&users, Visibility::All, force).unwrap(), "it is in use by task web.1.x");
            assert_eq!(obstacle(&[], Visibility::All, force), None);
            assert!(obstacle(&[], Visibility::Nothing, force).is_some(), "its containers may still run");
        }
        assert!(obstacle(&[], Visibility::Containers, false).unwrap().contains("--force"));
        assert_eq!(obstacle(&[], Visibility::Containers, true), None);
    }
}

//! Looking at tasks.

use super::{ControlService, addresses};
use crate::rpc::status::of_find;
use manager_core::{
    queries::find::{self, FindError},
    state::State,
};
use proto::{
    model::{Task, TaskState},
    wire::{self, GetTaskRequest, ListTasksRequest, ListTasksResponse},
};
use std::sync::Arc;
use tonic::{Request, Status};

impl ControlService {
    pub(super) async fn list_tasks(
        &self,
        request: Request<ListTasksRequest>,
    ) -> Result<ListTasksResponse, Status> {
        list(&self.state().await?, &request.into_inner()).map_err(of_find)
    }

    pub(super) async fn get_task(&self, request: Request<GetTaskRequest>) -> Result<wire::Task, Status> {
        let state = self.state().await?;
        let task = find::task(&state, &request.into_inner().task).map_err(of_find)?;
        Ok(addresses::task_view(&state, task))
    }
}

fn list(state: &State, request: &ListTasksRequest) -> Result<ListTasksResponse, FindError> {
    let ListTasksRequest { services, nodes, up_to_date, networks, running, brief } = request;
    let services = services.iter().map(|name| find::service(state, name).map(|service| service.id));
    let services = services.collect::<Result<Vec<_>, _>>()?;
    let nodes = nodes.iter().map(|name| find::node(state, name).map(|node| node.id));
    let nodes = nodes.collect::<Result<Vec<_>, _>>()?;
    let networks = networks.iter().map(|name| find::network(state, name).map(|network| network.id));
    let networks = networks.collect::<Result<Vec<_>, _>>()?;
    let runs = |task: &Task| matches!(task.status.state, TaskState::Starting | TaskState::Running);
    let wanted = |task: &&Arc<Task>| {
        (nodes.is_empty() || task.node.is_some_and(|node| nodes.contains(&node)))
            && (networks.is_empty() || task.addresses.iter().any(|it| networks.contains(&it.network)))
            && (!up_to_date || addresses::is_up_to_date(state, task))
            && (!running || runs(task))
    };
    let view = if *brief { addresses::brief_task_view } else { addresses::task_view };
    let tasks = candidates(state, &services).filter(wanted).map(|task| view(state, task)).collect();
    Ok(ListTasksResponse { tasks })
}

/// The tasks to look through: only those of the services that are asked for.
fn candidates<'a>(
    state: &'a State,
    services: &'a [proto::model::ServiceId],
) -> Box<dyn Iterator<Item = &'a Arc<Task>> + 'a> {
    if services.is_empty() {
        Box::new(state.tasks())
    } else {
        Box::new(services.iter().flat_map(|&service| state.tasks_of(service)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use manager_core::testing::{TestHarness, network_spec, node, service};

    #[test]
    fn who_asks_for_a_network_or_for_what_runs_gets_no_other_tasks_and_no_whole_specs() {
        let mut harness = TestHarness::new();
        harness.add(node(1));
        let front = harness.add_network(network_spec("front"));
        harness.create(service("web").network(front).replicas(2));
        harness.create(service("db"));
        harness.create(service("nowhere").constraint("node.hostname==nowhere"));
        harness.settle();
        let specs = |request: ListTasksRequest| {
            let tasks = list(&harness.state, &request).unwrap().tasks;
            tasks.into_iter().map(|task| task.spec.unwrap()).collect::<Vec<_>>()
        };
        let named = |name: &str| wire::ServiceSpec { name: name.to_owned(), ..Default::default() };
        let in_front = ListTasksRequest { networks: vec!["front".into()], brief: true, ..Default::default() };
        assert_eq!(specs(in_front), [named("web"), named("web")]);
        let mut running = specs(ListTasksRequest { running: true, brief: true, ..Default::default() });
        running.sort_by(|one, other| one.name.cmp(&other.name));
        assert_eq!(running, [named("db"), named("web"), named("web")]);
    }
}

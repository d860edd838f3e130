//! Reports what the cluster and its nodes have of a Compose project.

use super::{InventoryService, views::hostname};
use crate::consensus::author::Author;
use manager_core::{
    images::project_files,
    queries::placement,
    state::{State, records::volumes::Status as CopyStatus},
    volumes::project_paths,
};
use proto::{
    model::{DesiredState, Name, NodeId, UserRole, project_files::volume_name, stack::stack_of},
    wire::{
        InspectProjectRequest, InspectProjectResponse, NodeQuery, NodeQueryResult, ProjectNode, ProjectPath,
        ProjectQuery, ProjectService,
    },
};
use std::collections::BTreeSet;
use tonic::Status;

impl InventoryService {
    pub(super) async fn project(
        &self,
        author: &Author,
        request: InspectProjectRequest,
    ) -> Result<InspectProjectResponse, Status> {
        let InspectProjectRequest { stack, paths, host_paths, compose_files, services, tracked } = request;
        let name = stack.parse::<Name>().map_err(|error| Status::invalid_argument(error.to_string()))?;
        if !author.has_stack(&name) {
            return Err(Status::permission_denied(format!("stack {stack} is outside your stacks")));
        }
        let state = self.state().await?;
        let recorded = project_paths::current(&state, &name);
        let volumes = paths.iter().chain(recorded.keys()).map(|path| volume_name(&stack, path));
        let bound = recorded.values().map(|it| it.source.clone()).filter(|source| source.starts_with('/'));
        let bound: Vec<String> = bound.collect();
        let volumes: Vec<String> = volumes
            .filter(|name| crate::api::volume_access::has_access(author.person.as_ref(), &state, name))
            .chain(bound.iter().cloned())
            .collect();
        if let Some(files) = tracked.as_ref().filter(|files| !volumes.contains(&files.source)) {
            return Err(Status::permission_denied(format!(
                "{} is not a project path of stack {stack}",
                files.source
            )));
        }
        let mut asked: Vec<NodeId> = state.nodes().map(|node| node.id).collect();
        asked.retain(|id| tracked.as_ref().is_none_or(|files| files.node_ids.contains(&id.to_string())));
        let mut query = ProjectQuery { volumes: volumes.clone(), tracked, ..Default::default() };
        let has_host_access = author.person.as_ref().is_none_or(|user| user.level == UserRole::Admin);
        if has_host_access {
            (query.host_paths, query.compose_files) = ([bound, host_paths].concat(), compose_files);
        }
        let query = NodeQuery { project: Some(query), ..Default::default() };
        let queries = asked.into_iter().map(|id| (id, query.clone())).collect();
        let (results, failures) = self.query_all(&state, queries).await;
        let unchecked = volumes
            .iter()
            .filter_map(|name| {
                let used: Vec<_> =
                    state.volumes_named(name).filter(|copy| copy.status == CopyStatus::Used).collect();
                let is_silent =
                    used.iter().all(|copy| failures.iter().any(|it| it.node_id == copy.node.to_string()));
                used.first().filter(|_| is_silent).map(|copy| (name.clone(), copy.hostname.clone()))
            })
            .collect();
        let node = |(id, result): (NodeId, NodeQueryResult)| ProjectNode {
            hostname: hostname(&state, id),
            services: services
                .iter()
                .filter(|it| is_eligible(&state, id, it))
                .map(|it| it.name.clone())
                .collect(),
            found: result.project,
            node_id: id.to_string(),
            running: running(&state, id, &stack).into_iter().collect(),
        };
        let paths = recorded
            .into_iter()
            .map(|(path, it)| (path, ProjectPath { source: it.source, is_file: it.is_file }));
        Ok(InspectProjectResponse {
            // Clients of 0.4 send no project files without these.
            is_supported: true,
            delivers_files: true,
            unchecked,
            paths: paths.collect(),
            stored_digests: project_files::stored(&state, &stack).into_iter().map(String::from).collect(),
            nodes: results.into_iter().map(node).collect(),
            failures,
            has_host_access,
            foreign_paths: project_paths::of_other_stacks(&state, &name)
                .into_iter()
                .filter_map(|(path, stack)| has_host_access.then(|| (path, stack.to_string())))
                .collect(),
            written_paths: project_paths::written_by_others(&state, &name)
                .into_iter()
                .filter(|_| has_host_access)
                .map(str::to_owned)
                .collect(),
        })
    }
}

/// Returns the services of a stack that have a task on a node.
fn running(state: &State, node: NodeId, stack: &str) -> BTreeSet<String> {
    let live = state.tasks_on(node).filter(|task| task.desired <= DesiredState::Running);
    live.filter(|task| stack_of(&task.spec.labels) == Some(stack))
        .map(|task| task.spec.name.to_string())
        .collect()
}

/// Whether a node is open to a service. The deployment rejects invalid constraints.
fn is_eligible(state: &State, node: NodeId, service: &ProjectService) -> bool {
    let constraints: Vec<_> = service.constraints.iter().filter_map(|text| text.parse().ok()).collect();
    state.node(node).is_some_and(|node| placement::first_unmet(node, &constraints).is_none())
}

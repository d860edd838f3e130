//! Reports what the cluster and its nodes have of a Compose project.

use super::{InventoryService, views::hostname};
use crate::consensus::author::Author;
use manager_core::{images::project_files, queries::placement, state::State, volumes::project_paths};
use proto::{
    model::{Name, NodeId, UserRole, cluster::VOLUMES_LEVEL, project_files::volume_name},
    wire::{
        InspectProjectRequest, InspectProjectResponse, NodeQuery, NodeQueryResult, ProjectNode, ProjectPath,
        ProjectQuery, ProjectService,
    },
};
use tonic::Status;

impl InventoryService {
    pub(super) async fn project(
        &self,
        author: &Author,
        request: InspectProjectRequest,
    ) -> Result<InspectProjectResponse, Status> {
        let InspectProjectRequest { stack, paths, host_paths, compose_files, services } = request;
        let name = stack.parse::<Name>().map_err(|error| Status::invalid_argument(error.to_string()))?;
        if !author.has_stack(&name) {
            return Err(Status::permission_denied(format!("stack {stack} is outside your stacks")));
        }
        let state = self.state().await?;
        let recorded = project_paths::current(&state, &name);
        let volumes = paths.iter().chain(recorded.keys()).map(|path| volume_name(&stack, path));
        let volumes = volumes
            .filter(|name| crate::api::volume_access::has_access(author.person.as_ref(), &state, name))
            .collect();
        let mut query = ProjectQuery { volumes, ..Default::default() };
        let has_host_access = author.person.as_ref().is_none_or(|user| user.level == UserRole::Admin);
        if has_host_access {
            let bound =
                recorded.values().map(|it| it.source.clone()).filter(|source| source.starts_with('/'));
            (query.host_paths, query.compose_files) = (bound.chain(host_paths).collect(), compose_files);
        }
        let query = NodeQuery { project: Some(query), ..Default::default() };
        let queries = state.nodes().map(|node| (node.id, query.clone())).collect();
        let (results, failures) = self.query_all(&state, queries).await;
        let node = |(id, result): (NodeId, NodeQueryResult)| ProjectNode {
            hostname: hostname(&state, id),
            services: services
                .iter()
                .filter(|it| is_eligible(&state, id, it))
                .map(|it| it.name.clone())
                .collect(),
            found: result.project,
        };
        let paths = recorded
            .into_iter()
            .map(|(path, it)| (path, ProjectPath { source: it.source, is_file: it.is_file }));
        Ok(InspectProjectResponse {
            is_supported: is_supported(&state),
            paths: paths.collect(),
            stored_digests: project_files::stored(&state, &stack).into_iter().map(String::from).collect(),
            nodes: results.into_iter().map(node).collect(),
            failures,
            has_host_access,
        })
    }
}

/// An older node cannot report its host paths, so a volume could hide data that it has.
fn is_supported(state: &State) -> bool {
    let nodes = state.nodes().filter_map(|node| Some(node.description.as_ref()?.feature_level));
    nodes.chain(state.cluster().map(|cluster| cluster.feature_level)).all(|level| level >= VOLUMES_LEVEL)
}

/// Whether a node is open to a service. The deployment rejects invalid constraints.
fn is_eligible(state: &State, node: NodeId, service: &ProjectService) -> bool {
    let constraints: Vec<_> = service.constraints.iter().filter_map(|text| text.parse().ok()).collect();
    state.node(node).is_some_and(|node| placement::first_unmet(node, &constraints).is_none())
}

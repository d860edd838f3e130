//! Rejects a request that would start a service on an empty volume, although its data should exist.

use super::ControlService;
use crate::dispatcher::QUERY_TIMEOUT;
use manager_core::{log_search::hostname, state::State, volumes::created_volumes};
use proto::{
    model::{ServiceSpec, docker_data},
    wire::{DataContents, DataQuery, NodeQuery},
};
use tonic::Status;

impl ControlService {
    /// Asks the nodes about the volumes that `specs` would create: an `external` one must exist, and Docker must have no other.
    pub(super) async fn check_new_volumes(
        &self,
        state: &State,
        specs: &[&ServiceSpec],
        external: &[String],
    ) -> Result<(), Status> {
        let names = created_volumes(state, specs);
        if names.is_empty() {
            return Ok(());
        }
        let of_docker = |name: &String| format!("{}/{name}/_data", docker_data::VOLUMES);
        let data = Some(DataQuery { host_paths: names.iter().map(of_docker).collect() });
        // Only the listing has the volumes of plugins.
        let query =
            NodeQuery { data, volumes: names.iter().any(|it| external.contains(it)), ..Default::default() };
        let queries = state.nodes().map(|node| (node.id, query.clone())).collect();
        let outcomes = self.volumes.queries.query_all(queries, QUERY_TIMEOUT).await;
        let results = || outcomes.iter().filter_map(|(node, outcome)| Some((*node, outcome.as_ref().ok()?)));
        let problem = |name: &String| {
            if results().flat_map(|(_, result)| &result.volumes).any(|volume| volume.name == *name) {
                return None;
            }
            let (path, has_data) = (of_docker(name), i32::from(DataContents::Data));
            let docker = results().find(|(_, result)| {
                result.data.as_ref().is_some_and(|it| it.host_paths.get(&path) == Some(&has_data))
            });
            match docker {
                Some((node, _)) => Some(format!(
                    "volume {name} would start empty, but Docker has its data on node {}: stop the containers that use it, and \
                     run `tar -C {path} --numeric-owner --xattrs -c . | shoal volume import {name}` there; to start empty, run \
                     `shoal volume create {name}`",
                    hostname(state, node)
                )),
                None => external.contains(name).then(|| {
                    format!(
                        "external volume {name} was not found on any reachable node: run `shoal volume import {name}` or, to \
                         start empty, `shoal volume create {name}` on a node"
                    )
                }),
            }
        };
        match Vec::from_iter(names.iter().filter_map(problem)).join("\n") {
            problems if problems.is_empty() => Ok(()),
            problems => Err(Status::failed_precondition(problems)),
        }
    }
}

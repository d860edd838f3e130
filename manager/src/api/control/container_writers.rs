//! Rejects a deployment whose services would start writing to the data of a running standalone container.

use super::ControlService;
use crate::dispatcher::QUERY_TIMEOUT;
use manager_core::{queries::placement, state::State};
use proto::{
    model::{
        Name, NodeId,
        writers::{describe, exclusive_sources},
    },
    wire::{ContainerWriter, NodeQuery, WriterQuery},
};
use std::collections::{BTreeMap, BTreeSet};
use tonic::Status;

impl ControlService {
    /// Sends [`queries`], and returns the warnings. A node that does not respond checks at the service's first start.
    pub(super) async fn check_container_writers(
        &self,
        state: &State,
        stack: &Name,
        queries: BTreeMap<NodeId, NodeQuery>,
        ignored_ids: &[String],
    ) -> Result<Vec<String>, Status> {
        let (mut conflicts, mut warnings) = (Vec::new(), BTreeSet::new());
        for (id, result) in self.volumes.queries.query_all(queries, QUERY_TIMEOUT).await {
            let description = state.node(id).and_then(|node| node.description.as_ref());
            let node = description.map_or_else(|| id.to_string(), |it| it.hostname.clone());
            let writers = result.map(|it| it.writers).unwrap_or_default();
            for writer in writers.into_iter().filter(|it| !ignored_ids.contains(&it.id)) {
                if writer.source.is_empty() {
                    warnings.insert(format!(
                        "Compose project {stack} is running on node {node}, and the stack does not get its data"
                    ));
                } else {
                    conflicts.push(conflict(&writer, &node, stack));
                }
            }
        }
        if conflicts.is_empty() {
            Ok(warnings.into_iter().collect())
        } else {
            Err(Status::failed_precondition(conflicts.join("\n")))
        }
    }
}

/// Returns a query for each node on which one of `services` could write to a source that is new to it.
pub(super) fn queries(
    before: &State,
    after: &State,
    stack: &Name,
    services: &[Name],
) -> BTreeMap<NodeId, NodeQuery> {
    let mut queries: BTreeMap<NodeId, NodeQuery> = BTreeMap::new();
    for service in services.iter().filter_map(|name| after.service_named(name)) {
        let deployed = before.service(service.id).map(|old| exclusive_sources(&old.spec)).unwrap_or_default();
        let added = &exclusive_sources(&service.spec) - &deployed;
        if added.is_empty() {
            continue;
        }
        for node in after.nodes() {
            if placement::first_unmet(node, &service.spec.task.constraints).is_none() {
                let new = || WriterQuery { sources: Vec::new(), project: stack.to_string() };
                let query = queries.entry(node.id).or_default().writers.get_or_insert_with(new);
                query.sources.extend(added.iter().cloned());
            }
        }
    }
    queries
}

fn conflict(writer: &ContainerWriter, node: &str, stack: &Name) -> String {
    let ContainerWriter { name, project, source, is_dockerd, .. } = writer;
    let engine = if *is_dockerd { " of dockerd" } else { "" };
    let remedy = if project.is_empty() {
        "stop it".to_owned()
    } else if project == stack.as_str() && !is_dockerd {
        "take its Compose project over with `shoal stack deploy --replace-containers` on that node, or stop it".to_owned()
    } else {
        format!("stop its Compose project with `docker compose -p {project} down`")
    };
    format!(
        "container {name}{engine} on node {node} is writing to {}, which the stack would also write to: {remedy}; if both \
         may write, give the service the label shoal.shared=true",
        describe(source)
    )
}

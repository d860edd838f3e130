//! Refreshes the volume records before a request is authorized and its tasks are placed.

use super::{ControlService, services::checked};
use crate::rpc::status::of_propose;
use manager_core::{
    authz::{note_volumes, scope_warning},
    queries::find,
    requests::tool_warnings::tool_warnings,
    state::derived::claims::{bound_directories, has_data, host_paths},
    volumes::{unprobed_warnings, unwritten_nodes, warnings},
};
use proto::{
    model::{NodeId, ServiceId, ServiceSpec, UserRole, docker_data, host_path::normalize},
    wire,
};
use std::{collections::BTreeSet, slice};
use tonic::Status;

impl ControlService {
    /// Refreshes the records if a spec has data. If it did, returns the warnings about nodes that did not respond.
    pub(super) async fn refresh_volumes(
        &self,
        specs: Vec<&ServiceSpec>,
    ) -> Result<Option<Vec<String>>, Status> {
        if !specs.iter().copied().any(has_data) {
            return Ok(None);
        }
        let mut paths: BTreeSet<String> = specs.iter().copied().flat_map(host_paths).collect();
        paths.extend(specs.iter().flat_map(|spec| bound_directories(spec)).map(|(_, path)| path));
        // For the warning about empty ones.
        paths.extend(specs.iter().flat_map(|spec| docker_data::paths(&spec.task.container)).map(normalize));
        // Only admins may add bind mounts, so others must not learn which paths exist.
        if self.person().is_some_and(|user| user.level < UserRole::Admin) {
            paths = &self.volumes.mounted_paths() & &paths;
        }
        let silent = self.volumes.all(&paths).await.map_err(of_propose)?.failures.into_keys().collect();
        Ok(Some(unprobed_warnings(&self.volumes.store.latest(), &paths, &silent)))
    }

    /// Checks whether the unwritten anonymous volumes of one or all nodes still are, before their tasks move or overlap.
    pub(super) async fn refresh_unwritten(&self, only: Option<NodeId>) -> Result<(), Status> {
        let mut nodes = Vec::from_iter(unwritten_nodes(&self.store.latest()));
        nodes.retain(|&node| only.is_none_or(|only| only == node));
        if !nodes.is_empty() {
            self.volumes.nodes(nodes, &BTreeSet::new()).await.map_err(of_propose)?;
        }
        Ok(())
    }

    /// Refreshes the records if an update changes a service's mounts. The update itself reports an invalid request.
    pub(super) async fn refresh_for_update(
        &self,
        service: &str,
        spec: Option<&wire::ServiceSpec>,
    ) -> Result<Option<Vec<String>>, Status> {
        let container = spec.and_then(|spec| spec.task.as_ref()?.container.as_ref());
        if container.is_none_or(|container| container.mounts.is_empty()) {
            return Ok(None);
        }
        let state = self.recent_state().await?;
        let Ok(old) = find::service(&state, service).map(|service| &*service.spec) else { return Ok(None) };
        let Ok(mut new) = checked(&state, spec.cloned(), Some(old)) else { return Ok(None) };
        note_volumes(&mut new, Some(old), self.person());
        // A template makes a source depend on the labels or the slots.
        let is_templated =
            container.is_some_and(|it| it.mounts.iter().any(|mount| mount.source.contains("{{")));
        if is_templated || new.task.container.mounts != old.task.container.mounts {
            return self.refresh_volumes(vec![&new]).await;
        }
        Ok(None)
    }

    /// Returns the warnings of a refresh, followed by those about a service's data, scope and tools.
    pub(super) fn placement_warnings(&self, id: ServiceId, unprobed: Option<Vec<String>>) -> Vec<String> {
        let state = self.store.latest();
        let service = state.service(id).filter(|service| has_data(&service.spec));
        let own = service.map(|service| warnings(&state, slice::from_ref(&service.spec.name)));
        let scope = state.service(id).and_then(|service| scope_warning(&service.spec));
        let tools = state.service(id).map(|service| tool_warnings(&state, &service.spec));
        self.redacted(
            &state,
            [
                unprobed.unwrap_or_default(),
                own.unwrap_or_default(),
                Vec::from_iter(scope),
                tools.unwrap_or_default(),
            ]
            .concat(),
        )
    }
}

//! Lists, removes and adopts the volumes of any node.

use super::{InventoryService, fan_out::partition, views};
use crate::{
    api::volume_access::{check_access, check_stack},
    clock::Clock,
    consensus::author::Author,
    dispatcher::{QUERY_TIMEOUT, QueryError},
    rpc::status::{of_find, of_propose},
};
use manager_core::{
    backups,
    queries::{
        find::{self, FindError},
        host_directories::is_volume,
    },
    state::{State, derived::claims::is_host_path},
    volumes::{self, VolumeError},
};
use proto::{
    model::{NodeId, UserRole, mount_options::LOCAL_DRIVER, retired::is_retired},
    wire::{
        AdoptVolumeRequest, ListClusterVolumesRequest, ListClusterVolumesResponse, ListNodeDataResponse,
        NodeData, NodeQuery, RemoveClusterVolumeRequest,
    },
};
use std::{collections::BTreeSet, time::Duration};
use tonic::Status;

const SIZES_TIMEOUT: Duration = Duration::from_secs(10);
/// Shorter than the RPC's deadline in the access table.
const REMOVAL_TIMEOUT: Duration = Duration::from_secs(60 * 60);

impl InventoryService {
    pub(super) async fn list_volumes(
        &self,
        author: &Author,
        request: ListClusterVolumesRequest,
    ) -> Result<ListClusterVolumesResponse, Status> {
        let state = self.state().await?;
        let selected = select_nodes(&state, &request.node)?;
        let mut members: Vec<NodeId> =
            selected.iter().copied().filter(|&id| state.node(id).is_some()).collect();
        let paths = state.volumes().filter(|copy| is_host_path(&copy.name) && is_volume(&state, copy));
        let paths = paths.map(|copy| copy.name.clone()).collect();
        let refreshed = self.refresh.nodes(members.clone(), &paths).await.map_err(of_propose)?;
        members.retain(|node| !refreshed.failures.contains_key(node));
        let query = NodeQuery { volumes: true, sizes: request.sizes, ..Default::default() };
        let queries = members.into_iter().map(|node| (node, query.clone())).collect();
        let limit = if request.sizes { SIZES_TIMEOUT } else { QUERY_TIMEOUT };
        let mut outcomes = self.refresh.queries.query_all(queries, limit).await;
        outcomes.extend(refreshed.failures.into_iter().map(|(node, error)| (node, Err(error))));
        let state = self.store.latest();
        let (results, failures) = partition(&state, outcomes);
        let volumes = views::volumes(author.person.as_ref(), &state, selected, results);
        Ok(ListClusterVolumesResponse { volumes, failures })
    }

    pub(super) async fn remove_volume(
        &self,
        author: &Author,
        request: RemoveClusterVolumeRequest,
    ) -> Result<(), Status> {
        let RemoveClusterVolumeRequest { name, node, force } = request;
        let listed = self.list_volumes(author, ListClusterVolumesRequest { node, sizes: false }).await?;
        let state = self.state().await?;
        check_access(author.person.as_ref(), &state, &name)?;
        let copy = listed.only_copy(&name)?;
        let node: NodeId = copy.node_id.parse().map_err(|_| Status::internal("a volume has no node ID"))?;
        let action = format!("remove volume {name} on node {}", copy.hostname);
        let failed = |cause: String| Status::failed_precondition(format!("cannot {action}: {cause}"));
        volumes::check_removal(&state, &name, node, force).map_err(|error| failed(error.to_string()))?;
        let is_lost = state.node(node).is_none();
        if copy.is_unreachable && !is_lost {
            return Err(failed(
                "the node is unreachable: retry when it is back, or run `shoal node rm`".into(),
            ));
        }
        if !is_lost
            && is_host_path(&name)
            && state.volume(&name, node).is_some_and(|it| it.is_host_directory())
        {
            return Err(failed("Shoal never deletes a directory of the host: delete it on the node".into()));
        }
        if !is_lost && !is_admin(author) && is_retired(&name) {
            return Err(Status::permission_denied(format!(
                "cannot {action}: deleting a retired copy requires the admin role"
            )));
        }
        // Only admins may mount a plugin's volume.
        if !is_lost && !is_admin(author) && copy.volume.as_ref().is_some_and(|it| it.driver != LOCAL_DRIVER) {
            return Err(Status::permission_denied(format!(
                "cannot {action}: a plugin's volume requires the admin role"
            )));
        }
        author.note(&self.store, vec![action.clone()]).await.map_err(of_propose)?;
        if !is_lost {
            self.remove_from_node(node, &name).await.map_err(failed)?;
        }
        // The retired copy must be found while the volume's record still has its owner.
        let refreshed = self.refresh.nodes(vec![node], &BTreeSet::new()).await;
        // Decided on the earlier state, so that the record of a task that was assigned meanwhile stays.
        let forgotten = volumes::forget(&state, &name, node);
        if !forgotten.changes.is_empty() {
            self.store.propose(forgotten).await.map_err(of_propose)?;
        }
        refreshed.map(drop).map_err(of_propose)
    }

    /// Returns the cause of a failure, with the next step.
    async fn remove_from_node(&self, node: NodeId, name: &str) -> Result<(), String> {
        let query = NodeQuery { remove_volume: name.to_owned(), ..Default::default() };
        match self.refresh.queries.query(node, query, REMOVAL_TIMEOUT).await {
            Ok(_) => Ok(()),
            Err(QueryError::Failed(cause)) => Err(cause),
            Err(error) => {
                Err(format!("{error}; the removal may still complete: see `shoal volume ls --cluster`"))
            }
        }
    }

    pub(super) async fn adopt(&self, author: &Author, request: AdoptVolumeRequest) -> Result<(), Status> {
        let (name, user) = (&request.name, author.person.as_ref());
        let stack = check_stack(user, &request.stack)?;
        let may_probe =
            is_host_path(name) && (is_admin(author) || self.refresh.mounted_paths().contains(name));
        let paths = BTreeSet::from_iter(may_probe.then(|| name.clone()));
        self.refresh.all(&paths).await.map_err(of_propose)?;
        let state = self.state().await?;
        check_access(user, &state, name)?;
        let node = find::node(&state, &request.node).map_err(of_find)?.id;
        let owner = stack.as_ref().map(|stack| format!(" for stack {stack}")).unwrap_or_default();
        let mut adopted = volumes::adopt(&state, name, node, stack).map_err(|error| match error {
            VolumeError::NotFound { .. } => Status::not_found(error.to_string()),
            _ => Status::failed_precondition(error.to_string()),
        })?;
        let action = format!("adopt volume {name} on node {}{owner}", views::hostname(&state, node));
        adopted.changes.extend(author.deed(&state, vec![action]));
        self.store.propose(adopted).await.map(drop).map_err(of_propose)
    }

    pub(super) async fn node_data(&self, node: &str) -> Result<ListNodeDataResponse, Status> {
        let node = find::node(&self.state().await?, node).map_err(of_find)?.id;
        self.refresh.nodes(vec![node], &self.refresh.mounted_paths()).await.map_err(of_propose)?;
        let state = self.store.latest();
        let data = volumes::waiting_without(&state, node).into_iter().map(|(copy, services)| NodeData {
            name: copy.name.clone(),
            is_movable: Some(backups::moves_with_node(&state, copy)),
            services: services.iter().map(ToString::to_string).collect(),
        });
        let snapshots = backups::only_copies(&state, node, Clock::wall());
        Ok(ListNodeDataResponse { data: data.collect(), snapshots })
    }
}

fn is_admin(author: &Author) -> bool {
    author.person.as_ref().is_none_or(|user| user.level >= UserRole::Admin)
}

/// Returns the nodes with a name or ID, or all if it is empty. Removed nodes count while they have lost volumes.
fn select_nodes(state: &State, name: &str) -> Result<BTreeSet<NodeId>, Status> {
    let lost = state.volumes().filter(|copy| copy.is_lost(state));
    let lost = lost.filter(|copy| name.is_empty() || copy.hostname == name || copy.node.to_string() == name);
    let mut nodes: BTreeSet<NodeId> = lost.map(|copy| copy.node).collect();
    if name.is_empty() {
        nodes.extend(state.nodes().map(|node| node.id));
        return Ok(nodes);
    }
    match find::node(state, name) {
        Ok(node) => nodes.extend([node.id]),
        Err(FindError::NotFound { .. }) if !nodes.is_empty() => {}
        Err(error) => return Err(of_find(error)),
    }
    Ok(nodes)
}

//! Local, predefined and cluster networks. Local ones take precedence, and are served without quorum.

use crate::{
    ApiError, ApiResponse, Backend, Call, ClusterMembership, backend::Wait, settling, system::now_ms,
};
use docker_core::{
    filters::{FilterError, Filters},
    matching,
    network::{
        InspectedNetwork, Surroundings, local, scope as scope_of,
        spec::{NetworkBody, NewNetwork},
    },
    predefined::{self, is_predefined},
};
use http::StatusCode;
use proto::wire::{
    CreateNetworkRequest, GetNetworkRequest, InfoRequest, ListLocalNetworksRequest, ListNetworksRequest,
    ListNodesRequest, ListServicesRequest, ListTasksRequest, LocalNetwork, Network, NetworkSpec,
    RemoveLocalNetworkRequest, RemoveNetworkRequest,
};
use serde::Serialize;
use tonic::{Code, Status};

const FILTERS: &[&str] = &["dangling", "driver", "id", "label", "name", "scope", "type"];
const PRUNE_FILTERS: &[&str] = &["label", "label!", "until"];
/// The label by which Docker's client lists the networks of a stack.
const STACK_LABEL: &str = "com.docker.stack.namespace";

/// A network that a client named.
enum Found {
    Local(LocalNetwork),
    Cluster(Network),
}

/// Lists the networks that match, without their containers. Without access to the cluster, only those of its
/// networks are included that this node is in.
pub async fn list(backend: &Backend, call: Call) -> Result<ApiResponse, ApiError> {
    let filters = call.query.filters(FILTERS)?;
    check_values(&filters)?;
    let (mut locals, mut of_cluster, mut of_node) = (locals(backend).await?, Vec::new(), Vec::new());
    if filters.any("type", |kind| kind == "custom") {
        let is_for_cluster = !filters.any("scope", |scope| scope == "local")
            || !filters.any("driver", |driver| driver != "overlay")
            || filters.values("label").iter().any(|label| label.starts_with(STACK_LABEL));
        let wait = if is_for_cluster { Wait::ForLeader } else { Wait::Briefly };
        match cluster_networks(backend, wait).await? {
            Some(networks) => of_cluster = networks,
            None => of_node = joined(backend).await,
        }
    }
    locals.retain(|network| matching::local_network(network, &filters));
    of_cluster.retain(|network| matching::network(network, &filters));
    let mut listed = Vec::new();
    for network in locals {
        listed.push(InspectedNetwork::local(LocalNetwork { members: Vec::new(), ..network }));
    }
    for network in of_cluster {
        listed.push(InspectedNetwork::new(network, &Surroundings::default(), false));
    }
    for network in of_node.into_iter().filter(|it| matching::network(&local::as_network(it), &filters)) {
        listed.push(InspectedNetwork::joined(LocalNetwork { members: Vec::new(), ..network }));
    }
    Ok(ApiResponse::ok(&listed))
}

fn check_values(filters: &Filters) -> Result<(), FilterError> {
    filters.flag("dangling")?;
    match filters.values("type").iter().find(|kind| !matches!(kind.as_str(), "builtin" | "custom")) {
        Some(kind) => {
            Err(FilterError::Value { key: "type".into(), value: kind.clone(), expected: "builtin or custom" })
        }
        None => Ok(()),
    }
}

/// Describes one network.
pub async fn inspect(backend: &Backend, call: Call) -> Result<ApiResponse, ApiError> {
    let scope = call.query.get("scope");
    let inspected = match find(backend, &call.name, scope).await {
        Err(error) if error.status == StatusCode::NOT_FOUND && matches!(scope, None | Some("" | "swarm")) => {
            InspectedNetwork::joined(local::find(&joined(backend).await, &call.name).ok_or(error)?.clone())
        }
        Err(error) => return Err(error),
        Ok(Found::Local(network)) => InspectedNetwork::local(network),
        Ok(Found::Cluster(network)) => {
            let around = surroundings(backend, vec![network.id.clone()]).await?;
            InspectedNetwork::new(network, &around, call.query.flag("verbose"))
        }
    };
    Ok(ApiResponse::ok(&inspected))
}

/// Finds a network by its ID, its name or a prefix of its ID. Without access to the cluster, its networks are not found: clients
/// that search all object types for a name stop at any other error.
async fn find(backend: &Backend, name: &str, scope: Option<&str>) -> Result<Found, ApiError> {
    if !matches!(scope, None | Some("" | "local" | "swarm")) {
        return Err(ApiError::not_found("network", name));
    }
    let locals = locals(backend).await?;
    let wants_cluster = scope == Some("swarm");
    if let Some(network) = local::find_exact(&locals, name).filter(|it| it.predefined || !wants_cluster) {
        return Ok(Found::Local(network.clone()));
    }
    let wait = if wants_cluster { Wait::ForLeader } else { Wait::Briefly };
    let request = GetNetworkRequest { network: name.to_owned() };
    match backend.ask_cluster(wait, |mut control| async move { control.get_network(request).await }).await {
        Some(Ok(network)) if scope != Some("local") || network.spec.as_ref().map(scope_of) == scope => {
            return Ok(Found::Cluster(network));
        }
        Some(Err(status)) if status.code() != Code::NotFound => return Err(status.into()),
        _ => {}
    }
    // Docker's client resolves a service's networks in the scope `swarm`. A manager promotes a local network for it.
    let may_be_local = !wants_cluster || (backend.place)() == ClusterMembership::Manager;
    let network = local::find(&locals, name).filter(|_| may_be_local);
    network.cloned().map(Found::Local).ok_or_else(|| ApiError::not_found("network", name))
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Created {
    id: String,
    warning: &'static str,
}

/// Creates a network whose name neither a local nor a cluster network has.
pub async fn create(backend: &Backend, mut call: Call) -> Result<ApiResponse, ApiError> {
    let body: NetworkBody = call.json().await?;
    check_new(&body)?;
    let (name, warning) = (body.name().to_owned(), body.warning());
    let exists = format!("network with name {name} already exists");
    if locals(backend).await?.iter().any(|network| local::name(network) == name) {
        return Err(ApiError::conflict(exists));
    }
    let of_cluster = match body.driver() {
        "overlay" => None,
        _ => cluster_networks(backend, Wait::Briefly).await?,
    };
    let id = match body.read(of_cluster.is_some())? {
        NewNetwork::Cluster(spec) => {
            let created = backend.control()?.create_network(CreateNetworkRequest { spec: Some(spec) }).await;
            created.map_err(|status| ApiError::creating(exists, status))?.into_inner().id
        }
        NewNetwork::Local(request) => {
            if of_cluster.iter().flatten().filter_map(|it| it.spec.as_ref()).any(|spec| spec.name == name) {
                return Err(ApiError::conflict(exists));
            }
            let created = backend.engine().create_local_network(request).await;
            let rejected = |status: Status| match status.code() {
                Code::AlreadyExists => ApiError::conflict(exists),
                _ => forbidden_if_precondition(status),
            };
            created.map_err(rejected)?.into_inner().id
        }
    };
    Ok(ApiResponse::json(StatusCode::CREATED, &Created { id, warning }))
}

/// Rejects reserved names and unknown drivers with Docker's status codes.
fn check_new(body: &NetworkBody) -> Result<(), ApiError> {
    let (name, driver) = (body.name(), body.driver());
    let (status, message) = match driver {
        _ if is_predefined(name) || name == "default" => {
            (StatusCode::FORBIDDEN, format!("operation is not permitted on predefined {name} network"))
        }
        "bridge" | "macvlan" | "overlay" => return Ok(()),
        "host" | "null" => {
            (StatusCode::FORBIDDEN, format!("only one instance of \"{driver}\" network is allowed"))
        }
        "ipvlan" => (
            StatusCode::NOT_IMPLEMENTED,
            "ipvlan networks are not supported: use macvlan, overlay or bridge".to_owned(),
        ),
        _ => (
            StatusCode::NOT_FOUND,
            format!("plugin \"{driver:.60}\" not found: use the driver bridge, macvlan or overlay"),
        ),
    };
    Err(ApiError::new(status, message))
}

fn forbidden_if_precondition(status: Status) -> ApiError {
    match status.code() {
        Code::FailedPrecondition => ApiError::new(StatusCode::FORBIDDEN, status.message()),
        _ => status.into(),
    }
}

/// Removes a network. For a cluster network, waits for the services in it that are being removed: Docker's clients remove it
/// right after them.
pub async fn remove(backend: &Backend, call: Call) -> Result<ApiResponse, ApiError> {
    let name = &call.name;
    if is_predefined(name) {
        let message = format!("{name} is a pre-defined network and cannot be removed");
        return Err(ApiError::new(StatusCode::FORBIDDEN, message));
    }
    let found = match find(backend, name, None).await {
        Ok(found) => Some(found),
        // The cluster may have been slow to respond.
        Err(error) if error.status == StatusCode::NOT_FOUND && backend.control().is_ok() => None,
        Err(error) => return Err(error),
    };
    if let Some(Found::Local(LocalNetwork { id: network, .. })) = found {
        let removed = backend.engine().remove_local_network(RemoveLocalNetworkRequest { network }).await;
        removed.map_err(forbidden_if_precondition)?;
    } else {
        let removed = settling::remove_network(backend.control()?, name).await;
        removed.map_err(|status| ApiError::about("network", name, status))?;
    }
    Ok(ApiResponse::empty(StatusCode::NO_CONTENT))
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Pruned {
    networks_deleted: Vec<String>,
}

/// Removes the unused networks that match: the local ones, and on a manager with quorum those of the cluster.
pub async fn prune(backend: &Backend, call: Call) -> Result<ApiResponse, ApiError> {
    let filters = call.query.filters(PRUNE_FILTERS)?;
    let until = filters.until_ms(now_ms())?;
    let is_selected =
        |spec: &NetworkSpec, created_at: i64| matching::is_pruned_network(spec, created_at, &filters, until);
    let mut networks_deleted = Vec::new();
    for LocalNetwork { id: network, spec, created_at, members, .. } in locals(backend).await? {
        let spec = spec.unwrap_or_default();
        if members.is_empty() && is_selected(&spec, created_at) {
            let removed = backend.engine().remove_local_network(RemoveLocalNetworkRequest { network }).await;
            networks_deleted.extend(was_pruned(removed)?.then_some(spec.name));
        }
    }
    for network in cluster_networks(backend, Wait::Briefly).await?.unwrap_or_default() {
        let spec = network.spec.clone().unwrap_or_default();
        if matching::dangles(&network) && is_selected(&spec, network.created_at) {
            let removed =
                backend.control()?.remove_network(RemoveNetworkRequest { network: network.id }).await;
            networks_deleted.extend(was_pruned(removed)?.then_some(spec.name));
        }
    }
    (backend.pruned)("network", 0);
    Ok(ApiResponse::ok(&Pruned { networks_deleted }))
}

/// Whether a removal succeeded. It is no error that the network is gone, came into use, or is needed for a rollback.
fn was_pruned<T>(removed: Result<T, Status>) -> Result<bool, ApiError> {
    match removed {
        Ok(_) => Ok(true),
        Err(status) if matches!(status.code(), Code::NotFound | Code::FailedPrecondition | Code::Aborted) => {
            Ok(false)
        }
        Err(status) => Err(status.into()),
    }
}

/// Returns the local and the predefined networks. A node that cannot open its task store knows only the predefined ones.
pub async fn locals(backend: &Backend) -> Result<Vec<LocalNetwork>, ApiError> {
    match backend.engine().list_local_networks(ListLocalNetworksRequest {}).await {
        Ok(listed) => Ok(listed.into_inner().networks),
        Err(_) if backend.is_out_of_service() => Ok(predefined::networks().collect()),
        Err(status) => Err(status.into()),
    }
}

/// Returns the cluster's networks that this node is in, if it is a worker. A manager's own view may be outdated.
async fn joined(backend: &Backend) -> Vec<LocalNetwork> {
    if (backend.place)() == ClusterMembership::Manager {
        return Vec::new();
    }
    let listed = backend.engine().list_local_networks(ListLocalNetworksRequest {}).await;
    listed.map(|listed| listed.into_inner().cluster_networks).unwrap_or_default()
}

/// Returns the cluster's networks; `None` without access to them.
async fn cluster_networks(backend: &Backend, wait: Wait) -> Result<Option<Vec<Network>>, ApiError> {
    let listed = backend
        .ask_cluster(wait, |mut control| async move { control.list_networks(ListNetworksRequest {}).await })
        .await;
    Ok(listed.transpose()?.map(|listed| listed.networks))
}

async fn surroundings(backend: &Backend, networks: Vec<String>) -> Result<Surroundings, ApiError> {
    let (mut for_services, mut for_nodes, mut for_tasks, mut local) =
        (backend.control()?, backend.control()?, backend.control()?, backend.node());
    let (services, nodes, tasks, info) = tokio::try_join!(
        for_services.list_services(ListServicesRequest {}),
        for_nodes.list_nodes(ListNodesRequest {}),
        for_tasks.list_tasks(ListTasksRequest { networks, brief: true, ..Default::default() }),
        local.info(InfoRequest::default()),
    )?;
    Ok(Surroundings {
        services: services.into_inner().services,
        nodes: nodes.into_inner().nodes,
        tasks: tasks.into_inner().tasks,
        own_node: info.into_inner().node_id,
    })
}

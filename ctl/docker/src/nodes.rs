//! Nodes.

use crate::{ApiError, ApiResponse, Backend, Call};
use docker_core::{matching, node::InspectedNode, node_spec::NodeBody};
use http::StatusCode;
use proto::wire::{
    GetClusterRequest, GetNodeRequest, ListNodesRequest, Node, RemoveNodeRequest, UpdateNodeRequest,
};

const FILTERS: &[&str] = &["id", "label", "membership", "name", "node.label", "role"];

/// The nodes that match.
pub async fn list(backend: &Backend, call: Call) -> Result<ApiResponse, ApiError> {
    let filters = call.query.filters(FILTERS)?;
    let mut control = backend.control()?;
    let mut nodes = control.list_nodes(ListNodesRequest {}).await?.into_inner().nodes;
    nodes.retain(|node| matching::node(node, &filters));
    let cluster = control.get_cluster(GetClusterRequest {}).await?.into_inner();
    let inspected = nodes.into_iter().map(|node| InspectedNode::from(node).in_cluster(&cluster));
    Ok(ApiResponse::ok(&inspected.collect::<Vec<_>>()))
}

/// One node.
pub async fn inspect(backend: &Backend, call: Call) -> Result<ApiResponse, ApiError> {
    let node = get(backend, &call.name).await?;
    let cluster = backend.control()?.get_cluster(GetClusterRequest {}).await?.into_inner();
    Ok(ApiResponse::ok(&InspectedNode::from(node).in_cluster(&cluster)))
}

/// Changes what people decide about a node.
pub async fn update(backend: &Backend, mut call: Call) -> Result<ApiResponse, ApiError> {
    let version = call.version_seen("node")?;
    let body: NodeBody = call.json().await?;
    let node = get(backend, &call.name).await?;
    let spec = body.read(&node.spec.unwrap_or_default())?;
    let request = UpdateNodeRequest { node: node.id, version, spec: Some(spec) };
    backend.control()?.update_node(request).await?;
    Ok(ApiResponse::empty(StatusCode::OK))
}

/// Removes a node.
pub async fn remove(backend: &Backend, call: Call) -> Result<ApiResponse, ApiError> {
    let request = RemoveNodeRequest { node: call.name.clone(), force: call.query.flag("force") };
    let removed = backend.control()?.remove_node(request).await;
    removed.map_err(|status| ApiError::about("node", &call.name, status))?;
    Ok(ApiResponse::empty(StatusCode::OK))
}

async fn get(backend: &Backend, name: &str) -> Result<Node, ApiError> {
    let node = backend.control()?.get_node(GetNodeRequest { node: name.to_owned() }).await;
    Ok(node.map_err(|status| ApiError::about("node", name, status))?.into_inner())
}

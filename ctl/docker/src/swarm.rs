//! The cluster: its settings and join tokens, and this node's way into it and out of it.

use crate::{ApiError, ApiResponse, Backend, Call, ClusterMembership, backend::LOCKED};
use docker_core::{
    cluster::InspectedCluster,
    cluster_spec::{MemberBody, Settings},
};
use http::StatusCode;
use proto::wire::{
    GetClusterRequest, GetJoinTokensRequest, GetUnlockKeyRequest, Role, RotateJoinTokenRequest,
    RotateUnlockKeyRequest, SwarmLeaveRequest, UnlockRequest, UpdateClusterRequest,
};
use serde::{Deserialize, Serialize};
use tonic::Code;

/// Describes the cluster.
pub async fn inspect(backend: &Backend) -> Result<ApiResponse, ApiError> {
    let mut control = backend.control()?;
    let cluster = control.get_cluster(GetClusterRequest {}).await?.into_inner();
    let tokens = control.get_join_tokens(GetJoinTokensRequest {}).await?.into_inner();
    Ok(ApiResponse::ok(&InspectedCluster::new(cluster, tokens)))
}

/// Changes the settings, and makes new join tokens and a new root certificate.
pub async fn update(backend: &Backend, mut call: Call) -> Result<ApiResponse, ApiError> {
    let version = call.version_seen("swarm")?;
    let body: Settings = call.json().await?;
    let mut control = backend.control()?;
    let cluster = control.get_cluster(GetClusterRequest {}).await?.into_inner();
    if version != cluster.version {
        return Err(ApiError::out_of_sequence("the swarm"));
    }
    let present = cluster.spec.unwrap_or_default();
    let rotates_root = body.rotates_root();
    let spec = body.read(present.clone())?;
    // Whoever wants a new token sends all settings along.
    if spec != present {
        control.update_cluster(UpdateClusterRequest { version, spec: Some(spec) }).await?;
    }
    for (flag, role) in [("rotateWorkerToken", Role::Worker), ("rotateManagerToken", Role::Manager)] {
        if call.query.flag(flag) {
            control.rotate_join_token(RotateJoinTokenRequest { role: role.into() }).await?;
        }
    }
    if let Some(request) = rotates_root {
        backend.trust()?.rotate_root(request).await?;
    }
    if call.query.flag("rotateManagerUnlockKey") {
        backend.locks()?.rotate_unlock_key(RotateUnlockKeyRequest {}).await?;
    }
    Ok(ApiResponse::empty(StatusCode::OK))
}

#[derive(Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct UnlockKey {
    unlock_key: String,
}

/// The key that managers ask for after a restart; empty if they ask for none.
pub async fn unlock_key(backend: &Backend) -> Result<ApiResponse, ApiError> {
    let unlock_key = backend.locks()?.get_unlock_key(GetUnlockKeyRequest {}).await?.into_inner().key;
    Ok(ApiResponse::ok(&UnlockKey { unlock_key }))
}

/// Unlocks this node.
pub async fn unlock(backend: &Backend, mut call: Call) -> Result<ApiResponse, ApiError> {
    if (backend.place)() != ClusterMembership::Locked {
        return Err(ApiError::conflict("swarm is not locked"));
    }
    let UnlockKey { unlock_key: key } = call.json().await?;
    match backend.node().unlock(UnlockRequest { key }).await {
        Ok(_) => Ok(ApiResponse::empty(StatusCode::OK)),
        Err(status) if [Code::InvalidArgument, Code::PermissionDenied].contains(&status.code()) => {
            let message = format!("swarm cannot be unlocked: invalid key provided: {}", status.message());
            Err(ApiError::new(StatusCode::UNAUTHORIZED, message))
        }
        Err(status) => Err(status.into()),
    }
}

/// Makes a cluster; answers the node's id.
pub async fn init(backend: &Backend, mut call: Call) -> Result<ApiResponse, ApiError> {
    let request = call.json::<MemberBody>().await?.init()?;
    if !request.force_new_cluster {
        check_outside(backend)?;
    }
    Ok(ApiResponse::ok(&backend.node().init(request).await?.into_inner().node_id))
}

/// Joins a cluster by the first manager that lets the node in.
pub async fn join(backend: &Backend, mut call: Call) -> Result<ApiResponse, ApiError> {
    let ways = call.json::<MemberBody>().await?.join()?;
    check_outside(backend)?;
    let mut refusals = Vec::new();
    for way in ways {
        match backend.node().join(way).await {
            Ok(_) => return Ok(ApiResponse::empty(StatusCode::OK)),
            Err(status) => refusals.push(ApiError::from(status)),
        }
    }
    let status = refusals.first().map_or(StatusCode::BAD_REQUEST, |refusal| refusal.status);
    let messages: Vec<String> = refusals.into_iter().map(|refusal| refusal.message).collect();
    Err(ApiError::new(status, messages.join("\n")))
}

/// Takes the node out of its cluster.
pub async fn leave(backend: &Backend, call: Call) -> Result<ApiResponse, ApiError> {
    if (backend.place)() == ClusterMembership::Outside {
        let message = "This node is not part of a swarm";
        return Err(ApiError::new(StatusCode::SERVICE_UNAVAILABLE, message));
    }
    let left = backend.node().leave(SwarmLeaveRequest { force: call.query.flag("force") }).await;
    left.map_err(|status| match status.code() {
        Code::FailedPrecondition => ApiError::new(StatusCode::SERVICE_UNAVAILABLE, status.message()),
        _ => status.into(),
    })?;
    Ok(ApiResponse::empty(StatusCode::OK))
}

fn check_outside(backend: &Backend) -> Result<(), ApiError> {
    match (backend.place)() {
        ClusterMembership::Manager | ClusterMembership::Worker => Err(ApiError::new(
            StatusCode::SERVICE_UNAVAILABLE,
            "This node is already part of a swarm. Use \"docker swarm leave\" to leave this swarm and join another one.",
        )),
        ClusterMembership::Locked => Err(ApiError::new(StatusCode::SERVICE_UNAVAILABLE, LOCKED)),
        // What else is in the way, the node says itself.
        ClusterMembership::Outside | ClusterMembership::Changing | ClusterMembership::Trouble => Ok(()),
    }
}

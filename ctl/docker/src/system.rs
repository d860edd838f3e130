//! What the daemon says of itself.

use crate::{ApiError, ApiResponse, Backend, Call, ClusterMembership, conversation::own};
use docker_core::{
    endpoints::Endpoint,
    engine::EngineVersion,
    info::{Info, Known},
};
use http::StatusCode;
use proto::wire::{GetClusterRequest, InfoRequest, ListNodesRequest};
use std::time::{SystemTime, UNIX_EPOCH};

/// Says that the daemon is there, and how it stands to its cluster. Clients ask before each command, so nobody else is
/// asked for it.
pub fn ping(backend: &Backend, call: &Call) -> ApiResponse {
    let swarm = match (backend.place)() {
        ClusterMembership::Outside => "inactive",
        ClusterMembership::Changing => "pending",
        ClusterMembership::Locked => "locked",
        ClusterMembership::Trouble => "error",
        ClusterMembership::Worker => "active/worker",
        ClusterMembership::Manager => "active/manager",
    };
    let answer = match call.row.endpoint {
        Endpoint::SystemPingHead => {
            ApiResponse::empty(StatusCode::OK).with_header("content-type", "text/plain; charset=utf-8")
        }
        _ => ApiResponse::text("OK"),
    };
    answer
        .with_header("swarm", swarm)
        // Clients with buildx use it regardless, and the others then send POST /build with an archive.
        .with_header("builder-version", "1")
        .with_header("cache-control", "no-cache, no-store, must-revalidate")
        .with_header("pragma", "no-cache")
}

/// Describes the program.
pub fn version(backend: &Backend) -> ApiResponse {
    ApiResponse::ok(&EngineVersion::new(&backend.version, &backend.kernel_version))
}

/// Describes the node, and on a manager its cluster. That the leader can't be reached is part of the answer.
pub async fn info(backend: &Backend) -> Result<ApiResponse, ApiError> {
    let node = backend.node().info(InfoRequest {}).await?.into_inner();
    let cluster = match (backend.place)() {
        ClusterMembership::Manager => Some(known(backend).await.map_err(|refusal| refusal.message)),
        _ => None,
    };
    let own = own(backend).await?;
    Ok(ApiResponse::ok(&Info::new(node, &own, cluster, &backend.registries, backend.log_driver, now_ms())))
}

/// The time, in milliseconds since 1970.
pub fn now_ms() -> i64 {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    i64::try_from(now.as_millis()).unwrap_or(i64::MAX)
}

async fn known(backend: &Backend) -> Result<Known, ApiError> {
    let (mut for_cluster, mut for_nodes) = (backend.control()?, backend.control()?);
    let (cluster, nodes) = tokio::try_join!(
        for_cluster.get_cluster(GetClusterRequest {}),
        for_nodes.list_nodes(ListNodesRequest {})
    )?;
    Ok(Known { cluster: cluster.into_inner(), nodes: nodes.into_inner().nodes })
}

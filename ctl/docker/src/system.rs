//! What the daemon says of itself.

use crate::{
    ApiError, ApiResponse, Backend, Call, ClusterMembership, backend::BRIEF_WAIT, conversation::own,
};
use docker_core::{
    endpoints::Endpoint,
    engine::EngineVersion,
    info::{CgroupSupport, Host, Info, Known},
};
use http::StatusCode;
use proto::{
    http_proxy::ProxyConfig,
    wire::{GetClusterRequest, InfoRequest, ListNodesRequest},
};
use std::{
    fs,
    path::Path,
    time::{SystemTime, UNIX_EPOCH},
};
use tokio::time::timeout;

const NO_LEADER: &str = "The swarm does not have a leader. It's possible that too few managers are online. Make sure \
    more than half of the managers are online.";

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

/// Describes the node, and on a manager its cluster. An unreachable leader is reported in the response, not as an error.
pub async fn info(backend: &Backend) -> Result<ApiResponse, ApiError> {
    let node = backend.node().info(InfoRequest::default()).await?.into_inner();
    let membership = (backend.place)();
    let cluster = match membership {
        ClusterMembership::Manager => Some(match timeout(BRIEF_WAIT, known(backend)).await {
            Ok(known) => known.map_err(|error| error.message),
            Err(_) => Err(NO_LEADER.to_owned()),
        }),
        _ => None,
    };
    let containers = match membership {
        ClusterMembership::Changing => Vec::new(),
        _ if backend.is_out_of_service() => own(backend).await.unwrap_or_default(),
        _ => own(backend).await?,
    };
    let host = Host {
        registries: &backend.registries,
        log_driver: backend.log_driver,
        cgroups: cgroup_support(&node.cgroup_version),
        proxies: ProxyConfig::of_process().settings(),
        cdi_spec_dirs: &backend.cdi_spec_dirs,
    };
    Ok(ApiResponse::ok(&Info::new(node, &containers, cluster, host, now_ms())))
}

/// Reads the available cgroup controllers. The files are in memory, so this does not block.
fn cgroup_support(version: &str) -> CgroupSupport {
    let read = |path: &str| fs::read_to_string(path).unwrap_or_default();
    if version.starts_with('2') {
        return CgroupSupport::v2(&read("/sys/fs/cgroup/cgroup.controllers"));
    }
    let has_swap_accounting = Path::new("/sys/fs/cgroup/memory/memory.memsw.limit_in_bytes").exists();
    CgroupSupport::v1(&read("/proc/cgroups"), has_swap_accounting)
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

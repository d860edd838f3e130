//! Registers a worker's background tasks.

use super::{handle::Handle, task_group::TaskGroup};
use crate::{
    config::{BuiltinConnections, CacheReclaimer},
    executor::Node,
    load::Monitor,
    network::{failover, ipv6_clients, kernel::NodeKernel},
};
use futures::future::BoxFuture;
use proto::model::NodeId;
use std::{sync::Arc, time::Duration};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use tracing::warn;

/// How long a worker outside a cluster delays its stop to disconnect containers from cluster networks. The daemon aborts a
/// worker that takes 5 seconds to stop.
const LEAVE_NETWORKS_TIMEOUT: Duration = Duration::from_secs(4);

/// Spawns the tasks that run both inside and outside a cluster.
pub(super) fn spawn(
    handle: &Handle,
    builtin: Option<BuiltinConnections>,
    build_cache: Option<CacheReclaimer>,
    is_daemon_start: bool,
) -> TaskGroup {
    let Handle { node, plugins, standalone, .. } = handle;
    let mut tasks = TaskGroup::default();
    tasks.spawn_graceful(node.clone(), apply_networks);
    tasks.spawn_graceful(node.clone(), persist_networks);
    tasks.spawn(node.clone(), serve_dns);
    tasks.spawn_graceful(node.clone(), repair_network_drift);
    tasks.spawn_graceful(node.clone(), follow_node_access);
    tasks.spawn_graceful(node.clone(), follow_ipv6_clients);
    tasks.spawn_graceful(node.clone(), follow_data_path);
    tasks.spawn(node.clone(), move |node| serve_proxies(node, builtin));
    tasks.spawn_graceful(node.log_archive.clone(), |archive, stop| archive.maintain(stop));
    tasks.spawn(node.clone(), crate::containers::expire_retired);
    tasks.spawn(node.clone(), move |node| watch_disks(node, build_cache));
    tasks.spawn(node.devices.clone(), |devices| devices.watch());
    tasks.spawn(node.volumes.plugins().clone(), |plugins| async move { plugins.watch().await });
    tasks.spawn(plugins.clone(), |plugins| async move { plugins.keep().await });
    tasks.spawn(standalone.clone(), move |it| async move { it.supervise(is_daemon_start).await });
    tasks.spawn(standalone.clone(), |it| async move { it.keep_places().await });
    tasks
}

/// Spawns the tasks that run only in a cluster.
pub(super) fn spawn_in_cluster(tasks: &mut TaskGroup, id: NodeId, node: &Arc<Node>, monitor: &Arc<Monitor>) {
    tasks.spawn(node.clone(), move |node| detect_peer_failures(id, node));
    tasks.spawn_graceful(monitor.clone(), Monitor::record);
    tasks.spawn(monitor.clone(), |monitor| async move { monitor.probe().await });
}

/// Starts disconnecting containers from the previous cluster's networks. Returns `stop`, delayed until that is done: the
/// next cluster would stop a container that still has an address from the previous one.
pub(super) fn leave_cluster_networks(
    tasks: &mut TaskGroup,
    handle: &Handle,
    stop: BoxFuture<'static, ()>,
) -> BoxFuture<'static, ()> {
    let (standalone, done) = (handle.standalone.clone(), CancellationToken::new());
    tasks.spawn_graceful(done.clone(), move |done, shutdown| async move {
        shutdown.run_until_cancelled(standalone.leave_cluster_networks()).await;
        done.cancel();
    });
    Box::pin(async move {
        stop.await;
        if timeout(LEAVE_NETWORKS_TIMEOUT, done.cancelled()).await.is_err() {
            warn!("timed out disconnecting containers from the previous cluster's networks");
        }
    })
}

async fn apply_networks(node: Arc<Node>, stop: CancellationToken) {
    node.networks.follow(&NodeKernel::new(&node.network, &node.networks, node.ledger.clone()), &stop).await;
}

async fn persist_networks(node: Arc<Node>, stop: CancellationToken) {
    node.networks.keep(&node.ledger, &stop).await;
}

async fn detect_peer_failures(id: NodeId, node: Arc<Node>) {
    failover::run(id, &node.network, &node.networks).await;
}

async fn watch_disks(node: Arc<Node>, build_cache: Option<CacheReclaimer>) {
    let (disks, logs) = (node.disks.clone(), node.log_archive.clone());
    disks.watch(build_cache, logs, Arc::new(move || Ok(crate::containers::prune_layers(&node)?))).await;
}

pub(super) async fn serve_dns(node: Arc<Node>) {
    let (servers, networks) = (&node.name_servers, &node.networks);
    tokio::join!(servers.follow(networks), servers.follow_host(), servers.retry(networks));
}

async fn repair_network_drift(node: Arc<Node>, stop: CancellationToken) {
    node.network.keep(stop.cancelled()).await;
}

async fn follow_node_access(node: Arc<Node>, stop: CancellationToken) {
    node.network.follow_node_access(stop.cancelled()).await;
}

async fn follow_ipv6_clients(node: Arc<Node>, stop: CancellationToken) {
    ipv6_clients::follow(&node.network, &stop).await;
}

async fn follow_data_path(node: Arc<Node>, stop: CancellationToken) {
    node.network.follow_data_path(stop.cancelled()).await;
}

async fn serve_proxies(node: Arc<Node>, builtin: Option<BuiltinConnections>) {
    tokio::join!(node.proxies.follow(&node.networks), node.proxies.clone().serve(builtin));
}

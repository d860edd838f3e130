//! Fetches a service's image before its tasks move to this node, so that the pull is no part of the downtime.

use super::{of_pull, reference, registries};
use crate::node::Node;
use proto::{error_chain::full_chain, wire::volume_step::Pull};
use tonic::Status;
use worker_images::{BasicAuth, PullOptions};

/// Pulls an image that the node lacks, from the cluster's catalog or else from its registry.
pub(crate) async fn prefetch(node: &Node, pull: Pull) -> Result<(), Status> {
    let (store, cluster) = (node.distribution.images().await?, node.distribution.handle());
    if store.resolve(&pull.image).await.map_err(|error| Status::internal(full_chain(&error)))?.is_some() {
        return Ok(());
    }
    let reference = reference(&pull.image)?;
    let catalog_entry =
        cluster.find(&reference).await.map_err(|error| Status::failed_precondition(full_chain(&error)))?;
    let options = PullOptions {
        auth: pull
            .registry_login
            .map(|login| BasicAuth { username: login.username, password: login.password }),
        // Peers share an external image only with nodes that have a task for it.
        cluster: catalog_entry.is_some().then_some(cluster),
        catalog_entry,
        ..registries::settings(&node.config)
    };
    store.pull(&reference, &options, |_| {}).await.map(drop).map_err(|error| of_pull(&error))
}

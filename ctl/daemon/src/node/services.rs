//! The services that a node hosts for the layers above it.

use super::{Node, Parts};
use futures::future::BoxFuture;
use manager::leader::image_watch::LookUp;
use std::sync::Arc;
use tonic::service::Routes;

/// Creates the services whenever the node starts its manager or listens as a worker.
pub(crate) trait Services: Send + Sync {
    /// Returns the gRPC services of a worker's cluster port.
    fn worker_routes(&self, node: &Node) -> Routes;

    /// Returns the gRPC services that a manager serves in addition to its own.
    fn manager_routes(&self, node: &Node) -> Routes;

    /// Returns the resolver with which a manager follows image tags.
    fn image_lookup(&self, node: &Node) -> Arc<dyn LookUp>;

    /// Returns the work that runs while the node is active in a cluster, in either role.
    fn background(&self, node: &Node, parts: &Parts) -> BoxFuture<'static, ()>;
}

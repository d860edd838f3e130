//! A node that reads its data directory, and never becomes active in a cluster.

use super::{Node, Parts, Services};
use crate::config::DaemonConfig;
use futures::future::BoxFuture;
use manager::leader::image_watch::LookUp;
use std::sync::Arc;
use tonic::service::Routes;

impl Node {
    /// Creates a node that must not become active in a cluster.
    pub(crate) fn offline_with(config: DaemonConfig) -> Self {
        Self::new(config, Arc::new(Offline))
    }

    /// Like [`Self::offline_with`], with default settings.
    #[cfg(test)]
    pub(crate) fn offline(data_dir: &std::path::Path) -> Self {
        Self::offline_with(DaemonConfig { data_dir: data_dir.to_owned(), ..DaemonConfig::default() })
    }
}

struct Offline;

impl Services for Offline {
    fn worker_routes(&self, _: &Node) -> Routes {
        panic!("an offline node opened its cluster port")
    }

    fn manager_routes(&self, _: &Node) -> Routes {
        panic!("an offline node started a manager")
    }

    fn background(&self, _: &Node, _: &Parts) -> BoxFuture<'static, ()> {
        panic!("an offline node became active")
    }

    fn image_lookup(&self, _: &Node) -> Arc<dyn LookUp> {
        panic!("an offline node started a manager")
    }
}

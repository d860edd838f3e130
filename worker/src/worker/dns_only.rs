//! A worker that only serves DNS, while its containers are stopped at a shutdown.

use super::{background::serve_dns, open, task_group::TaskGroup};
use crate::{
    config::{Facilities, WorkerConfig},
    error::WorkerError,
};
use futures::future::BoxFuture;

/// The DNS servers of the running containers, with the names that the last worker stored. Dropping this stops updating them.
pub struct DnsOnly {
    _tasks: TaskGroup,
}

impl DnsOnly {
    /// Opens the node's task store and network. No other worker of the node may run.
    pub fn open(
        config: WorkerConfig,
        facilities: Facilities,
    ) -> BoxFuture<'static, Result<Self, WorkerError>> {
        Box::pin(async move {
            let mut tasks = TaskGroup::default();
            if let Some(node) = open::for_dns(config, facilities).await? {
                tasks.spawn(node, serve_dns);
            }
            Ok(Self { _tasks: tasks })
        })
    }
}

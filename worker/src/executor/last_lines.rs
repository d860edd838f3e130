//! The end of what a container wrote, kept with its task's status: its log goes with the node.

use super::node::Node;
use proto::{
    blocking,
    error_chain::Chain,
    model::{TaskId, task::LAST_LINES_MAX},
};
use std::sync::Arc;
use tracing::debug;
use worker_runtime::logs::{self, LogOptions};

/// The last lines of a container that has ended, oldest first, without line ends; none if they can't be read.
pub(super) async fn last_lines(node: &Arc<Node>, task: TaskId) -> Vec<String> {
    let container = node.runtime.dir(task);
    let options = LogOptions { tail: Some(LAST_LINES_MAX), ..LogOptions::default() };
    let read = blocking(move || logs::read(&container, options)?.collect::<Result<Vec<_>, _>>()).await;
    match read {
        Ok(entries) => {
            let lines = entries.into_iter().map(|entry| entry.text.trim_end().to_owned());
            lines.filter(|line| !line.is_empty()).collect()
        }
        Err(error) => {
            debug!(%task, error = %Chain(&error), "cannot read container log tail");
            Vec::new()
        }
    }
}

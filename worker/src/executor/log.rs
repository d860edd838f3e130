//! What becomes of a container's output: in its files, and with whoever else is to have it.

use super::node::Node;
use jiff::Timestamp;
use oci_spec::runtime::Spec;
use proto::{
    blocking,
    model::{
        Problems, Task,
        log::{LogConfig, LogDriver, LogSettings},
    },
};
use std::{collections::BTreeMap, sync::Arc};
use worker_core::own_task::is_own;
use worker_logs::{Facts, LoggedContainer, SenderError, Senders};

/// Why a container can't have the log that was asked for.
#[derive(Debug, thiserror::Error)]
pub(super) enum LogPlanError {
    #[error("invalid log options for this node's default log driver: {0}")]
    Options(Problems),
    #[error(transparent)]
    Sender(#[from] SenderError),
}

/// How a container's output is kept, and what each line of it has beside the text.
pub(super) struct LogPlan {
    pub config: LogConfig,
    pub attributes: Option<String>,
}

/// Resolves a task's log configuration, and prepares the forwarding and archiving of its output.
pub(super) async fn plan(
    node: &Arc<Node>,
    task: &Task,
    spec: &Spec,
    labels: BTreeMap<String, String>,
    image_id: String,
) -> Result<LogPlan, LogPlanError> {
    let config = task.spec.task.log.or_of_node(&node.log);
    let settings = LogSettings::read(config.driver, &config.options).map_err(LogPlanError::Options)?;
    let process = spec.process().as_ref();
    let created_at = Timestamp::from_millisecond(task.created_at.0).unwrap_or_default();
    let facts = Facts {
        id: proto::container_id::long(&task.id.to_string()),
        // What runs beside the services has a name of its own.
        name: if is_own(task) { task.spec.name.to_string() } else { task.name() },
        image_id,
        image_name: task.spec.task.container.image.clone(),
        command: process.and_then(|process| process.args().clone()).unwrap_or_default(),
        created_at: created_at.to_string(),
        env: process.and_then(|process| process.env().clone()).unwrap_or_default(),
        labels,
        node: node.description.hostname.clone(),
    };
    let attributes = if config.driver == LogDriver::JsonFile { facts.in_files(&settings) } else { None };
    if settings.target.is_some() {
        let (folder, log) = (node.files.folder(task.id), config.clone());
        let container = LoggedContainer::new(&settings, facts);
        blocking(move || Senders::prepare(&folder, log, container)).await?;
    }
    let (node, task) = (node.clone(), task.clone());
    blocking(move || node.log_archive.register(&task, &node.log)).await;
    Ok(LogPlan { config, attributes })
}

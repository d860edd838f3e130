//! Finds the standalone containers that write to a service's data, for a deployment and at the service's first start.
//!
//! Later starts are not checked, so that a backup container never keeps a crashed database down. Task history can be pruned,
//! so `<data>/started-services/<name>` holds the ID of the last service of that name that passed the check.

use super::Node;
use crate::{
    ledger::LedgerError,
    storage::{
        dockerd::{self, Container},
        probe_threads::ProbeThreads,
    },
};
use proto::{
    blocking,
    error_chain::Chain,
    model::{
        Task,
        stack::stack_of,
        writers::{COMPOSE_PROJECT_LABEL, describe, exclusive_sources, is_shared, overlap},
    },
    wire::{ContainerWriter, WriterQuery},
};
use std::{
    fs::{self, File},
    io::{self, Write},
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};
use tracing::warn;
use worker_core::{
    own_task::{is_active, is_own},
    plugin::is_plugin,
    templates,
};

/// The time after which a mount counts as hung.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(10);

/// Why a container cannot start.
#[derive(Debug, thiserror::Error)]
pub(crate) enum WriterError {
    #[error(
        "container {container} is writing to {data}: stop it, or give the service the label shoal.shared=true if both \
         may write"
    )]
    Conflict { container: String, data: String },
    #[error(
        "service {service} has replaced this Compose project, and is writing to {data}: remove the stack first, or give the \
         container the label shoal.shared=true if both may write"
    )]
    Replaced { service: String, data: String },
    #[error("cannot list the node's containers")]
    Ledger(#[from] LedgerError),
}

/// The node's state for these checks.
pub(crate) struct WriterChecks {
    started: PathBuf,
    threads: ProbeThreads,
}

impl WriterChecks {
    pub(super) fn new(data_dir: &Path) -> Self {
        Self { started: data_dir.join("started-services"), threads: ProbeThreads::default() }
    }

    fn is_marked(&self, task: &Task) -> bool {
        let id = task.service.to_string();
        fs::read_to_string(self.started.join(task.spec.name.as_str())).is_ok_and(|marked| marked == id)
    }

    fn mark(&self, task: &Task) -> io::Result<()> {
        fs::create_dir_all(&self.started)?;
        let mut file = File::create(self.started.join(task.spec.name.as_str()))?;
        file.write_all(task.service.to_string().as_bytes())?;
        file.sync_all()
    }
}

/// Fails if a container would become the second writer of a stack's data.
pub(super) async fn check(node: &Arc<Node>, task: &Task) -> Result<(), WriterError> {
    if !is_own(task) {
        return check_first_start(node, task).await;
    }
    let Some(project) = task.spec.task.container.labels.get(COMPOSE_PROJECT_LABEL).cloned() else {
        return Ok(());
    };
    let (node, container) = (node.clone(), task.clone());
    blocking(move || check_project_container(&node, &container, &project)).await
}

/// Fails if the stack that has the name of a container's Compose project writes to the same data. Blocking.
fn check_project_container(node: &Node, container: &Task, project: &str) -> Result<(), WriterError> {
    let resolve = |source: &String| node.volumes.canonical_source(source);
    let is_of_stack = |task: &&Task| {
        !is_own(task) && !task.status.state.is_terminal() && stack_of(&task.spec.labels) == Some(project)
    };
    for task in node.ledger.tasks()?.iter().filter(is_of_stack) {
        let own = Vec::from_iter(node.volumes.sources_of(container).iter().filter_map(resolve));
        let is_contested =
            |source: &String| resolve(source).is_some_and(|path| own.iter().any(|it| overlap(it, &path)));
        if let Some(source) = exclusive_sources(&task.spec).into_iter().find(is_contested) {
            return Err(WriterError::Replaced {
                service: task.spec.name.to_string(),
                data: describe(&source),
            });
        }
    }
    Ok(())
}

/// Fails if a stack's service has never started on this node, and a container writes to its data.
async fn check_first_start(node: &Arc<Node>, task: &Task) -> Result<(), WriterError> {
    if task.spec.is_one_off() || stack_of(&task.spec.labels).is_none() {
        return Ok(());
    }
    let sources = Vec::from_iter(match templates::fill(task, &node.description) {
        Ok(Some(expanded)) => exclusive_sources(&expanded),
        Ok(None) | Err(_) => exclusive_sources(&task.spec),
    });
    if sources.is_empty() || node.writer_checks.is_marked(task) {
        return Ok(());
    }
    // A service that an older version started has no mark.
    let ledger = node.ledger.clone();
    let tasks = blocking(move || ledger.tasks()).await?;
    if !tasks.iter().chain([task]).any(|it| it.service == task.service && it.status.running_at.is_some()) {
        let writers = find(node, WriterQuery { sources, project: String::new() }).await?;
        if let Some(writer) = writers.into_iter().next() {
            return Err(WriterError::Conflict { container: writer.name, data: describe(&writer.source) });
        }
    }
    let (node, started) = (node.clone(), task.clone());
    if let Err(error) = blocking(move || node.writer_checks.mark(&started)).await {
        warn!(task = %task.id, error = %Chain(&error), "cannot record the first start of a service");
    }
    Ok(())
}

/// Returns the running and restarting containers that a query selects.
pub(crate) async fn find(node: &Arc<Node>, query: WriterQuery) -> Result<Vec<ContainerWriter>, LedgerError> {
    let (listed, resolved, copy) = (node.clone(), node.clone(), query.clone());
    let search = move || select(&resolved, &copy, &|source| resolved.volumes.canonical_source(source));
    if let Some(found) = node.writer_checks.threads.run("writers", SEARCH_TIMEOUT, search).await {
        return found;
    }
    // A hung mount of an unrelated container must not block every new service.
    warn!("resolving the mounts of containers timed out; comparing them by name");
    blocking(move || select(&listed, &query, &|source| Some(PathBuf::from(source)))).await
}

fn select(
    node: &Node,
    query: &WriterQuery,
    resolve: &dyn Fn(&str) -> Option<PathBuf>,
) -> Result<Vec<ContainerWriter>, LedgerError> {
    let wanted: Vec<(&String, PathBuf)> =
        query.sources.iter().filter_map(|source| Some((source, resolve(source)?))).collect();
    let mut writers = Vec::new();
    for (is_dockerd, containers) in [(false, standalone(node)?), (true, dockerd::running())] {
        for Container { id, name, labels, sources } in
            containers.into_iter().filter(|it| !is_shared(&it.labels))
        {
            let written: Vec<PathBuf> = sources.iter().filter_map(|source| resolve(source)).collect();
            let contested = wanted.iter().find(|(_, path)| written.iter().any(|other| overlap(path, other)));
            let source = contested.map(|(source, _)| String::clone(source)).unwrap_or_default();
            let project = labels.get(COMPOSE_PROJECT_LABEL).cloned().unwrap_or_default();
            if contested.is_some() || (!project.is_empty() && project == query.project && !written.is_empty())
            {
                writers.push(ContainerWriter { id, name, project, source, is_dockerd });
            }
        }
    }
    Ok(writers)
}

fn standalone(node: &Node) -> Result<Vec<Container>, LedgerError> {
    let (tasks, own) = (node.ledger.tasks()?, node.ledger.own()?);
    let is_restarting = |task: &Task| {
        own.get(&task.id).is_some_and(|own| own.lifecycle.restart_delay(own.options.restart, task).is_some())
    };
    let running = tasks
        .iter()
        .filter(|task| is_own(task) && !is_plugin(task) && (is_active(task) || is_restarting(task)));
    let container = |task: &Task| Container {
        id: task.id.to_string(),
        name: task.spec.name.to_string(),
        labels: task.spec.task.container.labels.clone(),
        sources: node.volumes.sources_of(task),
    };
    Ok(running.map(container).collect())
}

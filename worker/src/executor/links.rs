//! Resolves the legacy links of standalone containers in the network `bridge`.

use super::{node::Node, pinned_image, task_files::TaskFilesError};
use crate::ledger::LedgerError;
use proto::{
    blocking,
    error_chain::Chain,
    model::{
        Task, TaskId,
        standalone::{ContainerLink, ContainerOptions},
    },
};
use std::sync::Arc;
use tracing::warn;
use worker_core::{
    oci_spec::{SpecError, links::LinkTarget, standalone},
    templates::{self, FillError},
};
use worker_images::StoreError;
use worker_runtime::RuntimeError;

/// Why a link cannot be resolved.
#[derive(Debug, thiserror::Error)]
pub(super) enum LinkError {
    #[error(
        "cannot link to container {id} as `{alias}`: it is not running in the network `bridge`; start it first"
    )]
    NotRunning { id: TaskId, alias: String },
    #[error("cannot read the image of a linked container")]
    Image(#[from] StoreError),
    #[error("invalid environment of a linked container")]
    Env(#[from] SpecError),
    #[error(transparent)]
    Template(#[from] FillError),
    #[error(transparent)]
    Ledger(#[from] LedgerError),
    #[error(transparent)]
    Runtime(#[from] RuntimeError),
    #[error(transparent)]
    Files(#[from] TaskFilesError),
}

/// The additions of a container's links to its environment and its `hosts` file.
#[derive(Debug, Default)]
pub(super) struct Links {
    pub env: Vec<String>,
    pub hosts: String,
}

/// Resolves the links of a container. Each linked container must be running.
pub(super) async fn resolve(
    node: &Arc<Node>,
    task: &Task,
    links: &[ContainerLink],
) -> Result<Links, LinkError> {
    let mut resolved = Links::default();
    for link in links {
        let target = describe(node, link).await?;
        resolved.env.extend(target.variables(task.spec.name.as_str(), &link.alias));
        resolved.hosts.push_str(&target.hosts_lines(&link.alias));
    }
    Ok(resolved)
}

async fn describe(node: &Arc<Node>, link: &ContainerLink) -> Result<LinkTarget, LinkError> {
    let (this, id) = (node.clone(), link.container);
    let found = blocking(move || find(&this, id)).await?;
    let Some((task, options, mut target)) = found else {
        return Err(LinkError::NotRunning { id, alias: link.alias.clone() });
    };
    let image = pinned_image::find(node, id).await?;
    let (config, exposed) = image.map(|image| (image.config, image.exposed_ports)).unwrap_or_default();
    let filled = templates::fill(&task, &node.description)?;
    let spec = filled.as_ref().unwrap_or(task.spec.as_ref());
    target.env = standalone::configured_env(&spec.task.container, &config, &options)?;
    let published = spec.ports.iter().map(|port| format!("{}/{}", port.target, port.protocol));
    target.ports = exposed.into_iter().chain(options.exposed_ports).chain(published).collect();
    Ok(target)
}

/// Returns a running container that has addresses in `bridge`, with a target that has no ports and variables yet. Blocking.
fn find(node: &Node, id: TaskId) -> Result<Option<(Task, ContainerOptions, LinkTarget)>, LinkError> {
    // Its addresses are released only after its exit is reported.
    if node.runtime.running(id)?.is_none() {
        return Ok(None);
    }
    let attachment = node.ledger.holdings()?.remove(&id).and_then(|holding| holding.attachment);
    let attachment = attachment.filter(|it| it.access.siblings && !it.addresses.is_empty());
    let Some((task, attachment)) = node.ledger.task(id)?.zip(attachment) else { return Ok(None) };
    let target = LinkTarget {
        name: task.spec.name.to_string(),
        hostname: node.files.hostname(id).unwrap_or_default(),
        addresses: attachment.addresses.iter().map(|held| held.address).collect(),
        ..LinkTarget::default()
    };
    let options = node.ledger.own_task(id)?.map(|own| own.options).unwrap_or_default();
    Ok(Some((task, options, target)))
}

/// Writes the new addresses of a restarted container to the `hosts` files of the containers that link to it. Blocking;
/// failures are logged.
pub(super) fn update_parents(node: &Node, id: TaskId, target: &LinkTarget) {
    let update = || -> Result<(), LinkError> {
        for (parent, own) in node.ledger.own()? {
            for link in own.options.links.iter().filter(|link| link.container == id) {
                node.files.edit_hosts(parent, |hosts| target.updated_hosts(hosts, &link.alias))?;
            }
        }
        Ok(())
    };
    if let Err(error) = update() {
        warn!(task = %id, error = %Chain(&error), "cannot update the hosts files of linking containers");
    }
}

//! Updates a task's kept anonymous volumes when it starts. During its preparation, its predecessor may still write to them.

use super::{image_cache::ContainerImage, mounts::with_declared, node::Node};
use crate::storage::volumes::Origin;
use proto::{
    blocking,
    model::{Mount, MountKind, Task, anonymous_volumes::is_same_target},
};
use std::{io, sync::Arc};
use tracing::warn;
use worker_core::{own_task::is_own, templates};

/// A failure to update the volume at a mount target.
#[derive(Debug, thiserror::Error)]
#[error("cannot update the anonymous volume at `{target}`")]
pub(super) struct UpdateError {
    target: String,
    source: io::Error,
}

/// Updates all kept anonymous volumes of a prepared task.
pub(super) async fn update(node: &Arc<Node>, task: Option<&Task>) -> Result<(), UpdateError> {
    let has_any =
        |task: &&Task| task.spec.task.container.mounts.iter().any(|it| it.kept_anonymous().is_some());
    let Some(task) = task.filter(has_any).filter(|task| !is_own(task)) else { return Ok(()) };
    // The preparation has rejected invalid templates.
    let expanded = templates::fill(task, &node.description).ok().flatten();
    for mount in &expanded.as_ref().unwrap_or(&*task.spec).task.container.mounts {
        let Some(name) = mount.kept_anonymous() else { continue };
        let failed = |source| UpdateError { target: mount.target.clone(), source };
        if mount.is_adopted() {
            adopt(node, task, mount, name).await.map_err(failed)?;
        }
        let image = node.image_cache.get(&node.images, task.id).await;
        let image = image.ok_or_else(|| failed(io::Error::other("cannot read the task's image")))?;
        deliver(node, image, mount, name).await.map_err(failed)?;
    }
    Ok(())
}

/// Takes over the volume of the slot's last task that had its own, if that task is still on this node.
async fn adopt(node: &Arc<Node>, task: &Task, mount: &Mount, name: &str) -> io::Result<()> {
    let ledger = node.ledger.clone();
    let tasks = blocking(move || ledger.tasks()).await.map_err(io::Error::other)?;
    let Some(previous) = predecessor(&tasks, task, &mount.target) else { return Ok(()) };
    let Some(image) = node.image_cache.get(&node.images, previous.id).await else {
        warn!(task = %previous.id, volume = name, "cannot adopt the anonymous volume of a task without its image");
        return Ok(());
    };
    let mounts =
        with_declared(&previous.spec.task.container.mounts, &image.pinned.config).unwrap_or_default();
    let Some(index) = mounts.iter().position(|it| is_same_target(&it.target, &mount.target)) else {
        return Ok(());
    };
    if !previous.status.state.is_terminal() {
        return Err(io::Error::other(format!(
            "task {} still uses it: wait until that has stopped",
            previous.id
        )));
    }
    let (volumes, volume) = (node.volumes.clone(), name.to_owned());
    let from = volumes.data_path(previous.id, index, None);
    if blocking(move || volumes.adopt_task_volume(&volume, &from)).await? {
        // Records the old image's files, which would otherwise count as written by a container.
        deliver(node, image, mount, name).await?;
    }
    Ok(())
}

async fn deliver(node: &Arc<Node>, image: Arc<ContainerImage>, mount: &Mount, name: &str) -> io::Result<()> {
    if matches!(&mount.kind, MountKind::Volume { options, .. } if options.no_copy) {
        return Ok(());
    }
    let (volumes, name, target) = (node.volumes.clone(), name.to_owned(), mount.target.clone());
    blocking(move || {
        volumes.deliver_image(
            &name,
            &image.pinned.id,
            Origin { layers: &image.pinned.layers, target: &target },
        )
    })
    .await
}

/// Returns the task that ran last. A newer one may have been rejected, or have failed in a start-first update.
fn predecessor<'a>(tasks: &'a [Task], task: &Task, target: &str) -> Option<&'a Task> {
    let keeps = |mount: &Mount| mount.kept_anonymous().is_some() && is_same_target(&mount.target, target);
    tasks
        .iter()
        .filter(|it| (it.service, it.slot) == (task.service, task.slot))
        .filter(|it| !it.spec.task.container.mounts.iter().any(keeps))
        .max_by_key(|it| {
            (it.status.running_at.is_some(), !it.status.state.is_terminal(), it.status.at, it.created_at)
        })
}

//! Provisions a standalone container when it is created: pins its image, and creates its volumes and its writable layer.

use super::{
    limits,
    mounts::{self, ResolveError, Resolved, VolumeUse},
    node::Node,
    pinned_image::PinnedImage,
    prepare::{Preparation, PrepareError},
};
use futures::future::BoxFuture;
use proto::{
    blocking,
    model::{Mount, MountKind, Problems, Task, TaskId, standalone::ContainerOptions},
};
use std::{collections::BTreeSet, sync::Arc};
use tokio_util::sync::CancellationToken;
use worker_core::{
    oci_spec::{self, ImageConfig, standalone},
    plugin::is_plugin,
    templates,
};
use worker_images::HeldImage;
use worker_runtime::RootLayout;

/// Why a container cannot be provisioned.
#[derive(Debug, thiserror::Error)]
#[error(transparent)]
pub struct ProvisionError(Box<PrepareError>);

impl ProvisionError {
    /// Whether the image is neither on the node nor available from a registry.
    pub fn is_image_missing(&self) -> bool {
        matches!(*self.0, PrepareError::Pull { .. } | PrepareError::Reference { .. })
    }

    /// Whether the container's options are at fault.
    pub fn is_invalid(&self) -> bool {
        matches!(
            *self.0,
            PrepareError::Spec(_)
                | PrepareError::Limits(_)
                | PrepareError::Template(_)
                | PrepareError::NeedsUsersOfNode(_)
                | PrepareError::UnknownRuntime(_)
                | PrepareError::Mount(
                    ResolveError::NoSource { .. }
                        | ResolveError::NoSocket { .. }
                        | ResolveError::NoDockerSocket { .. }
                        | ResolveError::Declared(_)
                )
        )
    }
}

/// Provisions a container, and pulls its image if it is missing. Returns a warning for each option that has no effect.
/// After an error the caller removes what was created. Not cancel-safe.
pub(crate) fn provision<'a>(
    node: &'a Arc<Node>,
    task: &'a Task,
    options: &'a ContainerOptions,
) -> BoxFuture<'a, Result<Vec<String>, ProvisionError>> {
    // Boxed, because the types of a pull would otherwise nest beyond the compiler's recursion limit.
    Box::pin(async {
        provision_filled(node, task, options).await.map_err(|error| ProvisionError(Box::new(error)))
    })
}

async fn provision_filled(
    node: &Arc<Node>,
    task: &Task,
    options: &ContainerOptions,
) -> Result<Vec<String>, PrepareError> {
    let mut task = task.clone();
    if let Some(spec) = templates::fill(&task, &node.description)? {
        task.spec = Arc::new(spec);
    }
    if let Some(runtime) = &task.spec.task.container.confinement.runtime
        && !node.description.runtimes.contains(runtime)
    {
        return Err(PrepareError::UnknownRuntime(runtime.clone()));
    }
    let cancel = CancellationToken::new();
    let preparation = Preparation { node, task: &task, cancel: &cancel, progress: |_, _| {} };
    preparation.check_disk_pressure(is_plugin(&task))?;
    let users = preparation.users()?;
    let mut warnings = limits::check(node, &task, options).await?;
    let found = preparation.image().await?;
    preparation.hold(found).await?;
    let HeldImage { hold, config, .. } = preparation.held_image().await?.ok_or(PrepareError::ImageGone)?;
    let image = PinnedImage::new(hold, config);
    let container = &task.spec.task.container;
    warnings.extend(standalone::check(container, &image.config, options)?);
    let Resolved { mounts, staged } =
        preparation.mounts(&image, VolumeUse::Provision, &options.volume_driver).await?;
    let layout = RootLayout {
        lower_dirs: image.layers.iter().rev().cloned().collect(),
        mounts: oci_spec::task_mounts(&mounts),
        staged,
        users,
        is_read_only: container.read_only,
        is_complete_diff: true,
    };
    let (node, volumes, id) = (node.clone(), node.volumes.clone(), task.id);
    blocking(move || node.runtime.provision(id, &layout)).await?;
    // Last, because the cleanup after a crash finds a container by the runtime's directory.
    let requested = container.mounts.clone();
    blocking(move || volumes.hold(id, &requested)).await.map_err(ResolveError::from)?;
    Ok(warnings)
}

/// Returns all mounts of a standalone container: its own, then the volumes of its image. Anonymous volumes have their names.
pub(crate) fn mounts_of(
    id: TaskId,
    requested: &[Mount],
    image_volumes: &BTreeSet<String>,
    options: &ContainerOptions,
) -> Vec<Mount> {
    let image = ImageConfig { volumes: image_volumes.clone(), ..ImageConfig::default() };
    // A container with an invalid volume in its image is never created.
    let all = mounts::with_declared(requested, &image).unwrap_or_else(|_| requested.to_vec());
    mounts::name_anonymous(id, all, &options.volume_driver)
}

/// Returns the mounts that give a standalone container the data of a service's task. Blocking.
pub(crate) fn mounts_of_task(
    node: &Node,
    task: &Task,
    image_volumes: BTreeSet<String>,
) -> Result<Vec<Mount>, Problems> {
    // A task with an invalid template or image volume has no container.
    let expanded = templates::fill(task, &node.description).ok().flatten();
    let requested = &expanded.as_ref().unwrap_or(&*task.spec).task.container.mounts;
    let image = ImageConfig { volumes: image_volumes, ..ImageConfig::default() };
    let mut all = mounts::with_declared(requested, &image).unwrap_or_else(|_| requested.clone());
    for (index, mount) in all.iter_mut().enumerate() {
        let subject = format!("`{}` of {}", mount.target, task.name());
        let rejected =
            |cause: &str| Problems::one("--volumes-from", format!("cannot share {subject}: {cause}"));
        let path = match &mount.kind {
            MountKind::Volume { name: None, options } if options.is_elsewhere() => {
                return Err(rejected("it is an anonymous volume with a driver or device; give it a name"));
            }
            MountKind::Volume { name: None, .. } => node.volumes.data_path(task.id, index, None),
            MountKind::Bind { source, .. } => match node.volumes.moved_path(source) {
                // The host would resolve symlinks that a container controls.
                Some(moved) if moved.subpath.is_some() => {
                    return Err(rejected(
                        "it lies inside a moved host directory; mount that in a service instead",
                    ));
                }
                Some(_) => node.volumes.effective_path(source),
                None => continue,
            },
            _ => continue,
        };
        mount.kind =
            MountKind::Bind { source: path.to_string_lossy().into_owned(), options: Default::default() };
    }
    Ok(all)
}

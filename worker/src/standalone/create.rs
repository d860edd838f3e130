//! Creates a standalone container. It gets its image, volumes and writable layer, but no address or port.

use super::{Join, StandaloneContainers, StandaloneError, spawned};
use crate::{
    executor::{
        self,
        provision::{mounts_of, mounts_of_task, provision},
    },
    ledger::OwnTask,
};
use proto::{
    blocking,
    convert::standalone::{ContainerRequest, LinkRequest, References, VolumesFrom},
    model::{
        GenericResources, Mount, MountKind, Name, ServiceSpec, Task, TaskId, TaskNetwork, Timestamp,
        docker_data,
        standalone::{ContainerLink, ContainerOptions},
    },
};
use std::{collections::BTreeSet, mem::take, path::Path, sync::Arc};
use tokio::sync::MutexGuard;
use worker_core::{agent::LocalCommand, cdi::UnknownDevice, own_task};
use worker_runtime::Stdin;

/// A container to create.
#[derive(Debug, Clone)]
pub struct NewContainer {
    /// Its spec and options.
    pub request: ContainerRequest,
    /// Its networks. Without any it joins `bridge`.
    pub joins: Vec<Join>,
    /// Whether it is removed when it exits.
    pub remove_when_ended: bool,
    /// The stdin mode of its main process.
    pub stdin: Stdin,
}

impl StandaloneContainers {
    /// Creates a container, and returns warnings about options that have no effect. It completes even if the caller is dropped.
    pub async fn create(
        &self,
        id: TaskId,
        new: NewContainer,
        now: Timestamp,
    ) -> Result<Vec<String>, StandaloneError> {
        let this = self.clone();
        spawned(async move { this.create_container(id, new, now).await }).await
    }

    async fn create_container(
        &self,
        id: TaskId,
        new: NewContainer,
        now: Timestamp,
    ) -> Result<Vec<String>, StandaloneError> {
        let NewContainer { request, mut joins, remove_when_ended, stdin } = new;
        let ContainerRequest { mut spec, mut options, mut references, mut warnings } = request;
        own_task::check(&spec)?;
        self.check_name(&spec.name)?;
        move_links(&mut references.links, &mut joins);
        self.resolve_references(&references, &mut options).await?;
        self.copy_mounts(&references.volumes_from, &mut spec.task.container.mounts).await?;
        let endpoints = self.resolve_endpoints(&spec, &options, joins)?;
        let container = spec.task.container.clone();
        let is_empty =
            |path: &&str| std::fs::read_dir(path).map_or(true, |mut entries| entries.next().is_none());
        warnings.extend(
            blocking(move || {
                Vec::from_iter(docker_data::paths(&container).filter(is_empty).map(docker_data::warning))
            })
            .await,
        );
        let devices = self.devices(&spec).await?;
        let mut task = own_task::task((id, self.0.id), spec, Vec::new(), devices, now);
        let mut own = OwnTask { remove_when_ended, stdin, options, endpoints, ..OwnTask::default() };
        let (provision_warnings, _naming) = match self.provision_and_name(&mut task, &mut own).await {
            Ok(provisioned) => provisioned,
            Err(error) => {
                let node = self.0.node.clone();
                blocking(move || node.volumes.remove_anonymous(&task, &node.ledger)).await;
                executor::remove(&self.0.node, id).await;
                return Err(error);
            }
        };
        self.0.node.ledger.make_own(id, own);
        // If the agent ends now, the task may be stored all the same. Otherwise the next agent removes the leftovers.
        self.wish(LocalCommand::Hold(Box::new(task))).await?;
        warnings.extend(provision_warnings);
        Ok(warnings)
    }

    /// Provisions a container. Returns the warnings, and the guard that reserves its name until the agent has it.
    async fn provision_and_name(
        &self,
        task: &mut Task,
        own: &mut OwnTask,
    ) -> Result<(Vec<String>, MutexGuard<'_, ()>), StandaloneError> {
        let node = &self.0.node;
        let warnings = provision(node, task, &own.options).await?;
        if own.options.publish_all && task.spec.task.network == TaskNetwork::Node {
            let image = node.image_cache.get(&node.images, task.id).await;
            let exposed =
                image.iter().flat_map(|image| &image.pinned.exposed_ports).chain(&own.options.exposed_ports);
            own_task::publish_exposed(&mut Arc::make_mut(&mut task.spec).ports, exposed.map(String::as_str));
        }
        own.ports = Some(task.spec.ports.clone());
        // Not held during provisioning, which may pull an image.
        let naming = self.0.naming.lock().await;
        // The next agent may have looked for leftovers before they existed.
        if self.0.board.is_closed() {
            return Err(StandaloneError::Ended);
        }
        self.check_name(&task.spec.name)?;
        Ok((warnings, naming))
    }

    /// Fails if a container has this name, or the task store cannot take it.
    pub(super) fn check_name(&self, name: &Name) -> Result<(), StandaloneError> {
        let holder = self
            .0
            .board
            .with_own(|tasks| tasks.iter().find(|task| task.spec.name == *name).map(|task| task.id));
        holder.map_or(Ok(()), |id| Err(StandaloneError::NameTaken { name: name.to_string(), id }))
    }

    /// Stores the IDs of the containers that the request names, so that a rename does not affect them.
    async fn resolve_references(
        &self,
        references: &References,
        options: &mut ContainerOptions,
    ) -> Result<(), StandaloneError> {
        options.network_container = self.id_of(references.network.as_deref()).await?;
        options.pid_container = self.id_of(references.pid.as_deref()).await?;
        options.ipc_container = self.id_of(references.ipc.as_deref()).await?;
        for LinkRequest { container, alias } in &references.links {
            let container = self.find_any(container).await?.id;
            options.links.push(ContainerLink { container, alias: alias.clone() });
        }
        Ok(())
    }

    async fn id_of(&self, container: Option<&str>) -> Result<Option<TaskId>, StandaloneError> {
        let Some(container) = container else { return Ok(None) };
        Ok(Some(self.find_any(container).await?.id))
    }

    /// Adds the volumes and bind mounts of other containers. For one target, the container's own mount wins, and then that of
    /// the last source.
    async fn copy_mounts(
        &self,
        sources: &[VolumesFrom],
        mounts: &mut Vec<Mount>,
    ) -> Result<(), StandaloneError> {
        let node = &self.0.node;
        for source in sources.iter().rev() {
            let task = self.find_any(&source.container).await?;
            let image = node.image_cache.get(&node.images, task.id).await;
            let volumes: BTreeSet<String> =
                image.map(|image| image.pinned.config.volumes.clone()).unwrap_or_default();
            let copied = match own_task::is_own(&task) {
                true => mounts_of(
                    task.id,
                    &task.spec.task.container.mounts,
                    &volumes,
                    &self.record(task.id).await?.options,
                ),
                false => {
                    let node = node.clone();
                    blocking(move || mounts_of_task(&node, &task, volumes)).await?
                }
            };
            for mut mount in copied {
                match &mut mount.kind {
                    MountKind::Tmpfs { .. } => continue,
                    MountKind::Volume { options, .. } => options.no_copy = true,
                    MountKind::Bind { .. } => {}
                }
                mount.read_only |= source.read_only;
                if mounts.iter().all(|known| Path::new(&known.target) != Path::new(&mount.target)) {
                    mounts.push(mount);
                }
            }
        }
        Ok(())
    }

    /// Chooses the devices that the spec requests. They are not exclusive: service tasks may use them too.
    async fn devices(&self, spec: &ServiceSpec) -> Result<GenericResources, UnknownDevice> {
        let choices = spec.task.rules.devices.clone();
        if choices.is_empty() {
            return Ok(GenericResources::new());
        }
        let devices = self.0.node.devices.clone();
        blocking(move || devices.known().choose(&choices)).await
    }
}

/// Outside of `bridge`, a link is a DNS alias in the container's first network, as in Docker.
fn move_links(links: &mut Vec<LinkRequest>, joins: &mut [Join]) {
    if joins.iter().any(|join| matches!(join.network.as_str(), "bridge" | "default")) {
        return;
    }
    let Some(first) = joins.first_mut() else { return };
    for LinkRequest { container, alias } in take(links) {
        let link = format!("{container}:{alias}");
        if !first.options.links.contains(&link) {
            first.options.links.push(link);
        }
    }
}

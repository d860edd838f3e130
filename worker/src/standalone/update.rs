//! Renames standalone containers, and updates their limits and restart policies.

use super::{StandaloneContainers, StandaloneError, name_of};
use crate::{board::Observed, executor::limits, ledger::OwnTask};
use proto::{
    blocking,
    convert::standalone::updated,
    error_chain::Chain,
    model::{Name, Problems, ServiceSpec, Task, TaskId, TaskState, standalone::ContainerOptions},
    wire::UpdateContainerRequest,
};
use std::sync::Arc;
use tokio::sync::OwnedMutexGuard;
use tracing::warn;
use worker_core::{
    agent::LocalCommand,
    own_task::{is_active, is_own, run_number},
    plugin::is_plugin,
};

impl StandaloneContainers {
    /// Renames a container. Its DNS names follow.
    pub async fn rename(&self, task: &Task, name: Name) -> Result<(), StandaloneError> {
        let (_lock, task) = self.lock_for_change(task).await?;
        let old_name = format!("/{}", task.spec.name);
        if task.spec.name == name {
            return Err(Problems::one("NAME", format!("the container already has the name {name}")).into());
        }
        let spec = Arc::new(ServiceSpec { name, ..task.spec.as_ref().clone() });
        let naming = self.0.naming.lock().await;
        self.check_name(&spec.name)?;
        self.wish(LocalCommand::Change { task: task.id, spec: spec.clone() }).await?;
        drop(naming);
        self.follow_rename(task.id).await;
        self.0.node.events.emit_container(&Task { spec, ..task }, "rename", &[("oldName", old_name)]);
        Ok(())
    }

    /// Changes a container's limits, which apply at once, its restart policy and its links. Returns warnings.
    pub async fn update(
        &self,
        task: &Task,
        request: &UpdateContainerRequest,
    ) -> Result<Vec<String>, StandaloneError> {
        let (_lock, task) = self.lock_for_change(task).await?;
        let own = self.record(task.id).await?;
        let is_unknown = |alias: &&String| own.options.links.iter().all(|link| link.alias != **alias);
        if let Some(alias) = request.remove_links.iter().find(is_unknown) {
            return Err(StandaloneError::NoLink { name: name_of(&task), alias: alias.clone() });
        }
        let (spec, options) = updated(&task.spec, &own.options, own.remove_when_ended, request)?;
        let next = Task { spec: Arc::new(spec), ..task.clone() };
        let mut warnings = Vec::new();
        if next.spec != task.spec || options.cgroup != own.options.cgroup {
            warnings = self.apply_limits((&next, &options), (&task, &own.options)).await?;
            self.wish(LocalCommand::Change { task: task.id, spec: next.spec.clone() }).await?;
        }
        // As in Docker, a new policy does not start a stopped container.
        let is_stopped =
            !is_active(&task) && own.lifecycle.restart_delay(own.options.restart, &task).is_none();
        self.store_options(task.id, options, is_stopped.then(|| run_number(&task))).await?;
        self.0.node.events.emit_container(&next, "update", &[]);
        Ok(warnings)
    }

    /// Validates new limits, and applies them if the container runs. After a failure it has the old ones.
    async fn apply_limits(
        &self,
        new: (&Task, &ContainerOptions),
        old: (&Task, &ContainerOptions),
    ) -> Result<Vec<String>, StandaloneError> {
        let node = &self.0.node;
        let Some(running) = node.runs.running(new.0.id) else {
            return Ok(limits::check(node, new.0, new.1).await?);
        };
        let applied = limits::apply(node, new.0, new.1, &running).await;
        if applied.is_err()
            && let Err(error) = limits::apply(node, old.0, old.1, &running).await
        {
            warn!(container = %old.0.spec.name, error = %Chain(&error), "cannot restore container's limits");
        }
        Ok(applied?)
    }

    async fn store_options(
        &self,
        id: TaskId,
        options: ContainerOptions,
        canceled_run: Option<u64>,
    ) -> Result<(), StandaloneError> {
        let ledger = self.0.node.ledger.clone();
        let change = move |own: &mut OwnTask| {
            own.options = options;
            own.lifecycle.canceled_run = canceled_run.or(own.lifecycle.canceled_run);
        };
        blocking(move || ledger.update_own(id, change)).await?;
        // A pending restart may have been canceled.
        self.0.board.notify();
        Ok(())
    }

    /// Takes a container's lock once no start is in progress, which would miss the change. Returns its current task.
    async fn lock_for_change(&self, task: &Task) -> Result<(OwnedMutexGuard<()>, Task), StandaloneError> {
        if !is_own(task) {
            return Err(StandaloneError::OfService(name_of(task)));
        }
        if is_plugin(task) {
            return Err(StandaloneError::OfPlugin(name_of(task)));
        }
        loop {
            let lock = self.lock(task.id).await;
            let Observed { task, mut run, .. } = self.observe(task.id)?;
            if !is_active(&task) || task.status.state == TaskState::Running {
                return Ok((lock, task));
            }
            drop(lock);
            run.started().await;
        }
    }
}

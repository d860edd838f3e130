//! The commands that a policy runs in a task: `before`, `after` and that of a dump.

use super::{driver::Driver, of_backup};
use manager_core::{
    backups,
    images::replication::is_up,
    state::{State, records::backups::Part},
};
use proto::{
    model::{BackupMode, BackupPolicy, NodeId, TaskId},
    wire::volume_step::{Exec, Kind},
};
use std::time::Duration;
use tokio::time::timeout;
use tonic::{Code, Status};
use tracing::warn;

/// How long `after` waits for the replacement of a task that was stopped.
const RESTART_TIMEOUT: Duration = Duration::from_secs(300);

/// The `before` and `after` commands of one volume.
#[derive(Clone)]
pub(super) struct Hook {
    volume: String,
    node: NodeId,
    policy: BackupPolicy,
    /// Whether the task may be replaced before `after` runs.
    restarts: bool,
}

impl Hook {
    /// Returns whether `after` must wait until the snapshot is being stored, since it has no task before.
    pub(super) fn restarts(&self) -> bool {
        self.restarts
    }

    /// Returns whether `after` must wait until the snapshot is stored, since that reads the volume itself.
    pub(super) fn is_live(&self) -> bool {
        self.policy.mode == BackupMode::Live
    }
}

impl Driver<'_> {
    /// Returns the policy of a volume, or the default values without one.
    pub(super) fn policy(&self, volume: &str) -> BackupPolicy {
        backups::policy_of(&self.state(), volume, self.operation.source).cloned().unwrap_or_default()
    }

    /// Returns the hooks of the volumes. Equal commands in the same task run once.
    pub(super) fn hooks(&self) -> Vec<Hook> {
        let state = self.state();
        // While tasks are stopped, it is unknown which commands run in the same one.
        let is_same = |one: &Hook, other: &Hook| {
            let [task, other_task] = [one, other].map(|hook| self.task(&state, hook).ok().flatten());
            task.is_some()
                && (task, &one.policy.before, &one.policy.after)
                    == (other_task, &other.policy.before, &other.policy.after)
        };
        let (restarts, mut hooks) = (!self.operation.services.is_empty(), Vec::<Hook>::new());
        for volume in &self.operation.volumes {
            let Part { source: node, mode: Some(mode), .. } = self.operation.part_of(volume) else {
                continue;
            };
            let policy = backups::policy_of(&state, &volume.name, node).cloned().unwrap_or_default();
            let hook =
                Hook { volume: volume.name.clone(), node, policy: BackupPolicy { mode, ..policy }, restarts };
            match hooks.iter_mut().find(|other| is_same(other, &hook)) {
                _ if hook.policy.before.is_empty() && hook.policy.after.is_empty() => {}
                Some(other) if hook.is_live() => *other = hook,
                Some(_) => {}
                None => hooks.push(hook),
            }
        }
        hooks
    }

    fn task(&self, state: &State, hook: &Hook) -> Result<Option<TaskId>, Status> {
        backups::command_task(state, &hook.volume, hook.node, &hook.policy).map_err(of_backup)
    }

    /// Runs the `before` commands, up to the first that fails.
    pub(super) async fn run_before(&self) -> Result<(), Status> {
        for hook in self.hooks() {
            let Some(task) = self.task(&self.state(), &hook)? else { continue };
            self.pending().hooks.push(hook.clone());
            self.exec("before", &hook.volume, hook.node, exec(task, &hook.policy.before)).await?;
        }
        Ok(())
    }

    /// Runs the pending `after` commands in reverse order. A failure fails the operation, but the snapshot is still stored.
    pub(super) async fn run_after(&self) {
        self.run_after_of(|_| true).await;
    }

    /// Like [`Self::run_after`], for some of the hooks.
    pub(super) async fn run_after_of(&self, is_due: fn(&Hook) -> bool) {
        loop {
            let Some(index) = self.pending().hooks.iter().rposition(is_due) else { return };
            // It stays pending while it runs, so that it is repeated after a cancellation.
            let hook = self.pending().hooks[index].clone();
            if let Err(status) = self.after(&hook).await {
                warn!(volume = %hook.volume, "the backup's `after` command failed");
                self.pending().errors.push(status.message().to_owned());
                self.pending().has_missed_after = true;
            }
            self.pending().hooks.remove(index);
        }
    }

    /// Runs the `after` commands that a part of a failed snapshot may have missed. Fails only if the node is unreachable.
    pub(super) async fn run_missed_after(&self) -> Result<(), Status> {
        let operation = &self.operation;
        let is_done = self.leader.progress().get(&operation.id).is_some_and(|it| it.has_completed_hooks);
        if is_done || !backups::needs_after_hook(&self.state(), operation) {
            return Ok(());
        }
        for mut hook in self.hooks().into_iter().rev() {
            // The tasks of a node that was down are replaced in every mode.
            hook.restarts = true;
            match self.after(&hook).await {
                Ok(()) => {}
                Err(status) if status.code() == Code::Unavailable => return Err(status),
                Err(_) => warn!(volume = %hook.volume, "the backup's `after` command failed"),
            }
        }
        // The wait for a task also ends when its node goes down.
        self.leader.steps.peer(operation.source).map(drop)
    }

    async fn after(&self, hook: &Hook) -> Result<(), Status> {
        if hook.policy.after.is_empty() {
            return Ok(());
        }
        let is_decided =
            |state: &State| !is_up(state, hook.node) || matches!(self.task(state, hook), Ok(Some(_)));
        if hook.restarts && timeout(RESTART_TIMEOUT, self.leader.wait_for(&is_decided)).await.is_err() {
            return Err(Status::deadline_exceeded(format!(
                "cannot run the `after` command of volume {}: its task has not restarted; see `shoal status`",
                hook.volume
            )));
        }
        let Some(task) = self.task(&self.state(), hook)? else {
            self.pending().has_missed_after = true;
            return Ok(());
        };
        self.exec("after", &hook.volume, hook.node, exec(task, &hook.policy.after)).await
    }

    /// Writes a volume's dump on its node.
    pub(super) async fn dump(&self, volume: &str) -> Result<(), Status> {
        let policy = self.policy(volume);
        let task = backups::command_task(&self.state(), volume, self.operation.source, &policy);
        let task = task.map_err(of_backup)?.filter(|_| !policy.command.is_empty()).ok_or_else(|| {
            Status::aborted(format!("the policy of volume {volume} has no dump command any more: try again"))
        })?;
        self.exec(
            "dump",
            volume,
            self.operation.source,
            Exec { dump_volume: volume.to_owned(), ..exec(task, &policy.command) },
        )
        .await
    }

    async fn exec(&self, purpose: &str, volume: &str, node: NodeId, exec: Exec) -> Result<(), Status> {
        if exec.command.is_empty() {
            return Ok(());
        }
        let command = format!("the `{purpose}` command of volume {volume}");
        self.show(format!("running {command}"));
        let result = self.step(node, Kind::Exec(exec)).await;
        result
            .map(drop)
            .map_err(|status| Status::new(status.code(), format!("{command} failed: {}", status.message())))
    }
}

fn exec(task: TaskId, command: &[String]) -> Exec {
    Exec { task_id: task.to_string(), command: command.to_vec(), dump_volume: String::new() }
}

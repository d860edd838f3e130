//! Starts a standalone container: assigns its addresses and ports, and hands the next run to the agent.

use super::{StandaloneContainers, StandaloneError, missing, name_of, publishing};
use crate::{
    board::{Observed, Run},
    clock::Clock,
    ledger::OwnTask,
};
use proto::{
    blocking,
    error_chain::Chain,
    model::{DesiredState, PublishedPort, Task, TaskId, TaskState, TaskStatus},
    wire::{ContainerOutput, ContainerRefusal, ProgramStarted, container_output::Kind},
};
use std::sync::atomic::Ordering;
use tokio::sync::mpsc;
use tracing::warn;
use worker_core::{
    agent::LocalCommand,
    lifecycle::Trigger,
    own_task::{self, Joined, is_active},
    plugin::is_plugin,
};

/// Docker's exit code for a container that the engine could not run.
pub(super) const NOT_RUN: i32 = 125;

impl StandaloneContainers {
    /// Starts a container, unless it runs or is restarting. The receiver gets one message: `Started`, or why the start failed.
    pub async fn start(&self, task: &Task) -> Result<mpsc::Receiver<ContainerOutput>, StandaloneError> {
        let id = task.id;
        let run = self.begin_start(id).await?;
        let (outputs, receiver) = mpsc::channel(1);
        let board = self.0.board.clone();
        tokio::spawn(async move {
            let outcome = async move {
                let Some(mut run) = run else { return started(id, None) };
                match run.started().await {
                    Some(status) if status.running_at.is_some() => started(id, status.pid),
                    Some(status) => refused(&status),
                    None => refusal(missing(id).to_string(), NOT_RUN),
                }
            };
            let kind = tokio::select! {
                biased;
                kind = outcome => kind,
                () = outputs.closed() => return,
                () = board.closed() => {
                    refusal(StandaloneError::Ended.to_string(), NOT_RUN)
                }
            };
            // Sending fails only if the client is gone.
            drop(outputs.send(ContainerOutput { kind: Some(kind) }).await);
        });
        Ok(receiver)
    }

    /// Begins a user's start, and returns the run to wait for; `None` if the restart policy is about to start the container.
    pub(super) async fn begin_start(&self, id: TaskId) -> Result<Option<Run>, StandaloneError> {
        let _lock = self.lock(id).await;
        let Observed { task, run, .. } = self.observe(id)?;
        if self.0.node.runs.is_paused(id) {
            return Err(StandaloneError::Paused(name_of(&task)));
        }
        if !is_active(&task) {
            let own = self.record(id).await?;
            if own.lifecycle.restart_delay(own.options.restart, &task).is_some() {
                return Ok(None);
            }
            self.launch(&task, &own, Trigger::User).await?;
        }
        Ok(Some(run))
    }

    /// Begins the next run of a container that is not active. The caller holds its lock.
    ///
    /// A failure to get an address or a port is recorded as a failed run, like any other failed start.
    pub(super) async fn launch(
        &self,
        task: &Task,
        own: &OwnTask,
        trigger: Trigger,
    ) -> Result<(), StandaloneError> {
        if task.desired == DesiredState::Remove {
            return Err(StandaloneError::Removing(name_of(task)));
        }
        if self.0.is_shutting_down.load(Ordering::SeqCst) && !is_plugin(task) {
            return Err(StandaloneError::Ended);
        }
        match self.assign_and_run(task, own, trigger).await {
            Err(error @ (StandaloneError::Place(_) | StandaloneError::Publishing(_))) => {
                let error = Chain(&error).to_string();
                warn!(container = %task.spec.name, error, "cannot start container");
                let mut failed = self.next_run(task, own.requested_ports(task).to_vec(), Vec::new());
                (failed.status.state, failed.status.error) = (TaskState::Rejected, Some(error.into()));
                self.run(task, failed, trigger).await
            }
            launched => launched,
        }
    }

    async fn assign_and_run(
        &self,
        task: &Task,
        own: &OwnTask,
        trigger: Trigger,
    ) -> Result<(), StandaloneError> {
        // The addresses and the ports are reserved until the agent has the task that holds them.
        let leases = self.acquire_addresses(task).await?;
        let requested = own.requested_ports(task).to_vec();
        let _publishing = if requested.is_empty() { None } else { Some(self.0.publishing.lock().await) };
        let ports = publishing::publish(&self.0.node, requested, &own.options.host_port_ranges).await?;
        self.0.node.beginnings.reads(task.id, own.stdin);
        self.run(task, self.next_run(task, ports, leases.joined.clone()), trigger).await
    }

    fn next_run(&self, task: &Task, ports: Vec<PublishedPort>, joined: Vec<Joined>) -> Task {
        own_task::next_run(task, self.0.id, ports, joined, Clock::start().now().wall)
    }

    async fn run(&self, previous: &Task, next: Task, trigger: Trigger) -> Result<(), StandaloneError> {
        let (ledger, previous) = (self.0.node.ledger.clone(), previous.clone());
        // It becomes durable with the task, before the process starts.
        blocking(move || ledger.note_own(previous.id, |own| own.lifecycle.begin_run(&previous, trigger)))
            .await?;
        self.wish(LocalCommand::Run(Box::new(next))).await
    }
}

fn started(id: TaskId, pid: Option<u32>) -> Kind {
    Kind::Started(ProgramStarted { task_id: id.to_string(), pid: pid.unwrap_or_default() })
}

fn refused(status: &TaskStatus) -> Kind {
    refusal(status.reason(), status.exit.map_or(NOT_RUN, |exit| exit.code))
}

fn refusal(reason: String, code: i32) -> Kind {
    Kind::Refused(ContainerRefusal { reason, code, read_only: false })
}

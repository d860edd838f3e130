//! A container that is started for somebody who wants to know whether it runs.

use super::{StandaloneContainers, StandaloneError, runs};
use crate::blocking::blocking;
use proto::{
    error_chain::Chain,
    model::{Task, TaskState, TaskStatus},
    wire::{ContainerOutput, ContainerRefusal, ProgramStarted, container_output::Kind},
};
use tokio::sync::mpsc;
use worker_core::agent::LocalCommand;

/// What docker exits with if a container could not even be tried.
const NOT_RUN: i32 = 125;

impl StandaloneContainers {
    /// Starts a container. What comes back is that it runs, or why it could not be started.
    pub async fn start(&self, task: &Task) -> Result<mpsc::Receiver<ContainerOutput>, StandaloneError> {
        let (state, has_run) = (task.status.state, task.status.running_at.is_some());
        if has_run || runs(state) {
            return Err(StandaloneError::Started { name: task.spec.name.to_string(), state });
        }
        // From before the start on: one that is to be removed might be gone before anybody has looked.
        let reader = self.0.board.reader(task.id);
        let (node, id) = (self.0.node.clone(), task.id);
        let own = blocking(move || node.ledger.own()).await?;
        if own.get(&id).is_some_and(|own| own.remove_when_ended) {
            self.passing().insert(id);
        }
        self.wish(LocalCommand::Start(task.id)).await?;
        let (outputs, to_send) = mpsc::channel(1);
        let (own, task) = (self.clone(), task.clone());
        tokio::spawn(async move {
            tokio::select! {
                () = own.tell(&task, &outputs) => {}
                // Nothing may ever come that would show it.
                () = outputs.closed() => {}
            }
            drop(reader);
        });
        Ok(to_send)
    }

    async fn tell(&self, task: &Task, outputs: &mpsc::Sender<ContainerOutput>) {
        let has_begun = |state: Option<TaskState>| state.is_none_or(|state| state >= TaskState::Running);
        self.0.board.until(task.id, has_begun).await;
        let status = match self.status(task.id).await {
            Ok(status) if status.running_at.is_some() => status,
            Ok(status) => return say(outputs, Kind::Refused(not_started(status))).await,
            Err(error) => return say(outputs, Kind::Refused(refusal(&error))).await,
        };
        let (task_id, pid) = (task.id.to_string(), status.pid.unwrap_or_default());
        say(outputs, Kind::Started(ProgramStarted { task_id, pid })).await;
    }
}

async fn say(outputs: &mpsc::Sender<ContainerOutput>, kind: Kind) {
    // Fails only if nobody listens any more, which ends the conversation.
    let _ = outputs.send(ContainerOutput { kind: Some(kind) }).await;
}

fn not_started(status: TaskStatus) -> ContainerRefusal {
    let code = status.exit.map_or(NOT_RUN, |exit| exit.code);
    ContainerRefusal { reason: status.reason(), code }
}

fn refusal(error: &StandaloneError) -> ContainerRefusal {
    ContainerRefusal { reason: Chain(error).to_string(), code: NOT_RUN }
}

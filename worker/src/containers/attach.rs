//! People who are joined with a container's main process.

use super::{
    Containers, NOT_RUN,
    program::{carry, feed, size},
    refusal, say,
};
use crate::{
    blocking::blocking,
    ledger::{LedgerError, OwnTask},
};
use futures::{FutureExt, Stream};
use proto::{
    error_chain::Chain,
    model::{Task, TaskId, TaskState, TaskStatus},
    wire::{
        self, AttachRequest, ContainerAttached, ContainerInput, ContainerOutput, ContainerRefusal,
        ProgramEnded, ProgramStarted, container_output::Kind,
    },
};
use std::future::{pending, ready};
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;
use worker_core::oci_spec::exec::TerminalSize;
use worker_runtime::{AttachHandle, Heard, OutputPipes, Stdin, attach::output_pipes};

impl Containers {
    /// Joins somebody with a container's main process until it has ended or they go away.
    ///
    /// One of the node's own waits for who reads slowly, as docker's do. Those of services don't: who is too slow is let go.
    pub(super) async fn attach(
        &self,
        id: TaskId,
        wanted: AttachRequest,
        inputs: impl Stream<Item = ContainerInput> + Send + Unpin,
        outputs: &mpsc::Sender<ContainerOutput>,
    ) -> Result<(), ContainerRefusal> {
        // One that is removed once it has ended stays until that was told.
        let _reader = self.0.board.reader(id);
        let (task, own) = self.known(id).await?;
        let container = &task.spec.task.container;
        let joined = Joined {
            containers: self,
            id,
            is_own: own.is_some(),
            has_terminal: container.tty,
            // Services whose programs have a terminal can be typed to as well.
            stdin: wanted.stdin
                && own.map_or(container.tty || container.stdin_open, |own| own.stdin != Stdin::None),
            terminal: wanted.terminal.map(size),
        };
        tokio::select! {
            told = joined.tell(inputs, outputs) => told,
            // Nothing may ever come that would show it.
            () = outputs.closed() => Ok(()),
        }
    }

    /// Makes the terminal of a container's main process as large as this, if it has one.
    pub(super) async fn resize(
        &self,
        id: TaskId,
        wanted: wire::TerminalSize,
    ) -> Result<(), ContainerRefusal> {
        let AttachHandle { remote, .. } =
            self.talk(id, None, false, false).await?.ok_or_else(|| ended(id))?;
        remote.resize(size(wanted)).map_err(|error| refusal(format!("cannot resize the terminal: {error}")))
    }

    async fn known(&self, id: TaskId) -> Result<(Task, Option<OwnTask>), ContainerRefusal> {
        let ledger = self.0.node.ledger.clone();
        let look = move || Ok::<_, LedgerError>((ledger.task(id)?, ledger.own()?.remove(&id)));
        let (task, own) = blocking(look).await.map_err(|error| refusal(Chain(&error).to_string()))?;
        let gone = || refusal(format!("container {id} is no longer on this node"));
        Ok((task.ok_or_else(gone)?, own))
    }

    /// The way to a main process that runs; `None` if it has ended.
    async fn talk(
        &self,
        id: TaskId,
        pipes: Option<OutputPipes>,
        stdin: bool,
        is_awaited: bool,
    ) -> Result<Option<AttachHandle>, ContainerRefusal> {
        let node = self.0.node.clone();
        let attach = move || match node.runtime.running(id) {
            Ok(Some(running)) => match running.attach(pipes, stdin, is_awaited) {
                Ok(talk) => Ok(Some(talk)),
                // It may have ended just now.
                Err(_) if !matches!(node.runtime.running(id), Ok(Some(_))) => Ok(None),
                Err(error) => Err(refusal(Chain(&error).to_string())),
            },
            Ok(None) => Ok(None),
            Err(error) => Err(refusal(Chain(&error).to_string())),
        };
        blocking(attach).await
    }
}

/// Somebody who is, or is about to be, joined with a main process.
struct Joined<'a> {
    containers: &'a Containers,
    id: TaskId,
    is_own: bool,
    has_terminal: bool,
    /// Whether they say something that it reads.
    stdin: bool,
    terminal: Option<TerminalSize>,
}

impl Joined<'_> {
    async fn tell(
        &self,
        inputs: impl Stream<Item = ContainerInput> + Send + Unpin,
        outputs: &mpsc::Sender<ContainerOutput>,
    ) -> Result<(), ContainerRefusal> {
        let pipes = output_pipes().map_err(|error| refusal(format!("cannot create pipes: {error}")))?;
        let (Heard { stdout, stderr }, pipes) = pipes;
        let board = &self.containers.0.board;
        let state = board.state(self.id).ok_or_else(|| ended(self.id))?;
        let talk = if self.is_own && state < TaskState::Running {
            let place = self.containers.0.node.beginnings.wait(self.id, pipes, self.terminal);
            self.say_attached(outputs, self.stdin).await;
            board.until(self.id, |state| state.is_none_or(|state| state >= TaskState::Running)).await;
            if let Some(reason) = self.never_ran().await? {
                return Err(reason);
            }
            // It is heard already. A program that soon ends has ended before its shim would answer.
            self.talk(place.missed()).boxed()
        } else {
            let Some(talk) = self.talk(Some(pipes)).await? else {
                let ended = || refusal(format!("container {} is not running: its task is {state}", self.id));
                return Err(self.never_ran().await?.unwrap_or_else(ended));
            };
            self.say_attached(outputs, talk.stdin.is_some()).await;
            self.redraw(&talk);
            ready(Ok(Some(talk))).boxed()
        };
        let pid = self.status().await?.pid.unwrap_or_default();
        say(outputs, Kind::Started(ProgramStarted { task_id: self.id.to_string(), pid })).await;
        let never = CancellationToken::new();
        let heard = async {
            tokio::join!(
                carry(stdout, Kind::Stdout, outputs, &never),
                carry(stderr, Kind::Stderr, outputs, &never)
            )
        };
        let fed = async {
            match talk.await {
                Ok(Some(AttachHandle { stdin, remote })) => match feed(inputs, stdin, remote).await {},
                Ok(None) => pending().await,
                Err(reason) => reason,
            }
        };
        tokio::select! {
            ((), ()) = heard => {}
            reason = fed => return Err(reason),
        }
        let last = self.end().await?;
        say(outputs, last).await;
        Ok(())
    }

    async fn talk(&self, pipes: Option<OutputPipes>) -> Result<Option<AttachHandle>, ContainerRefusal> {
        self.containers.talk(self.id, pipes, self.stdin, self.is_own).await
    }

    async fn say_attached(&self, outputs: &mpsc::Sender<ContainerOutput>, stdin: bool) {
        say(outputs, Kind::Attached(ContainerAttached { terminal: self.has_terminal, stdin })).await;
    }

    /// Has a program that runs show itself again, which it does when the size of its terminal changes.
    fn redraw(&self, AttachHandle { remote, .. }: &AttachHandle) {
        let Some(size) = self.terminal else { return };
        for rows in [size.rows.saturating_add(1), size.rows] {
            // At worst it is drawn for another size, until the next change.
            let _ = remote.resize(TerminalSize { rows, ..size });
        }
    }

    /// How it ended, once that is written down.
    async fn end(&self) -> Result<Kind, ContainerRefusal> {
        if !self.is_own && self.containers.talk(self.id, None, false, false).await?.is_some() {
            return Err(refusal(format!(
                "container {} is still running, but writes faster than this client reads: attach again, or see its logs",
                self.id
            )));
        }
        self.containers.0.board.until(self.id, |state| state.is_none_or(TaskState::is_terminal)).await;
        let status = self.status().await?;
        match status.exit {
            Some(exit) => Ok(Kind::Ended(ProgramEnded { code: exit.code })),
            None => Err(refusal(status.reason())),
        }
    }

    /// Why the container could not be started, if that is so.
    async fn never_ran(&self) -> Result<Option<ContainerRefusal>, ContainerRefusal> {
        let status = self.status().await?;
        let code = status.exit.map_or(NOT_RUN, |exit| exit.code);
        Ok(status.running_at.is_none().then(|| ContainerRefusal { reason: status.reason(), code }))
    }

    async fn status(&self) -> Result<TaskStatus, ContainerRefusal> {
        Ok(self.containers.known(self.id).await?.0.status)
    }
}

fn ended(id: TaskId) -> ContainerRefusal {
    refusal(format!("container {id} is not running"))
}

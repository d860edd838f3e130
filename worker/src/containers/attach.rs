//! Attaches clients to a container's main process.

use super::{
    Containers, NOT_RUN,
    program::{carry, feed, size},
    refusal, say,
};
use crate::{
    board::{Observed, Run},
    ledger::{LedgerError, OwnTask},
};
use futures::{FutureExt, Stream, future::OptionFuture};
use proto::{
    blocking,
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
use worker_core::{lifecycle::FinishedRun, oci_spec::exec::TerminalSize};
use worker_runtime::{AttachHandle, Heard, OutputPipes, Stdin, attach::output_pipes};

impl Containers {
    /// Attaches a client to a container's main process until it exits or the client disconnects.
    ///
    /// For a standalone container that is not running, it waits for the next start. Such a container also waits for a slow
    /// client, as in Docker. A service's task does not: the client is disconnected instead.
    /// A one-off task starts when its client attaches, and waits for that client.
    pub(super) async fn attach(
        &self,
        id: TaskId,
        wanted: AttachRequest,
        inputs: impl Stream<Item = ContainerInput> + Send + Unpin,
        outputs: &mpsc::Sender<ContainerOutput>,
    ) -> Result<(), ContainerRefusal> {
        // A `--rm` container stays until the client has its output and its exit code.
        let _reader = self.0.board.reader(id);
        let (task, own) = self.known(id).await?;
        let observed = self.0.board.observe(id);
        let has_exited = observed.as_ref().is_some_and(|observed| observed.task.status.state.is_terminal());
        if has_exited && own.as_ref().is_some_and(|own| own.remove_when_ended) {
            return Err(ended(id));
        }
        self.0.node.events.emit_container(&task, "attach", &[]);
        let container = &task.spec.task.container;
        let joined = Joined {
            containers: self,
            id,
            is_own: own.is_some(),
            is_one_off: task.spec.is_one_off(),
            has_terminal: container.tty,
            // Services whose programs have a terminal can be typed to as well.
            stdin: wanted.stdin
                && own.map_or(container.tty || container.stdin_open, |own| own.stdin != Stdin::None),
            terminal: wanted.terminal.map(size),
        };
        tokio::select! {
            biased;
            told = joined.tell(observed, inputs, outputs) => told,
            // A container without output would never reveal that the client is gone.
            () = outputs.closed() => Ok(()),
            () = self.0.board.closed() => Err(refusal(format!(
                "detached from container {id}, because this node's daemon is stopping, or is joining or leaving \
                 a cluster: attach again shortly"
            ))),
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
        let size = size(wanted);
        remote.resize(size).map_err(|error| refusal(format!("cannot resize the terminal: {error}")))?;
        if let Some(task) = self.0.board.own_task(id) {
            let extra = [("height", size.rows.to_string()), ("width", size.columns.to_string())];
            self.0.node.events.emit_container(&task, "resize", &extra);
        }
        Ok(())
    }

    async fn known(&self, id: TaskId) -> Result<(Task, Option<OwnTask>), ContainerRefusal> {
        let ledger = self.0.node.ledger.clone();
        let look = move || Ok::<_, LedgerError>((ledger.task(id)?, ledger.own_task(id)?));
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
    is_one_off: bool,
    has_terminal: bool,
    /// Whether they say something that it reads.
    stdin: bool,
    terminal: Option<TerminalSize>,
}

impl Joined<'_> {
    /// `observed` is `None` for a service's task.
    async fn tell(
        &self,
        observed: Option<Observed>,
        inputs: impl Stream<Item = ContainerInput> + Send + Unpin,
        outputs: &mpsc::Sender<ContainerOutput>,
    ) -> Result<(), ContainerRefusal> {
        let pipes = output_pipes().map_err(|error| refusal(format!("cannot create pipes: {error}")))?;
        let (Heard { stdout, stderr }, pipes) = pipes;
        let state = self.containers.0.board.state(self.id).ok_or_else(|| ended(self.id))?;
        let is_pending =
            observed.as_ref().is_some_and(|observed| observed.task.status.state != TaskState::Running);
        let mut run = observed.map(|observed| observed.run);
        let mut client = None;
        let (talk, pid) = if let Some(run) = run.as_mut().filter(|_| is_pending) {
            let place = self.containers.0.node.beginnings.wait(self.id, pipes, self.terminal);
            self.say_attached(outputs, self.stdin).await;
            let status = run.started().await.ok_or_else(|| ended(self.id))?;
            if let Some(reason) = never_ran(&status) {
                return Err(reason);
            }
            // The output is connected already. A short-lived program exits before its shim would respond.
            (self.talk(place.missed()).boxed(), status.pid)
        } else if self.is_one_off && state < TaskState::Running {
            let (node, board) = (&self.containers.0.node, &self.containers.0.board);
            let place = node.beginnings.wait(self.id, pipes, self.terminal);
            client = Some(node.one_off_clients.attach(self.id));
            self.say_attached(outputs, self.stdin).await;
            board.until(self.id, |state| state.is_none_or(|state| state >= TaskState::Running)).await;
            let status = self.status().await?;
            if let Some(reason) = never_ran(&status).filter(|_| status.state.is_terminal()) {
                return Err(reason);
            }
            (self.talk(place.missed()).boxed(), status.pid)
        } else {
            let Some(talk) = self.talk(Some(pipes)).await? else {
                let ended = || refusal(format!("container {} is not running: its task is {state}", self.id));
                return Err(never_ran(&self.status().await?).unwrap_or_else(ended));
            };
            self.say_attached(outputs, talk.stdin.is_some()).await;
            self.redraw(&talk);
            let pid = self.status().await?.pid;
            (ready(Ok(Some(talk))).boxed(), pid)
        };
        let pid = pid.unwrap_or_default();
        say(outputs, Kind::Started(ProgramStarted { task_id: self.id.to_string(), pid })).await;
        let never = CancellationToken::new();
        let heard = async {
            tokio::join!(
                carry(stdout, Kind::Stdout, outputs, &never),
                carry(stderr, Kind::Stderr, outputs, &never),
                // A one-off task can be removed before a slow client has read the last output.
                OptionFuture::from(client.is_some().then(|| self.task_exit()))
            )
        };
        let fed = async {
            match talk.await {
                Ok(Some(AttachHandle { stdin, remote })) => match feed(inputs, stdin, remote).await {},
                Ok(None) => pending().await,
                Err(reason) => reason,
            }
        };
        let exit = tokio::select! {
            ((), (), exit) = heard => exit,
            reason = fed => return Err(reason),
        };
        let last = match exit {
            Some(exit) => exit?,
            None => self.end(run).await?,
        };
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

    /// Waits until the exit is recorded, and returns it.
    async fn end(&self, run: Option<Run>) -> Result<Kind, ContainerRefusal> {
        if let Some(mut run) = run {
            let finished = run.ended().await.and_then(|status| FinishedRun::of(&status));
            return Ok(Kind::Ended(ProgramEnded { code: finished.ok_or_else(|| ended(self.id))?.exit.code }));
        }
        if self.containers.talk(self.id, None, false, false).await?.is_some() {
            return Err(refusal(format!(
                "container {} is still running, but writes faster than this client reads: attach again, or see its logs",
                self.id
            )));
        }
        self.task_exit().await
    }

    /// Waits until a service's task has ended, and returns its exit code.
    async fn task_exit(&self) -> Result<Kind, ContainerRefusal> {
        self.containers.0.board.until(self.id, |state| state.is_none_or(TaskState::is_terminal)).await;
        let status = self.status().await?;
        match status.exit {
            Some(exit) => Ok(Kind::Ended(ProgramEnded { code: exit.code })),
            None => Err(refusal(status.reason())),
        }
    }

    async fn status(&self) -> Result<TaskStatus, ContainerRefusal> {
        Ok(self.containers.known(self.id).await?.0.status)
    }
}

/// Returns why the container could not be started, if that is the case.
fn never_ran(status: &TaskStatus) -> Option<ContainerRefusal> {
    let code = status.exit.map_or(NOT_RUN, |exit| exit.code);
    status.running_at.is_none().then(|| ContainerRefusal { reason: status.reason(), code, read_only: false })
}

fn ended(id: TaskId) -> ContainerRefusal {
    refusal(format!("container {id} is not running"))
}

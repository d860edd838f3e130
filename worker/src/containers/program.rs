//! Exec processes: their start, their streams and their events.

use super::{Containers, NOT_RUN, refusal, say};
use crate::OwnEvents;
use futures::{Stream, StreamExt};
use proto::{
    error_chain::Chain,
    model::{Task, TaskId},
    wire::{
        self, ContainerInput, ContainerOutput, ContainerRefusal, ProgramEnded, ProgramStarted,
        container_input, container_output::Kind,
    },
};
use std::{convert::Infallible, future::pending, time::Duration};
use tokio::{
    io::AsyncWriteExt,
    net::unix::pipe::Sender,
    sync::mpsc,
    time::{Instant, sleep_until},
};
use tokio_util::sync::CancellationToken;
use tracing::warn;
use worker_core::oci_spec::exec::{ExecSpec, TerminalSize};
use worker_runtime::{ExecError, Output, Program, exec::Remote};

/// How much is read from a program at once: what a pipe holds.
const CHUNK: usize = 64 << 10;
/// How long after a program's end more is waited for: what it left running in the container may still write.
const AFTERWARDS: Duration = Duration::from_secs(2);

/// An exec process that has started.
pub(super) struct Execution {
    program: Program,
    events: ExecEvents,
}

/// Emits the events of one exec process.
struct ExecEvents {
    log: OwnEvents,
    /// `None` for a service's task, which has no container events.
    container: Option<Task>,
    id: String,
    command: String,
}

impl ExecEvents {
    fn started(&self) {
        for action in ["exec_create", "exec_start"] {
            self.emit(&format!("{action}: {}", self.command), None);
        }
    }

    fn exited(&self, code: i32) {
        self.emit("exec_die", Some(code));
    }

    fn emit(&self, action: &str, code: Option<i32>) {
        let Some(container) = &self.container else { return };
        let mut attributes = vec![("execID", self.id.clone())];
        attributes.extend(code.map(|code| ("exitCode", code.to_string())));
        self.log.emit_container(container, action, &attributes);
    }
}

impl Containers {
    /// Starts an exec process in a running container.
    pub(super) async fn start(
        &self,
        task: TaskId,
        wanted: wire::ExecRequest,
    ) -> Result<Execution, ContainerRefusal> {
        let Some(state) = self.0.board.state(task) else {
            return Err(refusal(format!("container {task} is no longer on this node")));
        };
        let events = ExecEvents {
            log: self.0.node.events.clone(),
            container: self.0.board.own_task(task),
            id: if wanted.id.is_empty() { random_id()? } else { wanted.id },
            command: wanted.args.join(" "),
        };
        let spec = ExecSpec {
            args: wanted.args,
            env: wanted.env,
            user: Some(wanted.user).filter(|user| !user.is_empty()),
            workdir: Some(wanted.workdir).filter(|workdir| !workdir.is_empty()),
            terminal: wanted.terminal.map(size),
            capabilities: wanted.privileged.then(|| self.0.node.capabilities.clone()),
        };
        match self.0.node.runtime.exec(task, spec, false).await {
            Ok(program) => {
                events.started();
                Ok(Execution { program, events })
            }
            Err(ExecError::NotStarted { reason, code }) => {
                events.started();
                events.exited(code);
                Err(ContainerRefusal { reason, code, read_only: false })
            }
            Err(ExecError::Paused) => Err(refusal(format!("container {task} is paused: unpause it first"))),
            Err(ExecError::Ended | ExecError::Container(_)) => {
                Err(refusal(format!("container {task} is not running: its task is {state}")))
            }
            Err(error) => Err(refusal(Chain(&error).to_string())),
        }
    }
}

/// Returns 64 hex digits, like Docker's exec IDs.
fn random_id() -> Result<String, ContainerRefusal> {
    let mut halves = [[0; 16]; 2];
    for half in &mut halves {
        getrandom::fill(half).map_err(|error| refusal(format!("cannot generate an exec ID: {error}")))?;
    }
    let [high, low] = halves.map(u128::from_ne_bytes);
    Ok(format!("{high:032x}{low:032x}"))
}

pub(super) fn size(size: wire::TerminalSize) -> TerminalSize {
    let number = |number| u16::try_from(number).unwrap_or(u16::MAX);
    TerminalSize { columns: number(size.columns), rows: number(size.rows) }
}

/// Carries what goes in and comes out until the program has ended. When nobody listens any more it goes on all the same, and
/// what it writes is dropped.
pub(super) async fn converse(
    task: TaskId,
    Execution { program, events }: Execution,
    inputs: impl Stream<Item = ContainerInput> + Send + Unpin,
    outputs: &mpsc::Sender<ContainerOutput>,
) {
    let Program { pid, stdin, stdout, stderr, remote, mut end } = program;
    say(outputs, Kind::Started(ProgramStarted { task_id: task.to_string(), pid })).await;
    let ended = CancellationToken::new();
    let stderr = async {
        if let Some(stderr) = stderr {
            carry(stderr, Kind::Stderr, outputs, &ended).await;
        }
    };
    let code = async {
        let code = end.code().await;
        events.exited(*code.as_ref().unwrap_or(&NOT_RUN));
        ended.cancel();
        code
    };
    let outcome = async { tokio::join!(code, carry(stdout, Kind::Stdout, outputs, &ended), stderr) };
    let (code, ..) = tokio::select! {
        outcome = outcome => outcome,
        never = feed(inputs, Some(stdin), remote) => match never {},
    };
    let last = match code {
        Ok(code) => Kind::Ended(ProgramEnded { code }),
        Err(error) => {
            warn!(%task, pid, %error, "cannot read the exit status of an exec process");
            Kind::Refused(refusal(format!("cannot read the exit status of the exec process: {error}")))
        }
    };
    say(outputs, last).await;
}

/// Hands on what is said to the program, as fast as it reads.
pub(super) async fn feed(
    mut inputs: impl Stream<Item = ContainerInput> + Send + Unpin,
    mut stdin: Option<Sender>,
    mut remote: Remote,
) -> Infallible {
    while let Some(input) = inputs.next().await {
        match input.kind {
            Some(container_input::Kind::Stdin(bytes)) => {
                if let Some(open) = &mut stdin
                    && open.write_all(&bytes).await.is_err()
                {
                    // It has closed its end, and may go on without.
                    stdin = None;
                }
            }
            Some(container_input::Kind::StdinEnd(_)) => stdin = None,
            Some(container_input::Kind::Resize(wanted)) => {
                if let Err(error) = remote.resize(size(wanted)) {
                    warn!(%error, "cannot resize exec terminal");
                }
            }
            Some(container_input::Kind::Signal(name)) => match name.parse() {
                Ok(signal) => remote.signal(signal).await,
                Err(error) => warn!(%error, "cannot signal exec process"),
            },
            Some(container_input::Kind::Request(_)) | None => {}
        }
    }
    drop(stdin);
    pending().await
}

/// Hands on what the program writes, as fast as it is taken, until nothing can write any more or the program has ended for
/// some time.
pub(super) async fn carry(
    mut output: Output,
    kind: impl Fn(Vec<u8>) -> Kind,
    outputs: &mpsc::Sender<ContainerOutput>,
    ended: &CancellationToken,
) {
    let mut chunk = vec![0; CHUNK];
    let mut until: Option<Instant> = None;
    loop {
        let over = async {
            ended.cancelled().await;
            sleep_until(*until.get_or_insert_with(|| Instant::now() + AFTERWARDS)).await;
        };
        let read = tokio::select! {
            biased;
            read = output.read(&mut chunk) => read,
            () = over => return,
        };
        match read {
            Ok(0) | Err(_) => return,
            // Without anybody who listens the program must not be held up.
            Ok(length) => {
                say(outputs, kind(chunk[..length].to_vec())).await;
            }
        }
    }
}

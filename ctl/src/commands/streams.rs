//! This program's standard streams and terminal, joined with those of a program in a container.

use super::{
    Session,
    container_stream::{ContainerStream, say},
    exec::ExecFailed,
    signal_proxy::SignalProxy,
};
use crate::{
    error::CliError,
    terminal::{self, RawInput},
};
use docker_core::detach_keys::{DetachKeys, Typed};
use proto::wire::{
    ContainerInput, ContainerOutput, StdinEnd, TerminalSize, container_input, container_output,
};
use std::{
    future::pending,
    io::{self, Read},
    pin::pin,
};
use tokio::{
    sync::{mpsc, oneshot},
    task::spawn_blocking,
};

/// How much of standard input is sent at once.
const CHUNK: usize = 64 << 10;

/// How a program in a container is joined.
#[derive(Debug)]
pub struct Joining {
    /// It reads standard input.
    pub stdin: bool,
    /// It has a terminal.
    pub tty: bool,
    /// The keys that leave it, where it reads what is typed on a terminal.
    pub keys: Option<DetachKeys>,
    /// It is its container's main process.
    pub is_main: bool,
    /// It gets the signals that this program gets.
    pub signals: bool,
    /// It is left as soon as it runs.
    pub detach: bool,
    /// The output streams to discard.
    pub muted: Muted,
}

/// The output streams of a process that are discarded instead of printed.
#[derive(Debug, Clone, Copy, Default)]
pub struct Muted {
    /// Whether stdout is discarded.
    pub stdout: bool,
    /// Whether stderr is discarded.
    pub stderr: bool,
}

/// Why a program is not joined any more.
#[derive(Debug, PartialEq, Eq)]
pub enum Parting {
    /// It has ended well.
    Ended,
    /// It was left, and runs on.
    Left,
}

impl Joining {
    /// Hands on input, output, signals and the size of the terminal until the program has ended or is left.
    pub async fn join(self, session: &Session, conversation: ContainerStream) -> Result<Parting, CliError> {
        let ContainerStream { inputs, mut outputs, way } = conversation;
        let is_typed = self.tty && self.stdin;
        let raw = is_typed.then(RawInput::begin).transpose().map_err(ExecFailed::Terminal)?;
        let (started, task) = oneshot::channel();
        let mut started = Some(started);
        let steering =
            SignalProxy::begin(self.is_main.then_some(way), inputs.clone(), self.tty, self.signals);
        let steering = steering.map_err(CliError::Signal)?;
        let mut steering = pin!(steering.run(task));
        // A task of its own: what is typed must not hold up what is to be shown.
        let mut typing = match self.stdin {
            true => tokio::spawn(hand_on(inputs.clone(), self.keys.filter(|_| raw.is_some()))),
            false => {
                say(&inputs, container_input::Kind::StdinEnd(StdinEnd {})).await;
                tokio::spawn(pending())
            }
        };
        loop {
            tokio::select! {
                output = outputs.message() => {
                    let output = output.map_err(CliError::cluster)?.ok_or(ExecFailed::Lost)?;
                    if let Some(container_output::Kind::Started(program)) = &output.kind
                        && let Some(started) = started.take()
                    {
                        // Fails never: the other end is in this function.
                        let _ = started.send(program.task_id.clone());
                    }
                    if let Some(parting) = parting(session, output, self.detach, self.muted)? {
                        return Ok(parting);
                    }
                }
                () = &mut steering => return Err(ExecFailed::Unheeded.into()),
                _ = &mut typing => return Ok(Parting::Left),
            }
        }
    }
}

/// How large the terminal is, if there is one.
pub fn size() -> Option<TerminalSize> {
    terminal::size().map(|(columns, rows)| TerminalSize { columns, rows })
}

/// Prints a message of the process, and returns how the session ends if it is the last one.
fn parting(
    session: &Session,
    output: ContainerOutput,
    detach: bool,
    muted: Muted,
) -> Result<Option<Parting>, CliError> {
    use container_output::Kind;
    match output.kind {
        Some(Kind::Started(_)) => return Ok(detach.then_some(Parting::Left)),
        Some(Kind::Stdout(_)) if muted.stdout => {}
        Some(Kind::Stderr(_)) if muted.stderr => {}
        Some(Kind::Stdout(bytes)) => session.printer.data(bytes)?,
        Some(Kind::Stderr(bytes)) => session.printer.aside(bytes),
        Some(Kind::Ended(ended)) if ended.code == 0 => return Ok(Some(Parting::Ended)),
        Some(Kind::Ended(ended)) => return Err(ExecFailed::ended(ended.code).into()),
        Some(Kind::Refused(refused)) => return Err(ExecFailed::refused(refused).into()),
        Some(
            Kind::Attached(_)
            | Kind::Log(_)
            | Kind::Processes(_)
            | Kind::Usage(_)
            | Kind::File(_)
            | Kind::QueryResult(_),
        )
        | None => {}
    }
    Ok(None)
}

/// Hands on standard input to its end, or until the keys that leave are typed; returns only then.
async fn hand_on(inputs: mpsc::Sender<ContainerInput>, mut keys: Option<DetachKeys>) {
    while let Some(read) = read_stdin().await {
        let Typed { bytes, leaves } = match &mut keys {
            Some(keys) => keys.take(&read),
            None => Typed { bytes: read, leaves: false },
        };
        say(&inputs, container_input::Kind::Stdin(bytes)).await;
        if leaves {
            return;
        }
    }
    say(&inputs, container_input::Kind::StdinEnd(StdinEnd {})).await;
    pending().await
}

/// What comes next; `None` at the end. The read can't be cancelled, and ends with the process.
async fn read_stdin() -> Option<Vec<u8>> {
    let read = || {
        let mut chunk = vec![0; CHUNK];
        // What can't be read any more has ended.
        let length = io::stdin().read(&mut chunk).unwrap_or(0);
        chunk.truncate(length);
        chunk
    };
    spawn_blocking(read).await.ok().filter(|read| !read.is_empty())
}

//! Runs one more program in a container that runs: a person's, or a probe.

use crate::{
    container_dir::ContainerDir,
    descriptors,
    fork_server::{Errand, ForkServer},
    output::Output,
    protocol::{Command as Order, Event, ExecEvent, ExecRequest, first_line, line},
    running::{Running, RunningError, ask},
    spawn::{self, SUBCOMMAND},
};
use nix::fcntl::{FcntlArg, OFlag, fcntl};
use proto::model::Signal;
use rustix::termios::{Winsize, tcsetwinsize};
use std::{
    fs::File,
    io::{self, Cursor},
    os::{
        fd::{AsFd, BorrowedFd, OwnedFd},
        unix::net::UnixStream,
    },
    path::PathBuf,
    time::Duration,
};
use tokio::{
    io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader, Chain, Lines},
    net::unix::{OwnedReadHalf, OwnedWriteHalf, pipe::Sender},
    task::spawn_blocking,
};
use worker_core::oci_spec::exec::{ExecSpec, TerminalSize};

/// How long the process in between may take to start the program.
const START: Duration = Duration::from_secs(30);

/// Says why a program could not be run in a container.
#[derive(Debug, thiserror::Error)]
pub enum ExecError {
    /// The container does not run.
    #[error("the container is no longer running")]
    Ended,
    /// The container is frozen.
    #[error("the container is paused; unpause it first")]
    Paused,
    /// It does not answer.
    #[error("cannot enter the container")]
    Container(#[source] RunningError),
    /// The process in between can't be run.
    #[error("cannot run `{program} {SUBCOMMAND}` to enter the container")]
    Spawn {
        /// The program.
        program: PathBuf,
        /// Why.
        #[source]
        source: io::Error,
    },
    /// It gave no answer.
    #[error("the exec helper did not respond: {last_words}")]
    Silent {
        /// What it wrote.
        last_words: String,
        /// What happened instead.
        #[source]
        source: io::Error,
    },
    /// The program could not be started.
    #[error("{reason}")]
    NotStarted {
        /// Why, in words for the user.
        reason: String,
        /// What a shell would exit with: 127 if there is no such program, else 126.
        code: i32,
    },
    /// It ran, and how it ended nobody knows.
    #[error("cannot read the exit status of the exec process")]
    Lost(#[source] io::Error),
}

/// A program that runs in a container beside its own.
#[derive(Debug)]
pub struct Program {
    /// Its process, as the host sees it.
    pub pid: u32,
    /// What it reads. Dropping this is the end of it; a terminal is hung up when the outputs and the remote are gone too.
    pub stdin: Sender,
    /// What it writes: standard output, or its terminal.
    pub stdout: Output,
    /// Its standard error, if it has no terminal.
    pub stderr: Option<Output>,
    /// The way to it.
    pub remote: Remote,
    /// Tells its end.
    pub end: End,
}

/// Sends signals to a program, and has the size of its terminal.
#[derive(Debug)]
pub struct Remote {
    pub(crate) way: SignalRoute,
    pub(crate) terminal: Option<OwnedFd>,
}

/// By whom a program is sent signals.
#[derive(Debug)]
pub(crate) enum SignalRoute {
    /// The process that started it beside the container's own.
    Parent(OwnedWriteHalf),
    /// The supervisor of the container whose main process it is.
    Supervisor(Running),
}

/// Tells the end of a program.
#[derive(Debug)]
pub struct End {
    events: Lines<BufReader<Chain<Cursor<Vec<u8>>, OwnedReadHalf>>>,
}

impl Remote {
    /// Sends a signal; nothing happens if the program has ended.
    pub async fn signal(&mut self, signal: Signal) {
        // Fails only if the program is gone, and its parent with it.
        match &mut self.way {
            SignalRoute::Parent(socket) => drop(socket.write_all(&line(&Order::Signal { signal })).await),
            SignalRoute::Supervisor(running) => {
                let running = running.clone();
                let _ = spawn_blocking(move || running.signal(signal)).await;
            }
        }
    }

    /// Makes the terminal as large as this, if there is one.
    pub fn resize(&self, TerminalSize { columns, rows }: TerminalSize) -> io::Result<()> {
        let size = Winsize { ws_row: rows, ws_col: columns, ws_xpixel: 0, ws_ypixel: 0 };
        self.terminal.as_ref().map_or(Ok(()), |terminal| Ok(tcsetwinsize(terminal, size)?))
    }
}

impl End {
    /// Waits for it, and says the exit code, or 128 plus the number of the signal that ended the program. May be dropped
    /// and called again until it has said so.
    pub async fn code(&mut self) -> io::Result<i32> {
        while let Some(event) = self.events.next_line().await? {
            if let Ok(ExecEvent::Ended { code }) = serde_json::from_str(&event) {
                return Ok(code);
            }
        }
        Err(io::Error::new(io::ErrorKind::UnexpectedEof, "the parent of the exec process was killed"))
    }
}

/// Starts a program and waits until it runs. One that `is_tied` is ended when [`Program::remote`] is dropped; others go on
/// without anybody. Must be called within a runtime, on a thread that may wait.
pub(crate) fn start(
    server: &ForkServer,
    container: &ContainerDir,
    spec: ExecSpec,
    is_tied: bool,
) -> Result<Program, ExecError> {
    let main = match ask(container, &Order::Status).map_err(ExecError::Container)? {
        Event::Started { pid } => pid,
        _ => return Err(ExecError::Ended),
    };
    let failed = |source| ExecError::Spawn { program: server.program().into(), source };
    let (socket, theirs) = UnixStream::pair().map_err(failed)?;
    begin(server, container, &theirs).map_err(failed)?;
    // Its end is told by the parent's end alone.
    drop(theirs);
    let pipes = if spec.terminal.is_none() { Some(Pipes::new().map_err(failed)?) } else { None };
    let along: Vec<BorrowedFd> = pipes.iter().flat_map(|pipes| &pipes.theirs).map(AsFd::as_fd).collect();
    let request = line(&ExecRequest { spec, main, is_tied });
    let asked = socket
        .set_read_timeout(Some(START))
        .and_then(|()| descriptors::exchange(&socket, &request, &along))
        .and_then(|(said, given)| Ok((serde_json::from_slice(first_line(&said))?, said, given)));
    let silent = |source: io::Error| {
        if matches!(source.kind(), io::ErrorKind::WouldBlock | io::ErrorKind::TimedOut) {
            server.give_up();
        }
        ExecError::Silent { last_words: spawn::last_words(container), source }
    };
    let (pid, said, mut given) = match asked.map_err(silent)? {
        (ExecEvent::Started { pid }, said, given) => (pid, said, given),
        (ExecEvent::NotStarted { reason, code }, ..) => return Err(ExecError::NotStarted { reason, code }),
        (ExecEvent::Ended { .. }, ..) => return Err(silent(io::ErrorKind::InvalidData.into())),
    };
    let connect = || {
        let (stdin, stdout, stderr, terminal) = match (pipes, given.pop()) {
            (Some(Pipes { ours: [stdin, stdout, stderr], .. }), _) => (stdin, stdout, Some(stderr), None),
            (None, Some(terminal)) => (terminal.try_clone()?, terminal.try_clone()?, None, Some(terminal)),
            (None, None) => return Err(io::Error::other("the terminal was not received")),
        };
        for end in [&stdin, &stdout].into_iter().chain(&stderr) {
            fcntl(end, FcntlArg::F_SETFL(OFlag::O_NONBLOCK))?;
        }
        socket.set_read_timeout(None)?;
        socket.set_nonblocking(true)?;
        let (reader, writer) = tokio::net::UnixStream::from_std(socket)?.into_split();
        // A short program's end may have come with the word that it runs.
        let events = BufReader::new(Cursor::new(said).chain(reader)).lines();
        Ok(Program {
            pid,
            stdin: Sender::from_owned_fd_unchecked(stdin)?,
            stdout: Output::new(stdout)?,
            stderr: stderr.map(Output::new).transpose()?,
            remote: Remote { way: SignalRoute::Parent(writer), terminal },
            end: End { events },
        })
    };
    connect().map_err(failed)
}

/// Begins the process that is to be the program's parent.
fn begin(server: &ForkServer, container: &ContainerDir, socket: &UnixStream) -> io::Result<()> {
    let (null, log) = (File::options().write(true).open("/dev/null")?, spawn::open_log(container)?);
    server.fork(Errand::Exec, container, [socket.as_fd(), null.as_fd(), log.as_fd()])
}

/// Standard input, output and error of a program.
struct Pipes {
    ours: [OwnedFd; 3],
    theirs: [OwnedFd; 3],
}

impl Pipes {
    fn new() -> io::Result<Self> {
        let (stdin, to_stdin) = io::pipe()?;
        let (from_stdout, stdout) = io::pipe()?;
        let (from_stderr, stderr) = io::pipe()?;
        Ok(Self {
            ours: [to_stdin.into(), from_stdout.into(), from_stderr.into()],
            theirs: [stdin.into(), stdout.into(), stderr.into()],
        })
    }
}

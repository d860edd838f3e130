//! Joining somebody with the main process of a container.
//!
//! What that writes comes through the container's shim, which keeps its log as well. What it reads does not: the shim only
//! hands out the way there.

use crate::{
    descriptors,
    exec::{Remote, SignalRoute},
    output::Output,
    protocol::Command,
    running::{Running, RunningError},
};
use nix::fcntl::{FcntlArg, OFlag, fcntl};
use rustix::termios::isatty;
use serde::{Deserialize, Serialize};
use std::{
    io,
    os::{
        fd::{AsFd, BorrowedFd, OwnedFd},
        unix::net::UnixStream,
    },
};
use tokio::net::unix::pipe::Sender;

/// What a container's main process has to read, if it has no terminal.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Stdin {
    /// Nothing.
    #[default]
    None,
    /// What the first one says who attaches, to the end of that.
    Once,
    /// What anybody says who attaches; it never ends.
    Kept,
}

/// What a container begins with beside its program.
#[derive(Debug, Default)]
pub struct StartStreams {
    /// What its main process has to read.
    pub stdin: Stdin,
    /// Who hears all that it writes. The container waits for them if they read slowly.
    pub listeners: Vec<OutputPipes>,
}

/// What a container writes, as somebody hears it.
#[derive(Debug)]
pub struct Heard {
    /// Its standard output, or its terminal.
    pub stdout: Output,
    /// Its standard error.
    pub stderr: Output,
}

/// Where the shim writes that.
#[derive(Debug)]
pub struct OutputPipes([OwnedFd; 2]);

/// Makes both ends. Must be called within a runtime.
pub fn output_pipes() -> io::Result<(Heard, OutputPipes)> {
    let (from_stdout, stdout) = io::pipe()?;
    let (from_stderr, stderr) = io::pipe()?;
    let heard = |pipe: io::PipeReader| {
        fcntl(&pipe, FcntlArg::F_SETFL(OFlag::O_NONBLOCK))?;
        Output::new(pipe.into())
    };
    let heard = Heard { stdout: heard(from_stdout)?, stderr: heard(from_stderr)? };
    Ok((heard, OutputPipes([stdout.into(), stderr.into()])))
}

/// A socket from which a shim takes the pipes of those who hear a container from its start on.
pub(crate) fn hand_over(listeners: Vec<OutputPipes>) -> io::Result<OwnedFd> {
    let (ours, theirs) = UnixStream::pair()?;
    for OutputPipes(pipes) in listeners {
        descriptors::send(&ours, b"\n", &pipes.each_ref().map(AsFd::as_fd))?;
    }
    Ok(theirs.into())
}

/// The way to the main process of a container that runs.
#[derive(Debug)]
pub struct AttachHandle {
    /// What it reads; `None` if it has nothing to read, or somebody else has it.
    pub stdin: Option<Sender>,
    /// Sends it signals, and has the size of its terminal.
    pub remote: Remote,
}

impl Running {
    /// Joins somebody with the main process, who hears by `pipes` what it writes from now on. The container waits for one
    /// that `is_awaited`; others are let go when they are too slow. Must be called within a runtime.
    pub fn attach(
        &self,
        pipes: Option<OutputPipes>,
        stdin: bool,
        is_awaited: bool,
    ) -> Result<AttachHandle, RunningError> {
        let along: Vec<BorrowedFd> =
            pipes.iter().flat_map(|OutputPipes(pipes)| pipes).map(AsFd::as_fd).collect();
        let given = self.exchange(&Command::Attach { stdin, is_awaited }, &along)?.pop();
        let talk = || {
            let terminal =
                given.as_ref().filter(|given| isatty(given)).map(OwnedFd::try_clone).transpose()?;
            let stdin = given.filter(|_| stdin).map(|given| {
                fcntl(&given, FcntlArg::F_SETFL(OFlag::O_NONBLOCK))?;
                Sender::from_owned_fd_unchecked(given)
            });
            Ok(AttachHandle {
                stdin: stdin.transpose()?,
                remote: Remote { way: SignalRoute::Supervisor(self.clone()), terminal },
            })
        };
        talk().map_err(|source| RunningError::Answer { path: self.dir().path().into(), source })
    }
}

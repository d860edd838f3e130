//! Runs one more program in a container: a process of its own between the daemon and that program.
//!
//! Where libcontainer runs the container, it does so here: it forks without exec, which is safe only in a process of one
//! thread. Standard input is a socket, on which it reads an [`ExecRequest`] and then [`Command`]s, and tells each
//! [`ExecEvent`]. What the program reads and writes never passes through this process.

use super::{
    exec_start,
    failure::{StartFailure, exit_code},
    os,
    supervise::{readable, wait},
};
use crate::{
    cgroup::Hierarchies,
    container_dir::ContainerDir,
    descriptors,
    protocol::{Command, ExecEvent, ExecRequest, line},
};
use nix::{
    sys::{
        signal::{SigSet, Signal, kill},
        signalfd::{SfdFlags, SignalFd},
    },
    unistd::Pid,
};
use proto::model;
use std::{
    env, io,
    os::{
        fd::{AsFd, OwnedFd},
        unix::net::UnixStream,
    },
    process::ExitCode,
};

/// Carries out the request that comes by standard input.
pub(super) fn main(container: &ContainerDir, cgroups: &Hierarchies) -> ExitCode {
    let socket = match io::stdin().as_fd().try_clone_to_owned() {
        Ok(socket) => UnixStream::from(socket),
        Err(error) => {
            eprintln!("cannot use standard input: {error}");
            return ExitCode::FAILURE;
        }
    };
    let event = run(container, cgroups, &socket).unwrap_or_else(|StartFailure { reason, is_missing }| {
        let code = exit_code(is_missing);
        ExecEvent::NotStarted { reason, code }
    });
    match descriptors::send(&socket, &line(&event), &[]) {
        Ok(()) => ExitCode::SUCCESS,
        // The daemon has ended or gave up.
        Err(_) => ExitCode::FAILURE,
    }
}

fn run(
    container: &ContainerDir,
    cgroups: &Hierarchies,
    socket: &UnixStream,
) -> Result<ExecEvent, StartFailure> {
    let (request, streams) =
        receive(socket).map_err(|error| format!("cannot read the exec request: {error}"))?;
    env::set_current_dir(container.path())
        .map_err(|error| format!("cannot enter the container directory: {error}"))?;
    let (program, terminal) = exec_start::start(container, cgroups, &request, streams)?;
    let along: Vec<_> = terminal.iter().map(AsFd::as_fd).collect();
    let pid = program.as_raw().unsigned_abs();
    if descriptors::send(socket, &line(&ExecEvent::Started { pid }), &along).is_err() {
        // The daemon gave up and has said that it does not run.
        let _ = kill(program, Signal::SIGKILL);
    }
    // Held by the daemon alone from now on, so that the terminal is hung up with it.
    drop(terminal);
    let code = Watch { program, socket, is_tied: request.is_tied }.until_ended();
    code.map(|code| ExecEvent::Ended { code })
        .map_err(|error| format!("cannot wait for the exec process: {error}").into())
}

fn receive(socket: &UnixStream) -> io::Result<(ExecRequest, Vec<OwnedFd>)> {
    let (mut text, mut given, mut chunk) = (Vec::new(), Vec::new(), [0; 4096]);
    while !text.ends_with(b"\n") {
        match descriptors::receive(socket, &mut chunk, &mut given)? {
            0 => return Err(io::ErrorKind::UnexpectedEof.into()),
            length => text.extend_from_slice(&chunk[..length]),
        }
    }
    Ok((serde_json::from_slice(&text)?, given))
}

/// Looks after the program.
struct Watch<'a> {
    program: Pid,
    socket: &'a UnixStream,
    is_tied: bool,
}

impl Watch<'_> {
    /// Carries out commands until the program has ended, and says its exit code.
    fn until_ended(&self) -> io::Result<i32> {
        // Only now, so that the program did not inherit it. One that ended before is found by the first round.
        let mut watched = SigSet::empty();
        watched.add(Signal::SIGCHLD);
        watched.thread_block()?;
        let signals = SignalFd::with_flags(&watched, SfdFlags::SFD_NONBLOCK | SfdFlags::SFD_CLOEXEC)?;
        self.socket.set_nonblocking(true)?;
        let (mut received, mut is_connected) = (Vec::new(), true);
        loop {
            if let Some(code) = os::collect(self.program)? {
                // What is told next must not be lost to a full buffer.
                self.socket.set_nonblocking(false)?;
                return Ok(code);
            }
            let socket = is_connected.then(|| self.socket.as_fd());
            wait(socket.into_iter().chain([signals.as_fd()]).map(readable), None);
            while let Ok(Some(_)) = signals.read_signal() {}
            if is_connected && !self.take_commands(&mut received) {
                is_connected = false;
                if self.is_tied {
                    self.send(model::Signal::KILL);
                }
            }
        }
    }

    /// Carries out what has come; `false` once nobody is there any more.
    fn take_commands(&self, received: &mut Vec<u8>) -> bool {
        let mut chunk = [0; 4096];
        loop {
            match descriptors::receive(self.socket, &mut chunk, &mut Vec::new()) {
                Ok(0) => return false,
                Ok(length) => received.extend_from_slice(&chunk[..length]),
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => return true,
                Err(_) => return false,
            }
            while let Some(end) = received.iter().position(|&byte| byte == b'\n') {
                let command: Vec<u8> = received.drain(..=end).collect();
                match serde_json::from_slice(&command) {
                    Ok(Command::Signal { signal }) => self.send(signal),
                    other => eprintln!("invalid command for an exec process: {other:?}"),
                }
            }
        }
    }

    /// The program was not collected yet, so its number is still its own.
    fn send(&self, signal: model::Signal) {
        if signal == model::Signal::KILL {
            // Its session first, if it has one of its own.
            let _ = os::send_signal(Pid::from_raw(-self.program.as_raw()), signal.number());
        }
        // It may have ended just now, which the next round finds.
        let _ = os::send_signal(self.program, signal.number());
    }
}

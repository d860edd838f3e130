//! Creates a container and starts its program: with libcontainer, or with the program that the service asks for.

use super::{
    Assignment,
    attach_clients::AttachClients,
    begin::Beginning,
    cgroup_view, dev,
    edge::{EdgeMain, Proxy},
    executor::ProgramExecutor,
    failure::StartFailure,
    oci_runtime::Commands,
    outputs::Output,
    stdio,
    terminal::{self, Terminal},
};
use crate::{attach::Stdin, logs::Stream, user_namespace::UserNamespace};
use nix::{
    fcntl::{FcntlArg, OFlag, fcntl},
    unistd::Pid,
};
use proto::error_chain::compact_chain;
use std::{
    fs::File,
    io::{self, PipeReader, PipeWriter, Read},
    os::fd::OwnedFd,
};

/// A container whose program runs.
pub(super) struct Created {
    /// Its main process, a child of the shim.
    pub pid: Pid,
    /// What it writes to.
    pub outputs: Vec<Output>,
    /// What leads to its standard input, if it has one that is open, and no terminal.
    pub stdin: Option<OwnedFd>,
    /// Who hears all that it writes.
    pub audience: AttachClients,
}

/// The container's side of its standard streams.
pub(super) struct Streams {
    /// None if there is nothing to be read.
    pub stdin: Option<PipeReader>,
    pub stdout: PipeWriter,
    pub stderr: PipeWriter,
}

/// Creates and starts a container. The error is in words for the user.
pub(super) fn create(assignment: &Assignment, edge: Option<EdgeMain>) -> Result<Created, StartFailure> {
    let proxy = assignment.config.is_edge.then(|| Proxy::prepare(edge, &assignment.config.id)).transpose()?;
    let audience = match assignment.config.is_heard {
        true => AttachClients::at_start()
            .map_err(|error| format!("cannot receive the container's attach streams: {error}"))?,
        false => AttachClients::default(),
    };
    let process = assignment.spec.process().as_ref();
    let user = assignment.config.on_node(process.map_or(0, |process| process.user().uid()))?;
    let terminal = process.and_then(|process| process.terminal()).unwrap_or(false);
    let terminal =
        terminal.then(|| Terminal::await_in(&assignment.container, terminal::SOCKET, user)).transpose()?;
    let (stdout, container_stdout) = output_pipe(user)?;
    let (mut stderr, container_stderr) = output_pipe(user)?;
    let (stdin, container_stdin) = match assignment.config.stdin {
        Stdin::Once | Stdin::Kept if terminal.is_none() => {
            let (reader, writer) = io::pipe().map_err(|error| format!("cannot create a pipe: {error}"))?;
            stdio::share_pipe(&reader, user)?;
            (Some(OwnedFd::from(writer)), Some(reader))
        }
        _ => (None, None),
    };
    let streams = Streams { stdin: container_stdin, stdout: container_stdout, stderr: container_stderr };
    let pid = match Commands::of(&assignment.config, &assignment.container) {
        None => with_libcontainer(assignment, streams, terminal.as_ref(), proxy)?,
        Some(runtime) => {
            let pid = runtime.create(streams, &mut stderr, terminal.is_some())?;
            terminal.as_ref().map(Terminal::receive).transpose()?;
            runtime.start()?;
            pid
        }
    };
    let outputs = match terminal {
        Some(terminal) => vec![(Stream::Stdout, terminal.take()?)],
        None => vec![(Stream::Stdout, into_file(stdout)), (Stream::Stderr, into_file(stderr))],
    };
    Ok(Created { pid, outputs, stdin, audience })
}

fn with_libcontainer(
    assignment: &Assignment,
    Streams { stdin, stdout, stderr }: Streams,
    terminal: Option<&Terminal>,
    proxy: Option<Proxy>,
) -> Result<Pid, StartFailure> {
    let Assignment { container, config, spec, cgroups, cgroup } = assignment;
    let resources = spec.linux().as_ref().and_then(|linux| linux.resources().as_ref());
    let resources = resources.ok_or("config.json has no resources section")?;
    // By the name that the list of mounts has.
    let rootfs = container.rootfs().canonicalize();
    let rootfs = rootfs.map_err(|error| format!("cannot find the container's root: {error}"))?;
    let entry = cgroups.make(cgroup, resources).map_err(|error| compact_chain(&error))?;
    let owner = config.users.as_ref().map(UserNamespace::root).transpose()?;
    let executor = ProgramExecutor::default()
        .with_init(config.init)
        .with_proxy(proxy)
        .with_filter(config.filter(container)?);
    Beginning {
        spec: cgroup_view::show(assignment, owner)?,
        rootfs: Some(rootfs),
        cgroup: entry,
        streams: [stdin.map(Into::into), Some(stdout.into()), Some(stderr.into())],
        terminal,
        devices: config.mounts.iter().filter(|mount| dev::is_deferred(mount)).collect(),
        executor,
    }
    .begin()
}

fn into_file(pipe: PipeReader) -> File {
    File::from(OwnedFd::from(pipe))
}

/// A pipe the container's user may also open by name, as `/dev/stdout`.
fn output_pipe(user: u32) -> Result<(PipeReader, PipeWriter), String> {
    let (reader, writer) = io::pipe().map_err(|error| format!("cannot create a pipe: {error}"))?;
    stdio::share_pipe(&writer, user)?;
    Ok((reader, writer))
}

/// Waits until the program runs, or for the reason why it does not.
pub(super) fn told(mut report: PipeReader) -> Option<String> {
    let mut reason = String::new();
    match report.read_to_string(&mut reason) {
        Ok(0) => None,
        Ok(_) => Some(reason),
        Err(error) => Some(format!("cannot determine whether the process started: {error}")),
    }
}

/// What was told already. Waiting for more could last: a process that is stuck may hold the other end.
pub(super) fn told_so_far(report: &mut PipeReader) -> Option<String> {
    fcntl(&*report, FcntlArg::F_SETFL(OFlag::O_NONBLOCK)).ok()?;
    let mut reason = [0; 4096];
    let length = report.read(&mut reason).ok().filter(|&length| length > 0)?;
    Some(String::from_utf8_lossy(&reason[..length]).into_owned())
}

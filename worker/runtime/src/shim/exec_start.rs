//! Starts an exec process in a running container.

use super::{
    begin::Beginning, executor::ProgramExecutor, explain, failure::StartFailure, oci_runtime::Commands, os,
    stdio, terminal::Terminal, users::Beside,
};
use crate::{
    cgroup::Hierarchies,
    container_dir::ContainerDir,
    identity,
    protocol::{self, ExecRequest, ShimConfig},
};
use nix::{
    sched::{CloneFlags, setns},
    unistd::{Pid, getpid},
};
use oci_spec::runtime::{LinuxNamespaceType, Process, Spec};
use proto::error_chain::compact_chain;
use std::{
    fs::{self, File},
    io,
    os::fd::OwnedFd,
    path::Path,
    rc::Rc,
};
use worker_core::oci_spec::exec;

/// Starts the program; its terminal comes back, if it has one.
pub(super) fn start(
    container: &ContainerDir,
    cgroups: &Hierarchies,
    request: &ExecRequest,
    given: Vec<OwnedFd>,
) -> Result<(Pid, Option<File>), StartFailure> {
    let config = ShimConfig::read(container)?;
    let (spec, filter) = (protocol::described(container)?, config.filter(container)?);
    let main = spec.process().as_ref().ok_or("config.json describes no process")?;
    let mut process = describe(main, request)?;
    let on_node = config.on_node(process.user().uid())?;
    let (pipes, terminal) = match request.spec.terminal {
        Some(_) => {
            (None, Some(Terminal::await_in(container, format!("terminal-{}.sock", getpid()), on_node)?))
        }
        None => (Some(pipes(given, on_node)?), None),
    };
    let is_other = config.users.is_some();
    let beside = is_other.then(|| Beside::take(&mut process, request.main)).transpose()?;
    let cwd = process.cwd().clone();
    let started = match Commands::of(&config, container) {
        None => {
            let executor = ProgramExecutor::default().with_user(beside).with_filter(filter);
            let streams = pipes.map_or_else(Default::default, |pipes| pipes.map(Some));
            let spec = Rc::new(beside_main(spec, process, request.main));
            let cgroup = spec.linux().as_ref().and_then(|linux| linux.cgroups_path().as_deref());
            let cgroup = cgroups.exec_entry(cgroup.ok_or("config.json names no cgroup")?, request.main);
            let cgroup = cgroup.map_err(|error| compact_chain(&error))?;
            join_processes(&spec)?;
            let terminal = terminal.as_ref();
            Beginning { spec, rootfs: None, cgroup, streams, terminal, devices: Vec::new(), executor }.begin()
        }
        Some(runtime) => with_runtime(container, &runtime, &process, pipes, terminal.as_ref()),
    };
    let started = started.map_err(|reason| {
        let root = format!("/proc/{}/root", request.main);
        explain::working_directory(Path::new(&root), &cwd).unwrap_or(reason)
    });
    Ok((started?, terminal.map(Terminal::take).transpose()?))
}

/// The process, with its user as the container's own files have it at this moment.
fn describe(main: &Process, request: &ExecRequest) -> Result<Process, String> {
    let (passwd, group) = match &request.spec.user {
        None => Default::default(),
        Some(_) => identity::read(Path::new(&format!("/proc/{}/root", request.main)))
            .map_err(|error| compact_chain(&error))?,
    };
    exec::process(main, &request.spec, &passwd, &group).map_err(|error| compact_chain(&error))
}

/// Takes the standard input, output and error that the daemon sent, and lets the process reopen them.
fn pipes(given: Vec<OwnedFd>, user: u32) -> Result<[OwnedFd; 3], String> {
    let pipes: [OwnedFd; 3] =
        given.try_into().map_err(|_| "standard input, output and error were not received".to_owned())?;
    pipes.iter().try_for_each(|pipe| stdio::share_pipe(pipe, user))?;
    Ok(pipes)
}

/// Describes a process that comes into the namespaces of a container's main one. The users' it enters by itself: see [`Beside`].
fn beside_main(mut spec: Spec, process: Process, main: u32) -> Spec {
    if let Some(namespaces) = spec.linux_mut().as_mut().and_then(|linux| linux.namespaces_mut().as_mut()) {
        namespaces.retain(|namespace| namespace.typ() != LinuxNamespaceType::User);
        for namespace in namespaces {
            let path = format!("/proc/{main}/ns/{}", namespace.typ());
            namespace.set_path(Some(path.into()));
        }
    }
    spec.set_process(Some(process));
    spec
}

/// Has the children of this process be among those of the container.
fn join_processes(spec: &Spec) -> Result<(), String> {
    let namespaces =
        spec.linux().as_ref().and_then(|linux| linux.namespaces().as_deref()).unwrap_or_default();
    let own = namespaces.iter().find(|namespace| namespace.typ() == LinuxNamespaceType::Pid);
    let Some(path) = own.and_then(|namespace| namespace.path().as_ref()) else { return Ok(()) };
    let joined = File::open(path).and_then(|opened| Ok(setns(opened, CloneFlags::CLONE_NEWPID)?));
    joined.map_err(|error| format!("cannot join the container's PID namespace: {error}"))
}

fn with_runtime(
    container: &ContainerDir,
    runtime: &Commands,
    process: &Process,
    pipes: Option<[OwnedFd; 3]>,
    terminal: Option<&Terminal>,
) -> Result<Pid, StartFailure> {
    os::adopt_orphans().map_err(|error| format!("cannot become the parent of the exec process: {error}"))?;
    // Runtimes take a process from a file only. It has the container's variables, and so lies where its description does.
    let config = container.config();
    let config = fs::read_link(&config).unwrap_or(config);
    let described = config.with_file_name(format!("exec-{}.json", getpid()));
    let written = serde_json::to_vec(process).map_err(io::Error::from);
    written
        .and_then(|bytes| fs::write(&described, bytes))
        .map_err(|error| format!("cannot write the exec process spec: {error}"))?;
    let started = runtime.exec(&described, pipes, terminal);
    // It has been read, or never will be.
    let _ = fs::remove_file(&described);
    Ok(started?)
}

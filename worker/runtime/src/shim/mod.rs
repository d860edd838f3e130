//! The shim: one small process per container that is its parent and outlives the daemon.
//!
//! It has a single thread, because libcontainer runs Rust code between clone and exec. Only when the container's process is
//! there, another one may wait for a hook that has to end in time. Its life:
//!
//! ```text
//! forked for the daemon -> own mount namespace -> mount the root -> create -> start -> tell the daemon
//!     -> supervise until the main process ends -> clean up -> exit.json -> see off who reads slowly -> end
//! ```
//!
//! What it is forked from is a process that the daemon runs once ([`crate::fork_server`]), from a sealed copy of its program.
//!
//! Whatever goes wrong before the start is told in words and leaves nothing behind.

mod apparmor;
mod attach_clients;
mod begin;
mod build_root;
mod cgroup_view;
mod channels;
mod clients;
mod create;
mod dev;
mod edge;
mod exec;
mod exec_start;
mod executor;
mod explain;
mod failure;
mod finish;
mod forks;
mod hooks;
mod init;
mod inside;
pub(crate) mod mounts;
mod oci_runtime;
pub(crate) mod os;
pub(crate) mod outputs;
mod poll;
mod prepare;
mod stage;
mod stdio;
mod supervise;
mod terminal;
pub(crate) mod users;
mod watchdog;
mod workdir;

pub use edge::EdgeMain;
pub(crate) use failure::exit_code;

use crate::{
    cgroup::Hierarchies,
    container_dir::{ContainerDir, SOCKET},
    exit_record::{ExitRecord, Outcome, RecordError},
    fork_server::Errand,
    process_id,
    protocol::{self, Event, ShimConfig, line},
    spawn::SUBCOMMAND,
};
use clients::Clients;
use failure::StartFailure;
use finish::Leavings;
use nix::sys::signal::SigSet;
use oci_spec::runtime::Spec;
use proto::error_chain::compact_chain;
use std::{
    env,
    ffi::OsString,
    fs,
    io::Write,
    os::unix::net::UnixListener,
    path::{Path, PathBuf},
    process::{self, ExitCode},
    rc::Rc,
    time::{Duration, Instant},
};

/// The word that says that the shim's program is sealed already.
const SEALED: &str = "sealed";

/// The word that says that namespaces are to be made for a container whose users are others on the node.
pub(crate) const NAMESPACES: &str = "namespaces";

/// The argument that runs the watchdog of a timed freeze.
pub(crate) const WATCHDOG: &str = "watchdog";

/// How long those whom a container does not wait for may take to hear the last of it when it has ended.
const LAST_WORDS: Duration = Duration::from_secs(30);

/// How often it is tried again to write down how a container ended.
const AGAIN: Duration = Duration::from_secs(1);

/// Forks shims for the daemon, and is each of them. Must be called before the process starts a thread.
///
/// There are no arguments but, from the process itself, the word `sealed`. What becomes of a start is written to standard
/// output as a line of JSON.
pub fn main(args: impl IntoIterator<Item = OsString>) -> ExitCode {
    dispatch(&args.into_iter().collect::<Vec<_>>(), None)
}

/// Runs [`main`] in a binary that can also start [edge proxies](crate::ContainerStart::is_edge).
pub fn main_with_edge(args: impl IntoIterator<Item = OsString>, edge: EdgeMain) -> ExitCode {
    dispatch(&args.into_iter().collect::<Vec<_>>(), Some(edge))
}

fn dispatch(args: &[OsString], edge: Option<EdgeMain>) -> ExitCode {
    let failed = match args {
        [word, joined @ ..] if word == NAMESPACES => {
            match users::stay_in_namespaces(joined.first().map(Path::new)) {
                Ok(()) => return ExitCode::SUCCESS,
                Err(error) => format!("cannot create namespaces: {error}"),
            }
        }
        [word, limit_ms, targets @ ..] if word == WATCHDOG => {
            match watchdog::run(&limit_ms.to_string_lossy(), targets) {
                Ok(()) => return ExitCode::SUCCESS,
                Err(error) => error.to_string(),
            }
        }
        [] => format!(
            "cannot seal the shim binary: {}",
            os::run_sealed(&[SUBCOMMAND.as_ref(), SEALED.as_ref()])
        ),
        [sealed] if sealed == SEALED => match forks::serve() {
            Ok(Some((Errand::Supervise, container, cgroups))) => {
                return supervise_in(&container, cgroups, edge);
            }
            Ok(Some((Errand::Exec, container, cgroups))) => return exec::main(&container, &cgroups),
            // The daemon has ended.
            Ok(None) => return ExitCode::SUCCESS,
            Err(error) => format!("cannot create container processes: {error}"),
        },
        _ => "usage: shim (internal command, run by the daemon)".to_owned(),
    };
    eprintln!("{failed}");
    ExitCode::FAILURE
}

fn supervise_in(container: &ContainerDir, cgroups: Hierarchies, edge: Option<EdgeMain>) -> ExitCode {
    match run(container, cgroups, edge) {
        Ok(()) => ExitCode::SUCCESS,
        Err(problem) => {
            eprintln!("{problem}");
            ExitCode::FAILURE
        }
    }
}

/// What a shim knows from its folder.
struct Assignment {
    container: ContainerDir,
    config: ShimConfig,
    spec: Rc<Spec>,
    cgroups: Hierarchies,
    cgroup: PathBuf,
}

/// Runs the container from beginning to end. An error is for the shim's own log: it means that the record could not be
/// written, and that the container was removed meanwhile.
fn run(container: &ContainerDir, cgroups: Hierarchies, edge: Option<EdgeMain>) -> Result<(), String> {
    os::adopt_orphans().map_err(|error| format!("cannot become a child subreaper: {error}"))?;
    // With the folder as working directory no path to the socket is too long.
    env::set_current_dir(container.path())
        .map_err(|error| format!("cannot enter the container directory: {error}"))?;
    let listener = announce(container)?;
    let mut is_build = false;
    let Leavings { outcome, problems, oom_kills, mut clients, audience } =
        match start(container, cgroups, edge) {
            Ok((assignment, created)) => {
                tell_daemon(&Event::Started { pid: created.pid.as_raw().unsigned_abs() });
                os::stand_back_from_oom();
                is_build = assignment.config.is_build;
                supervise::run(assignment, created, listener)
            }
            Err(StartFailure { reason, is_missing }) => Leavings {
                clients: Clients::new(listener),
                ..Leavings::none(Outcome::NotStarted { reason, is_missing })
            },
        };
    let record = ExitRecord { at: finish::now(), outcome, problems, oom_kills };
    let path = container.exit_record();
    let written = record.write(&path);
    let ended = Event::Ended(record.clone());
    tell_daemon(&ended);
    clients.tell_all(&ended);
    // Once it is written down nobody has to ask any more.
    let asked = written.is_err().then_some(clients);
    // No build survives a power failure, so its record need not either.
    let kept = written.and_then(|()| if is_build { Ok(()) } else { ExitRecord::keep(&path) });
    audience.see_off(LAST_WORDS);
    let kept = asked.map_or(kept, |clients| insist(&record, &path, clients));
    kept.map_err(|error| compact_chain(&error))
}

/// Tells whoever asks how the container ended, until a disk that was full has room to write it down: nobody else knows.
fn insist(record: &ExitRecord, path: &Path, mut clients: Clients) -> Result<(), RecordError> {
    // The machine may be shut down meanwhile.
    let _ = SigSet::all().thread_unblock();
    loop {
        supervise::wait(clients.waiting().map(supervise::readable), Some(Instant::now() + AGAIN));
        clients.tell_all(&Event::Ended(record.clone()));
        match record.write(path).and_then(|()| ExitRecord::keep(path)) {
            Err(_) if path.parent().is_some_and(Path::exists) => {}
            done => return done,
        }
    }
}

/// Makes the shim known: its process, for those who must know whether it lives, and its socket.
fn announce(container: &ContainerDir) -> Result<UnixListener, String> {
    let own =
        process_id::ProcessId::own().map_err(|error| format!("cannot read the shim's own state: {error}"))?;
    fs::write(container.pid_file(), own.to_string())
        .map_err(|error| format!("cannot write the process id: {error}"))?;
    let listener =
        UnixListener::bind(SOCKET).map_err(|error| format!("cannot create the socket: {error}"))?;
    listener.set_nonblocking(true).map_err(|error| format!("cannot create the socket: {error}"))?;
    Ok(listener)
}

fn start(
    container: &ContainerDir,
    cgroups: Hierarchies,
    edge: Option<EdgeMain>,
) -> Result<(Assignment, create::Created), StartFailure> {
    let mut assignment = Assignment::read(container, cgroups)?;
    prepare::root(&mut assignment)?;
    match create::create(&assignment, edge) {
        Ok(created) => Ok((assignment, created)),
        Err(reason) => {
            finish::sweep(&assignment).into_iter().for_each(|problem| eprintln!("{problem}"));
            Err(reason)
        }
    }
}

impl Assignment {
    fn read(container: &ContainerDir, cgroups: Hierarchies) -> Result<Self, String> {
        let config = ShimConfig::read(container)?;
        let spec = protocol::described(container)?;
        let linux = spec.linux().as_ref();
        let cgroup =
            linux.and_then(|linux| linux.cgroups_path().clone()).ok_or("config.json names no cgroup")?;
        Ok(Self { container: container.clone(), config, spec: Rc::new(spec), cgroups, cgroup })
    }
}

/// The daemon reads until the shim closes standard output, which this does: what is told later goes
/// nowhere. If the daemon is gone, nobody needs to know.
fn tell_daemon(event: &Event) {
    let _ = std::io::stdout().write_all(&line(event)).and_then(|()| std::io::stdout().flush());
    if let Err(error) = os::close_stdout() {
        eprintln!("cannot close standard output, process {}: {error}", process::id());
    }
}

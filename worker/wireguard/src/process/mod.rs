//! The userspace process, `shoal wireguard LINK PORT SOCKET`. Its stdin is the host's network namespace, and its stdout the underlay's.
//!
//! It parses packets from anyone, so it opens its sockets and its link first, and then runs as an unprivileged user in an empty
//! root directory and an empty network namespace. The key and the peers arrive over the control socket.

mod coalesce;
mod control;
mod sandbox;
mod tun;
mod udp;

use crate::protocol;
use nix::{
    sched::{CloneFlags, setns, unshare},
    sys::stat::{Mode, umask},
    unistd::{dup2_stderr, dup2_stdin, dup2_stdout},
};
use proto::error_chain::Chain;
use std::{
    env,
    ffi::OsString,
    fs::File,
    io,
    num::NonZeroUsize,
    os::{fd::AsFd, unix::net::UnixListener},
    path::Path,
    process::{self, ExitCode},
    thread,
};

/// The maximum number of worker threads. gotatun has a pipeline of three tasks in each direction.
const THREADS_MAX: usize = 4;

/// Error that stops the process.
#[derive(Debug, thiserror::Error)]
#[error("cannot {action}")]
struct Failure {
    action: String,
    #[source]
    source: io::Error,
}

/// Returns a function that adds the attempted action to an error.
fn cannot<E: Into<io::Error>>(action: &str) -> impl FnOnce(E) -> Failure {
    move |source| Failure { action: action.to_owned(), source: source.into() }
}

/// Runs the userspace process with the arguments after [`COMMAND`](crate::COMMAND). The process must have only one thread.
pub fn main(args: impl Iterator<Item = OsString>) -> ExitCode {
    let args: Vec<OsString> = args.collect();
    let Some((link, port, socket)) = parse(&args) else {
        eprintln!("usage: wireguard LINK PORT SOCKET (internal command, run by the daemon)");
        return ExitCode::FAILURE;
    };
    // A task that panics would leave a process that responds to the daemon but forwards nothing.
    std::panic::set_hook(Box::new(|panic| {
        eprintln!("{panic}");
        process::exit(101);
    }));
    match run(link, port, socket) {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => {
            eprintln!("{}", Chain(&failure));
            ExitCode::FAILURE
        }
    }
}

fn parse(args: &[OsString]) -> Option<(&str, u16, &Path)> {
    let [link, port, socket] = args else { return None };
    Some((link.to_str()?, port.to_str()?.parse().ok()?, Path::new(socket)))
}

fn run(link: &str, port: u16, socket: &Path) -> Result<(), Failure> {
    sandbox::detach().map_err(cannot("start a session"))?;
    let threads = thread::available_parallelism().map_or(1, NonZeroUsize::get).min(THREADS_MAX);

    setns(io::stdin(), CloneFlags::CLONE_NEWNET).map_err(cannot("enter the host's network namespace"))?;
    let udp = udp::bind(port).map_err(cannot(&format!("bind UDP port {port}")))?;
    // A TUN descriptor keeps the namespace alive in which it was opened, so the link is created in a private one and then moved.
    unshare(CloneFlags::CLONE_NEWNET).map_err(cannot("create a network namespace"))?;
    let tun = tun::create(link).map_err(cannot("create a TUN link with /dev/net/tun"))?;
    tun::move_to(link, io::stdout().as_fd()).map_err(cannot(&format!("move link {link} to the underlay")))?;

    let listener = listen(socket).map_err(cannot(&format!("listen on {}", socket.display())))?;
    let log = File::create(protocol::log_path(socket)).map_err(cannot("create the log file"))?;
    let null = File::options().read(true).write(true).open("/dev/null").map_err(cannot("open /dev/null"))?;
    sandbox::enter_empty_root(&socket.with_added_extension("root"))
        .map_err(cannot("change the root directory"))?;
    sandbox::drop_privileges().map_err(cannot("drop privileges"))?;

    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(threads)
        .thread_name("shoal-wireguard")
        .enable_all()
        .build()
        .map_err(cannot("start threads"))?;
    // This releases the namespaces. The end of the stderr pipe signals to the daemon that the socket listens.
    dup2_stdin(&null)
        .and_then(|()| dup2_stdout(&null))
        .and_then(|()| dup2_stderr(&log))
        .map_err(cannot("redirect output"))?;
    let stopper = runtime.block_on(control::serve(listener, udp, tun))?;
    // The tasks own the link and the port, which must be gone when the daemon sees its connection close.
    drop(runtime);
    drop(stopper);
    Ok(())
}

/// Binds the control socket, with access only for root.
fn listen(socket: &Path) -> io::Result<UnixListener> {
    let (directory, name) = protocol::split(socket)?;
    env::set_current_dir(directory)?;
    umask(Mode::from_bits_truncate(0o177));
    let listener = UnixListener::bind(name)?;
    listener.set_nonblocking(true)?;
    umask(Mode::from_bits_truncate(0o077));
    Ok(listener)
}

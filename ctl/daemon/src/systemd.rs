//! Integration with systemd: socket activation, readiness and shutdown.

// Taking up a descriptor by its number is unsafe: only who gave it knows that it is ours.
#![allow(unsafe_code)]

use nix::fcntl::{FcntlArg, FdFlag, fcntl};
use std::{
    env, io,
    os::{
        fd::{FromRawFd, OwnedFd, RawFd},
        linux::net::SocketAddrExt,
        unix::net::{SocketAddr, UnixDatagram, UnixListener},
    },
    process,
    sync::atomic::{AtomicBool, Ordering},
    time::Duration,
};
use tokio::{process::Command, time::timeout};

/// systemd responds slowly while it stops every unit, and a timeout skips the handover. Both fit into the unit's `TimeoutStopSec`.
const SYSTEMCTL_TIMEOUT: Duration = Duration::from_secs(20);

/// The first descriptor that is handed over.
const FIRST: RawFd = 3;

/// The unix sockets that systemd has opened for this process; none for any other one, and none the second time.
pub fn sockets() -> io::Result<Vec<UnixListener>> {
    static TAKEN: AtomicBool = AtomicBool::new(false);
    let number = |name| env::var(name).ok().and_then(|text| text.parse::<u32>().ok());
    if number("LISTEN_PID") != Some(process::id()) || TAKEN.swap(true, Ordering::Relaxed) {
        return Ok(Vec::new());
    }
    let count = RawFd::try_from(number("LISTEN_FDS").unwrap_or_default()).unwrap_or_default();
    (FIRST..FIRST.saturating_add(count))
        .map(|number| {
            // SAFETY: systemd says by LISTEN_PID that these are for this process, and they are taken once.
            let socket = unsafe { OwnedFd::from_raw_fd(number) };
            // Containers' shims would keep it open.
            fcntl(&socket, FcntlArg::F_SETFD(FdFlag::FD_CLOEXEC))?;
            let listener = UnixListener::from(socket);
            // Fails if it is a socket of another kind.
            listener.local_addr()?;
            listener.set_nonblocking(true)?;
            Ok(listener)
        })
        .collect()
}

/// Tells systemd that the service has started, if it waits for that (`Type=notify`).
pub fn notify_ready() -> io::Result<()> {
    let Some(path) = env::var_os("NOTIFY_SOCKET") else { return Ok(()) };
    let addr = match path.to_str().and_then(|path| path.strip_prefix('@')) {
        Some(name) => SocketAddr::from_abstract_name(name)?,
        None => SocketAddr::from_pathname(path)?,
    };
    UnixDatagram::unbound()?.send_to_addr(b"READY=1", &addr).map(drop)
}

/// Returns whether systemd runs this daemon and is shutting the host down. It sends the same signal for a restart.
pub async fn is_host_stopping() -> bool {
    if env::var_os("NOTIFY_SOCKET").is_none() {
        return false;
    }
    let mut query = Command::new("systemctl");
    query.arg("is-system-running").env_remove("NOTIFY_SOCKET").kill_on_drop(true);
    let output =
        timeout(SYSTEMCTL_TIMEOUT, query.output()).await.unwrap_or_else(|elapsed| Err(elapsed.into()));
    output
        .inspect_err(|error| tracing::warn!(%error, "cannot ask systemd whether the host is shutting down; no handover"))
        .is_ok_and(|output| output.stdout == b"stopping\n")
}

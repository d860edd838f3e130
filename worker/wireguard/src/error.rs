//! Errors of WireGuard devices.

use nix::errno::Errno;
use std::{io, path::PathBuf};

/// Error for a device that cannot be created, configured or read.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A failed netlink request.
    #[error("cannot {action} the WireGuard link {link}")]
    Kernel {
        /// The operation.
        action: &'static str,
        /// The link's name.
        link: String,
        /// The cause.
        #[source]
        source: io::Error,
    },
    /// A program that cannot be run.
    #[error("cannot run `{program} wireguard`")]
    Spawn {
        /// The program.
        program: PathBuf,
        /// The cause.
        #[source]
        source: io::Error,
    },
    /// A process that exited during its start.
    #[error("cannot start userspace WireGuard: {0}")]
    Start(String),
    /// A failed exchange with the process.
    #[error("cannot reach the userspace WireGuard process at {socket}")]
    Control {
        /// The control socket.
        socket: PathBuf,
        /// The cause.
        #[source]
        source: io::Error,
    },
    /// A request that the process rejected.
    #[error("cannot configure userspace WireGuard: {0}")]
    Rejected(String),
    /// A new port for a process, which has no privileges to bind it.
    #[error("cannot move userspace WireGuard from port {present} to {wanted}: its process must be restarted")]
    PortFixed {
        /// The port that it has.
        present: u16,
        /// The requested port.
        wanted: u16,
    },
    /// A file of a stopped process that cannot be removed.
    #[error("cannot remove {path}")]
    Remove {
        /// The file.
        path: PathBuf,
        /// The cause.
        #[source]
        source: io::Error,
    },
}

impl Error {
    /// Returns whether the link or the process no longer exists, so that it must be created again.
    pub fn is_gone(&self) -> bool {
        use io::ErrorKind::{BrokenPipe, ConnectionRefused, ConnectionReset, NotFound, UnexpectedEof};
        match self {
            Error::Kernel { source, .. } => source.raw_os_error() == Some(Errno::ENODEV as i32),
            Error::Control { source, .. } => {
                matches!(
                    source.kind(),
                    BrokenPipe | ConnectionRefused | ConnectionReset | NotFound | UnexpectedEof
                )
            }
            Error::Spawn { .. }
            | Error::Start(_)
            | Error::Rejected(_)
            | Error::PortFixed { .. }
            | Error::Remove { .. } => false,
        }
    }
}

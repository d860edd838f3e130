//! `shoal replicator`: the process that manages a node's DRBD devices and relays their traffic. It outlives the daemon.
//!
//! | Module | Subject |
//! | --- | --- |
//! | `client`, `control` | the daemon's side, and the protocol between the two |
//! | `process` | startup, the control socket and shutdown |
//! | `driver` | one thread for each group, which runs the steps of [`replication_core::replica`] |
//! | `observer` | turns the kernel's status into the input of those rules |
//! | `relay` | carries DRBD's connections over mutual TLS |
//! | `mount`, `keeper` | the child processes that access a mounted device |
//! | `drbd` | all that is specific to DRBD 8.4 |
//! | `files` | a copy's image, metadata and records |

mod client;
mod control;
mod drbd;
mod driver;
mod files;
mod keeper;
mod mount;
mod observer;
mod process;
mod relay;
mod tools;

pub use client::{Client, stop};
pub use drbd::probe::{Unsupported, probe};
pub use files::has_groups;

use replication_core::{group::GroupId, messages::Volumes};
use std::{
    ffi::OsString,
    io,
    path::Path,
    process::ExitCode,
    sync::{Mutex, MutexGuard, PoisonError},
};

/// The first argument of the binary that selects [`main`].
pub const COMMAND: &str = "replicator";

/// Returns the volumes in a data directory, as one group changes them.
pub type OpenVolumes = fn(&Path, GroupId) -> Box<dyn Volumes>;

/// Runs the process or one of its children, with the arguments after [`COMMAND`].
pub fn main(args: impl Iterator<Item = OsString>, volumes: OpenVolumes) -> ExitCode {
    tracing_subscriber::fmt().with_writer(io::stderr).log_internal_errors(false).init();
    // A process that has lost a thread would leave a device frozen. The daemon starts a new one.
    std::panic::set_hook(Box::new(|panic| {
        tracing::error!("{panic}");
        std::process::exit(101);
    }));
    let result = match &Vec::from_iter(args)[..] {
        [command, data_dir, run_dir] if command == "run" => {
            process::run(data_dir.as_ref(), run_dir.as_ref(), volumes)
        }
        [command, run_dir] if command == "stop" => stop(run_dir.as_ref()),
        [command, data_dir] if command == "keep" => keeper::run(data_dir.as_ref(), volumes),
        [command, point] if command == "unmount" => keeper::unmount(point.as_ref()),
        _ => {
            Err(io::Error::other("usage: shoal replicator stop RUN_DIR (the daemon runs the other commands)"))
        }
    };
    result.inspect_err(|error| tracing::error!("{error}")).map_or(ExitCode::FAILURE, |()| ExitCode::SUCCESS)
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

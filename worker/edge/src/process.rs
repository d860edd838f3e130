//! The proxy as a container's main process: its threads, file descriptors and signals.

use crate::{Config, HTTP_PORT, HTTPS_PORT, Limits, Listeners, SOCKET_DIRECTORY, log::log, threads};
use nix::sys::{
    resource::{Resource, getrlimit, setrlimit},
    signal::{SigSet, Signal},
};
use proto::{error_chain::full_chain, model::TaskId};
use std::{error::Error, io, num::NonZeroUsize, os::fd::AsFd, thread};
use tokio::{
    runtime::Runtime,
    signal::unix::{SignalKind, signal},
};

/// The maximum number of threads that serve requests. Each adds to the memory of an idle proxy.
const THREADS_MAX: NonZeroUsize = NonZeroUsize::new(8).unwrap();

/// The file descriptors that are not used for requests.
const RESERVED_FILES: u64 = 64;

/// Runs the proxy until SIGTERM or SIGINT, and returns the exit code. The process must have one thread and no Tokio runtime.
pub fn main(task_id: TaskId) -> i32 {
    match run(task_id) {
        Ok(()) => 0,
        Err(message) => {
            log(format_args!("{message}"));
            1
        }
    }
}

fn run(task_id: TaskId) -> Result<(), String> {
    // Threads inherit the mask, so a write to a closed socket fails with EPIPE in all of them.
    signals(&[Signal::SIGPIPE]).thread_block().map_err(failed("block SIGPIPE"))?;
    let config = Config {
        task_id,
        socket_directory: SOCKET_DIRECTORY.into(),
        listeners: Listeners::Ports { http: HTTP_PORT, https: HTTPS_PORT },
        limits: limits_for(raise_open_files().map_err(failed("raise the limit on open files"))?),
        threads: thread::available_parallelism().unwrap_or(NonZeroUsize::MIN).min(THREADS_MAX),
        access_log: io::stdout().as_fd().try_clone_to_owned().map_err(failed("open stdout"))?.into(),
    };
    let runtime = threads::runtime().map_err(failed("start the proxy's runtime"))?;
    let stop = stop_signal(&runtime).map_err(failed("handle signals"))?;
    // Spawned, so that a panic becomes an error.
    let ended = runtime.block_on(runtime.spawn(crate::run(config, stop)));
    runtime.shutdown_background();
    ended.map_err(failed("run the proxy"))?.map_err(|error| full_chain(&error))
}

/// Raises the soft limit on open files to the hard one, and returns it.
fn raise_open_files() -> nix::Result<u64> {
    let (_, hard) = getrlimit(Resource::RLIMIT_NOFILE)?;
    setrlimit(Resource::RLIMIT_NOFILE, hard, hard)?;
    Ok(hard)
}

/// Leaves a descriptor towards a task for each client connection, and half of the connections to other clients than the busiest.
fn limits_for(open_files: u64) -> Limits {
    let default = Limits::default();
    let possible = usize::try_from(open_files.saturating_sub(RESERVED_FILES) / 2).unwrap_or(usize::MAX);
    let connections = possible.clamp(2, default.connections);
    Limits {
        connections,
        connections_per_address: default.connections_per_address.min(connections / 2),
        ..default
    }
}

/// Installs the handlers and then unblocks the signals, so that one that is already pending is not lost.
fn stop_signal(runtime: &Runtime) -> io::Result<impl Future<Output = ()> + use<>> {
    let _context = runtime.enter();
    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    signals(&[Signal::SIGTERM, Signal::SIGINT]).thread_unblock()?;
    Ok(async move {
        tokio::select! {
            _ = terminate.recv() => {}
            _ = interrupt.recv() => {}
        }
    })
}

fn signals(list: &[Signal]) -> SigSet {
    list.iter().copied().collect()
}

fn failed<E: Error>(action: &'static str) -> impl Fn(E) -> String {
    move |error| format!("cannot {action}: {}", full_chain(&error))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_connection_limits_follow_the_limit_on_open_files() {
        let limits = [1024, 1 << 20, u64::MAX]
            .map(limits_for)
            .map(|limits| (limits.connections, limits.connections_per_address));
        assert_eq!(limits, [(480, 240), (524_256, 4096), (524_288, 4096)]);
    }
}

//! The edge proxy: serves the cluster's routes over HTTP and HTTPS. Its rules are in [`worker_core::edge`].
//!
//! | Modules | Job |
//! | --- | --- |
//! | `process`, `listener`, `threads` | Signals, ports, threads, and the graceful stop |
//! | `control`, `configuration`, `table`, `metrics` | The daemon's commands, the state that they produce, and reports |
//! | `connection`, `client_stream`, `activity`, `stream_executor`, `tls` | Client connections and their limits |
//! | `request`, `routing`, `auth`, `forward_auth`, `headers`, `body`, `compression`, `rejection` | One request, up to the choice of a task |
//! | `forward`, `service`, `backend`, `upstream`, `upstream_tls`, `tunnel` | Balancing, retries, and connections to tasks |
//! | `access_log`, `line_buffer` | The access log |

mod access_log;
mod activity;
mod auth;
mod backend;
mod body;
mod client_stream;
mod compression;
mod configuration;
mod connection;
mod control;
mod forward;
mod forward_auth;
mod headers;
mod incoming;
mod limits;
mod line_buffer;
mod listener;
mod log;
mod metrics;
mod process;
mod query_encoder;
mod rejection;
mod request;
mod routing;
mod service;
mod shared;
mod stream_executor;
mod table;
mod threads;
mod tls;
mod tunnel;
mod upstream;
mod upstream_tls;
mod versions;

pub use limits::Limits;
pub use listener::Listeners;
pub use process::main;
pub use worker_core::edge::{CONTROL_SOCKET, REGISTRY_SOCKET, SOCKET_DIRECTORY};

use configuration::Configuration;
use control::Control;
use proto::model::TaskId;
use shared::Shared;
use std::{fs::File, io, num::NonZeroUsize, path::PathBuf, sync::Arc};
use threads::Threads;
use tokio_util::sync::CancellationToken;

/// The port for plain HTTP.
pub const HTTP_PORT: u16 = 80;
/// The port for HTTPS.
pub const HTTPS_PORT: u16 = 443;

/// The settings of one proxy. Everything else comes from the daemon.
#[derive(Debug)]
pub struct Config {
    /// The proxy's own task.
    pub task_id: TaskId,
    /// The directory with [`CONTROL_SOCKET`] and the sockets of the built-in servers.
    pub socket_directory: PathBuf,
    /// The ports that it serves.
    pub listeners: Listeners,
    /// Its limits and timeouts.
    pub limits: Limits,
    /// The number of threads that serve connections, including that of [`run`].
    pub threads: NonZeroUsize,
    /// The output of the access log.
    pub access_log: File,
}

/// Error for a proxy that cannot start.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A port that cannot be opened.
    #[error("cannot listen for {protocol}")]
    Listen {
        /// `HTTP` or `HTTPS`.
        protocol: &'static str,
        /// The cause.
        #[source]
        source: io::Error,
    },
    /// An error of the TLS library.
    #[error("cannot set up TLS")]
    Tls(#[source] rustls::Error),
    /// The placeholder certificate cannot be generated.
    #[error("cannot create the placeholder certificate")]
    Placeholder(#[source] Box<dyn std::error::Error + Send + Sync>),
    /// A thread that serves connections cannot start.
    #[error("cannot start the proxy's threads")]
    Threads(#[source] io::Error),
    /// The thread of the access log cannot start.
    #[error("cannot start the access log")]
    AccessLog(#[source] io::Error),
}

/// Serves from the first complete configuration until `stop`, and then until the open connections end or [`Limits::grace`] passes.
pub async fn run(config: Config, stop: impl Future<Output = ()>) -> Result<(), Error> {
    let Config { task_id, socket_directory, listeners, limits, threads, access_log } = config;
    let shared = Arc::new(Shared::new(limits));
    let tls = tls::Acceptors::new(&shared)?;
    shared.access_log.clone().spawn_writer(access_log).map_err(Error::AccessLog)?;
    let configuration = Configuration::new(shared.clone(), &socket_directory);
    let control = Control::new(task_id, socket_directory.join(CONTROL_SOCKET), shared.clone(), configuration);
    let threads = Threads::start(threads).map_err(Error::Threads)?;
    let finished = CancellationToken::new();
    let serving = async {
        let served = listener::serve(&shared, listeners, &threads, tls, stop).await;
        finished.cancel();
        served
    };
    let ((), served) = tokio::join!(control.run(&finished), serving);
    shared.access_log.close().await;
    served
}

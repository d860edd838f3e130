//! Image builds for Docker clients. Each runs as a client of the daemon's `Builds` service.

mod byte_stream;
mod control;
pub mod endpoints;
mod file_send;
mod file_sync;
mod gateway;
pub mod grpc;
mod inputs;
mod registry;
mod session;
mod spool;
#[cfg(test)]
mod tests;

use crate::{RemoteClient, remote_clients::RemoteClients};
use docker_core::build::{SpecError, files::DigestCache};
use proto::rate_limit::TooOften;
use registry::Registry;
use std::{
    path::PathBuf,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};
use tokio_util::sync::CancellationToken;
use tonic::Status;

/// The state that builds share across connections. Clones share it.
#[derive(Clone)]
pub struct Builds {
    shared: Arc<Shared>,
    /// The caller's identity. Sessions, solves and digests of other identities are invisible to it.
    owner: String,
    /// The rate limit of a remote caller.
    limit: Option<(RemoteClients, RemoteClient)>,
}

struct Shared {
    spool_directory: PathBuf,
    sessions: Registry<session::Session>,
    solves: Registry<Arc<control::Solve>>,
    /// The running `POST /build` requests that have a `buildid`.
    cancelable: Registry<CancellationToken>,
    digests: Arc<Mutex<DigestCache>>,
}

impl Builds {
    /// Creates the state. Contexts are spooled to unlinked files in `spool_directory`, which should be on a disk.
    pub fn new(spool_directory: PathBuf) -> Self {
        let shared = Shared {
            spool_directory,
            sessions: Registry::new("session"),
            solves: Registry::new("build"),
            cancelable: Registry::new("build"),
            digests: Arc::default(),
        };
        Builds { shared: Arc::new(shared), owner: "local".into(), limit: None }
    }

    /// Returns the same state as a remote client with this certificate sees it.
    pub(crate) fn of_remote(self, certificate: Option<&str>) -> Self {
        Builds { owner: format!("remote {}", certificate.unwrap_or_default()), ..self }
    }

    /// Applies a remote client's rate limit to its upgraded connections.
    pub(crate) fn rate_limited(self, clients: RemoteClients, client: RemoteClient) -> Self {
        Builds { limit: Some((clients, client)), ..self }
    }

    fn count_request(&self) -> Result<(), TooOften> {
        self.limit.as_ref().map_or(Ok(()), |(clients, client)| clients.count(client))
    }
}

fn invalid(error: SpecError) -> Status {
    Status::invalid_argument(error.0)
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

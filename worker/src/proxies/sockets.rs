//! The Unix sockets that proxies connect to.
//!
//! A proxy mounts their directory, so it finds the sockets of the next daemon too. Anyone may use the sockets, because a proxy's
//! user depends on user namespace remapping; on the host, only root can enter the directory's parent.

use super::{Proxies, control};
use crate::{blocking::blocking, config::RegistryConnections};
use std::{
    fs::{self, DirBuilder, File, Permissions},
    io,
    os::{
        fd::AsRawFd,
        unix::fs::{DirBuilderExt, PermissionsExt},
    },
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};
use tokio::{
    net::{UnixListener, UnixStream},
    task::JoinSet,
    time::sleep,
};
use tracing::{debug, error, warn};
use worker_core::edge::{CONTROL_SOCKET, REGISTRY_SOCKET};

/// The maximum number of control connections. Each proxy needs one.
const CONNECTIONS_MAX: usize = 16;
/// The delay after the sockets cannot be bound.
const BIND_RETRY_DELAY: Duration = Duration::from_secs(5);
/// The delay after `accept` fails, for example because there are too many open files.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(100);

impl Proxies {
    /// Creates the directory that a proxy mounts, and returns it. Idempotent. Blocking.
    pub(crate) fn create_directory(&self) -> io::Result<PathBuf> {
        let parent = private_directory(&self.run_dir);
        DirBuilder::new().recursive(true).mode(0o700).create(&parent)?;
        let directory = parent.join("sockets");
        fs::create_dir_all(&directory)?;
        fs::set_permissions(&directory, Permissions::from_mode(0o755))?;
        Ok(directory)
    }

    /// Serves the sockets from the start of the first proxy on. Never returns; dropping it closes the control connections.
    pub(crate) async fn serve(self: Arc<Self>, registry: Option<RegistryConnections>) {
        // The sender is in `self`.
        drop(self.roster().wait_for(|roster| !roster.is_empty()).await);
        let (control, registry_listener) = loop {
            let this = self.clone();
            let directory = blocking(move || this.create_directory()).await;
            match directory.and_then(|directory| bind_both(&directory)) {
                Ok(listeners) => break listeners,
                Err(error) => {
                    let path = private_directory(&self.run_dir);
                    error!(path = %path.display(), %error, "cannot create the sockets for the proxies; retrying");
                    sleep(BIND_RETRY_DELAY).await;
                }
            }
        };
        tokio::join!(self.serve_control(&control), forward(&registry_listener, registry));
    }

    async fn serve_control(self: &Arc<Self>, listener: &UnixListener) {
        let mut connections = JoinSet::new();
        loop {
            let stream = accept(listener).await;
            while connections.try_join_next().is_some() {}
            if connections.len() < CONNECTIONS_MAX {
                connections.spawn(control::serve(self.clone(), stream));
            } else {
                debug!("too many control connections of proxies");
            }
        }
    }
}

/// Removes the sockets. No proxy may run, because it would not see a new directory. Blocking.
pub(crate) fn remove_directory(run_dir: &Path) -> io::Result<()> {
    ignore_missing(fs::remove_dir_all(private_directory(run_dir)))
}

fn private_directory(run_dir: &Path) -> PathBuf {
    run_dir.join("edge")
}

fn bind_both(directory: &Path) -> io::Result<(UnixListener, UnixListener)> {
    // A socket's path has at most 107 bytes, which a long run directory would exceed.
    let directory = File::open(directory)?;
    let bind = |name: &str| -> io::Result<UnixListener> {
        let path = format!("/proc/self/fd/{}/{name}", directory.as_raw_fd());
        ignore_missing(fs::remove_file(&path))?;
        let listener = UnixListener::bind(&path)?;
        fs::set_permissions(&path, Permissions::from_mode(0o666))?;
        Ok(listener)
    };
    // A proxy that has its configuration can count on the registry's socket.
    let registry = bind(REGISTRY_SOCKET)?;
    Ok((bind(CONTROL_SOCKET)?, registry))
}

/// Hands the connections to the registry's socket to the daemon, or closes them if it has no registry.
async fn forward(listener: &UnixListener, registry: Option<RegistryConnections>) {
    loop {
        let stream = accept(listener).await;
        if let Some(registry) = &registry
            && registry.send(stream).await.is_err()
        {
            debug!("the registry has stopped");
        }
    }
}

async fn accept(listener: &UnixListener) -> UnixStream {
    loop {
        match listener.accept().await {
            Ok((stream, _)) => return stream,
            Err(error) => {
                warn!(%error, "cannot accept a connection of a proxy");
                sleep(ACCEPT_RETRY_DELAY).await;
            }
        }
    }
}

fn ignore_missing(result: io::Result<()>) -> io::Result<()> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        result => result,
    }
}

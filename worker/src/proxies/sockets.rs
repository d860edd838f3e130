//! The Unix sockets that proxies connect to.
//!
//! A proxy mounts their directory, so it finds the sockets of the next daemon too. Anyone may use the sockets, because a proxy's
//! user depends on user namespace remapping; on the host, only root can enter the directory's parent.

use super::{Proxies, control};
use crate::config::BuiltinConnections;
use proto::blocking;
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
    sync::mpsc,
    task::JoinSet,
    time::sleep,
};
use tracing::{debug, error, warn};
use worker_core::edge::{CONTROL_SOCKET, DASHBOARD_SOCKET, REGISTRY_SOCKET};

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
    pub(crate) async fn serve(self: Arc<Self>, builtin: Option<BuiltinConnections>) {
        // The sender is in `self`.
        drop(self.roster().wait_for(|roster| !roster.is_empty()).await);
        let [registry, dashboard, control] = loop {
            let this = self.clone();
            let directory = blocking(move || this.create_directory()).await;
            match directory.and_then(|directory| bind_all(&directory)) {
                Ok(listeners) => break listeners,
                Err(error) => {
                    let path = private_directory(&self.run_dir);
                    error!(path = %path.display(), %error, "cannot create the sockets for the proxies; retrying");
                    sleep(BIND_RETRY_DELAY).await;
                }
            }
        };
        tokio::join!(
            self.serve_control(&control),
            forward(&registry, builtin.as_ref().map(|servers| &servers.registry)),
            forward(&dashboard, builtin.as_ref().map(|servers| &servers.dashboard))
        );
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

fn bind_all(directory: &Path) -> io::Result<[UnixListener; 3]> {
    // A socket's path has at most 107 bytes, which a long run directory would exceed.
    let directory = File::open(directory)?;
    let bind = |name: &str| -> io::Result<UnixListener> {
        let path = format!("/proc/self/fd/{}/{name}", directory.as_raw_fd());
        ignore_missing(fs::remove_file(&path))?;
        let listener = UnixListener::bind(&path)?;
        fs::set_permissions(&path, Permissions::from_mode(0o666))?;
        Ok(listener)
    };
    // A proxy that has its configuration can count on the other sockets, because the control socket is bound last.
    Ok([bind(REGISTRY_SOCKET)?, bind(DASHBOARD_SOCKET)?, bind(CONTROL_SOCKET)?])
}

/// Hands connections to a built-in server, or closes them if there is none.
async fn forward(listener: &UnixListener, server: Option<&mpsc::Sender<UnixStream>>) {
    loop {
        let stream = accept(listener).await;
        if let Some(server) = server
            && server.send(stream).await.is_err()
        {
            debug!("a built-in server has stopped");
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

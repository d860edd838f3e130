//! The Unix sockets that the daemon binds, as its containers mount them.

use super::{DaemonConfig, docker_host::DockerHost};
use std::{path::PathBuf, thread, time::Duration};
use tokio::{sync::oneshot, time::timeout};
use worker::{DaemonSockets, refresh_socket_mounts};

/// How long a caller waits for the remount, which continues in the background if a container's file system hangs.
const REMOUNT_TIMEOUT: Duration = Duration::from_secs(2);

impl DaemonConfig {
    /// Lists the sockets. Those that systemd passes are not among them, and outlive the daemon anyway.
    pub(crate) fn sockets(&self) -> DaemonSockets {
        let docker = self.docker.hosts.iter().filter_map(|host| match host {
            DockerHost::Unix(path) => Some(path.clone()),
            DockerHost::Tcp { .. } | DockerHost::Inherited => None,
        });
        DaemonSockets { api: Some(self.socket.clone()), docker: docker.collect() }
    }

    /// Starts mounting the sockets in the containers that have those of an earlier daemon. The future only waits for it.
    pub(crate) fn remount_sockets(&self) -> impl Future<Output = ()> + use<> {
        let data_dir = self.data_dir.clone();
        let sockets: Vec<PathBuf> = self.sockets().all().cloned().collect();
        let (done, is_done) = oneshot::channel::<()>();
        // Not on the blocking pool, which the runtime waits for when the daemon stops.
        thread::spawn(move || {
            refresh_socket_mounts(&data_dir, &sockets);
            drop(done);
        });
        async move {
            let _ = timeout(REMOUNT_TIMEOUT, is_done).await;
        }
    }
}

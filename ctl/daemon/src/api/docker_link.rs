//! The symlink from Docker's default socket path to this daemon's Docker socket.

use crate::config::DaemonConfig;
use nix::errno::Errno;
use std::{
    fs, io,
    os::unix::{
        fs::{FileTypeExt, symlink},
        net::UnixDatagram,
    },
    path::{Path, PathBuf},
};
use tracing::{info, warn};

/// A symlink to the Docker socket. Dropping it removes the link, unless another program has replaced it.
pub(crate) struct DockerLink {
    path: PathBuf,
    socket: PathBuf,
}

impl DockerLink {
    /// Creates the configured link to the socket, which must be bound. The daemon works without it, so failures are logged.
    pub(crate) fn of(config: &DaemonConfig) -> Option<Self> {
        let (path, sockets) = (config.docker.link.as_deref()?, config.sockets());
        let socket = sockets.docker.first()?;
        match Self::create(path, socket) {
            Ok(Some(link)) => return Some(link),
            Ok(None) => {
                info!(path = %path.display(), socket = %socket.display(), "Docker socket not linked: the path is in use");
            }
            Err(error) => {
                warn!(path = %path.display(), %error, "cannot link the Docker socket; set DOCKER_HOST instead")
            }
        }
        None
    }

    /// Returns `None` if the path is in use.
    fn create(path: &Path, socket: &Path) -> io::Result<Option<Self>> {
        let socket = std::path::absolute(socket)?;
        if !is_link_to(path, &socket) {
            if !vacate(path)? {
                return Ok(None);
            }
            symlink(&socket, path)?;
        }
        Ok(Some(Self { path: path.to_owned(), socket }))
    }
}

impl Drop for DockerLink {
    fn drop(&mut self) {
        if is_link_to(&self.path, &self.socket)
            && let Err(error) = fs::remove_file(&self.path)
        {
            warn!(path = %self.path.display(), %error, "cannot remove the link to the Docker socket");
        }
    }
}

fn is_link_to(path: &Path, socket: &Path) -> bool {
    fs::read_link(path).is_ok_and(|target| target == socket)
}

/// Removes a stale socket, or the empty directory that a bind mount has created. Returns whether the path is free. Other
/// symlinks stay even if they dangle, because their engine may start later.
fn vacate(path: &Path) -> io::Result<bool> {
    let kind = match fs::symlink_metadata(path) {
        Ok(metadata) => metadata.file_type(),
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(true),
        Err(error) => return Err(error),
    };
    if kind.is_socket() && is_stale(path)? {
        return fs::remove_file(path).map(|()| true);
    }
    Ok(kind.is_dir() && fs::remove_dir(path).is_ok())
}

/// Whether no process has the socket open. A stream connection would make systemd start dockerd. A datagram socket cannot
/// connect, but gets `EPROTOTYPE` from an open socket and `ECONNREFUSED` from a stale one.
fn is_stale(socket: &Path) -> io::Result<bool> {
    let connected = UnixDatagram::unbound()?.connect(socket);
    Ok(connected.is_err_and(|error| error.raw_os_error() == Some(Errno::ECONNREFUSED as i32)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::net::UnixListener;

    #[test]
    fn the_link_takes_a_free_path_and_is_removed_at_the_end() {
        let dir = tempfile::tempdir().unwrap();
        let (path, socket) = (dir.path().join("docker.sock"), dir.path().join("ours.sock"));
        let leftovers: [&dyn Fn(); 4] = [
            &|| (),
            &|| fs::create_dir(&path).unwrap(),
            &|| drop(UnixListener::bind(&path).unwrap()),
            &|| symlink(&socket, &path).unwrap(),
        ];
        for leave_behind in leftovers {
            leave_behind();
            let link = DockerLink::create(&path, &socket).unwrap().unwrap();
            assert_eq!(fs::read_link(&path).unwrap(), socket);
            drop(link);
            assert!(fs::symlink_metadata(&path).is_err());
        }
    }

    #[test]
    fn another_engines_socket_is_neither_replaced_nor_activated() {
        let dir = tempfile::tempdir().unwrap();
        let (path, socket) = (dir.path().join("docker.sock"), dir.path().join("ours.sock"));
        let listener = UnixListener::bind(&path).unwrap();
        listener.set_nonblocking(true).unwrap();
        assert!(DockerLink::create(&path, &socket).unwrap().is_none());
        assert_eq!(listener.accept().unwrap_err().kind(), io::ErrorKind::WouldBlock);

        fs::remove_file(&path).unwrap();
        let link = DockerLink::create(&path, &socket).unwrap().unwrap();
        fs::remove_file(&path).unwrap();
        symlink(dir.path().join("podman.sock"), &path).unwrap();
        drop(link);
        assert!(DockerLink::create(&path, &socket).unwrap().is_none());
        assert_eq!(fs::read_link(&path).unwrap(), dir.path().join("podman.sock"));
    }
}

//! Finds or creates the sources of bind mounts, and never creates a directory where an API socket belongs.

use super::mounts::ResolveError;
use crate::{config::DaemonSockets, storage::volumes::Volumes};
use proto::model::{docker_data, mount::TIME_ZONE_FILES};
use std::{
    fs, io,
    os::unix::{fs::FileTypeExt, net::UnixDatagram},
    path::{Path, PathBuf},
};
use worker_runtime::socket_mounts;

/// The socket that Compose files mount to reach the daemon.
const DOCKER_DEFAULT: &str = "/var/run/docker.sock";
/// The default file name of the Shoal API's socket, which is next to the Docker socket.
const API_SOCKET_NAME: &str = "shoal.sock";
/// File names that mean a daemon's socket in any directory.
const SOCKET_NAMES: [&str; 2] = ["docker.sock", API_SOCKET_NAME];

/// The node's rules for bind sources.
#[derive(Debug, Clone)]
pub(crate) struct BindSources {
    sockets: DaemonSockets,
    /// Whether containers may have user namespaces, which need [pinned](socket_mounts::pin) sockets.
    has_remapped_users: bool,
    docker_default: PathBuf,
    docker_volumes: PathBuf,
    volumes: PathBuf,
}

impl BindSources {
    pub(crate) fn new(sockets: DaemonSockets, has_remapped_users: bool, volumes: &Volumes) -> Self {
        let (docker_default, docker_volumes) = (DOCKER_DEFAULT.into(), docker_data::VOLUMES.into());
        Self {
            sockets,
            has_remapped_users,
            docker_default,
            docker_volumes,
            volumes: volumes.directory().to_owned(),
        }
    }

    /// Returns the path to mount for a source; a missing one becomes a directory if `create` is set. Blocking.
    pub(super) fn find(&self, source: &str, target: &str, mut create: bool) -> Result<PathBuf, ResolveError> {
        let (source_path, target) = (source.to_owned(), target.to_owned());
        let mut path = Path::new(source);
        let is_default = resolved(path) == resolved(&self.docker_default);
        if is_default && (is_vacant(path) || self.is_linked_to_shoal(path)) {
            match self.sockets.docker.first() {
                Some(socket) => path = socket.as_path(),
                None => return Err(ResolveError::NoDockerSocket { source_path, target }),
            }
        }
        if path == self.docker_volumes && is_vacant(path) {
            (path, create) = (&self.volumes, true);
        }
        let found = match fs::metadata(path) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
            Err(_) if self.is_reserved(path) => return Err(ResolveError::NoSocket { source_path, target }),
            // Any operator may mount these, and a directory in their place would break the node's own tools.
            Err(_) if create && TIME_ZONE_FILES.contains(&source) => Ok(PathBuf::from("/dev/null")),
            Err(_) if create => fs::create_dir_all(path).map(|()| path.to_owned()),
            Err(_) => return Err(ResolveError::NoSource { source_path, target }),
            Ok(_) if self.has_remapped_users && self.is_socket(path) => socket_mounts::pin(&resolved(path)),
            Ok(_) => Ok(path.to_owned()),
        };
        found.map_err(|source| ResolveError::Source { source_path, target, source })
    }

    /// Whether a path is the symlink of a Shoal daemon. Each daemon on a host gives its containers its own socket instead.
    fn is_linked_to_shoal(&self, path: &Path) -> bool {
        let is_shoal = path.is_symlink() && resolved(path).with_file_name(API_SOCKET_NAME).exists();
        is_shoal && !self.sockets.docker.is_empty()
    }

    fn is_socket(&self, path: &Path) -> bool {
        let path = resolved(path);
        self.sockets.all().any(|socket| resolved(socket) == path)
    }

    /// Whether creating a path would put a directory in the place of a socket.
    fn is_reserved(&self, path: &Path) -> bool {
        let has_name = |path: &Path| SOCKET_NAMES.iter().any(|name| path.ends_with(name));
        let mut missing = path.ancestors().take_while(|path| !path.exists());
        missing.any(|path| has_name(path) || self.is_socket(path))
    }
}

/// Whether a path is missing, a stale socket, or an empty directory such as an earlier bind mount may have created.
fn is_vacant(path: &Path) -> bool {
    if fs::metadata(path).is_ok_and(|metadata| metadata.file_type().is_socket()) {
        // A stream connection would make systemd start dockerd. An open stream socket answers this with `EPROTOTYPE`.
        let connected = UnixDatagram::unbound().and_then(|probe| probe.connect(path));
        return connected.is_err_and(|error| error.kind() == io::ErrorKind::ConnectionRefused);
    }
    match fs::read_dir(path) {
        Ok(mut entries) => entries.next().is_none(),
        Err(error) => error.kind() == io::ErrorKind::NotFound,
    }
}

/// Resolves the symlinks in the part of a path that exists.
fn resolved(path: &Path) -> PathBuf {
    let resolve = |existing: &Path| {
        let mut whole = fs::canonicalize(existing).ok()?;
        whole.extend(path.strip_prefix(existing).ok()?);
        Some(whole)
    };
    path.ancestors().find_map(resolve).unwrap_or_else(|| path.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::{
        fs::{MetadataExt, symlink},
        net::UnixListener,
    };

    /// A node whose `var` links to `run`, with a Docker socket at `run/ours` and none at `var/docker.sock`.
    fn node() -> (tempfile::TempDir, BindSources) {
        let dir = tempfile::tempdir().unwrap();
        let path = |name: &str| dir.path().join(name);
        fs::create_dir(path("run")).unwrap();
        symlink("run", path("var")).unwrap();
        UnixListener::bind(path("run/ours")).unwrap();
        let sockets = DaemonSockets { api: Some(path("run/api")), docker: vec![path("run/ours")] };
        let sources = BindSources {
            docker_default: path("var/docker.sock"),
            docker_volumes: path("docker/volumes"),
            ..BindSources::new(sockets, false, &Volumes::new(dir.path()))
        };
        (dir, sources)
    }

    fn find(sources: &BindSources, path: &Path, create: bool) -> Result<PathBuf, ResolveError> {
        sources.find(path.to_str().unwrap(), "/target", create)
    }

    #[test]
    fn dockers_volumes_mean_ours_unless_docker_has_data_there() {
        let (dir, sources) = node();
        let (ours, dockers) = (dir.path().join("volumes"), dir.path().join("docker/volumes"));
        assert_eq!(find(&sources, &dockers, false).unwrap(), ours);
        assert!(ours.is_dir() && !dockers.exists());
        fs::create_dir_all(&dockers).unwrap();
        assert_eq!(find(&sources, &dockers.join(""), true).unwrap(), ours);
        fs::write(dockers.join("metadata.db"), "").unwrap();
        assert_eq!(find(&sources, &dockers, true).unwrap(), dockers);
    }

    #[test]
    fn dockers_default_socket_means_ours_unless_another_engine_holds_it() {
        let (dir, sources) = node();
        let (ours, default) = (dir.path().join("run/ours"), dir.path().join("run/docker.sock"));
        for (name, create) in [("var/docker.sock", true), ("run/docker.sock", false)] {
            assert_eq!(find(&sources, &dir.path().join(name), create).unwrap(), ours);
        }
        fs::create_dir(&default).unwrap();
        assert_eq!(find(&sources, &default, true).unwrap(), ours);
        fs::remove_dir(&default).unwrap();
        let disabled = BindSources { sockets: DaemonSockets::default(), ..sources.clone() };
        assert!(matches!(find(&disabled, &default, true), Err(ResolveError::NoDockerSocket { .. })));
        let _engine = UnixListener::bind(&default).unwrap();
        assert_eq!(find(&sources, &default, true).unwrap(), default);
    }

    #[test]
    fn the_link_of_another_shoal_daemon_means_our_socket() {
        let (dir, sources) = node();
        let (other, default) = (dir.path().join("other"), dir.path().join("run/docker.sock"));
        fs::create_dir(&other).unwrap();
        let _engine = UnixListener::bind(other.join("docker.sock")).unwrap();
        symlink(other.join("docker.sock"), &default).unwrap();
        assert_eq!(find(&sources, &default, true).unwrap(), default);
        UnixListener::bind(other.join("shoal.sock")).unwrap();
        assert_eq!(find(&sources, &default, true).unwrap(), dir.path().join("run/ours"));
    }

    #[test]
    fn no_directory_is_created_in_place_of_a_socket() {
        let (dir, sources) = node();
        for name in
            ["var/api", "run/api/below", "var/docker.sock/below", "run/user/docker.sock", "run/shoal.sock"]
        {
            let found = find(&sources, &dir.path().join(name), true);
            assert!(matches!(found, Err(ResolveError::NoSocket { .. })), "{name}: {found:?}");
        }
        assert_eq!(fs::read_dir(dir.path().join("run")).unwrap().count(), 1);
    }

    #[test]
    fn remapped_containers_mount_a_hard_link_to_the_socket() {
        let (dir, sources) = node();
        let sources = BindSources { has_remapped_users: true, ..sources };
        let pinned = find(&sources, &dir.path().join("var/ours"), false).unwrap();
        let socket = fs::metadata(dir.path().join("run/ours")).unwrap();
        assert_eq!((fs::metadata(pinned).unwrap().ino(), socket.nlink()), (socket.ino(), 2));
    }
}

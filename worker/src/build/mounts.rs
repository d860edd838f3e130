//! The mounts of a build's container, and the in-memory files and sockets behind them.

use super::{BuildMount, BuildRunError};
use proto::model::{Propagation, TmpfsMountOptions};
use std::{
    fs::{self, File, Permissions},
    io,
    os::{
        fd::AsRawFd,
        unix::fs::{PermissionsExt, chown},
    },
    path::{Path, PathBuf},
};
use tokio::{
    net::{UnixListener, UnixStream},
    sync::mpsc,
};
use tokio_util::task::AbortOnDropHandle;
use tracing::warn;
use worker_core::{
    oci_spec::{ResolvedMount, ResolvedSource},
    user_map::UserMap,
};
use worker_runtime::{ContainerDir, StagedMount, StagedOrigin};
use zeroize::Zeroizing;

/// Collects the mounts of one container. Its methods block, and must be called within a Tokio runtime.
pub(super) struct Mounts<'a> {
    pub container: ContainerDir,
    /// The command's in-memory directory.
    pub directory: &'a Path,
    pub users: Option<&'a UserMap>,
    pub resolved: Vec<ResolvedMount>,
    pub staged: Vec<StagedMount>,
    /// The tasks that accept connections on mounted sockets.
    pub listeners: Vec<AbortOnDropHandle<()>>,
}

impl Mounts<'_> {
    /// Adds a mount, which replaces an earlier one with the same target.
    pub fn add(&mut self, mount: BuildMount) -> Result<(), BuildRunError> {
        let name = self.staged.len().to_string();
        let path = self.directory.join(&name);
        let failed = |target: &str, error: io::Error| {
            BuildRunError::Start(format!("cannot create the mount at `{target}`: {error}"))
        };
        match mount {
            BuildMount::Layers { layers, subpath, target, is_writable } => {
                let origin = StagedOrigin::Layers { lower_dirs: layers, path: subpath.into() };
                self.stage(origin, target, is_writable, true);
            }
            BuildMount::Directory { source, target, is_writable } => {
                self.stage(StagedOrigin::Path(source), target, is_writable, true);
            }
            BuildMount::Host { source, target } => self.stage_read_only(source, target),
            BuildMount::Tmpfs { target, size_bytes } => {
                let options = TmpfsMountOptions::parse(["exec"]).map_err(BuildRunError::start)?;
                let source = ResolvedSource::Tmpfs { size_bytes, mode: None, options };
                self.push(ResolvedMount { target, read_only: false, source });
            }
            BuildMount::File { content, target, uid, gid, mode } => {
                let written = fs::write(&path, Zeroizing::new(content).as_slice());
                let written = written.and_then(|()| self.set_access(&path, (uid, gid), mode));
                written.map_err(|error| failed(&target, error))?;
                self.stage_read_only(path, target);
            }
            BuildMount::Socket { connections, target, uid, gid, mode } => {
                let listener = bind(self.directory, &name).map_err(|error| failed(&target, error))?;
                self.set_access(&path, (uid, gid), mode).map_err(|error| failed(&target, error))?;
                self.listeners.push(AbortOnDropHandle::new(tokio::spawn(accept(listener, connections))));
                self.stage_read_only(path, target);
            }
        }
        Ok(())
    }

    /// Mounts a path with the node's IDs, which needs no idmapped mount.
    pub fn stage_read_only(&mut self, source: PathBuf, target: String) {
        self.stage(StagedOrigin::Path(source), target, false, false);
    }

    fn stage(&mut self, origin: StagedOrigin, target: String, is_writable: bool, is_containers: bool) {
        let at = self.container.staged(self.staged.len());
        self.push(ResolvedMount {
            target,
            read_only: !is_writable,
            source: ResolvedSource::Path(at.clone()),
        });
        let propagation = Propagation::RPrivate;
        self.staged.push(StagedMount { at, origin, subpath: None, propagation, is_containers });
    }

    fn push(&mut self, mount: ResolvedMount) {
        self.resolved.retain(|earlier| Path::new(&earlier.target) != Path::new(&mount.target));
        self.resolved.push(mount);
    }

    fn set_access(&self, path: &Path, (uid, gid): (u32, u32), mode: u32) -> io::Result<()> {
        let owner = match self.users {
            Some(map) => map.users.outside(uid).zip(map.groups.outside(gid)),
            None => Some((uid, gid)),
        };
        let unmapped = || io::Error::other(format!("owner {uid}:{gid} is outside the remapped ID range"));
        let (uid, gid) = owner.ok_or_else(unmapped)?;
        chown(path, Some(uid), Some(gid))?;
        fs::set_permissions(path, Permissions::from_mode(mode & 0o777))
    }
}

/// Binds through a descriptor, because the path may be too long for a socket address.
fn bind(directory: &Path, name: &str) -> io::Result<UnixListener> {
    let directory = File::open(directory)?;
    UnixListener::bind(format!("/proc/self/fd/{}/{name}", directory.as_raw_fd()))
}

async fn accept(listener: UnixListener, connections: mpsc::Sender<UnixStream>) {
    while let Ok(permit) = connections.reserve().await {
        match listener.accept().await {
            Ok((stream, _)) => permit.send(stream),
            Err(error) => {
                warn!(%error, "cannot accept connections on a build's socket");
                return;
            }
        }
    }
}

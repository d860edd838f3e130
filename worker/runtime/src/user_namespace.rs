//! User namespaces: containers whose user IDs map to different IDs on the node.
//!
//! Such a container has a user namespace. Its network namespace belongs to that one, or root in the container could neither
//! listen on port 80 nor see its network in `/sys`. So the two are made first, by a process of their own ([`Namespaces`]), and the
//! container's shim finds the one through the other.
//!
//! Images and volumes stay as they are: the kernel shows their owners as those of the container (mount_setattr(2), idmapped
//! mounts). What the node's people mount from it keeps the node's owners.

use crate::{
    container_dir::ContainerDir,
    shim,
    spawn::SUBCOMMAND,
    staged::{StagedMount, StagedOrigin},
};
use nix::unistd::{Gid, Uid};
use oci_spec::runtime::{LinuxNamespace, LinuxNamespaceBuilder, LinuxNamespaceType, Spec};
use proto::model::Propagation;
use serde::{Deserialize, Serialize};
use std::{
    fs,
    io::{self, Read},
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
};
use worker_core::user_map::UserMap;

/// The number of the first mount that is staged for its owners alone; those before are the task's.
const FIRST_MOUNT: usize = 10_000;

/// Who the users of a container are.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct UserNamespace {
    /// What they are on the node.
    pub map: UserMap,
    /// Where its network namespace is, which belongs to its user namespace.
    pub network: PathBuf,
}

impl UserNamespace {
    /// Whom their root is on the node.
    pub fn root(&self) -> Result<(Uid, Gid), String> {
        let (user, group) = self.map.root().ok_or("the container has no root user")?;
        Ok((Uid::from_raw(user), Gid::from_raw(group)))
    }
}

/// Why a user namespace can't be had.
#[derive(Debug, thiserror::Error)]
pub enum UserNamespaceError {
    /// The process that is to be in it can't be run.
    #[error("cannot run `{program} {SUBCOMMAND}` to create a user namespace")]
    Spawn {
        /// The program.
        program: PathBuf,
        /// Why.
        #[source]
        source: io::Error,
    },
    /// The kernel makes none.
    #[error(
        "cannot create a user namespace: the kernel limit is reached or zero (/proc/sys/user/max_user_namespaces)"
    )]
    Unshare,
    /// Another container's user namespace cannot be entered.
    #[error("cannot join the user namespace of process {pid}: check that its container is still running")]
    Join {
        /// The main process of that container.
        pid: u32,
    },
    /// The kernel does not take its users.
    #[error(
        "the kernel rejected the ID mapping in `{path}`: check the ranges in /etc/subuid and /etc/subgid"
    )]
    Map {
        /// The file.
        path: PathBuf,
        /// Why.
        #[source]
        source: io::Error,
    },
}

/// A user namespace, and a network namespace that belongs to it. They end with this unless somebody holds them.
#[derive(Debug)]
pub struct Namespaces(Child);

impl Namespaces {
    /// Creates both, with an ID mapping.
    pub(crate) fn make(program: &Path, users: &UserMap) -> Result<Self, UserNamespaceError> {
        let namespaces = Self::spawn(program, None)?.ok_or(UserNamespaceError::Unshare)?;
        for (file, ids) in [("uid_map", &users.users), ("gid_map", &users.groups)] {
            let path = PathBuf::from(format!("/proc/{}/{file}", namespaces.process()));
            fs::write(&path, ids.to_string()).map_err(|source| UserNamespaceError::Map { path, source })?;
        }
        Ok(namespaces)
    }

    /// Creates the network namespace in the user namespace of a process.
    pub(crate) fn join(program: &Path, pid: u32) -> Result<Self, UserNamespaceError> {
        Self::spawn(program, Some(format!("/proc/{pid}/ns/user")))?.ok_or(UserNamespaceError::Join { pid })
    }

    /// Starts the process that holds them. Returns `None` if it fails to enter them.
    fn spawn(program: &Path, joined: Option<String>) -> Result<Option<Self>, UserNamespaceError> {
        let spawned = Command::new(program)
            .args([SUBCOMMAND, shim::NAMESPACES])
            .args(joined)
            .env_clear()
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn();
        let failed = |source| UserNamespaceError::Spawn { program: program.to_owned(), source };
        let mut namespaces = Self(spawned.map_err(failed)?);
        let is_ready = namespaces.0.stdout.as_mut().is_some_and(|stdout| stdout.read_exact(&mut [0]).is_ok());
        Ok(is_ready.then_some(namespaces))
    }

    /// A process that is in both.
    pub fn process(&self) -> u32 {
        self.0.id()
    }
}

impl Drop for Namespaces {
    fn drop(&mut self) {
        // Fails only if it has ended.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Describes a container anew for users of its own: it gets a user namespace, and the shim makes ready whatever is mounted from
/// the node. Gives where its network namespace is; `None` if it has the node's, which belongs to the node's users.
pub(crate) fn describe(
    spec: &mut Spec,
    staged: &mut Vec<StagedMount>,
    dir: &ContainerDir,
) -> Option<PathBuf> {
    let linux = spec.linux_mut().as_mut()?;
    let namespaces = linux.namespaces_mut().as_mut()?;
    let network = namespaces.iter_mut().find(|it| it.typ() == LinuxNamespaceType::Network)?;
    let path = network.path().clone()?;
    *network = namespace(LinuxNamespaceType::Network, dir.network());
    namespaces.push(namespace(LinuxNamespaceType::User, dir.users()));
    if let Some(settings) = linux.sysctl_mut() {
        // It takes groups that the container does not have. Docker leaves it out, too.
        settings.remove("net.ipv4.ping_group_range");
    }
    let is_bind = |mount: &&mut oci_spec::runtime::Mount| mount.typ().as_deref() == Some("bind");
    for (nth, mount) in spec.mounts_mut().iter_mut().flatten().filter(is_bind).enumerate() {
        let Some(source) = mount.source().clone() else { continue };
        if staged.iter().any(|other| other.at == source) {
            continue;
        }
        let at = dir.staged(FIRST_MOUNT + nth);
        mount.set_source(Some(at.clone()));
        let (origin, propagation) = (StagedOrigin::Path(source), Propagation::RSlave);
        staged.push(StagedMount { at, origin, subpath: None, propagation, is_containers: true });
    }
    Some(path)
}

fn namespace(kind: LinuxNamespaceType, path: PathBuf) -> LinuxNamespace {
    let built = LinuxNamespaceBuilder::default().typ(kind).path(path).build();
    built.expect("every field of the type has a default")
}

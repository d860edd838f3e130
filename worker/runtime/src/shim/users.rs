//! A container's users that are others on the node: their namespace, what belongs to them, and their way to the container's
//! folder.

use super::{os, stage};
use crate::{container_dir::ContainerDir, user_namespace::UserNamespace};
use nix::{
    mount::{MsFlags, mount},
    sched::{CloneFlags, setns, unshare},
    sys::resource::{Resource, getrlimit, setrlimit},
    unistd::{Gid, Uid, chown, setgroups, setresgid, setresuid},
};
use oci_spec::runtime::{PosixRlimitType, Process, User};
use rustix::{
    fs::CWD,
    mount::{MoveMountFlags, move_mount},
};
use std::{
    fs::{self, DirBuilder, File, Permissions},
    io::{self, Read, Write},
    os::{
        fd::{AsRawFd, OwnedFd},
        unix::fs::{DirBuilderExt, PermissionsExt},
    },
    path::Path,
};
use worker_core::oci_spec::capabilities_from_mask;

/// What everybody needs to come by.
const OPEN: u32 = 0o711;

/// Creates a network namespace in a new user namespace, or in the one at `joined`. Then reports on stdout, and stays in both
/// until stdin closes.
pub(super) fn stay_in_namespaces(joined: Option<&Path>) -> io::Result<()> {
    match joined {
        Some(path) => setns(File::open(path)?, CloneFlags::CLONE_NEWUSER)?,
        None => unshare(CloneFlags::CLONE_NEWUSER)?,
    }
    unshare(CloneFlags::CLONE_NEWNET)?;
    let mut told = io::stdout();
    told.write_all(b"\n").and_then(|()| told.flush())?;
    io::stdin().read_to_end(&mut Vec::new()).map(drop)
}

/// Users of a container, with hold of their namespaces.
pub(super) struct Users<'a> {
    config: &'a UserNamespace,
    namespace: OwnedFd,
    network: File,
}

impl<'a> Users<'a> {
    /// Takes hold of the namespaces. To be done among the node's own mounts.
    pub fn take(config: &'a UserNamespace, container: &ContainerDir) -> Result<Self, String> {
        let gone = |error: io::Error| {
            format!("the container's network `{}` is gone: {error}", config.network.display())
        };
        let network = File::open(&config.network).map_err(gone)?;
        let namespace = os::owner_of(&network).map_err(|errno| gone(errno.into()))?;
        for place in [container.users(), container.network()] {
            File::create_new(&place)
                .map_err(|error| format!("cannot create `{}`: {error}", place.display()))?;
        }
        Ok(Self { config, namespace, network })
    }

    /// Has what is at a mount, which is attached nowhere yet, belong to them: what is the node's root's is their root's.
    pub fn own(&self, mount: &OwnedFd, path: &Path) -> Result<(), String> {
        os::map_owners(mount, &self.namespace).map_err(|errno| {
            format!(
                "cannot create an idmapped mount of `{}`: {}; requires Linux 5.19 (6.3 for tmpfs) and a \
                 file system such as ext4, XFS or btrfs, or use --userns host",
                path.display(),
                errno.desc()
            )
        })
    }

    /// Opens the way to the container's folder, shows the namespaces in it, and gives the layers of its image as theirs. To be
    /// done among the shim's own mounts.
    pub fn enter(&self, container: &ContainerDir, layers: Vec<OwnedFd>) -> Result<Vec<OwnedFd>, String> {
        let shown = self.idmapped(&layers)?;
        open_way(container.path())?;
        let namespaces = [
            (self.namespace.as_raw_fd(), container.users()),
            (self.network.as_raw_fd(), container.network()),
        ];
        for (namespace, place) in namespaces {
            let from = format!("/proc/self/fd/{namespace}");
            mount(Some(from.as_str()), &place, None::<&str>, MsFlags::MS_BIND, None::<&str>).map_err(
                |errno| format!("cannot bind-mount a namespace at `{}`: {}", place.display(), errno.desc()),
            )?;
        }
        attach(&shown, &container.rootfs()).map_err(|error| layers_failed(&error))?;
        let (user, group) = self.config.root()?;
        chown(&container.upper(), Some(user), Some(group)).map_err(|errno| {
            format!("cannot change the owner of the container's root to the remapped user: {}", errno.desc())
        })?;
        Ok(shown)
    }

    /// Returns idmapped mounts of layers, attached below `directory`, over which their overlay can then be mounted.
    pub fn map_layers(&self, layers: &[OwnedFd], directory: &Path) -> Result<Vec<OwnedFd>, String> {
        let mapped = self.idmapped(layers)?;
        attach(&mapped, directory).map_err(|error| layers_failed(&error))?;
        Ok(mapped)
    }

    fn idmapped(&self, layers: &[OwnedFd]) -> Result<Vec<OwnedFd>, String> {
        let mut mapped = Vec::new();
        for (nth, layer) in layers.iter().enumerate() {
            let layer = stage::tree(layer).map_err(|errno| layers_failed(&errno.into()))?;
            self.own(&layer, Path::new(&format!("layer {nth} of the image")))?;
            mapped.push(layer);
        }
        Ok(mapped)
    }
}

/// Replaces open directories with idmapped mounts of them, which are attached below `parent`.
pub(crate) fn idmap_in_place(
    directories: Vec<&mut OwnedFd>,
    namespace: &OwnedFd,
    parent: &Path,
) -> Result<(), String> {
    let idmap = || -> io::Result<()> {
        let mut mapped = Vec::new();
        for directory in &directories {
            let tree = stage::tree(directory)?;
            os::map_owners(&tree, namespace)?;
            mapped.push(tree);
        }
        attach(&mapped, parent)?;
        for (directory, mapped) in directories.into_iter().zip(mapped) {
            *directory = mapped;
        }
        Ok(())
    };
    idmap().map_err(|error| layers_failed(&error))
}

fn layers_failed(error: &io::Error) -> String {
    format!("cannot mount the image layers for the user namespace: {error}")
}

/// Attaches mounts below a folder: not every kernel puts an image together from others. It is mounted over them then.
fn attach(mounts: &[OwnedFd], folder: &Path) -> io::Result<()> {
    fs::set_permissions(folder, Permissions::from_mode(OPEN))?;
    memory_at(folder)?;
    for (nth, mount) in mounts.iter().enumerate() {
        let at = folder.join(nth.to_string());
        fs::create_dir(&at)?;
        move_mount(mount, "", CWD, &at, MoveMountFlags::MOVE_MOUNT_F_EMPTY_PATH)?;
    }
    Ok(())
}

/// Puts folders that anybody may come by in the place of those on the way to a container's folder that only root may: the
/// container's root is nobody here. Only the shim and the container see that, and nothing else that is there.
fn open_way(container: &Path) -> Result<(), String> {
    let failed = |error: io::Error| {
        format!("cannot make `{}` accessible to the remapped user: {error}", container.display())
    };
    fs::set_permissions(container, Permissions::from_mode(OPEN)).map_err(failed)?;
    let mut above: Vec<&Path> = container.ancestors().skip(1).collect();
    above.reverse();
    let is_closed = |folder: &&&Path| fs::metadata(folder).is_ok_and(|it| it.permissions().mode() & 1 == 0);
    let Some(closed) = above.iter().find(is_closed) else { return Ok(()) };
    let folder = File::open(container).map_err(failed)?;
    let shown = stage::tree(&OwnedFd::from(folder)).map_err(|errno| failed(errno.into()))?;
    memory_at(closed).map_err(failed)?;
    DirBuilder::new().recursive(true).mode(OPEN).create(container).map_err(failed)?;
    move_mount(&shown, "", CWD, container, MoveMountFlags::MOVE_MOUNT_F_EMPTY_PATH)
        .map_err(|errno| failed(errno.into()))
}

fn memory_at(folder: &Path) -> io::Result<()> {
    let flags = MsFlags::MS_NOSUID | MsFlags::MS_NODEV | MsFlags::MS_NOEXEC;
    Ok(mount(Some("tmpfs"), folder, Some("tmpfs"), flags, Some("mode=711"))?)
}

/// Joins the users of a container, as their root.
pub(super) fn become_root(namespace: &File) -> nix::Result<()> {
    let (user, group) = (Uid::from_raw(0), Gid::from_raw(0));
    setns(namespace, CloneFlags::CLONE_NEWUSER)?;
    setresgid(group, group, group)?;
    setresuid(user, user, user)
}

/// The user of a program that is run beside a container's own. libcontainer enters every namespace with it but this one, so it
/// comes there as the node's root, and takes its place itself.
pub(super) struct Beside {
    namespace: File,
    user: User,
}

impl Beside {
    /// Takes the user out of a process that is to be run in the container of another one.
    pub fn take(process: &mut Process, main: u32) -> Result<Self, String> {
        let path = format!("/proc/{main}/ns/user");
        let namespace = File::open(&path).map_err(|error| format!("cannot open `{path}`: {error}"))?;
        let user = process.user().clone();
        let mut root = user.clone();
        root.set_uid(0).set_gid(0).set_additional_gids(Some(vec![0]));
        process.set_user(root);
        Ok(Self { namespace, user })
    }

    /// Comes among the container's users, as their root.
    pub fn come(&self) -> nix::Result<()> {
        setns(&self.namespace, CloneFlags::CLONE_NEWUSER)
    }

    /// Becomes the user, with no more rights than the process is to have.
    pub fn enter(&self, process: &Process) -> nix::Result<()> {
        let held =
            process.capabilities().as_ref().and_then(|sets| sets.bounding().clone()).unwrap_or_default();
        for number in 0..u64::BITS {
            // Numbers that stand for nothing are not there to be dropped.
            if capabilities_from_mask(1 << number).iter().any(|capability| !held.contains(capability)) {
                os::drop_capability(number)?;
            }
        }
        let groups = self.user.additional_gids().iter().flatten().copied().map(Gid::from_raw);
        setgroups(&groups.collect::<Vec<_>>())?;
        let (user, group) = (Uid::from_raw(self.user.uid()), Gid::from_raw(self.user.gid()));
        setresgid(group, group, group)?;
        setresuid(user, user, user)
    }
}

/// Allows this process, and so the container, the limits that the container is to have: its own root can't raise them.
pub(super) fn raise_limits(process: &Process) -> Result<(), String> {
    for limit in process.rlimits().iter().flatten() {
        let resource = resource(limit.typ());
        let raised = getrlimit(resource).and_then(|(soft, hard)| match limit.hard() > hard {
            true => setrlimit(resource, soft, limit.hard()),
            false => Ok(()),
        });
        raised.map_err(|errno| format!("cannot raise limit {:?}: {}", limit.typ(), errno.desc()))?;
    }
    Ok(())
}

/// Gives this process the limits that those of the container are to have.
pub(super) fn limit(process: &Process) -> Result<(), String> {
    process.rlimits().iter().flatten().try_for_each(|limit| {
        let limited = setrlimit(resource(limit.typ()), limit.soft(), limit.hard());
        limited.map_err(|errno| format!("cannot set limit {:?}: {}", limit.typ(), errno.desc()))
    })
}

fn resource(kind: PosixRlimitType) -> Resource {
    use PosixRlimitType::*;
    match kind {
        RlimitAs => Resource::RLIMIT_AS,
        RlimitCore => Resource::RLIMIT_CORE,
        RlimitCpu => Resource::RLIMIT_CPU,
        RlimitData => Resource::RLIMIT_DATA,
        RlimitFsize => Resource::RLIMIT_FSIZE,
        RlimitLocks => Resource::RLIMIT_LOCKS,
        RlimitMemlock => Resource::RLIMIT_MEMLOCK,
        RlimitMsgqueue => Resource::RLIMIT_MSGQUEUE,
        RlimitNice => Resource::RLIMIT_NICE,
        RlimitNofile => Resource::RLIMIT_NOFILE,
        RlimitNproc => Resource::RLIMIT_NPROC,
        RlimitRss => Resource::RLIMIT_RSS,
        RlimitRtprio => Resource::RLIMIT_RTPRIO,
        RlimitRttime => Resource::RLIMIT_RTTIME,
        RlimitSigpending => Resource::RLIMIT_SIGPENDING,
        RlimitStack => Resource::RLIMIT_STACK,
    }
}

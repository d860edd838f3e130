//! Makes the mounts ready that take more than libcontainer can do.

use super::users::Users;
use crate::{
    device, mountinfo,
    staged::{Beneath, StagedMount, StagedOrigin, open_beneath},
};
use nix::{
    errno::Errno,
    fcntl::{OFlag, OpenHow, ResolveFlag, open, openat2},
    sched::{CloneFlags, setns},
    sys::stat::Mode,
    unistd::{chroot, fchdir},
};
use proto::{error_chain::compact_chain, model::Propagation};
use rustix::{
    fs::CWD,
    mount::{MountPropagationFlags, MoveMountFlags, OpenTreeFlags, mount_change, move_mount, open_tree},
};
use std::{
    fs::{self, File},
    io,
    os::fd::OwnedFd,
    path::Path,
};

const CLONE: OpenTreeFlags = OpenTreeFlags::OPEN_TREE_CLONE
    .union(OpenTreeFlags::OPEN_TREE_CLOEXEC)
    .union(OpenTreeFlags::AT_EMPTY_PATH);

/// Mounts that are taken hold of, and not yet seen anywhere.
pub(super) struct Staged<'a>(Vec<(&'a StagedMount, Option<OwnedFd>)>);

/// Takes hold of what the node has. To be done among the node's own mounts: who has mounts of its own does not share theirs.
/// What belongs to the container is shown as `users` own it, if they are others on the node.
pub(super) fn take<'a>(mounts: &'a [StagedMount], users: Option<&Users<'_>>) -> Result<Staged<'a>, String> {
    let taken = mounts.iter().map(|mount| {
        let (path, whole) = match &mount.origin {
            StagedOrigin::Path(path) => (path.clone(), whole(path)?),
            StagedOrigin::Beneath(place) => (place.path(), beneath(place)?),
            StagedOrigin::Device(_) | StagedOrigin::Layers { .. } => {
                return make_place(&mount.at, true).map(|()| (mount, None));
            }
            StagedOrigin::Container { pid, path } => {
                let cloned = clone_from_container(*pid, path).map_err(|error| {
                    format!("cannot mount `{}` of the other container: {error}", path.display())
                })?;
                return make_place(&mount.at, true).map(|()| (mount, Some(cloned)));
            }
        };
        let found = part(whole, mount.subpath.as_deref())?;
        let is_folder = File::from(found.try_clone().map_err(|error| text(&path, &error))?)
            .metadata()
            .map_err(|error| text(&path, &error))?
            .is_dir();
        make_place(&mount.at, is_folder)?;
        let shown = tree(&found).map_err(|errno| text(&path, &errno.into()))?;
        if let Some(users) = users.filter(|_| mount.is_containers) {
            users.own(&shown, &path)?;
        }
        Ok((mount, Some(shown)))
    });
    taken.collect::<Result<_, _>>().map(Staged)
}

impl Staged<'_> {
    /// Puts them where the spec expects them. To be done among the shim's own mounts.
    pub(super) fn put(self) -> Result<(), String> {
        self.0.into_iter().try_for_each(|(mount, taken)| put(mount, taken))
    }
}

fn put(mount: &StagedMount, taken: Option<OwnedFd>) -> Result<(), String> {
    let at = mount.at.as_path();
    let taken = match (&mount.origin, taken) {
        (StagedOrigin::Device(device), _) => {
            device::mount_device(device, at).map_err(|error| compact_chain(&error))?;
            let subpath = mount.subpath.as_deref();
            let part = subpath.map(|subpath| part(whole(at)?, Some(subpath))).transpose()?;
            part.map(|part| tree(&part)).transpose().map_err(|errno| text(at, &errno.into()))?
        }
        (
            StagedOrigin::Path(_)
            | StagedOrigin::Beneath(_)
            | StagedOrigin::Layers { .. }
            | StagedOrigin::Container { .. },
            taken,
        ) => taken,
    };
    if let Some(tree) = taken {
        move_mount(&tree, "", CWD, at, MoveMountFlags::MOVE_MOUNT_F_EMPTY_PATH)
            .map_err(|errno| text(at, &errno.into()))?;
    }
    propagate(at, mount)
}

fn propagate(at: &Path, mount: &StagedMount) -> Result<(), String> {
    use MountPropagationFlags as Flags;
    let below = Flags::REC;
    let change = |flags| mount_change(at, flags).map_err(|errno| text(at, &errno.into()));
    match mount.propagation {
        Propagation::RPrivate => change(Flags::PRIVATE | below),
        Propagation::Private => change(Flags::DOWNSTREAM | below).and_then(|()| change(Flags::PRIVATE)),
        Propagation::RSlave | Propagation::Slave => change(Flags::DOWNSTREAM | below),
        Propagation::RShared | Propagation::Shared => {
            let mounts = fs::read("/proc/self/mountinfo").map_err(|error| text(at, &error))?;
            match is_shared(&mounts, at) {
                true => Ok(()),
                false => Err(format!(
                    "{} is not a shared mount on this node, which bind-propagation={} requires: run `mount \
                     --make-shared` on it, or use rslave",
                    shown(mount),
                    mount.propagation.word()
                )),
            }
        }
    }
}

fn shown(mount: &StagedMount) -> String {
    match &mount.origin {
        StagedOrigin::Path(path)
        | StagedOrigin::Layers { path, .. }
        | StagedOrigin::Container { path, .. } => format!("`{}`", path.display()),
        StagedOrigin::Beneath(place) => format!("`{}`", place.path().display()),
        StagedOrigin::Device(device) => format!("`{}`", device.source),
    }
}

/// Reports whether the topmost mount at a path is shared.
fn is_shared(table: &[u8], at: &Path) -> bool {
    mountinfo::parse(table).iter().rfind(|mount| mount.point == at).is_some_and(|mount| mount.is_shared)
}

fn whole(path: &Path) -> Result<OwnedFd, String> {
    open(path, OFlag::O_PATH | OFlag::O_CLOEXEC, Mode::empty()).map_err(|errno| text(path, &errno.into()))
}

/// Clones a mount of another container. The kernel clones only mounts of the caller's mount namespace.
fn clone_from_container(pid: u32, path: &Path) -> io::Result<OwnedFd> {
    let (own, other) = (File::open("/proc/self/ns/mnt")?, File::open(format!("/proc/{pid}/ns/mnt"))?);
    // Entering a mount namespace resets both.
    let (root, workdir) = (File::open("/")?, File::open(".")?);
    setns(other, CloneFlags::CLONE_NEWNS)?;
    let how = OpenHow::new().flags(OFlag::O_PATH | OFlag::O_DIRECTORY | OFlag::O_CLOEXEC);
    let found = openat2(CWD, path, how.resolve(ResolveFlag::RESOLVE_NO_SYMLINKS)).map_err(io::Error::from);
    let cloned = found.and_then(|found| tree(&found).map_err(io::Error::from));
    setns(own, CloneFlags::CLONE_NEWNS)?;
    fchdir(root)?;
    chroot(".")?;
    fchdir(workdir)?;
    cloned
}

fn beneath(place: &Beneath) -> Result<OwnedFd, String> {
    place.open().map_err(|errno| match errno {
        Errno::EXDEV | Errno::ELOOP => {
            format!(
                "cannot mount `{}`: it resolves outside `{}`",
                place.path().display(),
                place.root.display()
            )
        }
        other => text(&place.path(), &other.into()),
    })
}

/// Opens a part of what is mounted, so that no link leads out of that: a container that has the rest of a volume could change
/// its folders meanwhile.
fn part(whole: OwnedFd, subpath: Option<&str>) -> Result<OwnedFd, String> {
    let Some(subpath) = subpath else { return Ok(whole) };
    open_beneath(&whole, Path::new(subpath)).map_err(|errno| match errno {
        Errno::ENOENT | Errno::ENOTDIR => {
            format!("volume-subpath `{subpath}` not found in the volume: create it first")
        }
        Errno::EXDEV | Errno::ELOOP => {
            format!("volume-subpath `{subpath}` follows a symlink out of the volume")
        }
        other => format!("cannot open volume-subpath `{subpath}`: {}", other.desc()),
    })
}

/// A copy of the mounts at and below an open file or folder, attached nowhere.
pub(super) fn tree(found: &OwnedFd) -> rustix::io::Result<OwnedFd> {
    open_tree(found, "", CLONE | OpenTreeFlags::AT_RECURSIVE)
}

/// The same without what is mounted below it.
pub(super) fn alone(found: &OwnedFd) -> rustix::io::Result<OwnedFd> {
    open_tree(found, "", CLONE)
}

fn make_place(at: &Path, is_folder: bool) -> Result<(), String> {
    let parent = at.parent().unwrap_or(at);
    let made = fs::create_dir_all(parent)
        .and_then(|()| if is_folder { fs::create_dir(at) } else { File::create_new(at).map(drop) });
    made.map_err(|error| text(at, &error))
}

fn text(path: &Path, error: &io::Error) -> String {
    format!("cannot mount `{}`: {error}", path.display())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_mount_at_a_path_says_whether_it_has_peers() {
        let mounts = b"\
            30 1 254:0 / / rw - ext4 /dev/vda rw\n\
            31 30 0:5 / /a\\040b rw shared:7 - tmpfs x rw\n\
            32 30 0:6 / /b rw shared:8 master:1 - tmpfs shared:9 rw\n\
            33 32 0:7 / /b rw master:1 - tmpfs shared:9 rw\n";
        assert!(is_shared(mounts, Path::new("/a b")));
        assert!(!is_shared(mounts, Path::new("/b")) && !is_shared(mounts, Path::new("/")));
    }

    #[test]
    fn no_link_leads_out_of_a_volume() {
        let volume = tempfile::tempdir().unwrap();
        let path = volume.path();
        fs::create_dir(path.join("in")).unwrap();
        for (link, to) in [("good", "in"), ("up", ".."), ("away", "/etc"), ("far", "in/../../x")] {
            std::os::unix::fs::symlink(to, path.join(link)).unwrap();
        }
        let find = |subpath| part(whole(path).unwrap(), Some(subpath));
        assert!(find("in").is_ok() && find("good").is_ok());
        for (subpath, says) in
            [("up", "symlink out"), ("away", "symlink out"), ("far", "symlink out"), ("no", "create it")]
        {
            let error = find(subpath).unwrap_err();
            assert!(error.contains(says), "{subpath}: {error}");
        }
    }

    #[test]
    fn nothing_that_a_plugin_names_lies_outside_of_what_it_shares() {
        let folder = tempfile::tempdir().unwrap();
        let root = folder.path().join("shared");
        fs::create_dir_all(root.join("db")).unwrap();
        std::os::unix::fs::symlink("/etc", root.join("link")).unwrap();
        let open = |way: &str| beneath(&Beneath { root: root.clone(), way: way.into() });
        assert!(open(".").is_ok() && open("./db").is_ok());
        for way in ["link", "..", "db/../../x", "/etc"] {
            let error = open(way).unwrap_err();
            assert!(error.contains("resolves outside"), "{way}: {error}");
        }
    }
}

//! Mounts what a service asks for in its container's root.
//!
//! A volume belongs to other containers too, and any of them may put a link there at any moment: to another folder of this
//! container, or to one of the node. So the way to a mount is looked for in the image, which is only this container's, before
//! anything is mounted there. Where it leads into another mount, the rest is looked for from that one's own root, and no link
//! leads out of it. What was found is held, and never looked for again.
//!
//! The runtime mounts the rest later, in folders that are made anew for each container.

use super::{dev, os, stage};
use crate::rootfs::{Owner, Rootfs, is_kind};
use nix::{
    errno::Errno,
    fcntl::{OFlag, open},
    libc,
    sys::stat::{Mode, SFlag},
};
use oci_spec::runtime::{Mount, Spec};
use rustix::mount::{
    FsMountFlags, FsOpenFlags, MountAttrFlags, MoveMountFlags, fsconfig_create, fsconfig_set_string, fsmount,
    fsopen, move_mount,
};
use std::{
    io, mem,
    os::fd::OwnedFd,
    path::{Path, PathBuf},
};

pub(super) mod of_runtimes;
pub(super) mod tmpfs_owner;

/// What the runtime makes for each container.
pub(super) const SYSTEM: [&str; 3] = ["/dev", "/proc", "/sys"];

/// Takes out of a container's description what the shim is to mount.
pub(crate) fn take_out(spec: &mut Spec) -> Vec<Mount> {
    let Some(mounts) = spec.mounts_mut() else { return Vec::new() };
    let is_systems = |mount: &Mount| is_in_system(mount.destination()) && !dev::is_deferred(mount);
    let (systems, own) = mem::take(mounts).into_iter().partition(is_systems);
    *mounts = systems;
    own
}

pub(crate) fn is_in_system(path: &Path) -> bool {
    SYSTEM.iter().any(|folder| path.starts_with(folder))
}

/// Mounts them, those first in which others lie. `systems` are left to the runtime, and what covers `/dev` to [`dev`].
pub(crate) fn put(rootfs: &Rootfs, own: &[Mount], systems: &[Mount], owner: Owner) -> Result<(), String> {
    none_within_another(systems)?;
    let own: Vec<&Mount> = own.iter().filter(|mount| !dev::is_deferred(mount)).collect();
    let mut places: Vec<PathBuf> = Vec::new();
    for mount in &own {
        let place = place(rootfs, mount.destination(), &places)?;
        places.push(place);
    }
    let mut made: Vec<(&PathBuf, Rootfs)> = Vec::new();
    for (mount, place) in in_mount_order(own.iter().copied().zip(&places)) {
        let shown = show(mount, owner).map_err(|error| cannot(mount, &error.to_string()))?;
        let around =
            made.iter().rev().filter_map(|(other, root)| Some((root, place.strip_prefix(other).ok()?)));
        let (root, way) =
            around.min_by_key(|(_, way)| way.components().count()).unwrap_or((rootfs, place.as_path()));
        attach(&shown, root, way, owner).map_err(|errno| cannot(mount, words(errno)))?;
        made.push((place, Rootfs::of_mount(shown)));
    }
    Ok(())
}

/// Creates the mount points that [`put`] needs in the root itself, and mounts nothing. [`put`] reports those that fail.
pub(super) fn create_targets(rootfs: &Rootfs, own: &[Mount], owner: Owner) -> Result<(), String> {
    let mut targets: Vec<PathBuf> = Vec::new();
    for mount in own.iter().filter(|mount| !dev::is_deferred(mount)) {
        let target = place(rootfs, mount.destination(), &targets)?;
        if !targets.iter().any(|outer| target.starts_with(outer)) {
            let is_directory = !is_bind(mount) || mount.source().as_deref().is_some_and(Path::is_dir);
            let _ = rootfs.make_place(&target, is_directory, owner);
        }
        targets.push(target);
    }
    Ok(())
}

/// Orders mounts, given with their resolved targets, so that none hides an earlier one that a symlink in the image has
/// redirected into it.
fn in_mount_order<'a>(
    mounts: impl Iterator<Item = (&'a Mount, &'a PathBuf)>,
) -> Vec<(&'a Mount, &'a PathBuf)> {
    let mut ordered: Vec<(&Mount, &PathBuf)> = Vec::new();
    for (mount, target) in mounts {
        let hidden = ordered.iter().position(|&(earlier, resolved)| {
            resolved != earlier.destination() && resolved != target && resolved.starts_with(target)
        });
        ordered.insert(hidden.unwrap_or(ordered.len()), (mount, target));
    }
    ordered
}

/// The runtime mounts in this order and makes devices last, and follows links in a volume that is there by then. A later mount
/// only hides what lies below it: so the node's `/sys` can be shown.
fn none_within_another(systems: &[Mount]) -> Result<(), String> {
    for (nth, mount) in systems.iter().enumerate() {
        let at = mount.destination().as_path();
        let mut before = systems[..nth].iter().filter(|other| is_bind(other)).map(Mount::destination);
        if before.any(|outer| at.starts_with(outer) && at != outer) {
            return Err(format!(
                "cannot mount at {}: it is nested in another mount under a system directory; mount both elsewhere",
                at.display()
            ));
        }
    }
    Ok(())
}

pub(crate) fn is_bind(mount: &Mount) -> bool {
    mount.typ().as_deref() == Some("bind")
}

/// Where a mount comes to lie by the image's own links, but for those that mounts made before it hide.
fn place(rootfs: &Rootfs, target: &Path, before: &[PathBuf]) -> Result<PathBuf, String> {
    let refused = |why: String| format!("cannot mount at {}: {why}", target.display());
    let place = rootfs.without_links(target, before).map_err(|errno| refused(errno.desc().to_owned()))?;
    match is_in_system(&place) {
        true => Err(refused(format!(
            "a symlink in the image resolves it to {}, which is reserved by the container runtime",
            place.display()
        ))),
        false => Ok(place),
    }
}

/// Makes a mount that is attached nowhere yet.
pub(super) fn show(mount: &Mount, owner: Owner) -> io::Result<OwnedFd> {
    let options = mount.options().as_deref().unwrap_or_default();
    let has = |word: &str| options.iter().any(|option| option == word);
    let shown = match mount.source() {
        Some(source) if is_bind(mount) => {
            let found = open(source, OFlag::O_PATH | OFlag::O_CLOEXEC, Mode::empty())?;
            if has("bind") { stage::alone(&found)? } else { stage::tree(&found)? }
        }
        _ => memory(options, owner)?,
    };
    let restrictions = [
        ("nosuid", libc::MOUNT_ATTR_NOSUID),
        ("nodev", libc::MOUNT_ATTR_NODEV),
        ("noexec", libc::MOUNT_ATTR_NOEXEC),
        ("ro", libc::MOUNT_ATTR_RDONLY),
    ];
    let own = restrictions.into_iter().filter(|(word, _)| has(word)).fold(0, |all, (_, one)| all | one);
    os::restrict(&shown, own, false)?;
    if has("rro") {
        os::restrict(&shown, libc::MOUNT_ATTR_RDONLY, true)?;
    }
    Ok(shown)
}

/// Creates a detached tmpfs. It belongs to `owner` unless the options have a `uid` or `gid`, which are IDs of the node.
pub(super) fn memory(options: &[String], owner: Owner) -> rustix::io::Result<OwnedFd> {
    let made = fsopen("tmpfs", FsOpenFlags::FSOPEN_CLOEXEC)?;
    fsconfig_set_string(&made, "source", "tmpfs")?;
    if let Some((user, group)) = owner {
        fsconfig_set_string(&made, "uid", user.to_string())?;
        fsconfig_set_string(&made, "gid", group.to_string())?;
    }
    for (key, value) in options.iter().filter_map(|option| option.split_once('=')) {
        fsconfig_set_string(&made, key, value)?;
    }
    fsconfig_create(&made)?;
    let atime = options.iter().filter_map(|option| match option.as_str() {
        "noatime" => Some(MountAttrFlags::MOUNT_ATTR_NOATIME),
        "nodiratime" => Some(MountAttrFlags::MOUNT_ATTR_NODIRATIME),
        "strictatime" => Some(MountAttrFlags::MOUNT_ATTR_STRICTATIME),
        _ => None,
    });
    fsmount(&made, FsMountFlags::FSMOUNT_CLOEXEC, atime.collect())
}

fn attach(shown: &OwnedFd, root: &Rootfs, way: &Path, owner: Owner) -> nix::Result<()> {
    let at = root.make_place(way, is_kind(shown, SFlag::S_IFDIR)?, owner)?;
    let flags = MoveMountFlags::MOVE_MOUNT_F_EMPTY_PATH | MoveMountFlags::MOVE_MOUNT_T_EMPTY_PATH;
    move_mount(shown, "", &at, "", flags).map_err(|errno| Errno::from_raw(errno.raw_os_error()))
}

pub(super) fn cannot(mount: &Mount, why: &str) -> String {
    let (source, at) = (mount.source().as_deref().unwrap_or(Path::new("memory")), mount.destination());
    format!("cannot mount `{}` at `{}`: {why}", source.display(), at.display())
}

fn words(errno: Errno) -> &'static str {
    match errno {
        Errno::EXDEV | Errno::ELOOP => "a symlink in the enclosing volume points outside that volume",
        Errno::EEXIST => "the path contains a dangling symlink",
        Errno::ENOTDIR => "the target is a file, but the source is a directory",
        Errno::EISDIR => "the target is a directory, but the source is a file",
        Errno::EROFS => "the target does not exist, and the enclosing mount is read-only",
        other => other.desc(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use oci_spec::runtime::MountBuilder;

    #[test]
    fn a_volume_may_hide_folders_of_the_system_but_nothing_is_made_in_it() {
        let check = |mounts: &[(&str, &str)]| {
            let mount =
                |(kind, at): &(&str, &str)| MountBuilder::default().typ(*kind).destination(*at).build();
            none_within_another(&mounts.iter().map(|it| mount(it).unwrap()).collect::<Vec<_>>())
        };
        assert_eq!(check(&[("sysfs", "/sys"), ("cgroup", "/sys/fs/cgroup"), ("bind", "/sys/x")]), Ok(()));
        assert_eq!(check(&[("cgroup", "/sys/fs/cgroup"), ("bind", "/sys")]), Ok(()));
        let within = check(&[("bind", "/sys"), ("bind", "/sys/x")]).unwrap_err();
        assert!(within.contains("at /sys/x: it is nested in another mount"), "{within}");
    }
}

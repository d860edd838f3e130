//! Mounts that the runtime makes, and not the shim: whether they are what they should be, and no link leads them astray.

use super::{cannot, is_bind, is_in_system, place, words};
use crate::rootfs::Rootfs;
use nix::{
    errno::Errno,
    fcntl::{OFlag, open},
    sys::{
        stat::Mode,
        statfs::{PROC_SUPER_MAGIC, statfs},
    },
};
use oci_spec::runtime::Mount;
use std::{
    fs,
    path::{Path, PathBuf},
};

/// Refuses what can't be mounted among the kernel's files. Nothing can be made there, and runtimes don't say so in words; the node
/// sees the same files. At `/proc` itself there is nothing else: settings are written there.
pub(in crate::shim) fn suit_the_kernel(systems: &[Mount]) -> Result<(), String> {
    let is_proc = |path: &Path| statfs(path).is_ok_and(|found| found.filesystem_type() == PROC_SUPER_MAGIC);
    let is_in = |mount: &Mount, outer: &Path| mount.destination().starts_with(outer);
    let is_kernels = |mount: &&Mount| ["/proc", "/sys"].iter().any(|it| is_in(mount, Path::new(it)));
    // What lies in another mount is not among them.
    let is_covered = |mount: &Mount| {
        let mut others = systems.iter().filter(|it| is_bind(it) && it.destination() != mount.destination());
        others.any(|it| is_in(mount, it.destination()))
    };
    for mount in systems.iter().filter(is_kernels).filter(|mount| !is_covered(mount)) {
        let bound = mount.source().as_deref().filter(|_| is_bind(mount));
        if mount.destination() == Path::new("/proc") && bound.is_some_and(|source| !is_proc(source)) {
            return Err("only the host's /proc can be mounted at /proc".to_owned());
        }
        let is_folder = bound.is_none_or(Path::is_dir);
        let why = match fs::metadata(mount.destination()) {
            Ok(place) if place.is_dir() == is_folder => continue,
            Ok(_) => words(if is_folder { Errno::ENOTDIR } else { Errno::EISDIR }),
            Err(_) => "the target does not exist and cannot be created in a kernel file system",
        };
        return Err(cannot(mount, why));
    }
    Ok(())
}

/// Refuses links that lead a mount astray which another runtime is to make: it follows them. Those that are put in its way
/// meanwhile it has to withstand by itself.
pub(in crate::shim) fn lead_nowhere_else(rootfs: &Rootfs, mounts: &[Mount]) -> Result<(), String> {
    let (mut places, mut sources): (Vec<PathBuf>, Vec<Option<&Path>>) = Default::default();
    for mount in mounts.iter().filter(|mount| !is_in_system(mount.destination())) {
        let place = place(rootfs, mount.destination(), &places)?;
        let around = places.iter().zip(&sources).filter_map(|(outer, source)| {
            let way = place.strip_prefix(outer).ok()?;
            Some((way, *source))
        });
        if let Some((way, Some(source))) = around.min_by_key(|(way, _)| way.components().count()) {
            stays_within(source, way).map_err(|errno| cannot(mount, words(errno)))?;
        }
        places.push(place);
        sources.push(mount.source().as_deref().filter(|_| is_bind(mount)));
    }
    Ok(())
}

fn stays_within(volume: &Path, way: &Path) -> nix::Result<()> {
    let volume = open(volume, OFlag::O_PATH | OFlag::O_CLOEXEC, Mode::empty())?;
    match Rootfs::of_mount(volume).find_folder(way) {
        Err(errno @ (Errno::EXDEV | Errno::ELOOP)) => Err(errno),
        // What is missing is made, and a file may be what is wanted.
        _ => Ok(()),
    }
}

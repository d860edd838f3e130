//! Makes a container's root, and looks for what would make its creation fail without a word.

use super::{
    Assignment, build_root, dev, edge,
    mounts::{self, of_runtimes},
    stage,
    users::{self, Users},
    workdir,
};
use crate::{
    overlay::{self, Changes},
    private_mounts,
    rootfs::{Owner, Rootfs},
    user_namespace::UserNamespace,
};
use nix::errno::Errno;
use oci_spec::runtime::{Linux, LinuxNamespaceType, Mount};
use proto::error_chain::compact_chain;
use std::path::Path;

/// Files that the daemon generates for every container.
const GENERATED: [&str; 3] = ["/etc/hostname", "/etc/hosts", "/etc/resolv.conf"];

/// Mounts the root where only the shim and its container see it, and readies it.
pub(super) fn root(assignment: &mut Assignment) -> Result<(), String> {
    let Assignment { container, config, spec, .. } = &*assignment;
    let systems = spec.mounts().as_deref().unwrap_or_default();
    let users = config.users.as_ref().map(|users| Users::take(users, container)).transpose()?;
    let staged = stage::take(&config.staged, users.as_ref())?;
    sources_exist(config.mounts.iter().chain(systems))?;
    network_exists(spec.linux().as_ref())?;
    private_mounts::enter().map_err(|error| compact_chain(&error))?;
    let owner = config.users.as_ref().map(UserNamespace::root).transpose()?;
    build_root::stage_layers(&config.staged, users.as_ref(), owner)?;
    let empty = config.is_edge.then(|| edge::empty_layer(container)).transpose()?;
    let lower_dirs = if empty.is_some() { empty.as_slice() } else { config.lower_dirs.as_slice() };
    let mut layers = overlay::open_layers(lower_dirs).map_err(|error| compact_chain(&error))?;
    if let Some(users) = &users {
        layers = users.enter(container, layers)?;
    }
    staged.put()?;
    dev::check_sources(&config.mounts, systems)?;
    if config.is_build {
        build_root::allow_execution(&config.staged);
        build_root::add_mount_points(container, &mut layers, &config.mounts, owner)?;
    }
    let changes = Changes {
        upper: &container.upper(),
        work: &container.work(),
        is_layer: config.is_build || config.is_complete_diff,
        is_volatile: !config.is_durable,
    };
    overlay::mount_opened(&layers, Some(changes), &container.rootfs())
        .map_err(|error| compact_chain(&error))?;
    let rootfs = Rootfs::open(&container.rootfs())
        .map_err(|errno| format!("cannot open the container's root: {}", errno.desc()))?;
    system_folders(&rootfs, owner)?;
    // The writable layer of a build step becomes part of an image.
    if !config.is_build && !config.is_edge {
        docker_files(&rootfs, owner)?;
    }
    unlink_generated(&rootfs, config.mounts.iter().chain(systems))?;
    if let (Some(process), Some(_)) = (spec.process(), &users) {
        users::raise_limits(process)?;
    }
    of_runtimes::suit_the_kernel(systems)?;
    match config.runtime {
        None => {
            let own = mounts::tmpfs_owner::remapped(&config.mounts, config.users.as_ref())?;
            mounts::put(&rootfs, &own, systems, owner)?;
        }
        // An external runtime makes all mounts itself.
        Some(_) => of_runtimes::lead_nowhere_else(&rootfs, systems)?,
    }
    if let Some(spec) = workdir::create(assignment, &rootfs, owner)? {
        assignment.spec = spec;
    }
    Ok(())
}

/// Refuses images that lead the runtime astray. It makes devices and links below `/dev` by paths of the node, where a link in
/// the image means another folder than in the container (as CVE-2026-41579 of runc).
fn system_folders(rootfs: &Rootfs, owner: Owner) -> Result<(), String> {
    let devices = Path::new("/dev");
    if let Some(link) =
        [devices, Path::new("/proc"), Path::new("/sys")].iter().find(|path| rootfs.is_link(path))
    {
        let link = link.display();
        return Err(format!(
            "the image has a symlink at {link}, where a directory is required: use another image"
        ));
    }
    // A link may lead there before it is there.
    rootfs
        .make_folders(devices, owner)
        .map_err(|errno| format!("cannot create the container's /dev: {}", errno.desc()))
}

/// Creates `/.dockerenv`, by which programs detect a container, and `/etc/mtab`. Whatever the image has at these paths stays.
fn docker_files(rootfs: &Rootfs, owner: Owner) -> Result<(), String> {
    let check = |path: &str, created: nix::Result<()>| match created {
        Ok(()) | Err(Errno::EEXIST | Errno::EISDIR | Errno::ENOTDIR | Errno::ELOOP) => Ok(()),
        Err(errno) => Err(format!("cannot create the container's {path}: {}", errno.desc())),
    };
    check("/.dockerenv", rootfs.make_place(Path::new("/.dockerenv"), false, owner).map(drop))?;
    check("/etc/mtab", rootfs.make_link(Path::new("/etc"), "mtab", "/proc/mounts", owner))
}

/// Removes the image's symlinks at the paths of generated files, as Docker does. A mount would follow them, often into `/run`,
/// where a tmpfs hides it.
pub(super) fn unlink_generated<'a>(
    rootfs: &Rootfs,
    mounts: impl Iterator<Item = &'a Mount>,
) -> Result<(), String> {
    let targets = mounts.map(|mount| mount.destination().as_path());
    targets.filter(|target| GENERATED.iter().any(|file| *target == Path::new(file))).try_for_each(|target| {
        let removed = rootfs.remove_link(target);
        removed.map_err(|errno| {
            format!("cannot replace the image's symlink at {}: {}", target.display(), errno.desc())
        })
    })
}

fn sources_exist<'a>(mounts: impl Iterator<Item = &'a Mount>) -> Result<(), String> {
    let binds = mounts.filter(|mount| mount.typ().as_deref() == Some("bind"));
    let mut sources = binds.filter_map(|mount| mount.source().as_ref());
    match sources.find(|source| !source.exists()) {
        Some(missing) => {
            Err(format!("bind mount source `{}` does not exist on this node", missing.display()))
        }
        None => Ok(()),
    }
}

fn network_exists(linux: Option<&Linux>) -> Result<(), String> {
    let namespaces = linux.and_then(|linux| linux.namespaces().as_deref()).unwrap_or_default();
    let mut networks = namespaces.iter().filter(|namespace| namespace.typ() == LinuxNamespaceType::Network);
    match networks.find_map(|network| network.path().as_ref().filter(|path| !path.exists())) {
        Some(missing) => Err(format!("the container's network `{}` is gone", missing.display())),
        None => Ok(()),
    }
}

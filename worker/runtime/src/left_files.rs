//! Mounts the root of a container without its shim, in a private mount namespace.

use crate::{
    container_dir::ContainerDir,
    overlay::{self, Changes, OverlayError},
    private_mounts::{self, PrivateMountsError},
    root_layout::RootLayout,
    rootfs::{Owner, Rootfs, is_kind},
    shim::{mounts, users},
    staged::{StagedMount, StagedOrigin, open_beneath},
    user_namespace::UserNamespaceError,
};
use nix::{
    fcntl::{OFlag, open},
    mount::{MntFlags, MsFlags, mount, umount2},
    sys::stat::{Mode, SFlag},
    unistd::{Gid, Uid},
};
use oci_spec::runtime::Mount;
use std::{
    fs, io,
    os::{
        fd::{AsRawFd, OwnedFd},
        unix::fs::{MetadataExt, chown},
    },
    path::Path,
};
use worker_core::user_map::UserMap;

/// Why the root of a container cannot be mounted.
#[derive(Debug, thiserror::Error)]
pub enum LeftFilesError {
    /// The mount namespace cannot be created.
    #[error(transparent)]
    PrivateMounts(#[from] PrivateMountsError),
    /// The overlay cannot be mounted.
    #[error(transparent)]
    Overlay(#[from] OverlayError),
    /// The root cannot be opened.
    #[error("cannot open the container's root")]
    Root(#[source] nix::Error),
    /// The container's directory cannot be locked or prepared.
    #[error("cannot prepare the container's writable layer")]
    Layer(#[source] io::Error),
    /// The user namespace for idmapped mounts cannot be created.
    #[error(transparent)]
    Users(#[from] UserNamespaceError),
    /// The layout cannot be read, or one of its mounts fails.
    #[error("{0}")]
    Mounts(String),
}

/// Runs `work` on the image and the writable layer, read-only and without mounts.
pub(crate) fn view<T: Send>(
    container: &ContainerDir,
    layout: &RootLayout,
    work: impl FnOnce(&Path, Option<UserMap>) -> T + Send,
) -> Result<T, LeftFilesError> {
    private_mounts::within(|| -> Result<T, LeftFilesError> {
        let root = container.rootfs();
        let layers = [&layout.lower_dirs[..], &[container.upper()]].concat();
        overlay::mount_layers(&layers, None, &root)?;
        Ok(work(&root, layout.users.as_ref().map(UserMap::with_unshifted)))
    })?
}

/// Runs `work` on the root with its mounts, and leaves the writable layer unchanged.
pub(crate) fn read<T: Send>(
    container: &ContainerDir,
    layout: &RootLayout,
    work: impl FnOnce(&Path, Option<UserMap>) -> T + Send,
) -> Result<T, LeftFilesError> {
    private_mounts::within(|| -> Result<T, LeftFilesError> {
        let root = container.rootfs();
        let layers = [&layout.lower_dirs[..], &[container.upper()]].concat();
        // A container that never ran has no mount points yet. They are created in memory.
        let (upper, scratch) = (root.join("upper"), root.join("work"));
        let prepare = || -> io::Result<()> {
            mount(Some("tmpfs"), &root, Some("tmpfs"), MsFlags::empty(), None::<&str>)?;
            fs::create_dir(&upper).and_then(|()| fs::create_dir(&scratch))?;
            let original = fs::metadata(container.upper())?;
            chown(&upper, Some(original.uid()), Some(original.gid()))?;
            fs::set_permissions(&upper, original.permissions())
        };
        prepare().map_err(LeftFilesError::Layer)?;
        let changes = Changes { upper: &upper, work: &scratch, is_layer: false, is_volatile: true };
        overlay::mount_layers(&layers, Some(changes), &root)?;
        let mut opened = open_mounts(layout);
        opened.retain(|opened| !matches!(opened.source, Source::Unavailable));
        attach(&root, &opened, None)?;
        // The image and the volumes are not idmapped here.
        Ok(work(&root, layout.users.as_ref().map(UserMap::with_unshifted)))
    })?
}

/// Runs `work` on the root as the container would have it. The caller holds the directory's lock. `namespace` is a user
/// namespace with the layout's ID mapping, if it has one.
pub(crate) fn write<T: Send>(
    container: &ContainerDir,
    layout: &RootLayout,
    namespace: Option<&OwnedFd>,
    work: impl FnOnce(&Path, Option<UserMap>) -> T + Send,
) -> Result<T, LeftFilesError> {
    container.remove_volatile_marker().map_err(LeftFilesError::Layer)?;
    let owner = layout.users.as_ref().and_then(UserMap::root);
    if let Some((user, group)) = owner {
        chown(container.upper(), Some(user), Some(group)).map_err(LeftFilesError::Layer)?;
    }
    let owner = owner.map(|(user, group)| (Uid::from_raw(user), Gid::from_raw(group)));
    private_mounts::within(|| -> Result<T, LeftFilesError> {
        let root = container.rootfs();
        let (mut layers, mut opened) = (overlay::open_layers(&layout.lower_dirs)?, open_mounts(layout));
        if let Some(namespace) = namespace {
            // Without the mapping, copied-up directories would belong to the node's root.
            let volumes = opened.iter_mut().filter_map(|opened| match &mut opened.source {
                Source::Volume(volume) => Some(volume),
                Source::Host(_) | Source::Memory | Source::Unavailable => None,
            });
            let directories = layers.iter_mut().chain(volumes).collect();
            users::idmap_in_place(directories, namespace, &root).map_err(LeftFilesError::Mounts)?;
        }
        let (upper, scratch) = (container.upper(), container.work());
        let is_layer = layout.is_complete_diff;
        let changes = Changes { upper: &upper, work: &scratch, is_layer, is_volatile: false };
        overlay::mount_opened(&layers, Some(changes), &root)?;
        let done = attach(&root, &opened, owner).and_then(|()| {
            if layout.is_read_only {
                let flags = MsFlags::MS_REMOUNT | MsFlags::MS_BIND | MsFlags::MS_RDONLY;
                mount(None::<&str>, &root, None::<&str>, flags, None::<&str>)
                    .map_err(LeftFilesError::Root)?;
            }
            Ok(work(&root, layout.users.clone()))
        });
        // The namespace outlives its thread briefly, and the next start must find the layer unused.
        umount2(&root, MntFlags::MNT_DETACH).map_err(LeftFilesError::Root)?;
        done
    })?
}

/// A mount with its source opened.
struct OpenMount<'a> {
    mount: &'a Mount,
    source: Source,
}

enum Source {
    /// A directory that is idmapped for a container with a user namespace.
    Volume(OwnedFd),
    /// Any other file or directory of the node.
    Host(OwnedFd),
    /// A tmpfs, which is empty but may contain other mounts.
    Memory,
    /// A device or plugin volume, which is mounted only while the container runs.
    Unavailable,
}

/// Opens the sources of a layout's mounts, and omits those that are gone, such as secrets.
fn open_mounts(layout: &RootLayout) -> Vec<OpenMount<'_>> {
    let own = layout.mounts.iter().filter(|mount| !mounts::is_in_system(mount.destination()));
    own.filter_map(|mount| Some(OpenMount { mount, source: open_source(mount, &layout.staged)? })).collect()
}

fn open_source(mount: &Mount, staged: &[StagedMount]) -> Option<Source> {
    if !mounts::is_bind(mount) {
        return Some(Source::Memory);
    }
    let source = mount.source().as_ref()?;
    let (path, subpath, is_containers) = match staged.iter().find(|staged| staged.at == *source) {
        None => (source, None, true),
        Some(StagedMount { origin: StagedOrigin::Path(path), subpath, is_containers, .. }) => {
            (path, subpath.as_deref(), *is_containers)
        }
        Some(_) => return Some(Source::Unavailable),
    };
    // A replicated volume whose device is not mounted.
    if is_containers && path.is_symlink() && !path.exists() {
        return Some(Source::Unavailable);
    }
    let mut opened = open(path, OFlag::O_PATH | OFlag::O_CLOEXEC, Mode::empty()).ok()?;
    if let Some(subpath) = subpath {
        opened = open_beneath(&opened, Path::new(subpath)).ok()?;
    }
    let is_volume = is_containers && is_kind(&opened, SFlag::S_IFDIR).ok()?;
    Some(if is_volume { Source::Volume(opened) } else { Source::Host(opened) })
}

fn attach(root: &Path, opened: &[OpenMount<'_>], owner: Owner) -> Result<(), LeftFilesError> {
    let describe = |opened: &OpenMount<'_>| {
        let mut described = opened.mount.clone();
        match &opened.source {
            Source::Volume(source) | Source::Host(source) => {
                described.set_source(Some(format!("/proc/self/fd/{}", source.as_raw_fd()).into()));
            }
            Source::Memory => {}
            // A write must fail, instead of ending up hidden below the volume.
            Source::Unavailable => {
                described.set_typ(Some("tmpfs".into())).set_options(Some(vec!["ro".into()]));
            }
        }
        described
    };
    let described: Vec<Mount> = opened.iter().map(describe).collect();
    let rootfs = Rootfs::open(root).map_err(LeftFilesError::Root)?;
    mounts::put(&rootfs, &described, &[], owner).map_err(LeftFilesError::Mounts)
}

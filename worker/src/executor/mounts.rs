//! What a task's mounts show, found or made on the node.

use super::bind_sources::BindSources;
use crate::storage::volumes::{Origin, Volume, VolumeError, Volumes, link};
use proto::model::{
    BindOptions, Mount, MountKind, Propagation, Recursion, TaskId, VolumeOptions, VolumePlugin,
    mount::MountError, mount_options::LOCAL_DRIVER,
};
use std::{
    collections::BTreeMap,
    io,
    path::{Path, PathBuf},
};
use worker_core::{
    oci_spec::{ImageConfig, ResolvedMount, ResolvedSource},
    volumes::with_anonymous_names,
};
use worker_runtime::{Beneath, ContainerDir, StagedMount, StagedOrigin};

/// Why a mount can't be had.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ResolveError {
    #[error(
        "cannot mount `{source_path}` at `{target}`: the source does not exist on this node; create it, \
         add bind-create-src, or use a volume"
    )]
    NoSource { source_path: String, target: String },
    #[error(
        "cannot mount `{source_path}` at `{target}`: the socket does not exist on this node; mount \
         /var/run/docker.sock for the Docker API, or the path of the daemon's --socket for the Shoal API"
    )]
    NoSocket { source_path: String, target: String },
    #[error(
        "cannot mount `{source_path}` at `{target}`: the socket does not exist, and this node's daemon binds no \
         Docker socket to mount instead; set docker-socket in its configuration"
    )]
    NoDockerSocket { source_path: String, target: String },
    #[error("cannot mount `{source_path}` at `{target}`")]
    Source {
        source_path: String,
        target: String,
        #[source]
        source: io::Error,
    },
    #[error(
        "cannot mount `{source_path}`: it is outdated, because its data is replicated; use a service, or mount `{current}`"
    )]
    Replicated { source_path: String, current: PathBuf },
    #[error("the image declares a volume that cannot be mounted; mount something else there")]
    Declared(#[source] MountError),
    #[error(
        "the data in the image's VOLUME {paths} would be lost with this task, because the managers could not read the image: \
         deploy or update the service again, or mount a volume there"
    )]
    Unkept { paths: String },
    #[error(transparent)]
    Volume(#[from] VolumeError),
}

/// What a container's mounts show.
#[derive(Debug, Default)]
pub(super) struct Resolved {
    /// All of them.
    pub mounts: Vec<ResolvedMount>,
    /// Those that its shim is to make first.
    pub staged: Vec<StagedMount>,
}

/// What the volumes of a container are resolved for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum VolumeUse {
    /// The start of a service's task.
    ServiceTask,
    /// The creation of a standalone container. Plugin volumes are created, but not mounted.
    Provision,
    /// A start of a standalone container.
    Standalone,
}

/// The container whose mounts are resolved.
pub(super) struct MountRequest<'a> {
    pub task: TaskId,
    pub container: &'a ContainerDir,
    pub mounts: &'a [Mount],
    pub image: &'a ImageConfig,
    /// The image's layers, topmost first.
    pub layers: &'a [PathBuf],
    pub usage: VolumeUse,
    /// The driver of new volumes that name none; empty for the default.
    pub volume_driver: &'a str,
}

/// Appends an anonymous volume for each volume of the image that no mount covers.
pub(super) fn with_declared(requested: &[Mount], image: &ImageConfig) -> Result<Vec<Mount>, ResolveError> {
    let declared = image.uncovered_volumes(requested).into_iter().map(|target| {
        let kind = MountKind::Volume { name: None, options: VolumeOptions::default() };
        Mount { target: target.into(), read_only: false, kind }.check().map_err(ResolveError::Declared)
    });
    requested.iter().cloned().map(Ok).chain(declared).collect()
}

/// Gives the anonymous volumes of a standalone container their names and their driver.
pub(super) fn name_anonymous(task: TaskId, mut mounts: Vec<Mount>, driver: &str) -> Vec<Mount> {
    for mount in &mut mounts {
        if let MountKind::Volume { name: None, options } = &mut mount.kind {
            default_driver(options, driver);
        }
    }
    with_anonymous_names(task, mounts)
}

fn default_driver(options: &mut VolumeOptions, driver: &str) {
    if !driver.is_empty() && driver != LOCAL_DRIVER && !options.is_local && !options.is_elsewhere() {
        options.plugin = Some(VolumePlugin { name: driver.to_owned(), options: BTreeMap::new() });
    }
}

/// Finds or creates the sources of a container's mounts, including the volumes of its image. Blocking.
pub(super) fn resolve(
    volumes: &Volumes,
    bind_sources: &BindSources,
    request: &MountRequest<'_>,
) -> Result<Resolved, ResolveError> {
    let &MountRequest { task, container, layers, usage, volume_driver, .. } = request;
    let mut mounts = with_declared(request.mounts, request.image)?;
    if usage != VolumeUse::ServiceTask {
        volumes.keep_of_task(task).map_err(VolumeError::from)?;
        mounts = name_anonymous(task, mounts, volume_driver);
        for mount in &mut mounts {
            // An existing volume keeps its driver.
            if let MountKind::Volume { name: Some(name), options } = &mut mount.kind
                && !volumes.has(name)
            {
                default_driver(options, volume_driver);
            }
        }
    }
    // An earlier preparation or run of this task may have left plugin mounts.
    volumes.plugins().unmount_all(task).map_err(VolumeError::from)?;
    let mut resolved = Resolved::default();
    for (number, mount) in mounts.iter().enumerate() {
        let at = container.staged(number);
        let origin = Origin { layers, target: &mount.target };
        let source = match &mount.kind {
            MountKind::Bind { source, options } => {
                if usage != VolumeUse::ServiceTask && volumes.link_of(source).is_some() {
                    let (source_path, current) = (source.clone(), volumes.effective_path(source));
                    return Err(ResolveError::Replicated { source_path, current });
                }
                let (path, subpath) =
                    match volumes.moved_path(source).filter(|_| usage == VolumeUse::ServiceTask) {
                        Some(moved) => {
                            link::check_mounted(&moved.data).map_err(|cause| VolumeError::Unmounted {
                                name: source.clone(),
                                source: cause,
                            })?;
                            if options.create_source {
                                let (source_path, target) = (source.clone(), mount.target.clone());
                                moved.create_subpath().map_err(|source| ResolveError::Source {
                                    source_path,
                                    target,
                                    source,
                                })?;
                            }
                            // The runtime cannot create a mount point in a read-only parent.
                            if moved.subpath.is_none() && is_own_mount_point(&mounts, source, &mount.target) {
                                bind_sources.find(source, &mount.target, true)?;
                            }
                            (moved.data, moved.subpath)
                        }
                        None => (bind_sources.find(source, &mount.target, options.create_source)?, None),
                    };
                let (propagation, recursion) =
                    (bind_propagation(options, &path, container.path()), options.recursion);
                let origin = StagedOrigin::Path(path);
                let (at, is_containers) = (at.clone(), false);
                resolved.staged.push(StagedMount { at, origin, subpath, propagation, is_containers });
                ResolvedSource::Bind { path: container.staged(number), propagation, recursion }
            }
            MountKind::Volume { name, options } => {
                let volume = match name {
                    Some(name) if usage == VolumeUse::ServiceTask => volumes.named(name, origin, options)?,
                    Some(name) => volumes.of_standalone(name, origin, options)?,
                    None => volumes.of_task(task, number, origin, options)?,
                };
                let of_plugin = match (name, &volume.plugin) {
                    // Its location is unknown until the plugin mounts it, and is not used before.
                    (Some(_), Some(_)) if usage == VolumeUse::Provision => {
                        Some(Beneath { root: volume.data.clone(), way: ".".into() })
                    }
                    (Some(name), Some(plugin)) => {
                        Some(volumes.mounted((task, plugin, name), origin, options)?)
                    }
                    _ => None,
                };
                match staged_volume(volume, of_plugin, &at, options) {
                    Ok(staged) => {
                        resolved.staged.push(staged);
                        ResolvedSource::Path(at)
                    }
                    Err(folder) => ResolvedSource::Path(folder),
                }
            }
            MountKind::Tmpfs { size_bytes, mode, options } => {
                ResolvedSource::Tmpfs { size_bytes: *size_bytes, mode: *mode, options: options.clone() }
            }
        };
        let (target, read_only) = (mount.target.clone(), mount.read_only);
        resolved.mounts.push(ResolvedMount { target, read_only, source });
    }
    Ok(resolved)
}

/// Whether a read-only bind mount of a parent already shows the host path `source` at `target`.
fn is_own_mount_point(mounts: &[Mount], source: &str, target: &str) -> bool {
    mounts.iter().filter(|outer| outer.read_only && outer.target != target).any(|outer| {
        let MountKind::Bind { source: parent, .. } = &outer.kind else { return false };
        let rest = Path::new(target).strip_prefix(&outer.target);
        rest.is_ok_and(|rest| Path::new(parent).join(rest) == Path::new(source))
    })
}

/// Returns the propagation of a bind mount. As in Docker, a source that contains the daemon's data is `rslave`: a private copy
/// would keep the mounts of removed containers busy, and hide disks that are mounted later.
pub(crate) fn bind_propagation(options: &BindOptions, source: &Path, data: &Path) -> Propagation {
    // Later submounts are writable, which `bind-recursive=readonly` and `disabled` rule out.
    let is_default = options.propagation == Propagation::RPrivate
        && matches!(options.recursion, Recursion::Enabled | Recursion::Writable);
    if is_default && data.starts_with(source) { Propagation::RSlave } else { options.propagation }
}

/// How the shim makes a volume ready; the volume's folder if there is nothing to be made.
fn staged_volume(
    volume: Volume,
    of_plugin: Option<Beneath>,
    at: &Path,
    options: &VolumeOptions,
) -> Result<StagedMount, PathBuf> {
    let is_containers = volume.device.is_none();
    let origin = match (of_plugin, volume.device) {
        (Some(place), _) => StagedOrigin::Beneath(place),
        (None, Some(device)) => StagedOrigin::Device(device),
        (None, None) if options.subpath.is_none() => return Err(volume.data),
        (None, None) => StagedOrigin::Path(volume.data),
    };
    let (at, subpath) = (at.to_owned(), options.subpath.clone());
    Ok(StagedMount { at, origin, subpath, propagation: Propagation::RSlave, is_containers })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(source: &str, create_source: bool) -> MountKind {
        let options = BindOptions { create_source, ..Default::default() };
        MountKind::Bind { source: source.into(), options }
    }

    fn bind(source: &str) -> Mount {
        Mount { target: "/data".into(), read_only: true, kind: of(source, false) }
    }

    fn resolve_in(
        data: &Path,
        asked: &[Mount],
        image: &ImageConfig,
    ) -> Result<Vec<ResolvedMount>, ResolveError> {
        let container = ContainerDir::at(data.join("container"));
        let task = TaskId::from_bits(1);
        let sources = BindSources::new(Default::default(), false, &Volumes::new(Path::new("/")));
        let request = MountRequest {
            task,
            container: &container,
            mounts: asked,
            image,
            layers: &[],
            usage: VolumeUse::ServiceTask,
            volume_driver: "",
        };
        resolve(&Volumes::new(data), &sources, &request).map(|resolved| resolved.mounts)
    }

    #[test]
    fn a_bind_that_contains_the_data_directory_receives_later_mounts() {
        for (source, recursion, expected) in [
            ("/", Recursion::Enabled, Propagation::RSlave),
            ("/var/li", Recursion::Enabled, Propagation::RPrivate),
            ("/", Recursion::ReadOnly, Propagation::RPrivate),
        ] {
            let options = BindOptions { recursion, ..Default::default() };
            assert_eq!(
                bind_propagation(&options, source.as_ref(), "/var/lib/shoal".as_ref()),
                expected,
                "{source}"
            );
        }
    }

    #[test]
    fn a_bind_source_that_is_missing_is_made_if_that_is_asked_for() {
        let dir = tempfile::tempdir().unwrap();
        let missing = dir.path().join("a/b");
        let kind = of(missing.to_str().unwrap(), true);
        let mount = Mount { target: "/data".into(), read_only: false, kind };
        resolve_in(dir.path(), &[mount], &ImageConfig::default()).unwrap();
        assert!(missing.is_dir());
    }

    #[test]
    fn a_bind_source_that_is_missing_is_refused_with_both_paths() {
        let dir = tempfile::tempdir().unwrap();
        let missing = dir.path().join("missing");
        let error =
            resolve_in(dir.path(), &[bind(missing.to_str().unwrap())], &ImageConfig::default()).unwrap_err();
        let text = error.to_string();
        assert!(
            text.contains("missing`") && text.contains("/data") && text.contains("does not exist"),
            "{text}"
        );
    }

    #[test]
    fn what_the_image_declares_gets_a_volume_of_the_tasks_own() {
        let dir = tempfile::tempdir().unwrap();
        let image = ImageConfig { volumes: ["/cache".into(), "/data".into()].into(), ..Default::default() };
        let asked = bind(dir.path().to_str().unwrap());
        let resolved = resolve_in(dir.path(), &[asked], &image).unwrap();
        assert_eq!(resolved.len(), 2);
        assert_eq!((resolved[0].target.as_str(), resolved[0].read_only), ("/data", true));
        assert_eq!(resolved[1].target, "/cache");
        assert!(matches!(&resolved[1].source, ResolvedSource::Path(path) if path.is_dir()));
    }

    #[test]
    fn a_declared_volume_that_climbs_out_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        let image = ImageConfig { volumes: ["/a/../../etc".into()].into(), ..Default::default() };
        assert!(matches!(resolve_in(dir.path(), &[], &image), Err(ResolveError::Declared(_))));
    }
}

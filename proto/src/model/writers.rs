//! The data that allows only one writer.
//!
//! A *source* is an absolute host path, or a volume's name with an optional `/SUBPATH`.

use super::{Mount, MountKind, ServiceSpec, VolumeDevice, docker_data, mount_options::SHARED_LABEL};
use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
};

/// The label in which Compose stores a container's or network's project.
pub const COMPOSE_PROJECT_LABEL: &str = "com.docker.compose.project";

/// Paths that hold no application data at any depth.
const SYSTEM_TREES: [&str; 9] = [
    "/dev",
    "/proc",
    "/sys",
    "/run",
    "/var/run",
    "/etc/localtime",
    "/etc/timezone",
    "/lib/modules",
    "/etc/ssl/certs",
];
/// Directories that monitoring agents mount whole. Paths below them can hold data.
const SYSTEM_DIRECTORIES: [&str; 8] =
    ["/", "/etc", "/tmp", "/var", "/var/lib", docker_data::VOLUMES, "/var/log", "/var/tmp"];

/// Returns whether a path belongs to the host, so that any number of containers may mount it writable.
pub fn is_system_path(path: &Path) -> bool {
    SYSTEM_TREES.iter().any(|tree| path.starts_with(tree))
        || SYSTEM_DIRECTORIES.iter().any(|directory| path == Path::new(directory))
}

/// Returns whether the labels of a volume, service or container allow concurrent writers.
pub fn is_shared(labels: &BTreeMap<String, String>) -> bool {
    labels.get(SHARED_LABEL).is_some_and(|value| value != "false")
}

/// Returns the sources that a service or container writes to, and does not share.
pub fn exclusive_sources(spec: &ServiceSpec) -> BTreeSet<String> {
    spec.task.container.mounts.iter().filter(|_| !spec.shares_data()).filter_map(exclusive_source).collect()
}

impl ServiceSpec {
    /// Returns whether the service or its containers have the label that allows concurrent writers.
    pub fn shares_data(&self) -> bool {
        is_shared(&self.labels) || is_shared(&self.task.container.labels)
    }
}

/// Returns the source that a mount writes to, unless its volume is shared.
pub fn exclusive_source(mount: &Mount) -> Option<String> {
    let source = match &mount.kind {
        MountKind::Bind { source, .. } if !mount.read_only => source.clone(),
        MountKind::Volume { options, .. } => {
            let root = volume_source(mount.exclusive_volume()?, options.device.as_ref())?;
            options.subpath.as_ref().map_or_else(|| root.to_owned(), |subpath| format!("{root}/{subpath}"))
        }
        MountKind::Bind { .. } | MountKind::Tmpfs { .. } => return None,
    };
    (!is_system_path(Path::new(&source))).then_some(source)
}

/// Returns the volume or host path that a task must stop writing to before its replacement starts. The label of a volume shares
/// that volume, and `shares_paths`, which is the service's label, its host paths.
pub fn single_writer_source(mount: &Mount, shares_paths: bool) -> Option<&str> {
    exclusive_source(mount)?;
    match &mount.kind {
        MountKind::Bind { source, .. } => (!shares_paths).then_some(source.as_str()),
        MountKind::Volume { .. } | MountKind::Tmpfs { .. } => mount.exclusive_volume(),
    }
}

/// Returns the host path that a volume binds, or else its name. A tmpfs is private to each container, and has no source.
pub fn volume_source<'a>(name: &'a str, device: Option<&'a VolumeDevice>) -> Option<&'a str> {
    match device {
        Some(device) if device.options.split(',').any(|option| matches!(option, "bind" | "rbind")) => {
            Some(device.source.as_str())
        }
        Some(device) if device.kind == "tmpfs" => None,
        _ => Some(name),
    }
}

/// Returns whether two sources are equal or nested.
pub fn overlap(one: &Path, other: &Path) -> bool {
    one.starts_with(other) || other.starts_with(one)
}

/// Returns `volume NAME` or `host path PATH`.
pub fn describe(source: &str) -> String {
    format!("{} {source}", if source.starts_with('/') { "host path" } else { "volume" })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::VolumeOptions;

    fn source(kind: MountKind, read_only: bool) -> Option<String> {
        exclusive_source(&Mount { target: "/data".into(), read_only, kind })
    }

    #[test]
    fn system_paths_and_read_only_binds_are_not_exclusive() {
        let bind = |path: &str| MountKind::Bind { source: path.into(), options: Default::default() };
        assert_eq!(source(bind("/var/lib/db"), false).as_deref(), Some("/var/lib/db"));
        assert_eq!(source(bind("/var/lib/db"), true), None);
        for path in ["/", "/var/log/", "/var/run/docker.sock", "/dev/dri"] {
            assert_eq!(source(bind(path), false), None, "{path}");
        }
    }

    #[test]
    fn a_volume_counts_as_the_path_that_it_binds_unless_it_is_shared() {
        let volume = |options| source(MountKind::Volume { name: Some("db".into()), options }, false);
        let device = |kind: &str, options: &str| VolumeOptions {
            device: Some(VolumeDevice { kind: kind.into(), source: "/srv".into(), options: options.into() }),
            subpath: Some("part".into()),
            ..Default::default()
        };
        assert_eq!(volume(VolumeOptions::default()).as_deref(), Some("db"));
        assert_eq!(volume(device("none", "rw,bind")).as_deref(), Some("/srv/part"));
        assert_eq!(volume(device("nfs", "")).as_deref(), Some("db/part"));
        assert_eq!(volume(device("tmpfs", "")), None);
        let labels = BTreeMap::from([(SHARED_LABEL.to_owned(), "true".to_owned())]);
        assert_eq!(volume(VolumeOptions { labels, ..Default::default() }), None);
    }

    #[test]
    fn nested_sources_overlap_and_siblings_do_not() {
        for (one, other, expected) in [
            ("/srv/db", "/srv/db/wal", true),
            ("db/wal", "db", true),
            ("/srv/db", "/srv/db2", false),
            ("db/a", "db/b", false),
            ("db", "/db", false),
        ] {
            assert_eq!(overlap(Path::new(one), Path::new(other)), expected, "{one} {other}");
        }
    }
}

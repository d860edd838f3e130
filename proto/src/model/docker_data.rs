//! Bind mounts of Docker's data directory, which monitoring and management agents expect on every node.

use super::{ContainerSpec, MountKind};
use std::path::Path;

const ROOT: &str = "/var/lib/docker";

/// Docker's directory of volumes. Where it is missing or empty, a mount of it gets Shoal's.
pub const VOLUMES: &str = "/var/lib/docker/volumes";

/// Returns whether a bind source is [`VOLUMES`].
pub fn is_volumes(source: &str) -> bool {
    Path::new(source) == Path::new(VOLUMES)
}

/// Returns a container's bind sources in Docker's data directory for which Shoal has no equivalent.
pub fn paths(container: &ContainerSpec) -> impl Iterator<Item = &str> {
    container.mounts.iter().filter_map(|mount| match &mount.kind {
        MountKind::Bind { source, .. } if Path::new(source).starts_with(ROOT) && !is_volumes(source) => {
            Some(source.as_str())
        }
        _ => None,
    })
}

/// Returns the warning about one of [`paths`] that is missing or empty.
pub fn warning(path: &str) -> String {
    format!(
        "{path} is missing or empty, because Shoal keeps its data in /var/lib/shoal (the daemon's data-dir): volumes are in \
         its directory `volumes`, and logs and metrics are available through /var/run/docker.sock"
    )
}

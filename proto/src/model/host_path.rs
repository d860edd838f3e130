//! Host paths as the names of volumes.

use crate::content_digest::{Algorithm, ContentDigest};
use std::path::Path;

/// The label with the host directory that a volume bound before it was moved. Mounts that name this device get the volume.
pub const MOVED_FROM_LABEL: &str = "shoal.moved-from";
/// How much of a path's end appears in its storage name.
const SLUG_CHARS_MAX: usize = 64;
const HASH_DIGITS: usize = 16;

/// Returns whether the name of a volume is a host path.
pub fn is_host_path(name: &str) -> bool {
    name.starts_with('/')
}

/// Removes the empty and `.` components of an absolute path.
pub fn normalize(path: &str) -> String {
    let parts: Vec<&str> = path.split('/').filter(|part| !matches!(*part, "" | ".")).collect();
    format!("/{}", parts.join("/"))
}

/// Returns whether the source of a mount is a volume or, for a host path, lies below it. `/` contains only itself.
pub fn contains(volume: &str, source: &str) -> bool {
    volume == source || is_host_path(volume) && volume != "/" && Path::new(source).starts_with(volume)
}

/// Returns a valid volume name for a host path, and any other name unchanged. Directories and repositories are named by it.
pub fn storage_name(name: &str) -> String {
    if !is_host_path(name) {
        return name.to_owned();
    }
    let path = normalize(name);
    let slug: String = path.chars().map(|c| if c.is_ascii_alphanumeric() { c } else { '-' }).collect();
    let digest = ContentDigest::of(Algorithm::Sha256, path.as_bytes());
    let tail = |text: &str, count: usize| text[text.len().saturating_sub(count)..].to_owned();
    format!("host{}-{}", tail(&slug, SLUG_CHARS_MAX), tail(digest.as_str(), HASH_DIGITS))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::mount::is_volume_name;

    #[test]
    fn storage_names_are_stable_valid_and_distinct() {
        assert_eq!(storage_name("/srv//db/"), "host-srv-db-7ec858e0fb198145");
        assert_ne!(storage_name("/srv/db"), storage_name("/srv-db"));
        assert!(is_volume_name(&storage_name(&"/ü b".repeat(500))));
    }

    #[test]
    fn a_host_path_contains_whole_components() {
        let sources = ["/srv/db", "/srv/db/wal", "/srv/db2", "/srv"];
        assert_eq!(sources.map(|source| contains("/srv/db", source)), [true, true, false, false]);
        assert!(!contains("/", "/srv"));
    }
}

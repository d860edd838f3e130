//! Queries on the mount table in `/proc/PID/mountinfo`.

use std::path::{Path, PathBuf};
use worker_runtime::mountinfo;

/// Returns the type of the file system that holds a canonical path.
pub fn file_system_of(table: &[u8], path: &Path) -> Option<String> {
    let above = mountinfo::parse(table).into_iter().filter(|mount| path.starts_with(&mount.point));
    // Of several mounts at one point, the last is on top.
    above.max_by_key(|mount| mount.point.components().count()).map(|mount| mount.file_system)
}

/// Returns the files that namespaces are bound to.
pub fn namespaces(table: &[u8]) -> Vec<PathBuf> {
    let mounts = mountinfo::parse(table).into_iter();
    mounts.filter(|mount| mount.file_system == "nsfs").map(|mount| mount.point).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const MOUNTINFO: &[u8] = b"\
21 1 254:0 / / rw,relatime shared:1 - ext4 /dev/vda rw
30 21 0:26 / /var/lib rw - tmpfs tmpfs rw
31 21 0:27 / /var/lib rw master:3 shared:4 - xfs /dev/vdb rw
32 21 0:28 / /mnt/my\\040share rw - nfs4 host:/x rw
";

    #[test]
    fn the_deepest_mount_counts_and_of_two_at_one_point_the_later() {
        let kind = |path: &str| file_system_of(MOUNTINFO, Path::new(path));
        assert_eq!(kind("/srv/shoal").as_deref(), Some("ext4"));
        assert_eq!(kind("/var/lib/shoal").as_deref(), Some("xfs"));
        assert_eq!(kind("/var/library").as_deref(), Some("ext4"));
        assert_eq!(kind("/mnt/my share/x").as_deref(), Some("nfs4"));
        assert_eq!(file_system_of(b"nonsense\n", Path::new("/")), None);
    }
}

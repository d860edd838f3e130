//! Extended attributes that belong to a file system, and not to the file.

/// Returns whether a copy must neither set nor remove an attribute.
///
/// XFS lists each POSIX ACL a second time as `trusted.SGI_ACL_*`, and removing that deletes the ACL. Other file systems reject
/// the properties of btrfs.
pub fn is_file_system_xattr(name: &[u8]) -> bool {
    name.starts_with(b"trusted.SGI_ACL_") || name.starts_with(b"btrfs.")
}

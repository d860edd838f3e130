//! Parses the mount table of a process (proc_pid_mountinfo(5)).

use nix::libc;
use std::{ffi::OsString, os::unix::ffi::OsStringExt, path::PathBuf};

/// Per-mount options that restrict access, with their mount_setattr(2) attributes.
const RESTRICTIONS: [(&str, u64); 4] = [
    ("ro", libc::MOUNT_ATTR_RDONLY),
    ("nosuid", libc::MOUNT_ATTR_NOSUID),
    ("nodev", libc::MOUNT_ATTR_NODEV),
    ("noexec", libc::MOUNT_ATTR_NOEXEC),
];

/// One line of the table.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct MountEntry {
    pub id: u64,
    /// The file system's `MAJOR:MINOR`.
    pub device: String,
    /// The mounted file, as a path within its file system.
    pub root: PathBuf,
    /// Whether `root` has been unlinked or replaced since it was mounted.
    pub is_deleted: bool,
    /// The mount point, relative to the root directory of the process.
    pub point: PathBuf,
    /// The restricting options, as mount_setattr(2) attributes.
    pub restrictions: u64,
}

/// Parses a table, skipping malformed lines.
pub(super) fn parse(table: &[u8]) -> Vec<MountEntry> {
    table.split(|byte| *byte == b'\n').filter_map(entry).collect()
}

fn entry(line: &[u8]) -> Option<MountEntry> {
    let fields: Vec<&[u8]> = line.split(|byte| *byte == b' ').take(6).collect();
    let [id, _parent, device, root, point, options] = fields[..] else { return None };
    let deleted = root.strip_suffix(b"//deleted");
    let options = str::from_utf8(options).ok()?;
    let set = RESTRICTIONS.iter().filter(|(name, _)| options.split(',').any(|option| option == *name));
    Some(MountEntry {
        id: str::from_utf8(id).ok()?.parse().ok()?,
        device: str::from_utf8(device).ok()?.to_owned(),
        root: unescape(deleted.unwrap_or(root)),
        is_deleted: deleted.is_some(),
        point: unescape(point),
        restrictions: set.fold(0, |all, (_, attribute)| all | attribute),
    })
}

/// Decodes the `\OOO` octal escapes that the kernel uses for white space and backslashes.
fn unescape(mut field: &[u8]) -> PathBuf {
    let mut bytes = Vec::with_capacity(field.len());
    while let Some((&first, rest)) = field.split_first() {
        let digits = rest.get(..3).filter(|_| first == b'\\');
        let escaped = digits.and_then(|digits| u8::from_str_radix(str::from_utf8(digits).ok()?, 8).ok());
        bytes.push(escaped.unwrap_or(first));
        field = if escaped.is_some() { &rest[3..] } else { rest };
    }
    OsString::from_vec(bytes).into()
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn escape(path: &str) -> String {
        let one = |c: char| if " \t\n\\".contains(c) { format!("\\{:03o}", u32::from(c)) } else { c.into() };
        path.chars().map(one).collect()
    }

    proptest! {
        #[test]
        fn a_line_is_read_back(root in "(/[^/\0]{1,9}){1,3}", point in r"(/[ \t\n\\0-7a]{1,9}){1,3}", is_deleted: bool) {
            let suffix = if is_deleted { "//deleted" } else { "" };
            let line = format!("73 72 0:44 {}{suffix} {} ro,nodev,relatime - tmpfs x rw\n", escape(&root), escape(&point));
            let restrictions = libc::MOUNT_ATTR_RDONLY | libc::MOUNT_ATTR_NODEV;
            let (device, root, point) = ("0:44".to_owned(), root.into(), point.into());
            prop_assert_eq!(parse(line.as_bytes()), [MountEntry { id: 73, device, root, is_deleted, point, restrictions }]);
        }

        #[test]
        fn any_table_is_survived(table in r"([0-9 ]{0,9}[ \\0-9/é]{0,30}\n){0,5}") {
            parse(table.as_bytes());
        }
    }
}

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
pub struct MountEntry {
    /// The mount ID.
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
    /// Whether the mount is in a peer group, which propagates mounts in both directions.
    pub is_shared: bool,
    /// The file system's type, such as `ext4`.
    pub file_system: String,
    /// The file system's options, separated by commas.
    pub super_options: String,
}

/// Parses a table, skipping malformed lines.
pub fn parse(table: &[u8]) -> Vec<MountEntry> {
    table.split(|byte| *byte == b'\n').filter_map(entry).collect()
}

fn entry(line: &[u8]) -> Option<MountEntry> {
    let fields: Vec<&[u8]> = line.split(|byte| *byte == b' ').collect();
    let [id, _parent, device, root, point, options, ref rest @ ..] = fields[..] else { return None };
    let (tags, rest) = rest.split_at(rest.iter().position(|field| *field == b"-")?);
    let [_separator, file_system, _source, super_options, ..] = rest else { return None };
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
        is_shared: tags.iter().any(|tag| tag.starts_with(b"shared:")),
        file_system: String::from_utf8_lossy(file_system).into_owned(),
        super_options: String::from_utf8_lossy(super_options).into_owned(),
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

    #[test]
    fn a_backslash_that_starts_no_escape_is_kept() {
        assert_eq!(unescape(br"a\134b\9\04").to_str(), Some(r"a\b\9\04"));
    }

    proptest! {
        #![proptest_config(proto::testing::seeded())]

        #[test]
        fn a_line_is_read_back(
            root in "(/[^/\0]{1,9}){1,3}",
            point in r"(/[ \t\n\\0-7a]{1,9}){1,3}",
            tags in "( shared:7)?( master:1)?",
            source in "(x|-|shared:9)?",
            is_deleted: bool,
        ) {
            let suffix = if is_deleted { "//deleted" } else { "" };
            let paths = format!("{}{suffix} {}", escape(&root), escape(&point));
            let line = format!("73 72 0:44 {paths} ro,nodev,relatime{tags} - tmpfs {source} rw,size=4k\n");
            let expected = MountEntry {
                id: 73,
                device: "0:44".into(),
                root: root.into(),
                is_deleted,
                point: point.into(),
                restrictions: libc::MOUNT_ATTR_RDONLY | libc::MOUNT_ATTR_NODEV,
                is_shared: tags.contains("shared"),
                file_system: "tmpfs".into(),
                super_options: "rw,size=4k".into(),
            };
            prop_assert_eq!(parse(line.as_bytes()), [expected]);
        }

        #[test]
        fn any_table_is_survived(table in r"([0-9]{0,3}( [\\0-9/é]{0,6}){0,8}( -)?( a?){0,4}\n){0,5}") {
            prop_assert!(parse(table.as_bytes()).len() <= table.matches(" - ").count());
        }
    }
}

//! Classifies the sources of bind mounts.

use nix::sys::statfs::statfs;
use proto::wire::DataContents;
use std::{
    fs,
    io::{self, ErrorKind},
    os::unix::fs::MetadataExt,
    path::Path,
};

/// The statfs(2) types of network and virtual file systems.
const EXTERNAL_TYPES: &[u32] = &[
    0x0000_6969, // nfs
    0x0000_517b, // smb
    0xff53_4d42, // cifs
    0xfe53_4d42, // smb2
    0x6573_5546, // fuse, including GlusterFS and virtiofs
    0x00c3_6400, // ceph
    0x0102_1997, // 9p
    0x5346_414f, // OpenAFS
    0x6b41_4653, // kAFS
    0x0116_1970, // gfs2
    0x7461_636f, // ocfs2
    0x0bd0_0bd0, // lustre
    0x4750_4653, // gpfs
    0x1983_0326, // beegfs
    0x0000_0187, // autofs
    0x0000_9fa0, // proc
    0x6265_6572, // sysfs
    0x0027_e0eb, // cgroup
    0x6367_7270, // cgroup2
    0x0000_1cd1, // devpts
    0x6462_6720, // debugfs
    0x7472_6163, // tracefs
    0x7363_6673, // securityfs
    0x6265_6570, // configfs
    0xcafe_4a11, // bpf
    0x1980_0202, // mqueue
    0x9584_58f6, // hugetlbfs
    0x6e73_6673, // nsfs
];

/// Returns what a path holds, following symlinks as a mount does. Blocks indefinitely on a hung mount.
pub(crate) fn probe(path: &Path) -> DataContents {
    classify(path).unwrap_or_else(|error| match error.kind() {
        ErrorKind::NotFound | ErrorKind::NotADirectory => DataContents::Missing,
        _ => DataContents::Unspecified,
    })
}

fn classify(path: &Path) -> io::Result<DataContents> {
    let metadata = fs::metadata(path)?;
    // The width and sign of the type depend on the platform.
    let kind = statfs(path)?.filesystem_type().0 as u32;
    if EXTERNAL_TYPES.contains(&kind) || is_devtmpfs(metadata.dev()) {
        return Ok(DataContents::External);
    }
    if !metadata.is_dir() {
        return Ok(if metadata.is_file() { DataContents::Data } else { DataContents::External });
    }
    for entry in fs::read_dir(path)? {
        // A newly formatted disk has this entry.
        if entry?.file_name() != "lost+found" {
            return Ok(DataContents::Data);
        }
    }
    Ok(DataContents::Empty)
}

/// Whether a file system is the one at `/dev`, which statfs(2) does not distinguish from a tmpfs.
fn is_devtmpfs(device: u64) -> bool {
    let contains = |path: &str| fs::metadata(path).is_ok_and(|metadata| metadata.dev() == device);
    contains("/dev") && !contains("/")
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::{fs::symlink, net::UnixListener};

    #[test]
    fn paths_are_classified_and_a_failure_is_neither_missing_nor_empty() {
        let dir = tempfile::tempdir().unwrap();
        let path = |name: &str| dir.path().join(name);
        fs::create_dir_all(path("disk/lost+found")).unwrap();
        fs::write(path("file"), "").unwrap();
        symlink("loop", path("loop")).unwrap();
        UnixListener::bind(path("socket")).unwrap();
        for (name, contents) in [
            (".", DataContents::Data),
            ("file", DataContents::Data),
            ("disk", DataContents::Empty),
            ("absent", DataContents::Missing),
            ("file/below", DataContents::Missing),
            ("socket", DataContents::External),
            ("/proc", DataContents::External),
            ("loop", DataContents::Unspecified),
        ] {
            assert_eq!(probe(&path(name)), contents, "{name}");
        }
    }
}

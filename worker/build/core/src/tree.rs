//! A read-only view of a directory tree: a build context or a stack of layers.

use std::{collections::BTreeMap, io};

/// The SHA-256 digest of a file's content.
pub type FileDigest = [u8; 32];

/// The type of an entry.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Kind {
    /// A directory.
    Directory,
    /// A regular file, with its size in bytes.
    File(u64),
    /// A symbolic link, with its target.
    Symlink(Box<[u8]>),
    /// A named pipe.
    Fifo,
    /// A character device, with its number.
    CharDevice(u64),
    /// A block device, with its number.
    BlockDevice(u64),
}

/// A file, directory or link in a tree.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Entry {
    /// Relative to the root, separated by `/`, without `.`, `..` or symbolic links among its parents. Empty for the root.
    pub path: Box<[u8]>,
    /// The type.
    pub kind: Kind,
    /// The permission bits, including setuid, setgid and sticky.
    pub mode: u32,
    /// The owner's user ID.
    pub uid: u32,
    /// The owner's group ID.
    pub gid: u32,
    /// The modification time, in seconds since the Unix epoch.
    pub modified_at: i64,
    /// The fraction of the modification time, in nanoseconds.
    pub modified_nanos: u32,
    /// The extended attributes.
    pub xattrs: BTreeMap<String, Vec<u8>>,
    /// The inode of a regular file that has several hard links.
    pub inode: Option<u64>,
}

impl Entry {
    /// Returns the root of a tree: a directory with mode 0755 that belongs to 0:0.
    pub fn root() -> Self {
        Self {
            path: Box::default(),
            kind: Kind::Directory,
            mode: 0o755,
            uid: 0,
            gid: 0,
            modified_at: 0,
            modified_nanos: 0,
            xattrs: BTreeMap::new(),
            inode: None,
        }
    }
}

/// A directory tree. Paths are as in [`Entry::path`], so an implementation never follows a link.
pub trait Tree {
    /// Returns the entry at a path.
    fn entry(&self, path: &[u8]) -> io::Result<Option<Entry>>;

    /// Returns the entries in a directory, sorted by name.
    fn children(&self, directory: &[u8]) -> io::Result<Vec<Entry>>;
}

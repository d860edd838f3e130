//! Change detection for files.

use std::{fs::Metadata, os::unix::fs::MetadataExt};

/// The identity and version of a file. Any write changes its change time, which a user cannot set.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct Stamp {
    device: u64,
    inode: u64,
    pub size: u64,
    modified_ns: i64,
    pub changed_ns: i64,
}

impl Stamp {
    pub const BYTES: usize = 40;

    pub fn of(metadata: &Metadata) -> Self {
        let nanos = |seconds: i64, nanos| seconds.wrapping_mul(1_000_000_000).wrapping_add(nanos);
        Self {
            device: metadata.dev(),
            inode: metadata.ino(),
            size: metadata.size(),
            modified_ns: nanos(metadata.mtime(), metadata.mtime_nsec()),
            changed_ns: nanos(metadata.ctime(), metadata.ctime_nsec()),
        }
    }

    pub fn to_bytes(self) -> [u8; Self::BYTES] {
        let fields = [self.device, self.inode, self.size, self.modified_ns as u64, self.changed_ns as u64];
        let mut bytes = [0; Self::BYTES];
        bytes.copy_from_slice(fields.map(u64::to_le_bytes).as_flattened());
        bytes
    }
}

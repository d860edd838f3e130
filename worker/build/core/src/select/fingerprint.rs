//! The part of a cache key that describes the selected files.

use super::Selection;
use crate::tree::{Entry, FileDigest, Kind};
use sha2::{Digest, Sha256};
use std::collections::BTreeMap;

impl Selection {
    /// Hashes everything that affects a copy, except for times. `digests` are those of [`Self::files`], in order.
    pub fn fingerprint(&self, digests: &[FileDigest]) -> FileDigest {
        let mut hasher = Hasher { sha256: Sha256::new(), digests, files: 0, inodes: BTreeMap::new() };
        for found in &self.matches {
            let is_directory = found.root.kind == Kind::Directory;
            hasher.inodes.clear();
            hasher.numbers(&[is_directory.into(), found.keeps_root.into(), found.entries.len() as u64]);
            if !is_directory {
                hasher.entry(&found.name, &found.root);
            } else if found.keeps_root {
                hasher.entry(b"", &found.root);
            }
            for (entry, is_implied) in found.entries.iter().zip(&found.is_implied) {
                hasher.numbers(&[u64::from(*is_implied)]);
                hasher.entry(found.relative(entry), entry);
            }
        }
        hasher.sha256.finalize().into()
    }

    /// Hashes the modification times, which [`Self::fingerprint`] omits.
    pub fn times_digest(&self) -> FileDigest {
        let mut sha256 = Sha256::new();
        for entry in self.matches.iter().flat_map(|found| found.entries.iter().chain([&found.root])) {
            sha256.update(entry.modified_at.to_le_bytes());
            sha256.update(entry.modified_nanos.to_le_bytes());
        }
        sha256.finalize().into()
    }
}

struct Hasher<'a> {
    sha256: Sha256,
    digests: &'a [FileDigest],
    /// The number of regular files so far.
    files: usize,
    /// The index of the first file with each inode. Inode numbers differ between builds, so they are not hashed.
    inodes: BTreeMap<u64, usize>,
}

impl Hasher<'_> {
    fn numbers(&mut self, numbers: &[u64]) {
        for number in numbers {
            self.sha256.update(number.to_le_bytes());
        }
    }

    fn bytes(&mut self, bytes: &[u8]) {
        self.numbers(&[bytes.len() as u64]);
        self.sha256.update(bytes);
    }

    fn entry(&mut self, name: &[u8], entry: &Entry) {
        self.bytes(name);
        self.numbers(&[entry.mode.into(), entry.uid.into(), entry.gid.into(), entry.xattrs.len() as u64]);
        for (name, value) in &entry.xattrs {
            self.bytes(name.as_bytes());
            self.bytes(value);
        }
        match &entry.kind {
            Kind::Directory => self.numbers(&[0]),
            Kind::File(size) => {
                let (index, digests) = (self.files, self.digests);
                let first = entry.inode.map_or(index, |inode| *self.inodes.entry(inode).or_insert(index));
                self.numbers(&[1, *size, first as u64]);
                self.bytes(&digests[index]);
                self.files += 1;
            }
            Kind::Symlink(target) => {
                self.numbers(&[2]);
                self.bytes(target);
            }
            Kind::Fifo => self.numbers(&[3]),
            Kind::CharDevice(number) => self.numbers(&[4, *number]),
            Kind::BlockDevice(number) => self.numbers(&[5, *number]),
        }
    }
}

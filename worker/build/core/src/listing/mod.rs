//! The list of a client's context, which is untrusted input.
//!
//! A file takes about 60 bytes and its name. Full paths are built on demand.

#[cfg(test)]
pub(crate) mod tests;

use crate::tree::{Entry, Kind, Tree};
use crate::tree_path::{MAX_PATH_BYTES, components, display, join, split};
use proto::wire;
use sha2::{Digest, Sha256};
use std::collections::{BTreeMap, BTreeSet};
use std::io;

/// The most files, directories and links in a context.
pub const MAX_FILES: usize = 1_000_000;
/// The most components in a path.
pub const MAX_DEPTH: usize = 256;
/// The most bytes in the names and values of one file's extended attributes.
pub const MAX_XATTR_BYTES: usize = 128 << 10;
/// The most bytes in all paths, link targets and extended attributes of a context.
pub const MAX_METADATA_BYTES: usize = 256 << 20;
/// The largest sum of the file sizes, in bytes. It keeps sums of sizes from overflowing.
pub const MAX_CONTENT_BYTES: u64 = 1 << 50;

const MAX_NAME_BYTES: usize = 255;
/// The memory that an extended attribute takes in addition to its name and value, in bytes.
const XATTR_OVERHEAD: usize = 512;
/// The index of the root, which has no node.
const ROOT: u32 = u32::MAX;

const TYPE_MASK: u32 = 0o170_000;
const FIFO: u32 = 0o010_000;
const DIRECTORY: u32 = 0o040_000;
const FILE: u32 = 0o100_000;
const SYMLINK: u32 = 0o120_000;

/// A rejected entry of a listing.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ListingError {
    /// The context as a whole exceeds a limit.
    #[error("the build context exceeds the limit of {0}: exclude files with .dockerignore")]
    TooLarge(&'static str),
    /// The entry is malformed or exceeds a limit.
    #[error("cannot use `{path}` of the build context: {reason}: exclude it with .dockerignore")]
    Invalid {
        /// The entry's path, escaped for display.
        path: String,
        /// The cause.
        reason: &'static str,
    },
}

#[derive(Debug, Clone)]
struct Node {
    size: u64,
    modified_at: i64,
    modified_nanos: u32,
    mode: u32,
    /// The offset in [`Listing::strings`] of the name, which the link target follows.
    offset: u32,
    name_length: u16,
    target_length: u16,
}

/// The entries of a context. All belong to 0:0.
#[derive(Debug, Clone, Default)]
pub struct Listing {
    nodes: Vec<Node>,
    strings: Vec<u8>,
    /// The parent, the hash of the name, and the index of each node.
    index: BTreeSet<(u32, u32, u32)>,
    xattrs: BTreeMap<u32, BTreeMap<String, Vec<u8>>>,
    /// The directories whose content the client may not list.
    unreadable: BTreeSet<u32>,
    metadata_bytes: usize,
    content_bytes: u64,
}

impl Listing {
    /// Adds an entry, whose directory must have been added. A rejected entry changes nothing.
    pub fn push(&mut self, file: wire::BuildFile) -> Result<(), ListingError> {
        let invalid = |reason| ListingError::Invalid { path: display(&file.path), reason };
        let metadata_bytes = self.metadata_bytes + validate(&file).map_err(invalid)?;
        let size = if file.mode & TYPE_MASK == FILE { file.size_bytes } else { 0 };
        if self.nodes.len() == MAX_FILES {
            return Err(ListingError::TooLarge("1,000,000 files"));
        }
        if metadata_bytes > MAX_METADATA_BYTES {
            return Err(ListingError::TooLarge("256 MiB of paths and extended attributes"));
        }
        if size > MAX_CONTENT_BYTES - self.content_bytes {
            return Err(ListingError::TooLarge("1 PiB"));
        }
        let (directory, name) = split(&file.path);
        let parent = self.find(directory).filter(|parent| self.is_directory(*parent));
        let parent = parent.ok_or_else(|| invalid("its parent is not a listed directory"))?;
        if self.child(parent, name).is_some() {
            return Err(invalid("it is listed twice"));
        }
        let target: &[u8] = if file.mode & TYPE_MASK == SYMLINK { &file.link_target } else { &[] };
        let index = self.nodes.len() as u32;
        self.nodes.push(Node {
            size,
            modified_at: file.modified_at,
            modified_nanos: file.modified_nanos.min(999_999_999),
            mode: file.mode,
            offset: self.strings.len() as u32,
            name_length: name.len() as u16,
            target_length: target.len() as u16,
        });
        self.strings.extend_from_slice(name);
        self.strings.extend_from_slice(target);
        self.index.insert((parent, hash(name), index));
        if file.is_unreadable {
            self.unreadable.insert(index);
        }
        if !file.xattrs.is_empty() {
            self.xattrs.insert(index, file.xattrs.into_iter().collect());
        }
        self.metadata_bytes = metadata_bytes;
        self.content_bytes += size;
        Ok(())
    }

    /// Returns the number of entries, without the root.
    pub fn len(&self) -> usize {
        self.nodes.len()
    }

    /// Returns whether there is only the root.
    pub fn is_empty(&self) -> bool {
        self.nodes.is_empty()
    }

    fn is_directory(&self, index: u32) -> bool {
        index == ROOT || self.nodes[index as usize].mode & TYPE_MASK == DIRECTORY
    }

    fn name(&self, index: u32) -> &[u8] {
        let node = &self.nodes[index as usize];
        &self.strings[node.offset as usize..][..node.name_length.into()]
    }

    fn child(&self, parent: u32, name: &[u8]) -> Option<u32> {
        let hash = hash(name);
        let candidates = self.index.range((parent, hash, 0)..=(parent, hash, u32::MAX));
        candidates.map(|(_, _, index)| *index).find(|index| self.name(*index) == name)
    }

    fn find(&self, path: &[u8]) -> Option<u32> {
        components(path).try_fold(ROOT, |parent, name| self.child(parent, name))
    }

    fn check_readable(&self, directory: u32) -> io::Result<()> {
        if self.unreadable.contains(&directory) {
            let message = "permission denied on the client: exclude the directory with .dockerignore";
            return Err(io::Error::new(io::ErrorKind::PermissionDenied, message));
        }
        Ok(())
    }

    fn entry_of(&self, index: u32, path: Vec<u8>) -> Entry {
        let Some(node) = self.nodes.get(index as usize) else { return Entry::root() };
        let target = node.offset as usize + usize::from(node.name_length);
        Entry {
            path: path.into(),
            kind: match node.mode & TYPE_MASK {
                DIRECTORY => Kind::Directory,
                SYMLINK => Kind::Symlink(self.strings[target..][..node.target_length.into()].into()),
                FIFO => Kind::Fifo,
                _ => Kind::File(node.size),
            },
            mode: node.mode & 0o7777,
            modified_at: node.modified_at,
            modified_nanos: node.modified_nanos,
            xattrs: self.xattrs.get(&index).cloned().unwrap_or_default(),
            ..Entry::root()
        }
    }
}

impl Tree for Listing {
    fn entry(&self, path: &[u8]) -> io::Result<Option<Entry>> {
        let mut index = ROOT;
        for name in components(path) {
            self.check_readable(index)?;
            let Some(child) = self.child(index, name) else { return Ok(None) };
            index = child;
        }
        Ok(Some(self.entry_of(index, path.to_vec())))
    }

    fn children(&self, directory: &[u8]) -> io::Result<Vec<Entry>> {
        let Some(parent) = self.find(directory) else { return Ok(Vec::new()) };
        self.check_readable(parent)?;
        let children = self.index.range((parent, 0, 0)..=(parent, u32::MAX, u32::MAX));
        let mut children: Vec<u32> = children.map(|(_, _, index)| *index).collect();
        children.sort_unstable_by_key(|index| self.name(*index));
        Ok(children
            .into_iter()
            .map(|index| self.entry_of(index, join(directory, self.name(index))))
            .collect())
    }
}

/// Hashes a name, with a function for which a client cannot cheaply produce many collisions.
fn hash(name: &[u8]) -> u32 {
    let digest = Sha256::digest(name);
    u32::from_le_bytes([digest[0], digest[1], digest[2], digest[3]])
}

/// Checks an entry by itself, and returns the size of its metadata in bytes.
fn validate(file: &wire::BuildFile) -> Result<usize, &'static str> {
    if file.path.len() > MAX_PATH_BYTES {
        return Err("its path is longer than 4,095 bytes");
    }
    for (depth, name) in file.path.split(|byte| *byte == b'/').enumerate() {
        if matches!(name, b"" | b"." | b"..") || name.contains(&0) {
            return Err("its path is not a plain relative path");
        }
        if name.len() > MAX_NAME_BYTES {
            return Err("its name is longer than 255 bytes");
        }
        if depth == MAX_DEPTH {
            return Err("its path has more than 256 components");
        }
    }
    let target = &file.link_target;
    match file.mode & !0o7777 {
        SYMLINK if target.is_empty() || target.len() > MAX_PATH_BYTES || target.contains(&0) => {
            return Err("its link target is empty, longer than 4,095 bytes or contains a NUL byte");
        }
        SYMLINK | DIRECTORY | FILE | FIFO => {}
        _ => return Err("it is not a file, directory, symbolic link or named pipe"),
    }
    if file.xattrs.keys().any(|name| name.is_empty() || name.len() > MAX_NAME_BYTES || name.contains('\0')) {
        return Err("an extended attribute has an invalid name");
    }
    let xattr_bytes: usize = file.xattrs.iter().map(|(name, value)| name.len() + value.len()).sum();
    if xattr_bytes > MAX_XATTR_BYTES {
        return Err("its extended attributes are larger than 128 KiB");
    }
    Ok(file.path.len() + target.len() + xattr_bytes + file.xattrs.len() * XATTR_OVERHEAD)
}

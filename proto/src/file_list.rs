//! The names and contents of a directory tree, which clients and nodes compare.

use crate::content_digest::{Algorithm, ContentDigest};
use std::{
    collections::BTreeMap,
    ffi::OsStr,
    os::unix::ffi::OsStrExt,
    path::{Component, Path, PathBuf},
};

/// The entries below a directory, by relative path. Each parent has an entry, which sorts directly before its descendants.
pub type FileList = BTreeMap<PathBuf, Entry>;

/// One entry of a [`FileList`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Entry {
    /// Its type and contents.
    pub content: Content,
    /// Whether it is a file that its owner may execute.
    pub is_executable: bool,
}

/// The type and contents of a path.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Content {
    /// A directory.
    Directory,
    /// A file, with the SHA-256 digest of its bytes.
    File(ContentDigest),
    /// A symlink, with its target in ASCII escapes.
    Symlink(String),
    /// A special file, or one that was not read.
    Other,
}

impl Content {
    /// Returns a symlink to `target`.
    pub fn symlink(target: &Path) -> Self {
        Self::Symlink(target.as_os_str().as_bytes().escape_ascii().to_string())
    }

    /// Returns the entry for a file mode.
    pub fn with_mode(self, mode: u32) -> Entry {
        Entry { is_executable: matches!(self, Self::File(_)) && mode & 0o100 != 0, content: self }
    }
}

/// Encodes each entry as `PATH NUL TYPE VALUE NUL`. This is a stored format.
pub fn encode(list: &FileList) -> Vec<u8> {
    let mut bytes = Vec::new();
    for (path, entry) in list {
        let (kind, value) = match &entry.content {
            Content::Directory => ('d', ""),
            Content::File(digest) => (if entry.is_executable { 'x' } else { 'f' }, digest.as_str()),
            Content::Symlink(target) => ('l', target.as_str()),
            Content::Other => ('o', ""),
        };
        bytes.extend_from_slice(path.as_os_str().as_bytes());
        bytes.extend_from_slice(format!("\0{kind}{value}\0").as_bytes());
    }
    bytes
}

/// Reverses [`encode`]. Returns `None` for a malformed list, and for a path that leaves the tree.
pub fn decode(bytes: &[u8]) -> Option<FileList> {
    let (mut list, mut fields) = (FileList::new(), bytes.split(|byte| *byte == 0));
    while let Some(path) = fields.next().filter(|path| !path.is_empty()) {
        let path = Path::new(OsStr::from_bytes(path));
        if !path.components().all(|part| matches!(part, Component::Normal(_))) {
            return None;
        }
        let (kind, value) = std::str::from_utf8(fields.next()?).ok()?.split_at_checked(1)?;
        let content = match kind {
            "d" => Content::Directory,
            "f" | "x" => Content::File(value.parse().ok()?),
            "l" => Content::Symlink(value.to_owned()),
            "o" => Content::Other,
            _ => return None,
        };
        list.insert(path.to_owned(), Entry { content, is_executable: kind == "x" });
    }
    Some(list)
}

/// Returns the digest of the encoded list.
pub fn digest(list: &FileList) -> String {
    ContentDigest::of(Algorithm::Sha256, &encode(list)).into()
}

/// Returns the digest of some paths, in their order.
pub fn digest_of_paths(paths: &[impl AsRef<Path>]) -> String {
    let paths: Vec<String> = paths.iter().map(|path| path.as_ref().display().to_string()).collect();
    ContentDigest::of(Algorithm::Sha256, paths.join("\0").as_bytes()).into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_stored_format_is_stable_and_stays_within_the_tree() {
        let digest = ContentDigest::of(Algorithm::Sha256, b"");
        let stored = format!("a\0d\0a/link\0l../b\0a/run\0x{digest}\0b\0f{digest}\0").into_bytes();
        let list = decode(&stored).unwrap();
        assert_eq!(list[Path::new("a/run")], Content::File(digest).with_mode(0o755));
        assert_eq!(encode(&list), stored);
        for malformed in ["../a\0d\0", "/a\0d\0", "a\0", "a\0f1\0"] {
            assert_eq!(decode(malformed.as_bytes()), None);
        }
    }
}

//! Records the contents of a directory, and detects any later change to them.

use crate::storage::volumes::image_root::by_descriptor;
use nix::fcntl::{OFlag, OpenHow, ResolveFlag, openat2, readlinkat};
use proto::{
    content_digest::{Algorithm, ContentDigest, Hasher},
    file_list::Content,
};
use serde::{Deserialize, Serialize};
use std::{
    collections::BTreeMap,
    fs::{self, File, Metadata},
    io::{self, Read},
    os::{
        fd::OwnedFd,
        unix::{ffi::OsStrExt, fs::MetadataExt},
    },
    path::{Path, PathBuf},
};

/// The entries below a directory, by escaped path. Owners, modes and times are omitted, because entrypoints often change
/// them. This is a stored format.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Listing(BTreeMap<String, Entry>);

#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
enum Entry {
    Directory,
    File { size: u64, digest: ContentDigest },
    Symlink(String),
    Other,
}

/// The digest of a listing, with the totals that bound the cost of a comparison.
#[derive(PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Summary {
    entries: usize,
    bytes: u64,
    digest: ContentDigest,
}

impl Summary {
    /// Like [`Listing::matches`].
    pub(super) fn matches(&self, dir: &Path) -> bool {
        let (mut listing, mut bytes) = (Listing::default(), 0_u64);
        let walked = walk(dir, |path, handle, metadata| {
            bytes = bytes.saturating_add(if metadata.is_file() { metadata.len() } else { 0 });
            if bytes > self.bytes || listing.0.len() == self.entries {
                return Ok(false);
            }
            listing.0.insert(escaped(path), entry(handle, metadata)?);
            Ok(true)
        });
        walked.unwrap_or(false) && listing.summary() == *self
    }
}

impl Listing {
    pub(super) fn into_contents(self) -> BTreeMap<String, Content> {
        let content = |entry| match entry {
            Entry::Directory => Content::Directory,
            Entry::File { digest, .. } => Content::File(digest),
            Entry::Symlink(target) => Content::Symlink(target),
            Entry::Other => Content::Other,
        };
        self.0.into_iter().map(|(path, entry)| (path, content(entry))).collect()
    }

    pub(super) fn summary(&self) -> Summary {
        let size = |entry: &Entry| if let Entry::File { size, .. } = entry { *size } else { 0 };
        let json = serde_json::to_vec(self).expect("the keys are strings");
        let digest = ContentDigest::of(Algorithm::Sha256, &json);
        Summary { entries: self.0.len(), bytes: self.0.values().map(size).sum(), digest }
    }

    /// Lists a directory, and passes the path of each entry to `visit`.
    pub(super) fn read(dir: &Path, visit: impl Fn(&Path) -> io::Result<()>) -> io::Result<Self> {
        let mut entries = BTreeMap::new();
        walk(dir, |path, handle, metadata| {
            entries.insert(escaped(path), entry(handle, metadata)?);
            visit(&dir.join(path)).map(|()| true)
        })?;
        Ok(Self(entries))
    }

    /// Whether a directory has exactly these entries. It stops at the first difference, so a large volume costs no more
    /// than what was listed. An error counts as a difference.
    pub(super) fn matches(&self, dir: &Path) -> bool {
        let mut count = 0;
        let walked = walk(dir, |path, handle, metadata| {
            count += 1;
            Ok(match self.0.get(&escaped(path)) {
                Some(Entry::File { size, .. }) if *size != metadata.len() => false,
                Some(listed) => *listed == entry(handle, metadata)?,
                None => false,
            })
        });
        walked.unwrap_or(false) && count == self.0.len()
    }
}

/// Visits all entries until `visit` returns `false`. It follows no symlink, even if a container is changing the directory.
fn walk(
    dir: &Path,
    mut visit: impl FnMut(&Path, &OwnedFd, &Metadata) -> io::Result<bool>,
) -> io::Result<bool> {
    let root = File::open(dir)?;
    let open = |path: &Path| {
        let how = OpenHow::new().flags(OFlag::O_PATH | OFlag::O_NOFOLLOW | OFlag::O_CLOEXEC);
        openat2(&root, path, how.resolve(ResolveFlag::RESOLVE_BENEATH | ResolveFlag::RESOLVE_NO_SYMLINKS))
    };
    let mut pending = vec![PathBuf::from(".")];
    while let Some(parent) = pending.pop() {
        let directory = open(&parent)?;
        for child in fs::read_dir(by_descriptor(&directory))? {
            let path = parent.join(child?.file_name());
            let handle = File::from(open(&path)?);
            let metadata = handle.metadata()?;
            if !visit(&path, &handle.into(), &metadata)? {
                return Ok(false);
            }
            pending.extend(metadata.is_dir().then_some(path));
        }
    }
    Ok(true)
}

fn entry(handle: &OwnedFd, metadata: &Metadata) -> io::Result<Entry> {
    if metadata.is_symlink() {
        return Ok(Entry::Symlink(escaped(Path::new(&readlinkat(handle, "")?))));
    }
    if !metadata.is_file() {
        return Ok(if metadata.is_dir() { Entry::Directory } else { Entry::Other });
    }
    let mut file = File::open(by_descriptor(handle))?.take(metadata.size());
    let (mut hasher, mut buffer) = (Hasher::new(Algorithm::Sha256), vec![0; 1 << 16]);
    loop {
        match file.read(&mut buffer)? {
            0 => return Ok(Entry::File { size: metadata.size(), digest: hasher.digest() }),
            count => hasher.update(&buffer[..count]),
        }
    }
}

fn escaped(path: &Path) -> String {
    path.as_os_str().as_bytes().escape_ascii().to_string()
}

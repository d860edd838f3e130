//! The merged view of overlayfs layers, without a mount.

use super::{FilesError, failed, xattrs};
use build_core::tree::{Entry, Kind, Tree};
use build_core::tree_path::{components, display, join, resolve, split};
use nix::fcntl::OFlag;
use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::fs::{self, File, Metadata};
use std::io::{self, Read};
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::os::unix::fs::{FileTypeExt, MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};

/// A stack of layers. Whiteouts and opaque directories apply, and sockets are left out.
#[derive(Debug)]
pub struct LayeredTree {
    layers: Vec<PathBuf>,
    /// The components of the most recently used directory, so that a lookup in it needs no walk from the root.
    recent: Mutex<Vec<Directory>>,
}

#[derive(Debug)]
struct Directory {
    name: Vec<u8>,
    /// The layers that contribute to it, the topmost first. In each, it and its parents are real directories.
    layers: Vec<usize>,
}

/// The visible file at a path.
pub(super) struct Found {
    pub layer: usize,
    pub metadata: Metadata,
}

impl LayeredTree {
    /// Creates the view of layers, the lowest first.
    pub fn new(layers: Vec<PathBuf>) -> Self {
        Self { layers, recent: Mutex::default() }
    }

    /// Opens a regular file of this tree.
    pub fn open(&self, entry: &Entry) -> io::Result<File> {
        let found = self.find(&entry.path)?.filter(|found| found.metadata.is_file());
        open_file(&self.on_disk(found.ok_or(io::ErrorKind::NotFound)?.layer, &entry.path))
    }

    pub(super) fn on_disk(&self, layer: usize, path: &[u8]) -> PathBuf {
        self.layers[layer].join(OsStr::from_bytes(path))
    }

    /// Looks up a path other than the root.
    pub(super) fn find(&self, path: &[u8]) -> io::Result<Option<Found>> {
        check_plain(path)?;
        for layer in self.layers_of(split(path).0)? {
            if let Some(metadata) = metadata(&self.on_disk(layer, path))? {
                return Ok((!is_whiteout(&metadata)).then_some(Found { layer, metadata }));
            }
        }
        Ok(None)
    }

    /// Drops what is cached about a path, after a directory was created or removed there.
    pub(super) fn invalidate(&mut self, path: &[u8]) {
        let recent = self.recent.get_mut().unwrap_or_else(PoisonError::into_inner);
        recent.truncate(components(split(path).0).count());
    }

    /// Returns the layers that contribute to a directory, the topmost first.
    fn layers_of(&self, directory: &[u8]) -> io::Result<Vec<usize>> {
        let mut recent = self.recent.lock().unwrap_or_else(PoisonError::into_inner);
        let mut layers: Vec<usize> = (0..self.layers.len()).rev().collect();
        let mut end = 0;
        for (depth, name) in components(directory).enumerate() {
            end += usize::from(depth > 0) + name.len();
            if recent.get(depth).is_none_or(|cached| cached.name != name) {
                recent.truncate(depth);
                recent
                    .push(Directory { name: name.to_vec(), layers: self.merge(&layers, &directory[..end])? });
            }
            layers.clone_from(&recent[depth].layers);
        }
        Ok(layers)
    }

    fn merge(&self, parent_layers: &[usize], directory: &[u8]) -> io::Result<Vec<usize>> {
        let mut layers = Vec::new();
        for &layer in parent_layers {
            let path = self.on_disk(layer, directory);
            let Some(metadata) = metadata(&path)? else { continue };
            if !metadata.is_dir() {
                break;
            }
            layers.push(layer);
            if xattrs::is_opaque(&path)? {
                break;
            }
        }
        Ok(layers)
    }

    fn describe(&self, path: &[u8], found: &Found) -> io::Result<Option<Entry>> {
        let mut entry = read_entry(&self.on_disk(found.layer, path), path, &found.metadata)?;
        // Layers may be on different file systems, whose inode numbers overlap.
        if let Some(Entry { inode: Some(inode), .. }) = &mut entry {
            *inode ^= (found.layer as u64) << 52;
        }
        Ok(entry)
    }
}

impl Tree for LayeredTree {
    fn entry(&self, path: &[u8]) -> io::Result<Option<Entry>> {
        if path.is_empty() {
            return Ok(Some(Entry::root()));
        }
        self.find(path)?.map_or(Ok(None), |found| self.describe(path, &found))
    }

    fn children(&self, directory: &[u8]) -> io::Result<Vec<Entry>> {
        if !directory.is_empty() {
            check_plain(directory)?;
        }
        let mut topmost = BTreeMap::new();
        for layer in self.layers_of(directory)? {
            for child in fs::read_dir(self.on_disk(layer, directory))? {
                topmost.entry(child?.file_name().into_vec()).or_insert(layer);
            }
        }
        let mut children = Vec::with_capacity(topmost.len());
        for (name, layer) in topmost {
            let path = join(directory, &name);
            let metadata = fs::symlink_metadata(self.on_disk(layer, &path))?;
            if !is_whiteout(&metadata) {
                children.extend(self.describe(&path, &Found { layer, metadata })?);
            }
        }
        Ok(children)
    }
}

/// Reads a file, with links resolved inside the tree. Returns `None` if it does not exist.
pub fn read_file(tree: &LayeredTree, path: &str, max_bytes: usize) -> Result<Option<Vec<u8>>, FilesError> {
    let path = path.trim_start_matches('/').as_bytes();
    let entry = resolve(tree, b"", path).and_then(|resolved| tree.entry(&resolved));
    let Some(entry) = entry.map_err(failed("read", path))? else { return Ok(None) };
    let reason = match entry.kind {
        Kind::File(size) if size <= max_bytes as u64 => {
            let mut content = Vec::new();
            let read = tree.open(&entry).and_then(|file| file.take(size).read_to_end(&mut content));
            return read.map(|_| Some(content)).map_err(failed("read", path));
        }
        Kind::File(_) => format!("it exceeds the limit of {max_bytes} bytes"),
        _ => "it is not a regular file".to_owned(),
    };
    Err(FilesError::Invalid(format!("cannot read `/{}`: {reason}", display(path))))
}

/// Rejects a path that could name something outside a layer.
fn check_plain(path: &[u8]) -> io::Result<()> {
    if path.split(|byte| *byte == b'/').any(|name| matches!(name, b"" | b"." | b"..")) {
        return Err(io::Error::new(io::ErrorKind::InvalidInput, "not a plain relative path"));
    }
    Ok(())
}

fn metadata(path: &Path) -> io::Result<Option<Metadata>> {
    match fs::symlink_metadata(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}

pub(super) fn is_whiteout(metadata: &Metadata) -> bool {
    metadata.file_type().is_char_device() && metadata.rdev() == 0
}

pub(super) fn open_file(path: &Path) -> io::Result<File> {
    File::options().read(true).custom_flags(OFlag::O_NOFOLLOW.bits()).open(path)
}

/// Describes the file that `on_disk` names as the entry at `path`. Returns `None` for a socket.
pub(super) fn read_entry(on_disk: &Path, path: &[u8], metadata: &Metadata) -> io::Result<Option<Entry>> {
    let kind = match metadata.file_type() {
        kind if kind.is_dir() => Kind::Directory,
        kind if kind.is_file() => Kind::File(metadata.len()),
        kind if kind.is_symlink() => {
            Kind::Symlink(fs::read_link(on_disk)?.into_os_string().into_vec().into())
        }
        kind if kind.is_fifo() => Kind::Fifo,
        kind if kind.is_char_device() => Kind::CharDevice(metadata.rdev()),
        kind if kind.is_block_device() => Kind::BlockDevice(metadata.rdev()),
        _ => return Ok(None),
    };
    Ok(Some(Entry {
        path: path.into(),
        kind,
        mode: metadata.mode() & 0o7777,
        uid: metadata.uid(),
        gid: metadata.gid(),
        modified_at: metadata.mtime(),
        modified_nanos: metadata.mtime_nsec() as u32,
        xattrs: xattrs::read(on_disk)?,
        inode: (metadata.is_file() && metadata.nlink() > 1).then(|| metadata.ino()),
    }))
}

//! The fixup layer of an image: the entries whose result depends on lower layers.
//!
//! A directory without an entry in the archive inherits its attributes from lower layers, and a hard link can point to
//! a file of a lower layer. But a layer is unpacked on its own, in parallel with the others, and is shared by images
//! with different lower layers. So unpacking only [marks](super::marker) such entries. If one of them is visible in an
//! image and needs a correction, the image gets an additional layer on top, which holds the corrected entries and
//! their parents. Most images need none.

use std::ffi::OsStr;
use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use nix::errno::Errno;
use nix::unistd::{Whence, lseek};
use worker_files::Walk;

use super::attributes::Attributes;
use super::folder_times::FolderTimes;
use super::layer_stack::LayerStack;
use super::marker::Marker;
use super::tree::{ExistingEntry, Spot, Tree};
use super::{ENTRY, UnpackError, explain};
use crate::disk::fs::FsError;
use crate::disk::room::Room;

/// A failure to build a fixup layer.
#[derive(Debug)]
pub(crate) enum FixupError {
    /// An entry of the layer with this index cannot be resolved.
    Layer(usize, UnpackError),
    Fs(FsError),
}

impl From<FsError> for FixupError {
    fn from(error: FsError) -> Self {
        Self::Fs(error)
    }
}

/// Builds the fixup layer for `layers`, the lowest first, and returns whether the image needs it.
/// `root` and `staging` are empty directories on one file system; the caller removes `staging`.
pub(crate) fn build(layers: &[PathBuf], root: &Path, staging: &Path) -> Result<bool, FixupError> {
    let open = |path: &Path| Tree::open(path).map_err(FsError::at("open", path));
    let stack = LayerStack::new(layers.iter().map(|path| open(path)).collect::<Result<_, _>>()?);
    let mut fixup = Fixup {
        stack: &stack,
        tree: open(root)?,
        staging: open(staging)?,
        times: FolderTimes::within(root).map_err(FsError::at("create a file in", root))?,
        room: Room::on(root),
        is_needed: false,
    };
    for (layer, directory) in layers.iter().enumerate() {
        // Only the topmost occurrence of a repeated layer is visible.
        if layers[layer + 1..].contains(directory) {
            continue;
        }
        let mut path = PathBuf::new();
        fixup.scan(layer, directory, &mut path).map_err(|error| {
            let error = match error.downcast::<FsError>() {
                Ok(error) => error.into(),
                Err(error) => explain(error, &path.to_string_lossy(), root),
            };
            FixupError::Layer(layer, error)
        })?;
    }
    let Fixup { tree, times, is_needed, .. } = fixup;
    times.set(&tree).map_err(FsError::at("set directory timestamps in", root))?;
    Ok(is_needed)
}

struct Fixup<'a> {
    stack: &'a LayerStack,
    tree: Tree,
    /// One copy of each hard link target, named by the inode number of the original. Linking to the original would
    /// change its link count and attributes in other images.
    staging: Tree,
    times: FolderTimes,
    room: Room,
    is_needed: bool,
}

impl Fixup<'_> {
    /// Resolves the marked entries of a layer. After an error, `path` is the entry that failed.
    fn scan(&mut self, layer: usize, directory: &Path, path: &mut PathBuf) -> io::Result<()> {
        let root = self.stack.layers[layer].root_spot()?;
        let has_links = Marker::HasLinks.is_on(&root)?;
        if !has_links && (layer == 0 || !Marker::HasImplicit.is_on(&root)?) {
            return Ok(());
        }
        let mut walk = Walk::at(directory)?.ok_or(Errno::ENOENT)?;
        loop {
            let Some(entry) = walk.next_entry()? else {
                if !walk.leave()? {
                    return Ok(());
                }
                path.pop();
                continue;
            };
            let name = OsStr::from_bytes(entry.file_name().to_bytes());
            let spot = Spot::new(walk.folder()?.try_clone_to_owned()?, name);
            path.push(name);
            if spot.found()? == ExistingEntry::Folder {
                if Marker::Implicit.is_on(&spot)? {
                    self.correct_directory(layer, path, &spot)?;
                }
                walk.enter(spot.open()?)?;
                continue;
            }
            if has_links && Marker::Link.is_on(&spot)? && self.is_visible(layer, path)? {
                self.resolve_link(layer, path, &spot)?;
            }
            path.pop();
        }
    }

    fn is_visible(&self, layer: usize, path: &Path) -> io::Result<bool> {
        Ok(self.stack.visible(path)?.is_some_and(|(topmost, _)| topmost == layer))
    }

    fn correct_directory(&mut self, layer: usize, path: &Path, implicit: &Spot) -> io::Result<()> {
        let Some(inherited) = self.stack.inherited(layer, path)? else { return Ok(()) };
        if inherited != Attributes::read(implicit)? && self.is_visible(layer, path)? {
            self.add_directories(path)?;
        }
        Ok(())
    }

    /// Adds a visible directory and its parents, each with the attributes that it has in the image.
    fn add_directories(&mut self, path: &Path) -> io::Result<()> {
        let missing: Vec<&Path> =
            path.ancestors().take_while(|path| self.tree.folder(path).is_err()).collect();
        for path in missing.into_iter().rev() {
            let (layer, original) = self.stack.visible(path)?.ok_or(Errno::ENOENT)?;
            let inherited =
                if Marker::Implicit.is_on(&original)? { self.stack.inherited(layer, path)? } else { None };
            let attributes = inherited.map_or_else(|| Attributes::read(&original), Ok)?;
            self.reserve(ENTRY)?;
            let spot = self.tree.spot(path)?;
            spot.make_folder()?;
            // A default ACL of the parent must not apply to the copy.
            for acl in ["system.posix_acl_access", "system.posix_acl_default"] {
                spot.remove_xattr(OsStr::new(acl))?;
            }
            attributes.apply(&spot, path)?;
            self.times.note(path, original.mtime()?)?;
        }
        Ok(())
    }

    /// Covers a placeholder with a hard link to a copy of its target. The copy also covers the target itself.
    fn resolve_link(&mut self, layer: usize, path: &Path, placeholder: &Spot) -> io::Result<()> {
        let (source_layer, source_path, source) = self.link_target(layer, placeholder)?;
        let copy = self.staging.spot(Path::new(&source.metadata()?.ino().to_string()))?;
        if copy.found()? == ExistingEntry::Nothing {
            self.copy(&source, &copy)?;
            Attributes::read(&source)?.apply(&copy, &source_path)?;
        }
        if self.is_visible(source_layer, &source_path)? {
            self.add_link(&source_path, &copy)?;
        }
        self.add_link(path, &copy)?;
        Attributes::read(placeholder)?.apply(&copy, path)?;
        Ok(copy.set_time(placeholder.mtime()?)?)
    }

    /// Follows a placeholder, and any placeholders that it points to, to an entry of a lower layer.
    fn link_target(&self, mut layer: usize, placeholder: &Spot) -> io::Result<(usize, PathBuf, Spot)> {
        let mut target = read_target(placeholder)?;
        loop {
            match self.stack.visible_below(layer, &target)? {
                Some((lower, spot)) if Marker::Link.is_on(&spot)? => {
                    (layer, target) = (lower, read_target(&spot)?)
                }
                Some((lower, spot)) if spot.found()? != ExistingEntry::Folder => {
                    return Ok((lower, target, spot));
                }
                _ => {
                    return Err(io::Error::other(format!(
                        "its hard link target `{}` is not a file in this or a lower layer: rebuild the image",
                        target.display()
                    )));
                }
            }
        }
    }

    fn add_link(&mut self, path: &Path, copy: &Spot) -> io::Result<()> {
        self.add_directories(path.parent().unwrap_or(Path::new("")))?;
        let spot = self.tree.spot(path)?;
        if spot.found()? == ExistingEntry::Nothing {
            self.reserve(ENTRY)?;
            spot.make_hard_link(copy)?;
        }
        Ok(())
    }

    fn copy(&mut self, source: &Spot, copy: &Spot) -> io::Result<()> {
        let metadata = source.metadata()?;
        self.reserve(metadata.blocks() * 512)?;
        if metadata.is_file() {
            copy_sparse(&source.open()?, &copy.make_file()?, metadata.len())
        } else if metadata.is_symlink() {
            Ok(copy.make_symlink(&source.read_link()?)?)
        } else {
            Ok(copy.make_node_like(&source.stat()?)?)
        }
    }

    /// Accounts for an entry that is about to be added.
    fn reserve(&mut self, bytes: u64) -> io::Result<()> {
        self.is_needed = true;
        self.room.take(bytes, 1).map_err(io::Error::other)
    }
}

fn read_target(placeholder: &Spot) -> io::Result<PathBuf> {
    let mut target = Vec::new();
    placeholder.open()?.read_to_end(&mut target)?;
    Ok(OsStr::from_bytes(&target).into())
}

/// Copies a file of `size` bytes without reading or filling its holes.
fn copy_sparse(mut from: &File, mut to: &File, size: u64) -> io::Result<()> {
    let mut end = 0;
    loop {
        let start = match lseek(from, end, Whence::SeekData) {
            Err(Errno::ENXIO) => return to.set_len(size),
            start => start?,
        };
        end = lseek(from, start, Whence::SeekHole)?;
        from.seek(SeekFrom::Start(start as u64))?;
        to.seek(SeekFrom::Start(start as u64))?;
        io::copy(&mut from.take((end - start) as u64), &mut to)?;
    }
}

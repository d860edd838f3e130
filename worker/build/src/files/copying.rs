//! `COPY`, `ADD` and `WORKDIR`, by BuildKit's rules.

use super::owner::{self, UnknownName};
use super::writer::{Writer, not_a_directory};
use super::{FilesError, archive, check_canceled, failed, reserve};
use build_core::mode::Chmod;
use build_core::plan::CopyFiles;
use build_core::select::{Match, Selection};
use build_core::tree::{Entry, Kind};
use build_core::tree_path::{display, join, normalize};
use std::collections::HashMap;
use std::fs::{self, File, Permissions};
use std::io::{self, Read};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use tokio_util::sync::CancellationToken;
use worker_images::Room;

/// The bytes that are copied between checks for cancellation.
const CHUNK_BYTES: u64 = 16 << 20;

/// One source of a copy.
pub struct Input<'a> {
    /// The selected files.
    pub selection: &'a Selection,
    /// Opens a regular file at its start, given its index in [`Selection::files`]. It may be called twice for a file.
    pub open: &'a dyn Fn(usize, &Entry) -> io::Result<File>,
    /// Whether a tar archive that the source names is extracted.
    pub unpack: bool,
}

/// Copies files into the empty directory `output`, which becomes a layer on top of `parent` (the lowest first).
pub fn copy(
    parent: &[PathBuf],
    output: &Path,
    options: &CopyFiles,
    inputs: &[Input<'_>],
    cancel: &CancellationToken,
) -> Result<(), FilesError> {
    let mut writer = Writer::new(parent, output);
    if let Some(chown) = &options.chown {
        writer.owner = Some(owner::resolve(&writer.tree, chown, UnknownName::Reject)?);
    }
    let chmod = options.chmod.as_deref().map(Chmod::parse).transpose().map_err(FilesError::Invalid)?;
    for input in inputs {
        let mut copier = Copier {
            writer: &mut writer,
            input,
            chmod: chmod.as_ref(),
            cancel,
            room: Room::on(output),
            next_file: 0,
            inodes: HashMap::new(),
        };
        for found in input.selection.matches() {
            copier.copy_match(found, &options.destination)?;
        }
    }
    writer.flush()
}

/// Creates a directory and its missing parents for `user`, or for root if the stage does not define that name.
/// `output` stays empty if the directory exists.
pub fn workdir(parent: &[PathBuf], output: &Path, path: &str, user: &str) -> Result<(), FilesError> {
    let mut writer = Writer::new(parent, output);
    let path = writer.resolve(b"", &normalize(path.as_bytes()))?;
    if writer.is_directory(&path)? {
        return Ok(());
    }
    if !user.is_empty() {
        writer.owner = Some(owner::resolve(&writer.tree, user, UnknownName::UseRoot)?);
    }
    writer.create_directories(&path)
}

struct Copier<'a> {
    writer: &'a mut Writer,
    input: &'a Input<'a>,
    chmod: Option<&'a Chmod>,
    cancel: &'a CancellationToken,
    room: Room,
    /// The index of the next regular file in the selection.
    next_file: usize,
    /// The copy of each file in the current match that has several hard links.
    inodes: HashMap<u64, Vec<u8>>,
}

impl Copier<'_> {
    fn copy_match(&mut self, found: &Match, destination: &str) -> Result<(), FilesError> {
        check_canceled(self.cancel)?;
        self.inodes.clear();
        let root = &found.root;
        let target = self.writer.resolve(b"", &normalize(destination.as_bytes()))?;
        if root.kind == Kind::Directory {
            self.writer.create_directories(&target)?;
            if found.keeps_root && !target.is_empty() {
                self.writer.set_attributes(&target, root, self.mode(root))?;
            } else if !root.path.is_empty() {
                self.writer.set_directory_time(&target, root)?;
            }
            for (entry, is_implied) in found.entries.iter().zip(&found.is_implied) {
                check_canceled(self.cancel)?;
                let path = self.writer.locate(b"", &join(&target, found.relative(entry)))?;
                if entry.kind == Kind::Directory {
                    self.copy_directory(path, entry, *is_implied)?;
                } else {
                    self.copy_file(&path, entry)?;
                }
            }
            return Ok(());
        }
        if self.input.unpack && matches!(root.kind, Kind::File(_)) {
            let file = (self.input.open)(self.next_file, root).map_err(failed("read", &root.path))?;
            if archive::unpack(file, &found.name, self.writer, &target, self.cancel)? {
                self.next_file += 1;
                return Ok(());
            }
        }
        let is_directory = destination.ends_with('/') || self.writer.is_directory(&target)?;
        let path =
            self.writer.locate(b"", &if is_directory { join(&target, &found.name) } else { target })?;
        self.copy_file(&path, root)
    }

    fn mode(&self, entry: &Entry) -> u32 {
        self.chmod.map_or(entry.mode, |chmod| chmod.apply(entry.mode, entry.kind == Kind::Directory))
    }

    fn copy_directory(
        &mut self,
        mut path: Vec<u8>,
        entry: &Entry,
        is_implied: bool,
    ) -> Result<(), FilesError> {
        let exists = self.writer.find(&path)?.is_some();
        if exists {
            // A link to a directory is followed, such as /lib to /usr/lib.
            let resolved = self.writer.resolve(b"", &path)?;
            if !self.writer.is_directory(&resolved)? {
                return Err(not_a_directory(&path));
            }
            if resolved.is_empty() {
                return Ok(());
            }
            path = resolved;
        }
        self.writer.create(&path, &Kind::Directory)?;
        if exists && is_implied {
            let result = fs::set_permissions(self.writer.on_disk(&path), Permissions::from_mode(entry.mode));
            return result.map_err(failed("set the mode of", &path));
        }
        self.writer.set_attributes(&path, entry, self.mode(entry))
    }

    /// Copies anything but a directory.
    fn copy_file(&mut self, path: &[u8], entry: &Entry) -> Result<(), FilesError> {
        if self.writer.is_directory(path)? {
            return Err(FilesError::Invalid(format!(
                "cannot replace directory `/{}` with a file: remove it first, or choose another destination",
                display(path)
            )));
        }
        reserve(&mut self.room, 0, 1).map_err(failed("create", path))?;
        let index = self.next_file;
        self.next_file += usize::from(matches!(entry.kind, Kind::File(_)));
        if let Some(inode) = entry.inode {
            if let Some(first) = self.inodes.get(&inode) {
                return self.writer.link(path, first);
            }
            self.inodes.insert(inode, path.to_vec());
        }
        if let (Some(mut copy), Kind::File(size)) = (self.writer.create(path, &entry.kind)?, &entry.kind) {
            let source = (self.input.open)(index, entry).map_err(failed("read", &entry.path))?;
            let mut left = *size;
            while left > 0 {
                check_canceled(self.cancel)?;
                reserve(&mut self.room, left.min(CHUNK_BYTES), 0).map_err(failed("write", path))?;
                let mut chunk = (&source).take(left.min(CHUNK_BYTES));
                match io::copy(&mut chunk, &mut copy).map_err(failed("write", path))? {
                    0 => return Err(failed("read", &entry.path)(io::ErrorKind::UnexpectedEof.into())),
                    copied => left -= copied,
                }
            }
        }
        self.writer.set_attributes(path, entry, self.mode(entry))
    }
}

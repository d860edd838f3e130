//! Access to a directory tree that follows no symlink, even while a container changes the tree.

use crate::storage::volumes::image_root::by_descriptor;
use nix::{
    errno::Errno,
    fcntl::{OFlag, OpenHow, ResolveFlag, openat2, readlinkat},
};
use proto::{
    content_digest::{Algorithm, Hasher},
    file_list::{Content, Entry, FileList},
};
use std::{
    fs::{self, File},
    io::{self, Read},
    os::{fd::OwnedFd, unix::fs::MetadataExt},
    path::{Path, PathBuf},
};

/// An open directory. Paths are relative to it, and its own is empty.
pub(super) struct Tree(File);

impl Tree {
    pub(super) fn open(root: &Path) -> io::Result<Self> {
        File::open(root).map(Self)
    }

    /// Lists everything but special files.
    pub(super) fn list(&self) -> io::Result<FileList> {
        let (mut list, mut pending) = (FileList::new(), self.children(Path::new(""))?);
        while let Some(path) = pending.pop() {
            pending.extend(self.children(&path)?);
            if let Some(entry) = self.entry(&path, true)?.filter(|it| it.content != Content::Other) {
                list.insert(path, entry);
            }
        }
        Ok(list)
    }

    /// Returns the paths in a directory; none for anything else.
    pub(super) fn children(&self, path: &Path) -> io::Result<Vec<PathBuf>> {
        let Some(dir) = self.handle(path, OFlag::O_DIRECTORY)? else { return Ok(Vec::new()) };
        fs::read_dir(by_descriptor(&dir))?.map(|child| child.map(|it| path.join(it.file_name()))).collect()
    }

    /// Returns the entry at a path. Without `reads_file`, a file is [`Content::Other`].
    pub(super) fn entry(&self, path: &Path, reads_file: bool) -> io::Result<Option<Entry>> {
        let Some(handle) = self.handle(path, OFlag::empty())? else { return Ok(None) };
        let file = File::from(handle);
        let metadata = file.metadata()?;
        let handle = OwnedFd::from(file);
        let content = if metadata.is_dir() {
            Content::Directory
        } else if metadata.is_symlink() {
            Content::symlink(Path::new(&readlinkat(&handle, "")?))
        } else if metadata.is_file() && reads_file {
            let mut file = File::open(by_descriptor(&handle))?.take(metadata.len());
            let (mut hasher, mut buffer) = (Hasher::new(Algorithm::Sha256), vec![0; 1 << 16]);
            loop {
                match file.read(&mut buffer)? {
                    0 => break Content::File(hasher.digest()),
                    count => hasher.update(&buffer[..count]),
                }
            }
        } else {
            Content::Other
        };
        Ok(Some(content.with_mode(metadata.mode())))
    }

    /// Calls `act` with a path through the open parent, whose last component it must not follow. Returns `None` if the parent is
    /// no directory, or if `act` finds nothing.
    pub(super) fn at<T>(
        &self,
        path: &Path,
        act: impl FnOnce(&Path) -> io::Result<T>,
    ) -> io::Result<Option<T>> {
        let (Some(parent), Some(name)) = (path.parent(), path.file_name()) else { return Ok(None) };
        let Some(dir) = self.handle(parent, OFlag::O_DIRECTORY)? else { return Ok(None) };
        match act(&by_descriptor(&dir).join(name)) {
            Ok(value) => Ok(Some(value)),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(io::Error::new(error.kind(), format!("{}: {error}", path.display()))),
        }
    }

    fn handle(&self, path: &Path, flags: OFlag) -> io::Result<Option<OwnedFd>> {
        let how = OpenHow::new()
            .flags(flags | OFlag::O_PATH | OFlag::O_NOFOLLOW | OFlag::O_CLOEXEC)
            .resolve(ResolveFlag::RESOLVE_BENEATH | ResolveFlag::RESOLVE_NO_SYMLINKS);
        match openat2(&self.0, Path::new(".").join(path).as_path(), how) {
            Ok(handle) => Ok(Some(handle)),
            Err(Errno::ENOENT | Errno::ENOTDIR | Errno::ELOOP | Errno::ENAMETOOLONG) => Ok(None),
            Err(errno) => Err(errno.into()),
        }
    }
}

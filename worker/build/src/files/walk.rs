//! Walks a directory tree in sorted order while a container may be changing it.
//!
//! The kernel opens each directory without following any symlink, and a file is read through the descriptor that was
//! inspected. Files that disappear meanwhile are skipped.

use super::layered::read_entry;
use super::{FilesError, failed};
use build_core::tree::Entry;
use build_core::tree_path::join;
use nix::errno::Errno;
use nix::fcntl::{OFlag, OpenHow, ResolveFlag, open, openat, openat2};
use nix::sys::stat::Mode;
use std::ffi::OsStr;
use std::fs::{self, File, Metadata};
use std::io;
use std::os::fd::{AsRawFd, OwnedFd};
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::path::{Path, PathBuf};

const PATH_ONLY: OFlag = OFlag::O_PATH.union(OFlag::O_CLOEXEC);

type Names = std::vec::IntoIter<Vec<u8>>;

/// A depth-first walk that keeps two directories open, whatever the depth.
pub(super) struct Walk {
    root: OwnedFd,
    /// The directories from the root to the current one, each with its remaining names.
    stack: Vec<(Vec<u8>, Names)>,
    /// The last directory of `stack`, once it has been opened.
    current: Option<OwnedFd>,
}

/// A file that the walk has reached.
pub(super) struct Visited {
    /// Relative to the root.
    pub path: Vec<u8>,
    /// A path for calls that do not follow its last component. It is valid until the walk continues.
    pub on_disk: PathBuf,
    pub metadata: Metadata,
    /// Opened with `O_PATH`.
    file: File,
}

impl Walk {
    pub(super) fn new(root: &Path) -> Result<Self, FilesError> {
        let start = || -> io::Result<Self> {
            let root = open(root, PATH_ONLY | OFlag::O_DIRECTORY, Mode::empty())?;
            let stack = vec![(Vec::new(), sorted_names(&root)?)];
            Ok(Self { root, stack, current: None })
        };
        start().map_err(failed("read", b""))
    }

    /// Returns the next file. The content of a directory follows only after [`Walk::enter`].
    pub(super) fn next_file(&mut self) -> Result<Option<Visited>, FilesError> {
        while let Some((directory, names)) = self.stack.last_mut() {
            let Some(name) = names.next() else {
                self.stack.pop();
                self.current = None;
                continue;
            };
            let path = join(directory, &name);
            let parent = self.current.take().map_or_else(|| open_directory(&self.root, directory), Ok);
            let opened = parent.and_then(|parent| {
                let (parent, name) = (&*self.current.insert(parent), OsStr::from_bytes(&name));
                let file = openat(parent, name, PATH_ONLY | OFlag::O_NOFOLLOW, Mode::empty())?;
                Ok((File::from(file), by_descriptor(parent).join(name)))
            });
            let (file, on_disk) = match opened {
                Err(Errno::ENOENT | Errno::ENOTDIR | Errno::ELOOP) => continue,
                opened => opened.map_err(io::Error::from).map_err(failed("read", &path))?,
            };
            let metadata = file.metadata().map_err(failed("read", &path))?;
            return Ok(Some(Visited { path, on_disk, metadata, file }));
        }
        Ok(None)
    }

    /// Continues with the content of the directory that was just returned.
    pub(super) fn enter(&mut self, directory: Visited) -> Result<(), FilesError> {
        let names = directory.names().map_err(failed("read", &directory.path))?;
        self.stack.push((directory.path, names));
        self.current = Some(directory.file.into());
        Ok(())
    }
}

impl Visited {
    /// Describes the file. Returns `None` for a socket, and for a file that is gone.
    pub(super) fn entry(&self) -> io::Result<Option<Entry>> {
        match read_entry(&self.on_disk, &self.path, &self.metadata) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            entry => entry,
        }
    }

    /// Opens a regular file for reading.
    pub(super) fn open(&self) -> io::Result<File> {
        File::open(by_descriptor(&self.file))
    }

    /// Lists a directory, sorted.
    pub(super) fn names(&self) -> io::Result<Names> {
        sorted_names(&self.file)
    }
}

fn open_directory(root: &OwnedFd, path: &[u8]) -> nix::Result<OwnedFd> {
    let resolve = ResolveFlag::RESOLVE_BENEATH | ResolveFlag::RESOLVE_NO_SYMLINKS;
    let path = if path.is_empty() { OsStr::new(".") } else { OsStr::from_bytes(path) };
    openat2(root, path, OpenHow::new().flags(PATH_ONLY | OFlag::O_DIRECTORY).resolve(resolve))
}

fn sorted_names(directory: &impl AsRawFd) -> io::Result<Names> {
    let children = fs::read_dir(by_descriptor(directory))?;
    let names = children.map(|child| child.map(|child| child.file_name().into_vec()));
    let mut names = names.collect::<io::Result<Vec<_>>>()?;
    names.sort_unstable();
    Ok(names.into_iter())
}

fn by_descriptor(file: &impl AsRawFd) -> PathBuf {
    format!("/proc/self/fd/{}", file.as_raw_fd()).into()
}

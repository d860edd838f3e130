//! Writes a new layer on top of others, as overlayfs would.

use super::layered::{Found, LayeredTree};
use super::owner::Owner;
use super::{FilesError, failed, xattrs};
use build_core::tree::{Entry, Kind, Tree};
use build_core::tree_path::{components, display, join, resolve, split};
use nix::fcntl::AT_FDCWD;
use nix::sys::stat::{Mode, SFlag, UtimensatFlags, mknod, utimensat};
use nix::sys::time::TimeSpec;
use std::ffi::OsStr;
use std::fs::{self, File, Permissions};
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, PermissionsExt, lchown, symlink};
use std::path::{Path, PathBuf};

/// The most memory for the times of directories, in bytes. When it is full, they are set early.
const MAX_PENDING_BYTES: usize = 16 << 20;
const SETGID: u32 = 0o2000;

/// A layer under construction. Methods that take a `path` need one that [`Self::locate`] has just returned.
pub(super) struct Writer {
    /// The stage, including the new layer.
    pub tree: LayeredTree,
    /// The owner that overrides those of all new entries.
    pub owner: Option<Owner>,
    /// The number of parent directories that were created.
    pub created_parents: u64,
    /// The index of the new layer.
    top: usize,
    /// The root and the parent of the last [`Self::locate`], and the resolved parent.
    located: Option<(Vec<u8>, Vec<u8>, Vec<u8>)>,
    /// The times of directories. They are set last, because adding an entry changes them.
    pending_times: Vec<(Vec<u8>, TimeSpec)>,
    pending_bytes: usize,
}

impl Writer {
    pub(super) fn new(parent: &[PathBuf], output: &Path) -> Self {
        Self {
            tree: LayeredTree::new(parent.iter().cloned().chain([output.to_owned()]).collect()),
            owner: None,
            created_parents: 0,
            top: parent.len(),
            located: None,
            pending_times: Vec::new(),
            pending_bytes: 0,
        }
    }

    pub(super) fn on_disk(&self, path: &[u8]) -> PathBuf {
        self.tree.on_disk(self.top, path)
    }

    pub(super) fn find(&self, path: &[u8]) -> Result<Option<Found>, FilesError> {
        self.tree.find(path).map_err(failed("look up", path))
    }

    pub(super) fn is_directory(&self, path: &[u8]) -> Result<bool, FilesError> {
        Ok(path.is_empty() || self.find(path)?.is_some_and(|found| found.metadata.is_dir()))
    }

    fn is_own_directory(&self, path: &[u8]) -> Result<bool, FilesError> {
        Ok(path.is_empty()
            || self.find(path)?.is_some_and(|found| found.layer == self.top && found.metadata.is_dir()))
    }

    /// Follows all links in a path, without leaving the directory `root`.
    pub(super) fn resolve(&self, root: &[u8], path: &[u8]) -> Result<Vec<u8>, FilesError> {
        resolve(&self.tree, root, path).map_err(failed("resolve", &join(root, path)))
    }

    /// Resolves and creates the parents of a path below `root`. The last component is not followed.
    pub(super) fn locate(&mut self, root: &[u8], path: &[u8]) -> Result<Vec<u8>, FilesError> {
        let (parent, name) = split(path);
        let resolved = match self.located.take() {
            Some((last_root, last_parent, resolved)) if last_root == root && last_parent == parent => {
                resolved
            }
            _ => self.resolve(root, parent)?,
        };
        self.create_directories(&resolved)?;
        let path = join(&resolved, name);
        self.located = Some((root.to_vec(), parent.to_vec(), resolved));
        Ok(path)
    }

    /// Makes a resolved path and its parents directories of the new layer. Those of lower layers keep their attributes.
    pub(super) fn create_directories(&mut self, directory: &[u8]) -> Result<(), FilesError> {
        if self.is_own_directory(directory)? {
            return Ok(());
        }
        let mut path = Vec::new();
        for name in components(directory) {
            path = join(&path, name);
            match self.find(&path)? {
                None => self.create_parent(&path).map_err(failed("create directory", &path))?,
                Some(found) if !found.metadata.is_dir() => return Err(not_a_directory(&path)),
                Some(found) if found.layer == self.top => {}
                Some(_) => self.copy_up(&path).map_err(failed("create directory", &path))?,
            }
        }
        Ok(())
    }

    fn create_parent(&mut self, path: &[u8]) -> io::Result<()> {
        let on_disk = self.create_directory(path)?;
        self.created_parents += 1;
        if let Some(owner) = self.owner {
            lchown(&on_disk, Some(owner.uid), Some(owner.gid))?;
        }
        let inherited = fs::symlink_metadata(&on_disk)?.mode() & SETGID;
        fs::set_permissions(&on_disk, Permissions::from_mode(0o755 | inherited))
    }

    fn copy_up(&mut self, path: &[u8]) -> io::Result<()> {
        let entry = self.tree.entry(path)?.ok_or(io::ErrorKind::NotFound)?;
        let parent = self.on_disk(split(path).0);
        let metadata = fs::symlink_metadata(&parent)?;
        let parent_time = TimeSpec::new(metadata.mtime(), metadata.mtime_nsec());
        let on_disk = self.create_directory(path)?;
        apply(&on_disk, &entry, Owner { uid: entry.uid, gid: entry.gid }, entry.mode)?;
        set_time(&on_disk, time_of(&entry))?;
        set_time(&parent, parent_time)
    }

    fn create_directory(&mut self, path: &[u8]) -> io::Result<PathBuf> {
        let on_disk = self.on_disk(path);
        self.tree.invalidate(path);
        fs::create_dir(&on_disk)?;
        Ok(on_disk)
    }

    /// Removes a file or directory if it is in the new layer. One of a lower layer is hidden by its replacement.
    fn remove(&mut self, path: &[u8], existing: Option<&Found>) -> io::Result<()> {
        self.tree.invalidate(path);
        match existing.filter(|found| found.layer == self.top) {
            Some(found) if found.metadata.is_dir() => worker_files::remove_tree(&self.on_disk(path)),
            Some(_) => fs::remove_file(self.on_disk(path)),
            None => Ok(()),
        }
    }

    /// Replaces whatever is at a path, except that directories merge. Returns the new file if it is a regular one.
    pub(super) fn create(&mut self, path: &[u8], kind: &Kind) -> Result<Option<File>, FilesError> {
        if *kind == Kind::CharDevice(0) {
            return Err(FilesError::Invalid(format!(
                "cannot create `/{}`: a character device 0:0 marks a deleted file in a layer: leave it out",
                display(path)
            )));
        }
        let existing = self.find(path)?;
        if *kind == Kind::Directory && existing.as_ref().is_some_and(|found| found.metadata.is_dir()) {
            return self.create_directories(path).map(|()| None);
        }
        self.replace(path, kind, existing.as_ref()).map_err(failed("create", path))
    }

    fn replace(&mut self, path: &[u8], kind: &Kind, existing: Option<&Found>) -> io::Result<Option<File>> {
        self.remove(path, existing)?;
        let on_disk = self.on_disk(path);
        match kind {
            Kind::File(_) => {
                return File::options().write(true).create_new(true).mode(0o600).open(&on_disk).map(Some);
            }
            Kind::Directory => {
                self.create_directory(path)?;
                // The removed file may have hidden a directory of a lower layer.
                if self.top > 0 && existing.is_some_and(|found| found.layer == self.top) {
                    xattrs::set_opaque(&on_disk)?;
                }
            }
            Kind::Symlink(target) => symlink(OsStr::from_bytes(target), &on_disk)?,
            Kind::Fifo => mknod(&on_disk, SFlag::S_IFIFO, Mode::empty(), 0)?,
            Kind::CharDevice(number) => mknod(&on_disk, SFlag::S_IFCHR, Mode::empty(), *number)?,
            Kind::BlockDevice(number) => mknod(&on_disk, SFlag::S_IFBLK, Mode::empty(), *number)?,
        }
        Ok(None)
    }

    /// Replaces whatever is at a path with a hard link to a file of the new layer.
    pub(super) fn link(&mut self, path: &[u8], target: &[u8]) -> Result<(), FilesError> {
        if path != target {
            let existing = self.find(path)?;
            self.remove(path, existing.as_ref()).map_err(failed("replace", path))?;
        }
        if self.find(target)?.is_none_or(|found| found.layer != self.top || found.metadata.is_dir()) {
            return Err(FilesError::Invalid(format!(
                "cannot link `/{}` to `/{}`, which is not a file of this step: add the target before the link",
                display(path),
                display(target)
            )));
        }
        if path != target {
            fs::hard_link(self.on_disk(target), self.on_disk(path)).map_err(failed("create", path))?;
        }
        Ok(())
    }

    /// Sets the owner, extended attributes and time of `entry`, and a mode, on a file that was just created from it.
    pub(super) fn set_attributes(&mut self, path: &[u8], entry: &Entry, mode: u32) -> Result<(), FilesError> {
        let (on_disk, owner) =
            (self.on_disk(path), self.owner.unwrap_or(Owner { uid: entry.uid, gid: entry.gid }));
        apply(&on_disk, entry, owner, mode).map_err(failed("set the attributes of", path))?;
        if entry.kind == Kind::Directory {
            return self.set_directory_time(path, entry);
        }
        set_time(&on_disk, time_of(entry)).map_err(failed("set the time of", path))
    }

    pub(super) fn set_directory_time(&mut self, path: &[u8], entry: &Entry) -> Result<(), FilesError> {
        self.pending_times.push((path.to_vec(), time_of(entry)));
        self.pending_bytes += path.len() + size_of::<(Vec<u8>, TimeSpec)>();
        if self.pending_bytes > MAX_PENDING_BYTES { self.flush() } else { Ok(()) }
    }

    /// Sets the times of directories.
    pub(super) fn flush(&mut self) -> Result<(), FilesError> {
        self.pending_bytes = 0;
        for (path, time) in std::mem::take(&mut self.pending_times) {
            // An archive may have replaced the directory or one of its parents with a link.
            if self.is_own_directory(&path)? {
                set_time(&self.on_disk(&path), time).map_err(failed("set the time of", &path))?;
            }
        }
        Ok(())
    }
}

pub(super) fn not_a_directory(path: &[u8]) -> FilesError {
    FilesError::Invalid(format!(
        "cannot create directory `/{}`: a file has that name: remove it first, or choose another path",
        display(path)
    ))
}

fn apply(on_disk: &Path, entry: &Entry, owner: Owner, mode: u32) -> io::Result<()> {
    // A chown clears setuid bits and capabilities, so it comes first.
    lchown(on_disk, Some(owner.uid), Some(owner.gid))?;
    xattrs::write(on_disk, &entry.xattrs)?;
    match entry.kind {
        // A chmod would follow the link.
        Kind::Symlink(_) => Ok(()),
        _ => fs::set_permissions(on_disk, Permissions::from_mode(mode)),
    }
}

fn time_of(entry: &Entry) -> TimeSpec {
    TimeSpec::new(entry.modified_at, entry.modified_nanos.into())
}

fn set_time(on_disk: &Path, time: TimeSpec) -> io::Result<()> {
    Ok(utimensat(AT_FDCWD, on_disk, &time, &time, UtimensatFlags::NoFollowSymlink)?)
}

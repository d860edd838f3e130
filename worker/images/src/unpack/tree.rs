//! A directory tree that no path can escape, whatever the tree contains.
//!
//! The parent of every path is resolved with the tree as the root directory, so absolute symlinks and `..` stay inside
//! it, as they do in the container. Operations then name the last component, and never follow it.

use std::cell::Cell;
use std::ffi::{OsStr, OsString};
use std::fs::{File, Metadata};
use std::io;
use std::os::fd::{AsRawFd, OwnedFd};
use std::path::{Path, PathBuf};

use nix::errno::Errno;
use nix::fcntl::{AtFlags, OFlag, OpenHow, ResolveFlag, openat, openat2, readlinkat};
use nix::sys::stat::{
    FchmodatFlags, FileStat, Mode, SFlag, UtimensatFlags, fchmodat, fstatat, makedev, mkdirat, mknodat,
    utimensat,
};
use nix::sys::time::TimeSpec;
use nix::unistd::{Gid, Uid, UnlinkatFlags, fchownat, linkat, symlinkat, unlinkat};

use super::marker::Marker;
use super::pax::Time;

/// What marks a folder that hides everything beneath it in lower layers.
const OPAQUE: &str = "trusted.overlay.opaque";
/// How often a resolution is tried again that a rename elsewhere on the host disturbed.
const ATTEMPTS: u32 = 1000;
/// The most symlinks in one path, as in the kernel.
const MAX_SYMLINKS: u32 = 40;
/// The most components of one path, including those of its symlinks.
const MAX_COMPONENTS: u32 = 4096;

/// Is an open folder under which everything happens.
pub(crate) struct Tree {
    root: OwnedFd,
    /// How many folders were made that nobody has named.
    left_out: Cell<u64>,
}

/// Is a single name in an open folder: it may be there or not.
pub(crate) struct Spot {
    folder: OwnedFd,
    name: OsString,
}

/// Is what lies at a spot; a symbolic link counts as itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ExistingEntry {
    Nothing,
    Folder,
    /// A character device 0:0, by which overlayfs hides a name of lower layers.
    Whiteout,
    Symlink,
    Other,
}

impl ExistingEntry {
    pub(crate) fn of(stat: &FileStat) -> Self {
        match file_type(stat) {
            SFlag::S_IFDIR => Self::Folder,
            SFlag::S_IFLNK => Self::Symlink,
            SFlag::S_IFCHR if stat.st_rdev == 0 => Self::Whiteout,
            _ => Self::Other,
        }
    }
}

impl Tree {
    pub(crate) fn open(root: &Path) -> nix::Result<Self> {
        let flags = OFlag::O_PATH | OFlag::O_DIRECTORY | OFlag::O_CLOEXEC;
        Ok(Self { root: nix::fcntl::open(root, flags, Mode::empty())?, left_out: Cell::default() })
    }

    /// Opens a folder; the empty path is the root.
    pub(crate) fn folder(&self, path: &Path) -> nix::Result<OwnedFd> {
        let path = if path.as_os_str().is_empty() { Path::new(".") } else { path };
        let how = OpenHow::new()
            .flags(OFlag::O_PATH | OFlag::O_DIRECTORY | OFlag::O_CLOEXEC)
            .resolve(ResolveFlag::RESOLVE_IN_ROOT | ResolveFlag::RESOLVE_NO_MAGICLINKS);
        for _ in 1..ATTEMPTS {
            match openat2(&self.root, path, how) {
                // The kernel could not rule out that a rename meanwhile moved a `..` outside.
                Err(Errno::EAGAIN) => {}
                done => return done,
            }
        }
        openat2(&self.root, path, how)
    }

    /// Returns the spot of a path whose folder exists.
    pub(crate) fn spot(&self, path: &Path) -> nix::Result<Spot> {
        match (path.parent(), path.file_name()) {
            (Some(parent), Some(name)) => Ok(Spot { folder: self.folder(parent)?, name: name.to_owned() }),
            _ => self.root_spot(),
        }
    }

    /// Returns the spot of a path. Creates its missing parents, including the targets of dangling symlinks, and marks
    /// them as implicit.
    pub(crate) fn spot_making_folders(&self, path: &Path) -> io::Result<Spot> {
        let (Some(parent), Some(name)) = (path.parent(), path.file_name()) else {
            return Ok(self.root_spot()?);
        };
        match self.spot(path) {
            Err(Errno::ENOENT | Errno::ENOTDIR) => {}
            done => return Ok(done?),
        }
        let (mut spot, missing) = self.resolve_existing(parent)?;
        for name in missing {
            spot = spot.child(&name)?;
            if spot.found()? == ExistingEntry::Whiteout {
                spot.replace_whiteout_by_folder()?;
            } else {
                spot.make_folder()?;
                Marker::Implicit.set(&spot)?;
            }
            self.left_out.set(self.left_out.get() + 1);
        }
        Marker::HasImplicit.set(&self.root_spot()?)?;
        Ok(spot.child(name)?)
    }

    /// Resolves a path as far as it exists. Returns the last directory, and the names that are missing below it.
    ///
    /// Only one thread changes a tree, so counting the depth is enough to keep `..` from leaving it.
    fn resolve_existing(&self, path: &Path) -> nix::Result<(Spot, Vec<OsString>)> {
        let reversed = |path: &Path| path.iter().rev().map(OsStr::to_owned).collect::<Vec<_>>();
        let (mut pending, mut missing) = (reversed(path), Vec::new());
        let (mut directory, mut depth, mut symlinks) = (self.root_spot()?, 0u32, 0);
        for _ in 0..MAX_COMPONENTS {
            let Some(name) = pending.pop() else { return Ok((directory, missing)) };
            match name.as_encoded_bytes() {
                b"." => {}
                b"/" => (directory, depth) = (self.root_spot()?, 0),
                b".." => {
                    if missing.pop().is_none() && depth > 0 {
                        (directory, depth) = (directory.child(&name)?, depth - 1);
                    }
                }
                _ if !missing.is_empty() => missing.push(name),
                _ => {
                    let next = directory.child(&name)?;
                    match next.found()? {
                        ExistingEntry::Nothing | ExistingEntry::Whiteout => missing.push(name),
                        ExistingEntry::Folder => (directory, depth) = (next, depth + 1),
                        ExistingEntry::Symlink if symlinks == MAX_SYMLINKS => return Err(Errno::ELOOP),
                        ExistingEntry::Symlink => {
                            symlinks += 1;
                            pending.extend(reversed(Path::new(&next.read_link()?)));
                        }
                        ExistingEntry::Other => return Err(Errno::ENOTDIR),
                    }
                }
            }
        }
        Err(Errno::ENAMETOOLONG)
    }

    /// Counts the folders that were made above others since this was last asked.
    pub(crate) fn folders_left_out(&self) -> u64 {
        self.left_out.take()
    }

    /// Returns the spot of the root itself, whose attributes a layer may set.
    pub(crate) fn root_spot(&self) -> nix::Result<Spot> {
        self.folder(Path::new("")).map(Spot::of_directory)
    }
}

impl Spot {
    pub(crate) fn new(folder: OwnedFd, name: &OsStr) -> Self {
        Self { folder, name: name.to_owned() }
    }

    /// Returns the spot of an open directory itself.
    pub(crate) fn of_directory(directory: OwnedFd) -> Self {
        Self::new(directory, OsStr::new("."))
    }

    /// Returns the spot of the directory that contains this one.
    pub(crate) fn into_parent(self) -> Self {
        Self::of_directory(self.folder)
    }

    /// Returns the spot of a name in the directory at this spot.
    pub(crate) fn child(&self, name: &OsStr) -> nix::Result<Self> {
        let flags = OFlag::O_PATH | OFlag::O_DIRECTORY | OFlag::O_NOFOLLOW | OFlag::O_CLOEXEC;
        Ok(Self::new(openat(&self.folder, self.name(), flags, Mode::empty())?, name))
    }

    pub(crate) fn found(&self) -> nix::Result<ExistingEntry> {
        match self.stat() {
            Ok(stat) => Ok(ExistingEntry::of(&stat)),
            Err(Errno::ENOENT) => Ok(ExistingEntry::Nothing),
            Err(errno) => Err(errno),
        }
    }

    pub(crate) fn stat(&self) -> nix::Result<FileStat> {
        fstatat(&self.folder, self.name(), AtFlags::AT_SYMLINK_NOFOLLOW)
    }

    pub(crate) fn metadata(&self) -> io::Result<Metadata> {
        self.through_proc().symlink_metadata()
    }

    pub(crate) fn mtime(&self) -> nix::Result<Time> {
        self.stat().map(|stat| Time { seconds: stat.st_mtime, nanoseconds: stat.st_mtime_nsec as u32 })
    }

    /// Opens a regular file or a directory for reading.
    pub(crate) fn open(&self) -> nix::Result<File> {
        let flags = OFlag::O_RDONLY | OFlag::O_NOFOLLOW | OFlag::O_CLOEXEC;
        openat(&self.folder, self.name(), flags, Mode::empty()).map(File::from)
    }

    pub(crate) fn read_link(&self) -> nix::Result<OsString> {
        readlinkat(&self.folder, self.name())
    }

    /// Removes whatever lies here, a folder with all it holds.
    pub(crate) fn clear(&self) -> io::Result<()> {
        match self.found()? {
            ExistingEntry::Nothing => Ok(()),
            // Does not follow links, neither here nor further down.
            ExistingEntry::Folder => worker_files::remove_tree(&self.through_proc()),
            _ => Ok(unlinkat(&self.folder, self.name(), UnlinkatFlags::NoRemoveDir)?),
        }
    }

    /// Makes a folder as plain as those that archives leave out.
    pub(crate) fn make_folder(&self) -> nix::Result<()> {
        mkdirat(&self.folder, self.name(), Mode::from_bits_truncate(0o700))?;
        // The daemon's umask does not count.
        self.set_mode(0o755)
    }

    /// Turns "hide this name" into "hide what this folder has in lower layers".
    pub(crate) fn replace_whiteout_by_folder(&self) -> nix::Result<()> {
        unlinkat(&self.folder, self.name(), UnlinkatFlags::NoRemoveDir)?;
        self.make_folder()?;
        self.make_opaque()
    }

    pub(crate) fn make_opaque(&self) -> nix::Result<()> {
        self.set_xattr(OsStr::new(OPAQUE), b"y").map_err(|error| errno_of(&error))
    }

    pub(crate) fn is_opaque(&self) -> io::Result<bool> {
        Ok(self.xattr(OsStr::new(OPAQUE))?.is_some())
    }

    pub(crate) fn make_file(&self) -> nix::Result<File> {
        let flags = OFlag::O_CREAT | OFlag::O_EXCL | OFlag::O_WRONLY | OFlag::O_NOFOLLOW | OFlag::O_CLOEXEC;
        openat(&self.folder, self.name(), flags, Mode::from_bits_truncate(0o600)).map(File::from)
    }

    pub(crate) fn make_symlink(&self, target: &OsStr) -> nix::Result<()> {
        symlinkat(target, &self.folder, self.name())
    }

    pub(crate) fn make_node(&self, kind: SFlag, device: (u32, u32)) -> nix::Result<()> {
        let device = makedev(device.0.into(), device.1.into());
        mknodat(&self.folder, self.name(), kind, Mode::from_bits_truncate(0o600), device)
    }

    /// Creates a device or FIFO of the same type and number as another.
    pub(crate) fn make_node_like(&self, other: &FileStat) -> nix::Result<()> {
        mknodat(&self.folder, self.name(), file_type(other), Mode::from_bits_truncate(0o600), other.st_rdev)
    }

    pub(crate) fn make_whiteout(&self) -> nix::Result<()> {
        self.make_node(SFlag::S_IFCHR, (0, 0))
    }

    /// Makes this a further name of `target`, which is not followed if it is a symbolic link.
    pub(crate) fn make_hard_link(&self, target: &Spot) -> nix::Result<()> {
        linkat(&target.folder, target.name(), &self.folder, self.name(), AtFlags::empty())
    }

    pub(crate) fn set_owner(&self, uid: u32, gid: u32) -> nix::Result<()> {
        let (uid, gid) = (Some(Uid::from_raw(uid)), Some(Gid::from_raw(gid)));
        fchownat(&self.folder, self.name(), uid, gid, AtFlags::AT_SYMLINK_NOFOLLOW)
    }

    /// Sets the mode of what has just been made here; symbolic links have none.
    pub(crate) fn set_mode(&self, mode: u32) -> nix::Result<()> {
        fchmodat(&self.folder, self.name(), Mode::from_bits_truncate(mode), FchmodatFlags::FollowSymlink)
    }

    pub(crate) fn set_time(&self, time: Time) -> nix::Result<()> {
        let time = TimeSpec::new(time.seconds, time.nanoseconds.into());
        utimensat(&self.folder, self.name(), &time, &time, UtimensatFlags::NoFollowSymlink)
    }

    /// Sets an extended attribute, of a symbolic link itself too.
    pub(crate) fn set_xattr(&self, name: &OsStr, value: &[u8]) -> io::Result<()> {
        xattr::set(self.through_proc(), name, value)
    }

    pub(crate) fn xattr(&self, name: &OsStr) -> io::Result<Option<Vec<u8>>> {
        or_absent(xattr::get(self.through_proc(), name))
    }

    pub(crate) fn xattr_names(&self) -> io::Result<Vec<OsString>> {
        or_absent(xattr::list(self.through_proc()).map(Iterator::collect))
    }

    /// Removes an extended attribute, if it exists.
    pub(crate) fn remove_xattr(&self, name: &OsStr) -> io::Result<()> {
        or_absent(xattr::remove(self.through_proc(), name))
    }

    fn name(&self) -> &OsStr {
        &self.name
    }

    /// Names this spot for calls that take no folder: the number stands for the open folder itself.
    fn through_proc(&self) -> PathBuf {
        let folder = format!("/proc/self/fd/{}", self.folder.as_raw_fd());
        // The root's own name, `.`, stays at the end: without it the path would name the descriptor's link.
        Path::new(&folder).join(&self.name)
    }
}

fn file_type(stat: &FileStat) -> SFlag {
    SFlag::from_bits_truncate(stat.st_mode & SFlag::S_IFMT.bits())
}

/// Treats a missing or unsupported extended attribute as an empty result.
fn or_absent<T: Default>(result: io::Result<T>) -> io::Result<T> {
    match result {
        Err(error) if matches!(errno_of(&error), Errno::ENODATA | Errno::ENOTSUP) => Ok(T::default()),
        result => result,
    }
}

fn errno_of(error: &io::Error) -> Errno {
    Errno::from_raw(error.raw_os_error().unwrap_or(Errno::EIO as i32))
}

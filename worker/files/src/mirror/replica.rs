//! Applies a pass to the copy, and touches only what differs.
//!
//! Every name is a single path component that is never followed, so no sequence of changes reaches outside of the copy. A file
//! with several names is stored in `links` of the state directory and linked from there, so no path has to be remembered.

use super::{
    MirrorError,
    attributes::{Attributes, file_type, path_of, stat_at},
};
use crate::{Walk, remove_tree, root::by_descriptor};
use rustix::{
    fs::{
        AtFlags, FileType, Mode, OFlags, Statx, linkat, makedev, mkdirat, mknodat, openat, readlinkat,
        symlinkat, syncfs, unlinkat,
    },
    io::Errno,
};
use std::{
    ffi::{CStr, CString, OsStr},
    fs::{self, DirBuilder, File},
    hash::{BuildHasher, RandomState},
    io,
    num::NonZeroU64,
    os::{
        fd::{AsFd, BorrowedFd},
        unix::{ffi::OsStrExt, fs::DirBuilderExt},
    },
    path::{Path, PathBuf},
};

/// These two limit the memory that a sender can make the receiver use.
const NAMES_MAX: usize = 1 << 25;
const DEPTH_MAX: usize = 1 << 20;
const NO_FOLLOW: OFlags = OFlags::NOFOLLOW.union(OFlags::CLOEXEC);
/// The mode of a new file until its attributes are applied.
const PRIVATE: Mode = Mode::RUSR.union(Mode::WUSR);

/// Where a file is stored.
#[derive(Debug)]
pub(super) enum Place {
    /// In the current directory, under its only name.
    Entry(CString),
    /// In the state directory, under a name that identifies the source's inode.
    Linked(CString),
}

/// The content of a symlink, device, FIFO or socket.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Special {
    /// The major and minor number.
    pub device: (u32, u32),
    /// Empty except for a symlink.
    pub target: CString,
}

impl Special {
    pub fn read(directory: BorrowedFd<'_>, name: &CStr, stat: &Statx) -> io::Result<Self> {
        let target = match file_type(stat) {
            FileType::Symlink => readlinkat(directory, name, Vec::new())?,
            _ => CString::default(),
        };
        Ok(Self { device: (stat.stx_rdev_major, stat.stx_rdev_minor), target })
    }
}

/// A step of a pass, other than the update of a regular file.
#[derive(Debug)]
pub(super) enum Change {
    /// Descends into a directory.
    Enter(CString),
    /// Removes the entries of the current directory that the pass did not name, and ascends. At the root, it ends the pass.
    Leave(Attributes),
    /// Names an unchanged entry.
    Keep(CString),
    /// Makes an entry a hard link to a [`Place::Linked`] file.
    Link { name: CString, inode: CString },
    /// Creates or updates a special file.
    Special { place: Place, special: Special, attributes: Attributes },
}

/// A copy during a pass.
pub(super) struct Replica {
    walk: Walk,
    links: Walk,
    /// The state directory, locked against a concurrent pass.
    state: File,
    /// The file that has the ID of the last pass while the copy is complete.
    marker: PathBuf,
    hasher: RandomState,
    /// The hashes of the names seen in the current directory and its ancestors.
    names: Vec<u64>,
    /// The position in `names` at which each of these directories starts.
    starts: Vec<usize>,
}

impl Replica {
    /// Starts a pass. Also returns the ID of the previous pass, if that was completed.
    pub fn open(destination: &Path, state_dir: &Path) -> Result<(Self, Option<NonZeroU64>), MirrorError> {
        let create = |path: &Path| -> io::Result<Walk> {
            DirBuilder::new().recursive(true).mode(0o700).create(path)?;
            Ok(Walk::at(path)?.ok_or(Errno::NOENT)?)
        };
        let open = || -> io::Result<(Self, Option<NonZeroU64>)> {
            let links = create(&state_dir.join("links"))?;
            let state = File::open(state_dir)?;
            state.lock()?;
            let marker = state_dir.join("pass");
            let previous = fs::read_to_string(&marker).ok().and_then(|text| text.parse::<NonZeroU64>().ok());
            let previous = previous.filter(|_| destination.exists());
            remove(state.as_fd(), c"pass")?;
            let (walk, hasher) = (create(destination)?, RandomState::new());
            Ok((Self { walk, links, state, marker, hasher, names: Vec::new(), starts: vec![0] }, previous))
        };
        open().map_err(|source| MirrorError::Write { path: destination.to_owned(), source })
    }

    /// Whether the pass has left the root.
    pub fn has_ended(&self) -> bool {
        self.starts.is_empty()
    }

    /// Whether the current directory has an entry.
    pub fn has(&self, name: &CStr) -> bool {
        !matches!(self.walk.folder().and_then(|directory| stat_at(directory, name)), Err(Errno::NOENT))
    }

    pub fn apply(&mut self, change: &Change) -> Result<(), MirrorError> {
        let applied = match change {
            Change::Enter(name) => self.enter(name),
            Change::Leave(attributes) => self.leave(attributes),
            Change::Keep(name) => self.keep(name),
            Change::Link { name, inode } => self.link(name, inode),
            Change::Special { place, special, attributes } => self.special(place, special, attributes),
        };
        applied.map_err(|source| self.failed(source))
    }

    /// Opens a regular file and sets its size. Unless it `must_exist`, it replaces anything else in its place.
    pub fn file(&mut self, place: &Place, size: u64, must_exist: bool) -> io::Result<File> {
        let (directory, name, existing) = self.claim(place, FileType::RegularFile)?;
        let flags = match existing {
            Some(_) => OFlags::RDWR,
            None if must_exist => return Err(modified()),
            None => OFlags::RDWR | OFlags::CREATE | OFlags::EXCL,
        };
        let file = File::from(openat(directory, name, flags | NO_FOLLOW, PRIVATE)?);
        if existing.map_or(0, |stat| stat.stx_size) != size {
            file.set_len(size)?;
        }
        Ok(file)
    }

    /// Makes the copy durable, and reports writeback errors since the pass began.
    pub fn sync(&self) -> Result<(), MirrorError> {
        syncfs(&self.state).map_err(|errno| self.failed(errno.into()))
    }

    /// Records that the pass is complete.
    pub fn complete(self, pass: NonZeroU64) -> Result<(), MirrorError> {
        fs::write(&self.marker, pass.to_string()).map_err(|source| self.failed(source))
    }

    /// Adds the current directory to an error.
    pub fn failed(&self, source: io::Error) -> MirrorError {
        MirrorError::Write { path: self.walk.folder().map(path_of).unwrap_or_default(), source }
    }

    fn keep(&mut self, name: &CStr) -> io::Result<()> {
        if self.names.len() == NAMES_MAX {
            return Err(io::Error::other(format!("the directory has more than {NAMES_MAX} entries")));
        }
        self.names.push(self.hasher.hash_one(name));
        Ok(())
    }

    fn enter(&mut self, name: &CStr) -> io::Result<()> {
        if self.starts.len() == DEPTH_MAX {
            return Err(io::Error::other(format!("directories are nested more than {DEPTH_MAX} deep")));
        }
        self.keep(name)?;
        let directory = match self.walk.open(name)? {
            Some(directory) => directory,
            None => {
                remove(self.walk.folder()?, name)?;
                mkdirat(self.walk.folder()?, name, Mode::RWXU)?;
                self.walk.open(name)?.ok_or_else(modified)?
            }
        };
        self.starts.push(self.names.len());
        self.walk.enter(directory)
    }

    fn leave(&mut self, attributes: &Attributes) -> io::Result<()> {
        let start = self.starts.pop().expect("no change follows the end of a pass");
        let names = &mut self.names[start..];
        names.sort_unstable();
        let mut kept = 0;
        self.walk.begin_again()?;
        while let Some(entry) = self.walk.next_entry()? {
            match names.binary_search(&self.hasher.hash_one(entry.file_name())) {
                Ok(_) => kept += 1,
                Err(_) => remove(self.walk.folder()?, entry.file_name())?,
            }
        }
        if kept != names.len() {
            return Err(modified());
        }
        self.names.truncate(start);
        attributes.apply(self.walk.folder()?)?;
        if self.walk.leave()? { Ok(()) } else { self.remove_unused_links() }
    }

    fn remove_unused_links(&mut self) -> io::Result<()> {
        self.links.begin_again()?;
        while let Some(entry) = self.links.next_entry()? {
            let links = self.links.folder()?;
            if stat_at(links, entry.file_name())?.stx_nlink == 1 {
                remove(links, entry.file_name())?;
            }
        }
        Ok(())
    }

    fn link(&mut self, name: &CStr, inode: &CStr) -> io::Result<()> {
        self.keep(name)?;
        let (directory, links) = (self.walk.folder()?, self.links.folder()?);
        let wanted = stat_at(links, inode)?.stx_ino;
        if !stat_at(directory, name).is_ok_and(|stat| stat.stx_ino == wanted) {
            remove(directory, name)?;
            linkat(links, inode, directory, name, AtFlags::empty())?;
        }
        Ok(())
    }

    fn special(&mut self, place: &Place, special: &Special, attributes: &Attributes) -> io::Result<()> {
        let kind = FileType::from_raw_mode(attributes.mode);
        let (directory, name, existing) = self.claim(place, kind)?;
        let existing = existing.map(|stat| Special::read(directory, name, &stat)).transpose()?;
        if existing.as_ref() != Some(special) {
            remove(directory, name)?;
            match kind {
                FileType::Symlink => symlinkat(special.target.as_c_str(), directory, name)?,
                _ => mknodat(directory, name, kind, PRIVATE, makedev(special.device.0, special.device.1))?,
            }
        }
        let file = openat(directory, name, OFlags::PATH | NO_FOLLOW, Mode::empty())?;
        attributes.apply(file.as_fd())
    }

    /// Returns the directory and name of a place, and the file there if it can be updated in place. Any other is removed.
    fn claim<'a>(
        &'a mut self,
        place: &'a Place,
        kind: FileType,
    ) -> io::Result<(BorrowedFd<'a>, &'a CStr, Option<Statx>)> {
        let (directory, name, may_be_shared) = match place {
            Place::Entry(name) => {
                self.keep(name)?;
                (self.walk.folder()?, name.as_c_str(), false)
            }
            Place::Linked(name) => (self.links.folder()?, name.as_c_str(), true),
        };
        let existing = match stat_at(directory, name) {
            Ok(stat) if file_type(&stat) == kind && (may_be_shared || stat.stx_nlink == 1) => Some(stat),
            Ok(_) => {
                remove(directory, name)?;
                None
            }
            Err(Errno::NOENT) => None,
            Err(errno) => return Err(errno.into()),
        };
        Ok((directory, name, existing))
    }
}

/// Removes an entry of any type, if it exists.
fn remove(directory: BorrowedFd<'_>, name: &CStr) -> io::Result<()> {
    match unlinkat(directory, name, AtFlags::empty()) {
        Ok(()) | Err(Errno::NOENT) => Ok(()),
        Err(Errno::ISDIR) => remove_tree(&by_descriptor(&directory).join(OsStr::from_bytes(name.to_bytes()))),
        Err(errno) => Err(errno.into()),
    }
}

fn modified() -> io::Error {
    io::Error::other("the copy was modified since the previous pass: retry to start over")
}

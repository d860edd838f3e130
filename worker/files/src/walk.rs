//! A way through a folder and all that is below it.
//!
//! Containers and images make such trees, be it with a hundred thousand folders in each other or with millions of names in one.
//! So nothing recurses, no path is put together and no names are kept. A few folders are open at a time: those above are opened
//! again from below when it comes back to them, for which it keeps 32 bytes of each.

use crate::root::by_descriptor;
use rustix::{
    fs::{Dir, DirEntry, Mode, OFlags, ResolveFlags, open, openat, openat2},
    io::Errno,
};
use std::{
    ffi::{CStr, OsStr},
    fs, io, mem,
    os::{
        fd::{BorrowedFd, OwnedFd},
        unix::ffi::OsStrExt,
    },
    path::Path,
};

/// How many folders are open at a time. Few trees are as deep.
const OPEN_MAX: usize = 32;
/// How each is opened; a link is none.
const FOLDER: OFlags = OFlags::DIRECTORY.union(OFlags::NOFOLLOW).union(OFlags::CLOEXEC);

/// The way, as far as it has come.
#[derive(Debug)]
pub struct Walk {
    /// The folder that it is in.
    here: Dir,
    /// Where the next entry of that is, as its file system counts.
    next: i64,
    /// The folders above, the outermost first.
    above: Vec<Above>,
}

/// A folder that it will come back to.
#[derive(Debug)]
struct Above {
    device: u64,
    inode: u64,
    next: i64,
    /// Unless too many are.
    open: Option<Box<Dir>>,
}

impl Walk {
    /// Begins in a folder; `None` if there is none. A link is not followed.
    pub fn at(path: &Path) -> io::Result<Option<Walk>> {
        match open(path, FOLDER, Mode::empty()) {
            Err(Errno::NOENT) => Ok(None),
            folder => Walk::within(folder?).map(Some),
        }
    }

    /// Begins in an open folder.
    pub fn within(folder: impl Into<OwnedFd>) -> io::Result<Walk> {
        Ok(Walk { here: Dir::new(folder)?, next: 0, above: Vec::new() })
    }

    /// The folder that it is in.
    pub fn folder(&self) -> rustix::io::Result<BorrowedFd<'_>> {
        self.here.fd()
    }

    /// What comes next in this folder.
    pub fn next_entry(&mut self) -> io::Result<Option<DirEntry>> {
        while let Some(entry) = self.here.read().transpose()? {
            self.next = entry.offset();
            if !matches!(entry.file_name().to_bytes(), b"." | b"..") {
                return Ok(Some(entry));
            }
        }
        Ok(None)
    }

    /// Begins this folder anew.
    pub(crate) fn begin_again(&mut self) -> io::Result<()> {
        // By another descriptor: ext4 finds nothing any more with one that was first set to the end.
        self.here = Dir::new(openat(self.folder()?, c".", FOLDER, Mode::empty())?)?;
        Ok(())
    }

    /// Opens a folder in this one; `None` if it is gone, or no folder any more. What is mounted there belongs to somebody else.
    pub(crate) fn open(&self, name: &CStr) -> io::Result<Option<OwnedFd>> {
        match openat2(self.folder()?, name, FOLDER, Mode::empty(), ResolveFlags::NO_XDEV) {
            Err(Errno::NOENT | Errno::NOTDIR | Errno::LOOP) => Ok(None),
            opened => opened.map(Some).map_err(|errno| self.failed(name, errno)),
        }
    }

    /// Goes into a folder that was opened in this one.
    pub fn enter(&mut self, folder: impl Into<OwnedFd>) -> io::Result<()> {
        let stat = self.here.stat()?;
        let left = mem::replace(&mut self.here, Dir::new(folder)?);
        let (device, inode, next) = (stat.st_dev, stat.st_ino, self.next);
        self.above.push(Above { device, inode, next, open: Some(Box::new(left)) });
        if let Some(farthest) = self.above.len().checked_sub(OPEN_MAX) {
            self.above[farthest].open = None;
        }
        Ok(())
    }

    /// Goes back to the folder above, after what was entered; `false` if it began in this one.
    pub fn leave(&mut self) -> io::Result<bool> {
        let Some(mut above) = self.above.pop() else { return Ok(false) };
        self.here = match above.open.take() {
            Some(folder) => *folder,
            None => above.open_from(self.folder()?)?,
        };
        self.next = above.next;
        Ok(true)
    }

    /// Says where something failed: the tree's own path may say little.
    pub(crate) fn failed(&self, name: &CStr, errno: Errno) -> io::Error {
        let folder = self.folder().ok().and_then(|folder| fs::read_link(by_descriptor(&folder)).ok());
        let path = folder.unwrap_or_default().join(OsStr::from_bytes(name.to_bytes()));
        let error = io::Error::from(errno);
        let reason = match errno {
            Errno::BUSY | Errno::XDEV => "it is a mount point, unmount it first".to_owned(),
            _ => error.to_string(),
        };
        io::Error::new(error.kind(), format!("`{}`: {reason}", path.display()))
    }
}

impl Above {
    fn open_from(&self, below: BorrowedFd<'_>) -> io::Result<Dir> {
        let mut folder = Dir::new(openat(below, c"..", FOLDER, Mode::empty())?)?;
        let stat = folder.stat()?;
        if (stat.st_dev, stat.st_ino) != (self.device, self.inode) {
            return Err(io::Error::other("a directory was moved during the operation, try again"));
        }
        folder.seek(self.next)?;
        Ok(folder)
    }
}

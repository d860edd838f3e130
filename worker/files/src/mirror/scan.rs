//! Walks a source that untrusted processes may change, and passes its entries to a sink.

use super::{
    MirrorError, Pass, Totals,
    attributes::{Attributes, file_type, path_of, stat_at},
    blocks::{BLOCK_BYTES, Blocks},
    index::{Index, Key, ctime},
    meter::Meter,
    replica::{Change, Place, Special},
};
use crate::{Walk, root::by_descriptor};
use nix::sys::statfs::fstatfs;
use rustix::{
    fs::{FileType, Mode, OFlags, ResolveFlags, Statx, open, openat2, syncfs},
    io::Errno,
};
use std::{
    ffi::{CStr, CString, OsStr},
    fs::File,
    io,
    num::NonZeroU32,
    os::{
        fd::{AsFd, OwnedFd},
        unix::ffi::OsStrExt,
    },
    path::Path,
    time::SystemTime,
};

/// The magic numbers of ext4, XFS and btrfs, which update the ctime on the first store to a clean mapped page.
const RELIABLE_FILE_SYSTEMS: [u32; 3] = [0xEF53, 0x5846_5342, 0x9123_683E];
/// After this many files, the whole file system is synced: even for a clean file, fdatasync may flush the disk's cache.
const FILE_SYNCS_MAX: u32 = 1024;

/// The destination of a pass.
pub(super) trait Sink {
    fn change(&mut self, change: &Change) -> Result<(), MirrorError>;

    /// Updates a regular file. `hashes` is what the previous call for this place returned, if the copy still has that file.
    fn file(
        &mut self,
        place: &Place,
        attributes: &Attributes,
        blocks: &mut Blocks<'_>,
        hashes: Option<NonZeroU32>,
        meter: &mut Meter<'_>,
    ) -> Result<Option<NonZeroU32>, MirrorError>;
}

/// Runs one pass over `source`.
pub(super) fn scan(
    source: &Path,
    index: &mut Index,
    sink: &mut dyn Sink,
    pass: &Pass<'_>,
) -> Result<Totals, MirrorError> {
    let failed = |error: io::Error| MirrorError::Read { path: source.to_owned(), source: error };
    let walk = Walk::at(source).map_err(failed)?.ok_or_else(|| failed(Errno::NOENT.into()))?;
    let mut scan = Scan {
        records_stamps: pass.is_live && has_reliable_ctimes(&walk),
        synced_at: None,
        file_syncs: 0,
        walk,
        index,
        sink,
        directories: Vec::new(),
        meter: Meter::new(*pass),
        buffer: vec![0; BLOCK_BYTES],
    };
    scan.push_directory(Key::ROOT).map_err(|error| scan.explain(error, c""))?;
    while let Some(&(parent, changed_at)) = scan.directories.last() {
        scan.meter.tick()?;
        match scan.walk.next_entry().map_err(failed)? {
            Some(entry) => {
                let name = entry.file_name();
                scan.entry(parent, name).map_err(|error| scan.explain(error, name))?;
            }
            None => scan.leave(changed_at).map_err(|error| scan.explain(error, c""))?,
        }
    }
    (pass.progress)(scan.meter.totals);
    Ok(scan.meter.totals)
}

pub(super) fn has_reliable_ctimes(walk: &Walk) -> bool {
    let stat = walk.folder().ok().and_then(|directory| fstatfs(directory).ok());
    stat.is_some_and(|stat| RELIABLE_FILE_SYSTEMS.contains(&(stat.filesystem_type().0 as u32)))
}

/// An error that lacks the path of the current entry.
#[derive(Debug, thiserror::Error)]
enum EntryError {
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error(transparent)]
    Errno(#[from] Errno),
    #[error("the entry changed during a still pass")]
    Changed,
    #[error(transparent)]
    Sink(#[from] MirrorError),
}

struct Scan<'a> {
    walk: Walk,
    index: &'a mut Index,
    sink: &'a mut dyn Sink,
    /// The key and the ctime of each directory from the root to the current one.
    directories: Vec<(Key, (i64, u32))>,
    records_stamps: bool,
    /// When the pass last began to sync the file system, and how many files it has synced since.
    synced_at: Option<SystemTime>,
    file_syncs: u32,
    meter: Meter<'a>,
    buffer: Vec<u8>,
}

impl Scan<'_> {
    /// Mirrors one entry. One that has vanished is skipped, which removes it from the copy.
    fn entry(&mut self, parent: Key, name: &CStr) -> Result<(), EntryError> {
        let key = self.index.key(parent, name);
        // A name that is removed and created again can be listed twice.
        if self.index.get(key).is_visited {
            return self.require_live();
        }
        let stat = match stat_at(self.walk.folder()?, name) {
            Err(Errno::NOENT) => return self.require_live(),
            stat => stat?,
        };
        if file_type(&stat) == FileType::Directory {
            let Some(directory) = self.walk.open(name)? else { return self.require_live() };
            self.walk.enter(directory)?;
            self.push_directory(key)?;
            self.index.visit(key, None, None);
            return Ok(self.sink.change(&Change::Enter(name.to_owned()))?);
        }
        if self.keep_if_unchanged(key, &stat) {
            return Ok(self.sink.change(&Change::Keep(name.to_owned()))?);
        }
        // With O_PATH, opening has no effect on a device or a FIFO.
        let flags = OFlags::PATH | OFlags::NOFOLLOW | OFlags::CLOEXEC;
        let found = match openat2(self.walk.folder()?, name, flags, Mode::empty(), ResolveFlags::NO_XDEV) {
            Err(Errno::NOENT) => return self.require_live(),
            found => found.map_err(|errno| self.walk.failed(name, errno))?,
        };
        let now = SystemTime::now();
        let stat = stat_at(found.as_fd(), c"")?;
        if file_type(&stat) == FileType::Directory {
            return self.require_live();
        }
        if stat.stx_nlink <= 1 {
            return self.copy(key, Place::Entry(name.to_owned()), &found, &stat, now);
        }
        let inode = format!("{}-{}-{}", stat.stx_dev_major, stat.stx_dev_minor, stat.stx_ino);
        let inode = CString::new(inode).expect("numbers contain no NUL");
        let inode_key = self.index.key(Key::LINKS, &inode);
        if !self.index.get(inode_key).is_visited && !self.keep_if_unchanged(inode_key, &stat) {
            self.copy(inode_key, Place::Linked(inode.clone()), &found, &stat, now)?;
        }
        self.index.visit(key, None, None);
        Ok(self.sink.change(&Change::Link { name: name.to_owned(), inode })?)
    }

    fn keep_if_unchanged(&mut self, key: Key, stat: &Statx) -> bool {
        let record = self.index.get(key);
        let is_unchanged = record.stamp == Some(self.index.stamp(stat));
        if is_unchanged {
            self.index.visit(key, record.stamp, record.hashes);
            if file_type(stat) == FileType::RegularFile {
                self.meter.visit(stat.stx_size);
            }
        }
        is_unchanged
    }

    fn copy(
        &mut self,
        key: Key,
        place: Place,
        found: &OwnedFd,
        stat: &Statx,
        now: SystemTime,
    ) -> Result<(), EntryError> {
        let attributes = Attributes::read(found.as_fd(), stat)?;
        let is_trusted = self.records_stamps && self.index.has_settled(ctime(stat), now);
        let hashes = if file_type(stat) == FileType::RegularFile {
            let file = open_content(found)?;
            if is_trusted {
                self.write_back(&file, stat)?;
            }
            let mut blocks = Blocks::new(&file, stat.stx_size, &mut self.buffer);
            self.sink.file(&place, &attributes, &mut blocks, self.index.get(key).hashes, &mut self.meter)?
        } else {
            let special = Special::read(found.as_fd(), c"", stat)?;
            self.sink.change(&Change::Special { place, special, attributes })?;
            None
        };
        // Only the ctime counts: a direct write that was submitted before a freeze may still extend the file.
        if !self.meter.pass.is_live && ctime(&stat_at(found.as_fd(), c"")?) != ctime(stat) {
            return Err(EntryError::Changed);
        }
        let stamp = is_trusted.then(|| self.index.stamp(stat));
        self.index.visit(key, stamp, hashes);
        Ok(())
    }

    /// Cleans a file's pages, so that the next store to a mapped one changes its stamp.
    fn write_back(&mut self, file: &File, stat: &Statx) -> io::Result<()> {
        // A page that became dirty after that sync would have caused a later ctime.
        if self.synced_at.is_some_and(|synced_at| self.index.has_settled(ctime(stat), synced_at)) {
            return Ok(());
        }
        if self.file_syncs < FILE_SYNCS_MAX {
            self.file_syncs += 1;
            return file.sync_data();
        }
        (self.synced_at, self.file_syncs) = (Some(SystemTime::now()), 0);
        Ok(syncfs(file)?)
    }

    fn push_directory(&mut self, key: Key) -> Result<(), EntryError> {
        self.directories.push((key, ctime(&stat_at(self.walk.folder()?, c"")?)));
        Ok(())
    }

    fn leave(&mut self, changed_at: (i64, u32)) -> Result<(), EntryError> {
        let directory = self.walk.folder()?;
        let stat = stat_at(directory, c"")?;
        if ctime(&stat) != changed_at {
            self.require_live()?;
        }
        self.sink.change(&Change::Leave(Attributes::read(directory, &stat)?))?;
        self.directories.pop();
        self.walk.leave()?;
        Ok(())
    }

    /// Handles a concurrent change: a live pass leaves it to the next pass, and a still pass fails.
    fn require_live(&self) -> Result<(), EntryError> {
        if self.meter.pass.is_live { Ok(()) } else { Err(EntryError::Changed) }
    }

    fn explain(&self, error: EntryError, name: &CStr) -> MirrorError {
        let path =
            self.walk.folder().map(path_of).unwrap_or_default().join(OsStr::from_bytes(name.to_bytes()));
        match error {
            EntryError::Io(source) => MirrorError::Read { path, source },
            EntryError::Errno(errno) => MirrorError::Read { path, source: errno.into() },
            EntryError::Changed => MirrorError::Changed { path },
            EntryError::Sink(error) => error,
        }
    }
}

/// Opens a regular file for reading, if possible without changing its atime.
fn open_content(found: &OwnedFd) -> io::Result<File> {
    let path = by_descriptor(found);
    match open(&path, OFlags::CLOEXEC | OFlags::NOATIME, Mode::empty()) {
        Err(Errno::PERM) => File::open(path),
        file => Ok(file?.into()),
    }
}

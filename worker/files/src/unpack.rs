//! An archive, taken into a folder.

use crate::{
    FilesError, Owners, Root, disk_usage, remove_tree,
    root::{by_descriptor, is, readable},
};
use nix::{
    errno::Errno,
    fcntl::{AT_FDCWD, AtFlags, OFlag, openat},
    sys::stat::{Mode, SFlag, fchmod, fstat, fstatat, mkdirat},
    unistd::{Gid, Uid, UnlinkatFlags, fchown, fchownat, linkat, symlinkat, unlinkat},
};
use rustix::fs::{StatxAttributes, StatxFlags};
use std::{
    ffi::OsStr,
    fs::{File, FileTimes},
    io::{self, Read},
    os::fd::OwnedFd,
    path::{Component, Path, PathBuf},
    time::{Duration, UNIX_EPOCH},
};
use tar::{Archive, Entry, EntryType, Header};
use worker_core::user_map::{IdMap, UserMap};

/// Bits that lend a program its owner's rights: a stranger's program must not get those of who copies it.
const LENDING: u32 = 0o6000;

/// The options of [`Root::unpack_with`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct UnpackOptions {
    /// Whether the archive's owners apply.
    pub owners: Owners,
    /// With [`Owners::Kept`], the user and group ID that replace those of every entry.
    pub owner: Option<(u32, u32)>,
    /// Whether a file may replace a directory, and a directory a file.
    pub replace_types: bool,
}

impl Root {
    /// Extracts an archive into an existing directory. Files replace files, and directories are merged.
    pub fn unpack(&self, folder: &Path, owners: Owners, from: impl Read) -> Result<(), FilesError> {
        self.unpack_with(folder, UnpackOptions { owners, owner: None, replace_types: false }, from)
    }

    /// Extracts an archive like [`Root::unpack`], with more options.
    pub fn unpack_with(
        &self,
        folder: &Path,
        options: UnpackOptions,
        from: impl Read,
    ) -> Result<(), FilesError> {
        match self.find(folder, OFlag::O_DIRECTORY) {
            Ok(_) => {}
            Err(Errno::ENOENT | Errno::ENOTDIR) => {
                return Err(FilesError::NoFolder { path: folder.to_owned() });
            }
            Err(source) => return Err(FilesError::Read { path: folder.to_owned(), source: source.into() }),
        }
        let mut unpacker = Unpacker { root: self, folder, options, made: Vec::new() };
        let mut archive = Archive::new(from);
        for entry in archive.entries().map_err(FilesError::Archive)? {
            unpacker.take(entry.map_err(FilesError::Archive)?)?;
        }
        // Whoever sends it may wait until all of it was taken.
        io::copy(&mut archive.into_inner(), &mut io::sink()).map_err(FilesError::Archive)?;
        unpacker.finish(Path::new(""))
    }
}

struct Unpacker<'a> {
    root: &'a Root,
    folder: &'a Path,
    options: UnpackOptions,
    /// Folders that were made and are being filled, each within the one before.
    made: Vec<(PathBuf, Meta)>,
}

/// What a file has beside its content.
struct Meta {
    mode: u32,
    user: u32,
    group: u32,
    modified: u64,
}

impl Meta {
    fn of(header: &Header, owner: Option<(u32, u32)>, users: Option<&UserMap>) -> io::Result<Meta> {
        let number = |id: u64, map: Option<&IdMap>| {
            let id = u32::try_from(id).ok();
            id.and_then(|id| map.map_or(Some(id), |map| map.outside(id))).ok_or(io::ErrorKind::InvalidData)
        };
        let (user, group) = match owner {
            Some((user, group)) => (u64::from(user), u64::from(group)),
            None => (header.uid()?, header.gid()?),
        };
        Ok(Meta {
            mode: header.mode()?,
            user: number(user, users.map(|map| &map.users))?,
            group: number(group, users.map(|map| &map.groups))?,
            modified: header.mtime()?,
        })
    }

    fn give(&self, file: &File, owners: Owners) -> io::Result<()> {
        let mode = match owners {
            Owners::Kept => {
                fchown(file, Some(Uid::from_raw(self.user)), Some(Gid::from_raw(self.group)))?;
                self.mode
            }
            Owners::Target => self.mode & !LENDING,
        };
        fchmod(file, Mode::from_bits_truncate(mode & 0o7777))?;
        let modified = UNIX_EPOCH.checked_add(Duration::from_secs(self.modified)).unwrap_or(UNIX_EPOCH);
        file.set_times(FileTimes::new().set_modified(modified))
    }
}

impl Unpacker<'_> {
    fn take(&mut self, mut entry: Entry<'_, impl Read>) -> Result<(), FilesError> {
        // `git archive` starts with one, which has only a comment.
        if entry.header().entry_type() == EntryType::XGlobalHeader {
            return Ok(());
        }
        let name = entry.path().map_err(FilesError::Archive)?.into_owned();
        let inner = within(&name)?;
        let Some(last) = inner.file_name() else { return Ok(()) };
        self.finish(&inner)?;
        let path = self.folder.join(&inner);
        let meta = Meta::of(entry.header(), self.options.owner, self.root.users.as_ref())
            .map_err(FilesError::Archive)?;
        let parent = self.parent(inner.parent().unwrap_or(Path::new("")))?;
        let failed = |source: io::Error| FilesError::Write { path: path.clone(), source };
        let kind = entry.header().entry_type();
        if kind == EntryType::GNUSparse {
            return Err(FilesError::Sparse { path: name });
        }
        if !self.make_way(&parent, last, &path, kind == EntryType::Directory)? {
            return Ok(());
        }
        match kind {
            EntryType::Directory => {
                mkdirat(&parent, last, Mode::S_IRWXU).map_err(|source| failed(source.into()))?;
                self.made.push((inner, meta));
            }
            EntryType::Regular | EntryType::Continuous => {
                let flags = OFlag::O_WRONLY | OFlag::O_CREAT | OFlag::O_EXCL | OFlag::O_CLOEXEC;
                let file = openat(&parent, last, flags, Mode::S_IRUSR | Mode::S_IWUSR);
                let mut file = File::from(file.map_err(|source| failed(source.into()))?);
                io::copy(&mut entry, &mut file).map_err(failed)?;
                meta.give(&file, self.options.owners).map_err(failed)?;
            }
            EntryType::Symlink => {
                let target = target(&entry)?;
                self.link(&target, &parent, last, &meta).map_err(|source| failed(source.into()))?;
            }
            EntryType::Link => {
                let target = self.folder.join(within(&target(&entry)?)?);
                self.same(&target, &parent, last).map_err(|source| failed(source.into()))?;
            }
            _ => return Err(FilesError::Kind { path: name }),
        }
        Ok(())
    }

    /// The folder that something is put into; it is made if it is not there.
    fn parent(&self, inner: &Path) -> Result<OwnedFd, FilesError> {
        let find = |inner: &Path| self.root.find(&self.folder.join(inner), OFlag::O_DIRECTORY);
        let make = |inner: &Path| match (inner.parent(), inner.file_name()) {
            (Some(above), Some(last)) => mkdirat(find(above)?, last, Mode::from_bits_truncate(0o755)),
            _ => Err(Errno::ENOENT),
        };
        let is_missing = |inner: &&Path| matches!(find(inner), Err(Errno::ENOENT));
        let missing: Vec<&Path> = inner.ancestors().take_while(is_missing).collect();
        let made = missing.into_iter().rev().try_for_each(make).and_then(|()| find(inner));
        made.map_err(|source| FilesError::Write { path: self.folder.join(inner), source: source.into() })
    }

    /// Removes what an entry replaces. Returns `false` if the entry is a directory that already exists.
    fn make_way(
        &self,
        parent: &OwnedFd,
        last: &OsStr,
        path: &Path,
        by_folder: bool,
    ) -> Result<bool, FilesError> {
        let failed = |source: Errno| FilesError::Write { path: path.to_owned(), source: source.into() };
        let (is_folder, is_plain) = match fstatat(parent, last, AtFlags::AT_SYMLINK_NOFOLLOW) {
            Ok(stat) => (
                is(stat.st_mode, SFlag::S_IFDIR),
                is(stat.st_mode, SFlag::S_IFREG) || is(stat.st_mode, SFlag::S_IFLNK),
            ),
            Err(Errno::ENOENT) => return Ok(true),
            Err(source) => return Err(failed(source)),
        };
        let may_replace = is_folder == by_folder || self.options.replace_types;
        match (is_folder, by_folder) {
            (true, true) => Ok(false),
            // A symlink to a directory counts as one.
            (false, true) if self.root.find(path, OFlag::O_DIRECTORY).is_ok() => Ok(false),
            (true, false) if !may_replace => Err(FilesError::OverFolder { path: path.to_owned() }),
            (false, true) if !may_replace => Err(FilesError::OverFile { path: path.to_owned() }),
            // Such as the node's `/dev/null`.
            (false, _) if !is_plain => Err(FilesError::Kind { path: path.to_owned() }),
            // From another mount namespace, a mount point can be removed, which detaches the mount.
            _ if is_mounted(parent, last).map_err(failed)? => {
                Err(FilesError::Mounted { path: path.to_owned() })
            }
            (true, false) => {
                let directory = by_descriptor(parent).join(last);
                // Measuring fails if there is a mount point below, before anything is removed.
                let removed = disk_usage(&directory).and_then(|_| remove_tree(&directory));
                removed.map(|()| true).map_err(|source| FilesError::Write { path: path.to_owned(), source })
            }
            (false, _) => {
                unlinkat(parent, last, UnlinkatFlags::NoRemoveDir).map_err(failed)?;
                Ok(true)
            }
        }
    }

    fn link(&self, target: &Path, parent: &OwnedFd, last: &OsStr, meta: &Meta) -> nix::Result<()> {
        symlinkat(target, parent, last)?;
        if self.options.owners == Owners::Kept {
            let (user, group) = (Uid::from_raw(meta.user), Gid::from_raw(meta.group));
            fchownat(parent, last, Some(user), Some(group), AtFlags::AT_SYMLINK_NOFOLLOW)?;
        }
        Ok(())
    }

    /// Gives a file one more name.
    fn same(&self, target: &Path, parent: &OwnedFd, last: &OsStr) -> nix::Result<()> {
        let file = self.root.find(target, OFlag::O_NOFOLLOW)?;
        if !is(fstat(&file)?.st_mode, SFlag::S_IFREG) {
            return Err(Errno::EPERM);
        }
        linkat(AT_FDCWD, &by_descriptor(&file), parent, last, AtFlags::AT_SYMLINK_FOLLOW)
    }

    /// Gives owners and permissions to the folders that `next` is not in. Before, these might have forbidden to put anything in.
    fn finish(&mut self, next: &Path) -> Result<(), FilesError> {
        while let Some((inner, meta)) = self.made.pop_if(|(inner, _)| !next.starts_with(inner)) {
            let path = self.folder.join(inner);
            let give = || {
                let folder = self.root.find(&path, OFlag::O_DIRECTORY | OFlag::O_NOFOLLOW)?;
                meta.give(&readable(&folder)?, self.options.owners)
            };
            give().map_err(|source| FilesError::Write { path: path.clone(), source })?;
        }
        Ok(())
    }
}

/// Whether something is mounted on a file.
fn is_mounted(parent: &OwnedFd, last: &OsStr) -> nix::Result<bool> {
    let stat = rustix::fs::statx(parent, last, rustix::fs::AtFlags::SYMLINK_NOFOLLOW, StatxFlags::empty());
    let stat = stat.map_err(|errno| Errno::from_raw(errno.raw_os_error()))?;
    Ok(stat.stx_attributes.contains(StatxAttributes::MOUNT_ROOT))
}

fn target(entry: &Entry<'_, impl Read>) -> Result<PathBuf, FilesError> {
    let target = entry.link_name().map_err(FilesError::Archive)?;
    target.map(Into::into).ok_or_else(|| FilesError::Archive(io::ErrorKind::InvalidData.into()))
}

/// A name as it is meant, from the folder on.
fn within(name: &Path) -> Result<PathBuf, FilesError> {
    let mut inner = PathBuf::new();
    for part in name.components() {
        match part {
            Component::Normal(part) => inner.push(part),
            Component::CurDir | Component::RootDir => {}
            Component::ParentDir | Component::Prefix(_) => {
                return Err(FilesError::LeadsOut { name: name.to_owned() });
            }
        }
    }
    Ok(inner)
}

//! Extracts a volume's archive, with all metadata, into a new directory that no other process can enter.

use super::{TransferError, disk_error};
use crate::storage::volumes::{DATA, delivery::marks, image_root::by_descriptor};
use build_core::compression::decompress;
use nix::{
    errno::Errno,
    fcntl::{AT_FDCWD, OFlag, OpenHow, ResolveFlag, openat2},
    sys::{
        stat::{Mode, SFlag, UtimensatFlags, fstat, futimens, mkdirat, mknod, utimensat},
        time::TimeSpec,
    },
};
use std::{
    collections::BTreeSet,
    ffi::{OsStr, OsString},
    fs::{self, File, Permissions},
    io::{self, Read},
    os::{
        fd::OwnedFd,
        unix::{
            ffi::{OsStrExt, OsStringExt},
            fs::{MetadataExt, PermissionsExt, lchown, symlink},
        },
    },
    path::{Path, PathBuf},
};
use worker_files::is_file_system_xattr;
use worker_images::{ArchiveEntry, ArchiveEntryKind as Kind, ArchiveReader};

const ACCESS_ACL: &str = "system.posix_acl_access";
const DEFAULT_ACL: &str = "system.posix_acl_default";
/// The mode of directories that have no entry in the archive.
const IMPLIED_MODE: u32 = 0o755;

/// The directories that had an entry of their own in an archive.
pub(crate) struct Described {
    /// Its root.
    pub root: bool,
    /// `_data` below its root.
    pub data: bool,
}

/// Extracts a plain or compressed archive, and fails unless it is complete.
pub(crate) fn extract(from: impl Read, to: &Path, unprivileged: bool) -> Result<Described, TransferError> {
    let mut archive = ArchiveReader::unlimited(decompress(from).map_err(TransferError::Stream)?, to);
    let root = File::open(to).map_err(disk_error(to))?;
    let (mut root_entry, mut is_empty, mut has_data) = (None, true, false);
    while let Some(mut entry) = archive.next_entry()? {
        entry.xattrs.retain(|(name, _)| !is_file_system_xattr(name));
        is_empty = false;
        let path = path_of(&entry.path);
        has_data |= path == Path::new(DATA);
        if unprivileged && let Some(what) = privilege(&entry) {
            return Err(TransferError::Privileged { entry: path.to_owned(), what });
        }
        if entry.path.is_empty() && entry.kind == Kind::Directory {
            root_entry = Some(entry);
        } else {
            add(&root, &entry, &mut archive)?;
        }
    }
    if is_empty {
        return Err(TransferError::NoEntries);
    }
    archive.finish()?;
    let described = Described { root: root_entry.is_some(), data: has_data };
    // Last, because the mode may open the directory to other users.
    let opened = match root_entry {
        Some(entry) => set_metadata(to, &entry),
        None => fs::set_permissions(to, Permissions::from_mode(IMPLIED_MODE)),
    };
    opened.map(|()| described).map_err(disk_error(to))
}

/// Returns the directory with a volume's files. A downloaded snapshot has only `_data`, whereas an export describes its root.
pub(super) fn content(extracted: &Path, described: &Described) -> io::Result<PathBuf> {
    let data = extracted.join(DATA);
    let is_download = !described.root
        && fs::symlink_metadata(&data).is_ok_and(|found| found.is_dir())
        && fs::read_dir(extracted)?.nth(1).is_none();
    if !is_download {
        return Ok(extracted.to_owned());
    }
    // Version 0.3 omitted the directory's own entry. A user who owns all of its entries must be able to write to it.
    if !described.data {
        let mut owners = BTreeSet::new();
        for entry in fs::read_dir(&data)? {
            let found = entry?.metadata()?;
            owners.insert((found.uid(), found.gid()));
        }
        if let Some((uid, gid)) = owners.pop_first().filter(|_| owners.is_empty()) {
            lchown(&data, Some(uid), Some(gid))?;
        }
    }
    Ok(data)
}

/// Describes the part of an entry that only an admin may import, if it has one.
fn privilege(entry: &ArchiveEntry) -> Option<String> {
    if matches!(entry.kind, Kind::CharDevice(_) | Kind::BlockDevice(_)) {
        return Some("is a device file".to_owned());
    }
    let is_ordinary = |name: &str| {
        name.starts_with("user.")
            || name.starts_with(marks::PREFIX)
            || [ACCESS_ACL, DEFAULT_ACL, "security.capability"].contains(&name)
    };
    let mut names = entry.xattrs.iter().map(|(name, _)| String::from_utf8_lossy(name));
    names.find(|name| !is_ordinary(name)).map(|name| format!("has the extended attribute {name}"))
}

fn add(
    root: &File,
    entry: &ArchiveEntry,
    archive: &mut ArchiveReader<impl Read>,
) -> Result<(), TransferError> {
    let name = path_of(&entry.path);
    let failed = |source: io::Error| TransferError::Entry { entry: name.to_owned(), source };
    archive.reserve(create_parents(root, name).map_err(failed)?)?;
    let (parent, path) = locate(root, name).map_err(failed)?;
    let before = fstat(&parent).map_err(|errno| failed(errno.into()))?;
    if let Some(file) = create(root, &path, &entry.kind).map_err(failed)? {
        archive.write_content(&file)?;
    }
    if !matches!(entry.kind, Kind::HardLink(_)) {
        set_metadata(&path, entry).map_err(failed)?;
    }
    // Restoring the parent's time after each entry needs no list of directories, and works for any order of entries.
    let modified = TimeSpec::new(before.st_mtime, before.st_mtime_nsec);
    futimens(&parent, &TimeSpec::UTIME_OMIT, &modified).map_err(|errno| failed(errno.into()))
}

/// Creates the missing directories above an entry, and returns their number.
fn create_parents(root: &File, name: &Path) -> io::Result<u64> {
    let is_missing = |path: &&Path| matches!(open_directory(root, path), Err(Errno::ENOENT));
    let missing: Vec<&Path> = name.ancestors().skip(1).take_while(is_missing).collect();
    for directory in missing.iter().rev() {
        // Each parent was opened without following symlinks, or has just been created.
        mkdirat(root, *directory, Mode::from_bits_truncate(IMPLIED_MODE))?;
    }
    Ok(missing.len() as u64)
}

/// Opens an entry's parent, and returns a path to the entry that is valid while the parent is open.
fn locate(root: &File, name: &Path) -> io::Result<(OwnedFd, PathBuf)> {
    let (parent, last) = name.parent().zip(name.file_name()).ok_or(Errno::EISDIR)?;
    let parent = match open_directory(root, parent) {
        Err(Errno::ELOOP) => return Err(io::Error::other("its path goes through a symbolic link")),
        opened => opened?,
    };
    let path = by_descriptor(&parent).join(last);
    Ok((parent, path))
}

fn open_directory(root: &File, path: &Path) -> nix::Result<OwnedFd> {
    let resolve = ResolveFlag::RESOLVE_BENEATH | ResolveFlag::RESOLVE_NO_SYMLINKS;
    let how = OpenHow::new().flags(OFlag::O_DIRECTORY | OFlag::O_CLOEXEC).resolve(resolve);
    openat2(root, &Path::new(".").join(path), how)
}

/// Creates an entry, and returns it if it is a regular file. As in tar, it replaces an earlier file of the same name.
fn create(root: &File, path: &Path, kind: &Kind) -> io::Result<Option<File>> {
    match fs::symlink_metadata(path) {
        Ok(found) if found.is_dir() && *kind == Kind::Directory => return Ok(None),
        Ok(_) => fs::remove_file(path)?,
        Err(_) => {}
    }
    match kind {
        Kind::File(_) => return File::create_new(path).map(Some),
        Kind::Directory => fs::create_dir(path)?,
        Kind::Symlink(target) => symlink(path_of(target), path)?,
        Kind::HardLink(target) => {
            let (_parent, target) = locate(root, path_of(target))?;
            fs::hard_link(target, path)?;
        }
        Kind::CharDevice(number) => mknod(path, SFlag::S_IFCHR, Mode::empty(), *number)?,
        Kind::BlockDevice(number) => mknod(path, SFlag::S_IFBLK, Mode::empty(), *number)?,
        Kind::Fifo => mknod(path, SFlag::S_IFIFO, Mode::empty(), 0)?,
    }
    Ok(None)
}

fn set_metadata(path: &Path, entry: &ArchiveEntry) -> io::Result<()> {
    // First, because a change of owner clears set-user-ID bits and capabilities.
    lchown(path, Some(entry.uid), Some(entry.gid))?;
    if !matches!(entry.kind, Kind::Symlink(_)) {
        // These are inherited from the parent's default ACL. Listing fails on a file system without attributes.
        for name in
            xattr::list(path).into_iter().flatten().filter(|name| name == ACCESS_ACL || name == DEFAULT_ACL)
        {
            xattr::remove(path, name)?;
        }
        fs::set_permissions(path, Permissions::from_mode(entry.mode & 0o7777))?;
    }
    for (name, value) in &entry.xattrs {
        let name = unescape(name);
        xattr::set(path, &name, value).map_err(|error| {
            io::Error::other(format!("cannot set the extended attribute {}: {error}", name.display()))
        })?;
    }
    let modified = TimeSpec::new(entry.modified_at, entry.modified_nanos.into());
    Ok(utimensat(AT_FDCWD, path, &TimeSpec::UTIME_OMIT, &modified, UtimensatFlags::NoFollowSymlink)?)
}

/// Decodes GNU tar's escapes in the name of an extended attribute.
fn unescape(mut escaped: &[u8]) -> OsString {
    let mut name = Vec::new();
    loop {
        let (byte, rest) = match escaped {
            [b'%', b'2', b'5', rest @ ..] => (b'%', rest),
            [b'%', b'3', b'D', rest @ ..] => (b'=', rest),
            [byte, rest @ ..] => (*byte, rest),
            [] => return OsString::from_vec(name),
        };
        name.push(byte);
        escaped = rest;
    }
}

fn path_of(bytes: &[u8]) -> &Path {
    Path::new(OsStr::from_bytes(bytes))
}

//! Extraction of an untrusted archive into a local directory.

use super::{FilesError, Root, root::DIRECTORY};
use rustix::{
    fs::{
        AtFlags, FileType, Gid, Mode, OFlags, Uid, chownat, linkat, mkdirat, openat, statat, symlinkat,
        unlinkat,
    },
    io::Errno,
};
use std::{
    ffi::OsStr,
    fs::{File, Permissions},
    io::{self, ErrorKind, Read},
    os::{
        fd::OwnedFd,
        unix::fs::{PermissionsExt, fchown},
    },
    path::{Component, Path, PathBuf},
    time::{Duration, SystemTime, UNIX_EPOCH},
};
use tar::{Archive, Entry, EntryType, Header};

/// The origin of an archive.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Content {
    /// A container's files, directories and links.
    Copy { keep_owners: bool },
    /// The result of a build, which may also have FIFOs and devices.
    BuildOutput,
}

/// Extracts an archive. Files replace files, and directories are merged.
pub fn unpack(root: &Root, content: Content, from: impl Read) -> Result<(), FilesError> {
    let mut unpacker = Unpacker { root, content, unfinished: Vec::new() };
    let mut archive = Archive::new(from);
    for entry in archive.entries().map_err(FilesError::Archive)? {
        unpacker.extract(entry.map_err(FilesError::Archive)?)?;
    }
    // The sender blocks until the padding is read.
    io::copy(&mut archive.into_inner(), &mut io::sink()).map_err(FilesError::Archive)?;
    unpacker.finish_directories(Path::new(""))
}

struct Unpacker<'a> {
    root: &'a Root,
    content: Content,
    /// The new directories that are being filled, outermost first. Their final mode may forbid writing.
    unfinished: Vec<(PathBuf, Attributes)>,
}

impl Unpacker<'_> {
    fn extract(&mut self, mut entry: Entry<'_, impl Read>) -> Result<(), FilesError> {
        let path = relative(&entry.path().map_err(FilesError::Archive)?)?;
        // The destination keeps its own attributes.
        let Some((parent, name)) = path.parent().zip(path.file_name()) else { return Ok(()) };
        let kind = entry.header().entry_type();
        let is_node = self.content == Content::BuildOutput
            && matches!(kind, EntryType::Fifo | EntryType::Char | EntryType::Block);
        if !is_node
            && !matches!(
                kind,
                EntryType::Regular | EntryType::Directory | EntryType::Symlink | EntryType::Link
            )
        {
            return Err(FilesError::Unsupported(path));
        }
        let keep_owners = self.content == Content::Copy { keep_owners: true };
        let attributes = Attributes::of(entry.header(), keep_owners).map_err(FilesError::Archive)?;
        let target = entry.link_name().map_err(FilesError::Archive)?.unwrap_or_default().into_owned();
        self.finish_directories(&path)?;
        let parent = self.root.create_directories(parent).map_err(FilesError::write(parent))?;
        match statat(&parent, name, AtFlags::SYMLINK_NOFOLLOW)
            .map(|stat| FileType::from_raw_mode(stat.st_mode))
        {
            Err(Errno::NOENT) => {}
            Err(error) => return Err(FilesError::write(&path)(error)),
            Ok(FileType::Directory) if kind.is_dir() => return Ok(()),
            Ok(FileType::Symlink) if kind.is_dir() && self.root.directory(&path).is_ok() => return Ok(()),
            Ok(_) if kind.is_dir() => return Err(FilesError::OverFile(path)),
            Ok(FileType::Directory) => return Err(FilesError::OverDirectory(path)),
            // Writing in place would change the target of a link, which may be outside.
            Ok(old) if is_node || matches!(old, FileType::RegularFile | FileType::Symlink) => {
                unlinkat(&parent, name, AtFlags::empty()).map_err(FilesError::write(&path))?;
            }
            Ok(_) => return Err(FilesError::Unsupported(path)),
        }
        let created = match kind {
            EntryType::Directory => {
                self.unfinished.push((path.clone(), attributes));
                mkdirat(&parent, name, Mode::RWXU).map_err(io::Error::from)
            }
            EntryType::Symlink => create_symlink(&parent, name, &target, &attributes),
            EntryType::Link => self.create_hard_link(&parent, name, &relative(&target)?),
            _ if is_node => create_node(&parent, name, entry.header()),
            _ => create_file(&parent, name, &mut entry, &attributes),
        };
        created.map_err(FilesError::write(&path))
    }

    /// Applies the attributes of the new directories that do not contain `next`.
    fn finish_directories(&mut self, next: &Path) -> Result<(), FilesError> {
        while let Some((path, attributes)) = self.unfinished.pop_if(|(path, _)| !next.starts_with(path)) {
            let (parent, name) = self.root.locate(&path).map_err(FilesError::write(&path))?;
            let directory =
                openat(parent, name, DIRECTORY, Mode::empty()).map_err(FilesError::write(&path))?;
            attributes.apply(&directory.into()).map_err(FilesError::write(&path))?;
        }
        Ok(())
    }

    fn create_hard_link(&self, parent: &OwnedFd, name: &OsStr, target: &Path) -> io::Result<()> {
        let (target_parent, target_name) = self.root.locate(target)?;
        let stat = statat(&target_parent, target_name, AtFlags::SYMLINK_NOFOLLOW)?;
        if FileType::from_raw_mode(stat.st_mode) != FileType::RegularFile {
            return Err(io::Error::other("the target of the hard link is not a regular file"));
        }
        Ok(linkat(target_parent, target_name, parent, name, AtFlags::empty())?)
    }
}

fn create_symlink(parent: &OwnedFd, name: &OsStr, target: &Path, attributes: &Attributes) -> io::Result<()> {
    symlinkat(target, parent, name)?;
    if let Some((user, group)) = attributes.owner {
        chownat(
            parent,
            name,
            Some(Uid::from_raw(user)),
            Some(Gid::from_raw(group)),
            AtFlags::SYMLINK_NOFOLLOW,
        )?;
    }
    Ok(())
}

/// Creates a device or a FIFO.
#[cfg(target_os = "linux")]
fn create_node(parent: &OwnedFd, name: &OsStr, header: &Header) -> io::Result<()> {
    use rustix::fs::{chmodat, makedev, mknodat};
    let kind = match header.entry_type() {
        EntryType::Char => FileType::CharacterDevice,
        EntryType::Block => FileType::BlockDevice,
        _ => FileType::Fifo,
    };
    let device = makedev(header.device_major()?.unwrap_or(0), header.device_minor()?.unwrap_or(0));
    mknodat(parent, name, kind, Mode::empty(), device).map_err(|error| {
        io::Error::other(format!("cannot create the device or FIFO: {error}; use type=tar"))
    })?;
    Ok(chmodat(parent, name, Mode::from_raw_mode(header.mode()? & 0o777), AtFlags::empty())?)
}

#[cfg(not(target_os = "linux"))]
fn create_node(_: &OwnedFd, _: &OsStr, _: &Header) -> io::Result<()> {
    Err(io::Error::other("cannot create a device or FIFO on this system: use type=tar"))
}

fn create_file(
    parent: &OwnedFd,
    name: &OsStr,
    content: &mut impl Read,
    attributes: &Attributes,
) -> io::Result<()> {
    let flags = OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    let mut file = File::from(openat(parent, name, flags, Mode::RUSR | Mode::WUSR)?);
    io::copy(content, &mut file)?;
    attributes.apply(&file)
}

/// Returns an entry's path relative to the destination.
fn relative(name: &Path) -> Result<PathBuf, FilesError> {
    if name.components().any(|part| part == Component::ParentDir) {
        return Err(FilesError::Outside(name.to_owned()));
    }
    Ok(name.components().filter(|part| matches!(part, Component::Normal(_))).collect())
}

struct Attributes {
    mode: u32,
    /// The user and group ID, if they are kept.
    owner: Option<(u32, u32)>,
    modified: SystemTime,
}

impl Attributes {
    fn of(header: &Header, keep_owners: bool) -> io::Result<Self> {
        // chown(2) reads the highest ID as "unchanged".
        let id = |id: u64| u32::try_from(id).ok().filter(|id| *id != u32::MAX).ok_or(ErrorKind::InvalidData);
        Ok(Self {
            // With setuid or setgid, a container's binary would run as the user who copied it.
            mode: header.mode()? & if keep_owners { 0o7777 } else { 0o1777 },
            owner: if keep_owners { Some((id(header.uid()?)?, id(header.gid()?)?)) } else { None },
            modified: UNIX_EPOCH.checked_add(Duration::from_secs(header.mtime()?)).unwrap_or(UNIX_EPOCH),
        })
    }

    fn apply(&self, file: &File) -> io::Result<()> {
        if let Some((user, group)) = self.owner {
            fchown(file, Some(user), Some(group))?;
        }
        file.set_permissions(Permissions::from_mode(self.mode))?;
        file.set_modified(self.modified)
    }
}

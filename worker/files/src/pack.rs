//! Files of a folder, written to an archive.

use crate::{FilesError, Owners, Root, Walk, root::readable};
use nix::{
    errno::Errno,
    fcntl::{OFlag, openat, readlinkat},
    sys::{
        stat::{FileStat, Mode, SFlag, fstat},
        statfs::{CGROUP_SUPER_MAGIC, CGROUP2_SUPER_MAGIC, PROC_SUPER_MAGIC, SYSFS_MAGIC, fstatfs},
    },
};
use std::{
    collections::HashMap,
    ffi::OsStr,
    io::{self, Read, Write},
    os::{fd::OwnedFd, unix::ffi::OsStrExt},
    path::{Component, Path, PathBuf},
};
use tar::{Builder, EntryType, Header};
use worker_core::user_map::UserMap;

/// The longest path in bytes that the kernel takes: nobody could unpack more.
const PATH_MAX: usize = 4096;
/// The memory for tracking hard links. Beyond it, further files are copied for each of their names.
const LINKED_BYTES_MAX: usize = 64 << 20;
/// The name of a GNU extension entry that holds a long name or link target.
const EXTENSION_NAME: &[u8] = b"././@LongLink";

impl Root {
    /// Writes what is at a path to an archive, as `name`; `.` stands for the content of a folder. A link is written as a
    /// link. Sockets, pipes and devices in a folder are left out.
    pub fn pack(&self, path: &Path, name: &Path, owners: Owners, to: impl Write) -> Result<(), FilesError> {
        let file = match self.find(path, OFlag::O_NOFOLLOW) {
            Ok(file) => file,
            Err(Errno::ENOENT | Errno::ENOTDIR) => {
                return Err(FilesError::Missing { path: path.to_owned() });
            }
            Err(source) => return Err(FilesError::Read { path: path.to_owned(), source: source.into() }),
        };
        let failed = |source| FilesError::Read { path: path.to_owned(), source };
        if is_of_kernel(&file).map_err(failed)? {
            return Err(FilesError::OfKernel { path: path.to_owned() });
        }
        let mut packer = Packer {
            archive: Builder::new(to),
            owners,
            users: self.users.as_ref(),
            linked: HashMap::new(),
            linked_bytes: 0,
        };
        match packer.add(&file, path, name)? {
            SFlag::S_IFDIR => {
                visit_content(&file, path, name, |file, path, name| packer.add(file, path, name))?
            }
            SFlag::S_IFREG | SFlag::S_IFLNK => {}
            _ => return Err(FilesError::Kind { path: path.to_owned() }),
        }
        packer.archive.into_inner().and_then(|mut to| to.flush()).map_err(failed)
    }
}

/// Whom the kernel names where somebody is not known.
const NOBODY: u32 = 65_534;

struct Packer<'a, W: Write> {
    archive: Builder<W>,
    owners: Owners,
    users: Option<&'a UserMap>,
    /// The first name of each file that has several, by device and inode.
    linked: HashMap<(u64, u64), PathBuf>,
    linked_bytes: usize,
}

impl<W: Write> Packer<'_, W> {
    /// Adds a file, a link or a folder without its content, and says what it is. Everything else is left out.
    fn add(&mut self, file: &OwnedFd, path: &Path, name: &Path) -> Result<SFlag, FilesError> {
        let failed = |source| FilesError::Read { path: path.to_owned(), source };
        let stat = fstat(file).map_err(|source| failed(source.into()))?;
        let mut header = self.header(&stat);
        let kind = SFlag::from_bits_truncate(stat.st_mode) & SFlag::S_IFMT;
        let inode = (stat.st_dev, stat.st_ino);
        match kind {
            SFlag::S_IFREG if stat.st_nlink > 1 && self.linked.contains_key(&inode) => {
                header.set_entry_type(EntryType::Link);
                let (field, target) = (&mut header.as_old_mut().linkname, self.linked[&inode].clone());
                self.set_literal(field, EntryType::GNULongLink, target.as_os_str().as_bytes())
                    .map_err(failed)?;
                self.append(header, name, io::empty()).map_err(failed)?;
            }
            SFlag::S_IFREG => {
                if stat.st_nlink > 1 && self.linked_bytes < LINKED_BYTES_MAX {
                    self.linked_bytes += size_of::<((u64, u64), PathBuf)>() + name.as_os_str().len();
                    self.linked.insert(inode, name.to_owned());
                }
                header.set_entry_type(EntryType::Regular);
                header.set_size(stat.st_size.unsigned_abs());
                let content = readable(file).map_err(failed)?;
                let whole = Whole { content, left: stat.st_size.unsigned_abs() };
                self.append(header, name, whole).map_err(failed)?;
            }
            SFlag::S_IFLNK => {
                header.set_entry_type(EntryType::Symlink);
                let target = readlinkat(file, "").map_err(|source| failed(source.into()))?;
                let field = &mut header.as_old_mut().linkname;
                self.set_literal(field, EntryType::GNULongLink, target.as_bytes()).map_err(failed)?;
                self.append(header, name, io::empty()).map_err(failed)?;
            }
            SFlag::S_IFDIR => {
                header.set_entry_type(EntryType::Directory);
                // With a trailing slash.
                self.append(header, &name.join(""), io::empty()).map_err(failed)?;
            }
            _ => {}
        }
        Ok(kind)
    }

    /// Appends an entry and keeps a leading `./`, which the tar crate removes. `docker cp` renames entries by that prefix.
    fn append(&mut self, mut header: Header, name: &Path, content: impl Read) -> io::Result<()> {
        let bytes = name.as_os_str().as_bytes();
        if !bytes.starts_with(b"./") || name.components().any(|part| part == Component::ParentDir) {
            return self.archive.append_data(&mut header, name, content);
        }
        self.set_literal(&mut header.as_old_mut().name, EntryType::GNULongName, bytes)?;
        header.set_cksum();
        self.archive.append(&header, content)
    }

    /// Sets a header's name or link target. A value that does not fit is appended as a GNU extension entry of type `kind`.
    fn set_literal(&mut self, field: &mut [u8; 100], kind: EntryType, value: &[u8]) -> io::Result<()> {
        let length = value.len().min(field.len());
        field[..length].copy_from_slice(&value[..length]);
        if length == value.len() {
            return Ok(());
        }
        let terminated = [value, b"\0".as_slice()].concat();
        let mut extension = Header::new_gnu();
        extension.as_old_mut().name[..EXTENSION_NAME.len()].copy_from_slice(EXTENSION_NAME);
        extension.set_entry_type(kind);
        extension.set_mode(0o644);
        extension.set_uid(0);
        extension.set_gid(0);
        extension.set_size(terminated.len() as u64);
        extension.set_cksum();
        self.archive.append(&extension, terminated.as_slice())
    }

    fn header(&self, stat: &FileStat) -> Header {
        let mut header = Header::new_gnu();
        header.set_mode(stat.st_mode & 0o7777);
        header.set_mtime(u64::try_from(stat.st_mtime).unwrap_or(0));
        let (user, group) = match (self.owners, self.users) {
            (Owners::Target, _) => (0, 0),
            (Owners::Kept, None) => (stat.st_uid, stat.st_gid),
            (Owners::Kept, Some(map)) => (
                map.users.inside(stat.st_uid).unwrap_or(NOBODY),
                map.groups.inside(stat.st_gid).unwrap_or(NOBODY),
            ),
        };
        header.set_uid(user.into());
        header.set_gid(group.into());
        header.set_size(0);
        header
    }
}

/// Calls `add` with each file below a directory, its path and its name in the archive, parents first. `add` returns the file type.
pub(crate) fn visit_content(
    folder: &OwnedFd,
    path: &Path,
    name: &Path,
    mut add: impl FnMut(&OwnedFd, &Path, &Path) -> Result<SFlag, FilesError>,
) -> Result<(), FilesError> {
    let (mut path, mut name) = (path.to_owned(), name.to_owned());
    let failed = |path: &Path, source| FilesError::Read { path: path.to_owned(), source };
    let begun = readable(folder).and_then(Walk::within);
    let mut walk = begun.map_err(|source| failed(&path, source))?;
    loop {
        let Some(entry) = walk.next_entry().map_err(|source| failed(&path, source))? else {
            if !walk.leave().map_err(|source| failed(&path, source))? {
                return Ok(());
            }
            path.pop();
            name.pop();
            continue;
        };
        let inner = OsStr::from_bytes(entry.file_name().to_bytes());
        let flags = OFlag::O_PATH | OFlag::O_NOFOLLOW | OFlag::O_CLOEXEC;
        let folder = walk.folder().map_err(|source| failed(&path, source.into()))?;
        let file = match openat(folder, inner, flags, Mode::empty()) {
            // It was removed meanwhile.
            Err(Errno::ENOENT) => continue,
            file => file.map_err(|source| failed(&path, source.into()))?,
        };
        path.push(inner);
        name.push(inner);
        if name.as_os_str().len() >= PATH_MAX {
            return Err(FilesError::Deep { path });
        }
        let is_folder = add(&file, &path, &name)? == SFlag::S_IFDIR;
        if is_folder && !is_of_kernel(&file).map_err(|source| failed(&path, source))? {
            let entered = readable(&file).and_then(|folder| walk.enter(folder));
            entered.map_err(|source| failed(&path, source))?;
        } else {
            path.pop();
            name.pop();
        }
    }
}

/// Whether the kernel makes the content up. The daemon, which reads it, is shown more than a container.
fn is_of_kernel(file: &OwnedFd) -> io::Result<bool> {
    let kernels = [PROC_SUPER_MAGIC, SYSFS_MAGIC, CGROUP_SUPER_MAGIC, CGROUP2_SUPER_MAGIC];
    Ok(kernels.contains(&fstatfs(file)?.filesystem_type()))
}

/// A file up to the size that was announced: it may be written to meanwhile.
pub(crate) struct Whole<R> {
    pub content: R,
    pub left: u64,
}

impl<R: Read> Read for Whole<R> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        let length = into.len().min(usize::try_from(self.left).unwrap_or(usize::MAX));
        let read = self.content.read(&mut into[..length])?;
        if read == 0 && length > 0 {
            return Err(io::Error::other("the file shrank while being read: try again"));
        }
        self.left -= read as u64;
        Ok(read)
    }
}

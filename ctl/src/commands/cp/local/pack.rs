//! Archiving of local files.

use super::{FilesError, Root, root::DIRECTORY};
use rustix::{
    fs::{
        AtFlags, CWD, Dir, FileType, Mode, OFlags, Stat, StatFs, fstat, fstatfs, openat, readlinkat, statat,
        statfs,
    },
    io::Errno,
};
use std::{
    collections::HashMap,
    ffi::OsStr,
    fs::File,
    io::{self, Read, Write},
    os::{
        fd::{AsFd, BorrowedFd},
        unix::{ffi::OsStrExt, fs::MetadataExt},
    },
    path::{Path, PathBuf},
};
use tar::{Builder, EntryType, Header};

/// The statfs(2) types of Linux's proc, sysfs, cgroup and cgroup2, whose files report wrong sizes.
const PSEUDO_FILESYSTEMS: [i128; 4] = [0x9fa0, 0x6265_6572, 0x0027_e0eb, 0x6367_7270];

/// Archives `path` as `name`, where `.` means a directory's content. Symlinks are not followed. Sockets, FIFOs and
/// devices in a directory are omitted.
pub fn pack(path: &Path, name: &Path, keep_owners: bool, to: impl Write) -> Result<(), FilesError> {
    let mut packer = Packer { archive: Builder::new(to), keep_owners, linked: HashMap::new() };
    let stat = statat(CWD, path, AtFlags::SYMLINK_NOFOLLOW).map_err(FilesError::read(path))?;
    match FileType::from_raw_mode(stat.st_mode) {
        FileType::Symlink => packer.add_symlink(CWD, path, name, &stat).map_err(FilesError::read(path))?,
        _ if statfs(path).is_ok_and(is_pseudo) => return Err(FilesError::PseudoFile(path.to_owned())),
        FileType::RegularFile => packer.add_file(CWD, path, name).map_err(FilesError::read(path))?,
        FileType::Directory => packer.add_tree(path, name)?,
        _ => return Err(FilesError::Unsupported(path.to_owned())),
    }
    packer.archive.into_inner().and_then(|mut to| to.flush()).map_err(FilesError::read(path))
}

fn is_pseudo(filesystem: StatFs) -> bool {
    PSEUDO_FILESYSTEMS.contains(&filesystem.f_type.into())
}

struct Packer<W: Write> {
    archive: Builder<W>,
    keep_owners: bool,
    /// The first name of each file that has several, by device and inode.
    linked: HashMap<(u64, u64), PathBuf>,
}

impl<W: Write> Packer<W> {
    /// Adds a tree depth first, with a constant number of open files.
    fn add_tree(&mut self, path: &Path, name: &Path) -> Result<(), FilesError> {
        let root = Root(openat(CWD, path, DIRECTORY, Mode::empty()).map_err(FilesError::read(path))?);
        let mut pending = vec![PathBuf::new()];
        while let Some(inner) = pending.pop() {
            let (path, name) = (path.join(&inner), name.join(&inner));
            let directory =
                match root.directory(&inner).and_then(|found| openat(found, ".", DIRECTORY, Mode::empty())) {
                    // Removed since it was listed.
                    Err(Errno::NOENT) => continue,
                    opened => opened.map_err(FilesError::read(&path))?,
                };
            let children = self.add_directory(directory.as_fd(), &path, &name)?;
            pending.extend(children.iter().map(|child| inner.join(child)));
        }
        Ok(())
    }

    /// Adds a directory with its files and symlinks. Returns the names of its subdirectories.
    fn add_directory(
        &mut self,
        directory: BorrowedFd<'_>,
        path: &Path,
        name: &Path,
    ) -> Result<Vec<PathBuf>, FilesError> {
        let mut header =
            self.header(EntryType::Directory, &fstat(directory).map_err(FilesError::read(path))?);
        self.archive
            .append_data(&mut header, name.components(), io::empty())
            .map_err(FilesError::read(path))?;
        let mut subdirectories = Vec::new();
        if fstatfs(directory).is_ok_and(is_pseudo) {
            return Ok(subdirectories);
        }
        for entry in Dir::read_from(directory).map_err(FilesError::read(path))? {
            let entry = entry.map_err(FilesError::read(path))?;
            let child = match entry.file_name().to_bytes() {
                b"." | b".." => continue,
                bytes => Path::new(OsStr::from_bytes(bytes)),
            };
            let mut add = || -> io::Result<()> {
                let stat = statat(directory, child, AtFlags::SYMLINK_NOFOLLOW)?;
                match FileType::from_raw_mode(stat.st_mode) {
                    FileType::Directory => subdirectories.push(child.to_owned()),
                    FileType::RegularFile => self.add_file(directory, child, &name.join(child))?,
                    FileType::Symlink => self.add_symlink(directory, child, &name.join(child), &stat)?,
                    _ => {}
                }
                Ok(())
            };
            match add() {
                // Removed since it was listed.
                Err(error) if Errno::from_io_error(&error) == Some(Errno::NOENT) => {}
                added => added.map_err(FilesError::read(&path.join(child)))?,
            }
        }
        Ok(subdirectories)
    }

    fn add_file(&mut self, parent: BorrowedFd<'_>, path: &Path, name: &Path) -> io::Result<()> {
        // NONBLOCK: opening a FIFO that replaced the file would wait for a writer.
        let flags = OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
        let file = File::from(openat(parent, path, flags, Mode::empty())?);
        let stat = fstat(&file)?;
        if stat.st_nlink > 1 {
            let (metadata, mut header) = (file.metadata()?, self.header(EntryType::Link, &stat));
            let first =
                self.linked.entry((metadata.dev(), metadata.ino())).or_insert_with(|| name.to_owned());
            if first != name {
                return self.archive.append_link(&mut header, name, first);
            }
        }
        let (mut header, size) = (self.header(EntryType::Regular, &stat), stat.st_size.unsigned_abs());
        header.set_size(size);
        let mut content = file.take(size);
        // Without its OS code, an error after the header is never mistaken for a removed file.
        self.archive
            .append_data(&mut header, name, &mut content)
            .map_err(|error| io::Error::new(error.kind(), error))?;
        match content.limit() {
            0 => Ok(()),
            _ => Err(io::Error::other("the file shrank while being read: try again")),
        }
    }

    fn add_symlink(
        &mut self,
        parent: BorrowedFd<'_>,
        path: &Path,
        name: &Path,
        stat: &Stat,
    ) -> io::Result<()> {
        let target = readlinkat(parent, path, Vec::new())?;
        let mut header = self.header(EntryType::Symlink, stat);
        // `Builder::append_link` would normalize the target. One that exceeds the header needs a GNU extension entry.
        if header.set_link_name_literal(target.as_bytes()).is_err() {
            let mut extension = self.header(EntryType::GNULongLink, stat);
            extension.set_size(target.as_bytes_with_nul().len() as u64);
            self.archive.append_data(&mut extension, "@LongLink", target.as_bytes_with_nul())?;
        }
        self.archive.append_data(&mut header, name, io::empty())
    }

    fn header(&self, kind: EntryType, stat: &Stat) -> Header {
        let mut header = Header::new_gnu();
        header.set_entry_type(kind);
        #[allow(clippy::useless_conversion, reason = "mode_t has 16 bits on macOS")]
        header.set_mode(u32::from(stat.st_mode) & 0o7777);
        header.set_mtime(u64::try_from(stat.st_mtime).unwrap_or(0));
        let (user, group) = if self.keep_owners { (stat.st_uid, stat.st_gid) } else { (0, 0) };
        header.set_uid(user.into());
        header.set_gid(group.into());
        header.set_size(0);
        header
    }
}

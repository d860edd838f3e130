//! Files of a folder, written to an archive.

use crate::{
    FilesError, Owners, Root, Walk,
    export::{END_OF_ARCHIVE, Exporter, Purpose},
    root::readable,
};
use nix::{
    errno::Errno,
    fcntl::{OFlag, openat},
    sys::{
        stat::{Mode, SFlag},
        statfs::{CGROUP_SUPER_MAGIC, CGROUP2_SUPER_MAGIC, PROC_SUPER_MAGIC, SYSFS_MAGIC, fstatfs},
    },
};
use std::{
    ffi::OsStr,
    io::{self, Read, Write},
    os::{fd::OwnedFd, unix::ffi::OsStrExt},
    path::{Component, Path},
};

/// The longest path in bytes that the kernel takes: nobody could unpack more.
const PATH_MAX: usize = 4096;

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
        if name.is_absolute() || name.components().any(|part| part == Component::ParentDir) {
            return Err(failed(io::Error::other(format!(
                "the archive name {name:?} is not below the archive's root"
            ))));
        }
        let mut exporter = Exporter::new(to, Purpose::Copy(owners, self.users.as_ref()));
        let mut add = |file: &OwnedFd, path: &Path, name: &Path| {
            let added = exporter.add(file, name.as_os_str().as_bytes());
            added.map_err(|source| FilesError::Read { path: path.to_owned(), source })
        };
        match add(&file, path, name)? {
            SFlag::S_IFDIR => visit_content(&file, path, name, add)?,
            SFlag::S_IFREG | SFlag::S_IFLNK => {}
            _ => return Err(FilesError::Kind { path: path.to_owned() }),
        }
        exporter.to.write_all(&END_OF_ARCHIVE).and_then(|()| exporter.to.flush()).map_err(failed)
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

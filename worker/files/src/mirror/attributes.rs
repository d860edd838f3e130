//! Reads and applies the metadata of a file through a descriptor, which may be an `O_PATH` one of a symlink.

use crate::{is_file_system_xattr, root::by_descriptor};
use rustix::fs::{
    AtFlags, CWD, FileType, Statx, StatxFlags, Timespec, Timestamps, UTIME_OMIT, statx, utimensat,
};
use std::{
    collections::BTreeMap,
    ffi::{CStr, OsString},
    fs::{self, Permissions},
    io,
    os::{
        fd::BorrowedFd,
        unix::{
            ffi::OsStrExt,
            fs::{PermissionsExt, chown},
        },
    },
    path::{Path, PathBuf},
};

/// The label that SELinux gives every new file. It cannot be removed.
const SELINUX_LABEL: &str = "security.selinux";
const PERMISSION_BITS: u32 = 0o7777;

/// The metadata that a copy keeps. It has no atime, because reading changes that.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Attributes {
    /// The file type and the permissions.
    pub mode: u32,
    pub uid: u32,
    pub gid: u32,
    /// Seconds and nanoseconds.
    pub mtime: (i64, u32),
    pub xattrs: BTreeMap<OsString, Vec<u8>>,
}

impl Attributes {
    pub fn read(file: BorrowedFd<'_>, stat: &Statx) -> io::Result<Self> {
        Ok(Self {
            mode: stat.stx_mode.into(),
            uid: stat.stx_uid,
            gid: stat.stx_gid,
            mtime: (stat.stx_mtime.tv_sec, stat.stx_mtime.tv_nsec),
            xattrs: xattrs(&by_descriptor(&file))?,
        })
    }

    /// Changes only what differs, so that an unchanged file keeps its ctime.
    pub fn apply(&self, file: BorrowedFd<'_>) -> io::Result<()> {
        let (path, mut stat) = (by_descriptor(&file), stat_at(file, c"")?);
        // The owner comes first, because chown clears setuid bits and file capabilities.
        if (stat.stx_uid, stat.stx_gid) != (self.uid, self.gid) {
            chown(&path, Some(self.uid), Some(self.gid))?;
        }
        let present = xattrs(&path)?;
        for name in present.keys() {
            if !self.xattrs.contains_key(name) && name != SELINUX_LABEL {
                xattr::remove_deref(&path, name)?;
            }
        }
        for (name, value) in &self.xattrs {
            if present.get(name) != Some(value) {
                xattr::set_deref(&path, name, value).map_err(|error| {
                    io::Error::new(error.kind(), format!("cannot set xattr `{}`: {error}", name.display()))
                })?;
            }
        }
        // A new owner or ACL may have changed the mode.
        stat = stat_at(file, c"")?;
        let permissions = self.mode & PERMISSION_BITS;
        if file_type(&stat) != FileType::Symlink && u32::from(stat.stx_mode) & PERMISSION_BITS != permissions
        {
            fs::set_permissions(&path, Permissions::from_mode(permissions))?;
        }
        if (stat.stx_mtime.tv_sec, stat.stx_mtime.tv_nsec) != self.mtime {
            let times = Timestamps {
                last_access: Timespec { tv_sec: 0, tv_nsec: UTIME_OMIT },
                last_modification: Timespec { tv_sec: self.mtime.0, tv_nsec: self.mtime.1.into() },
            };
            utimensat(CWD, &path, &times, AtFlags::empty())?;
        }
        Ok(())
    }
}

fn xattrs(path: &Path) -> io::Result<BTreeMap<OsString, Vec<u8>>> {
    let mut all = BTreeMap::new();
    let names = match xattr::list_deref(path) {
        Err(error) if error.raw_os_error() == Some(nix::libc::EOPNOTSUPP) => return Ok(all),
        names => names?,
    };
    for name in names.filter(|name| !is_file_system_xattr(name.as_bytes())) {
        if let Some(value) = xattr::get_deref(path, &name)? {
            all.insert(name, value);
        }
    }
    Ok(all)
}

/// Returns the status of a directory entry without following it, or that of the descriptor if `name` is empty.
pub(super) fn stat_at(file: BorrowedFd<'_>, name: &CStr) -> rustix::io::Result<Statx> {
    statx(file, name, AtFlags::SYMLINK_NOFOLLOW | AtFlags::EMPTY_PATH, StatxFlags::BASIC_STATS)
}

pub(super) fn file_type(stat: &Statx) -> FileType {
    FileType::from_raw_mode(stat.stx_mode.into())
}

/// Returns the path of a descriptor, for an error message.
pub(super) fn path_of(file: BorrowedFd<'_>) -> PathBuf {
    fs::read_link(by_descriptor(&file)).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::fd::AsFd;

    #[test]
    fn the_attributes_of_a_file_system_are_neither_copied_nor_removed() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let attributes = Attributes::read(file.as_fd(), &stat_at(file.as_fd(), c"").unwrap()).unwrap();
        // Only root may set this. XFS rejects the value, and lists the name only for a real ACL.
        if xattr::set(file.path(), "trusted.SGI_ACL_FILE", b"acl").is_ok() {
            attributes.apply(file.as_fd()).unwrap();
            assert!(xattr::get(file.path(), "trusted.SGI_ACL_FILE").unwrap().is_some());
        }
        assert!(xattrs(file.path()).unwrap().keys().all(|name| name == SELINUX_LABEL));
    }
}

//! The tar writer, for backups and for copies out of containers.

use crate::{
    FilesError, Owners, Root,
    pack::{Whole, visit_content},
    root::{by_descriptor, readable},
};
use nix::{
    fcntl::{OFlag, readlinkat},
    sys::stat::{FileStat, SFlag, fstat, major, minor},
};
use std::{
    collections::HashMap,
    io::{self, Write},
    os::{
        fd::OwnedFd,
        unix::ffi::{OsStrExt, OsStringExt},
    },
    path::Path,
};
use tar::{EntryType, Header};
use worker_core::user_map::UserMap;

const BLOCK: usize = 512;
/// The two blocks of zeros that end a tar archive.
pub const END_OF_ARCHIVE: [u8; 2 * BLOCK] = [0; 2 * BLOCK];
/// The memory for the names of files with hard links, and the overhead of each name, in bytes. Beyond it, a copy has
/// the content once for each name, and a backup fails.
const LINK_BYTES_MAX: usize = 256 << 20;
const LINK_OVERHEAD: usize = 64;
/// The ID that the kernel shows for an unmapped user or group.
const NOBODY: u32 = 65_534;

impl Root {
    /// Writes all entries except sockets, and returns the number of sockets. The caller appends [`END_OF_ARCHIVE`] on
    /// success, so that a failed export is recognized as truncated.
    pub fn export(&self, to: impl Write) -> Result<u64, FilesError> {
        let mut exporter = Exporter::new(to, Purpose::Backup);
        let failed = |path: &Path, source: io::Error| FilesError::Read { path: path.to_owned(), source };
        let top = Path::new(".");
        let root = self.find(top, OFlag::O_DIRECTORY).map_err(|errno| failed(top, errno.into()))?;
        exporter.add(&root, b"./").map_err(|source| failed(top, source))?;
        visit_content(&root, top, top, |file, path, name| {
            exporter.add(file, name.as_os_str().as_bytes()).map_err(|source| failed(path, source))
        })?;
        Ok(exporter.sockets)
    }
}

/// Selects the metadata that an archive keeps.
#[derive(Clone, Copy)]
pub(crate) enum Purpose<'a> {
    /// Everything but sockets, with extended attributes and exact times.
    Backup,
    /// Files, directories and links, with their owners as the container sees them.
    Copy(Owners, Option<&'a UserMap>),
}

pub(crate) struct Exporter<'a, W> {
    pub to: W,
    purpose: Purpose<'a>,
    /// The first name of each file with hard links, by device, inode and ctime: a running container may reuse an inode.
    links: HashMap<(u64, u64, i64, i64), Vec<u8>>,
    link_bytes: usize,
    sockets: u64,
}

impl<'a, W: Write> Exporter<'a, W> {
    pub fn new(to: W, purpose: Purpose<'a>) -> Self {
        Self { to, purpose, links: HashMap::new(), link_bytes: 0, sockets: 0 }
    }

    /// Writes one entry, unless its type is omitted, and returns the type.
    pub fn add(&mut self, file: &OwnedFd, name: &[u8]) -> io::Result<SFlag> {
        let stat = fstat(file)?;
        let kind = SFlag::from_bits_truncate(stat.st_mode) & SFlag::S_IFMT;
        let is_backup = matches!(self.purpose, Purpose::Backup);
        if kind == SFlag::S_IFSOCK
            || !(is_backup || [SFlag::S_IFREG, SFlag::S_IFDIR, SFlag::S_IFLNK].contains(&kind))
        {
            self.sockets += u64::from(kind == SFlag::S_IFSOCK);
            return Ok(kind);
        }
        let may_be_linked = if is_backup { kind != SFlag::S_IFDIR } else { kind == SFlag::S_IFREG };
        let first_name = if may_be_linked { self.first_name(&stat, name)? } else { None };
        let (entry_type, target) = match (first_name, kind) {
            (Some(first), _) => (EntryType::Link, first),
            (None, SFlag::S_IFLNK) => (EntryType::Symlink, readlinkat(file, "")?.into_vec()),
            (None, SFlag::S_IFDIR) => (EntryType::Directory, Vec::new()),
            (None, SFlag::S_IFIFO) => (EntryType::Fifo, Vec::new()),
            (None, SFlag::S_IFCHR) => (EntryType::Char, Vec::new()),
            (None, SFlag::S_IFBLK) => (EntryType::Block, Vec::new()),
            (None, _) => (EntryType::Regular, Vec::new()),
        };
        let mut header = header(&stat, self.purpose)?;
        // Docker's directories end with a slash.
        let needs_slash = !is_backup && kind == SFlag::S_IFDIR && !name.ends_with(b"/");
        let name = [name, if needs_slash { b"/" } else { b"" }].concat();
        let long_name = set_name(&mut header.as_old_mut().name, &name);
        let long_target = set_name(&mut header.as_old_mut().linkname, &target);
        if is_backup {
            let mut records = record(b"mtime", pax_time(stat.st_mtime, stat.st_mtime_nsec).as_bytes());
            records.extend(long_name.into_iter().flat_map(|name| record(b"path", name)));
            records.extend(long_target.into_iter().flat_map(|target| record(b"linkpath", target)));
            records.extend(xattr_records(file)?);
            self.append(header.clone(), EntryType::XHeader, records.len() as u64, records.as_slice())?;
        } else {
            // The CLI reads a copy with the tar crate, which drops PAX records that contain a newline.
            for (kind, value) in [(EntryType::GNULongName, long_name), (EntryType::GNULongLink, long_target)]
            {
                let Some(value) = value.map(|value| [value, b"\0"].concat()) else { continue };
                self.append(header.clone(), kind, value.len() as u64, value.as_slice())?;
            }
        }
        if entry_type == EntryType::Regular {
            let size = stat.st_size.unsigned_abs();
            self.append(header, entry_type, size, Whole { content: readable(file)?, left: size })?;
        } else {
            self.append(header, entry_type, 0, io::empty())?;
        }
        Ok(kind)
    }

    /// Returns the name under which a file was already written, or else records `name` for its other hard links.
    fn first_name(&mut self, stat: &FileStat, name: &[u8]) -> io::Result<Option<Vec<u8>>> {
        let key = (stat.st_dev, stat.st_ino, stat.st_ctime, stat.st_ctime_nsec);
        let first = self.links.get(&key).cloned();
        if first.is_none() && stat.st_nlink > 1 {
            self.link_bytes += name.len() + LINK_OVERHEAD;
            if self.link_bytes <= LINK_BYTES_MAX {
                self.links.insert(key, name.to_vec());
            } else if matches!(self.purpose, Purpose::Backup) {
                return Err(io::Error::other(
                    "too many files have hard links: run tar in a container instead",
                ));
            }
        }
        Ok(first)
    }

    fn append(
        &mut self,
        mut header: Header,
        kind: EntryType,
        size: u64,
        mut content: impl io::Read,
    ) -> io::Result<()> {
        header.set_entry_type(kind);
        header.set_size(size);
        header.set_cksum();
        self.to.write_all(header.as_bytes())?;
        io::copy(&mut content, &mut self.to)?;
        let padding = size.next_multiple_of(BLOCK as u64) - size;
        self.to.write_all(&[0; BLOCK][..padding as usize])
    }
}

fn header(stat: &FileStat, purpose: Purpose<'_>) -> io::Result<Header> {
    let (user, group) = match purpose {
        Purpose::Backup | Purpose::Copy(Owners::Kept, None) => (stat.st_uid, stat.st_gid),
        Purpose::Copy(Owners::Kept, Some(map)) => (
            map.users.inside(stat.st_uid).unwrap_or(NOBODY),
            map.groups.inside(stat.st_gid).unwrap_or(NOBODY),
        ),
        Purpose::Copy(Owners::Target, _) => (0, 0),
    };
    let mut header = Header::new_ustar();
    header.set_mode(stat.st_mode & 0o7777);
    header.set_uid(user.into());
    header.set_gid(group.into());
    header.set_mtime(u64::try_from(stat.st_mtime).unwrap_or(0));
    header.set_device_major(major(stat.st_rdev) as u32)?;
    header.set_device_minor(minor(stat.st_rdev) as u32)?;
    Ok(header)
}

/// Fills a name field of a header. Returns the value if it does not fit.
fn set_name<'a>(field: &mut [u8; 100], value: &'a [u8]) -> Option<&'a [u8]> {
    let length = value.len().min(field.len());
    field[..length].copy_from_slice(&value[..length]);
    (length < value.len()).then_some(value)
}

fn xattr_records(file: &OwnedFd) -> io::Result<Vec<u8>> {
    // This path resolves to the opened file itself, even if that is a symlink.
    let path = by_descriptor(file);
    let mut records = Vec::new();
    let names = match xattr::list_deref(&path) {
        Err(error) if error.raw_os_error() == Some(nix::libc::EOPNOTSUPP) => return Ok(records),
        names => names?,
    };
    // An SELinux label belongs to the host's policy.
    for name in
        names.filter(|name| name != "security.selinux" && !crate::is_file_system_xattr(name.as_bytes()))
    {
        let Some(value) = xattr::get_deref(&path, &name)? else { continue };
        let mut key = b"SCHILY.xattr.".to_vec();
        // A key ends at `=`. The escapes are those of GNU tar.
        for &byte in name.as_bytes() {
            match byte {
                b'%' => key.extend(b"%25"),
                b'=' => key.extend(b"%3D"),
                _ => key.push(byte),
            }
        }
        records.extend(record(&key, &value));
    }
    Ok(records)
}

/// Formats `LENGTH KEY=VALUE\n`, where the length counts its own digits.
fn record(key: &[u8], value: &[u8]) -> Vec<u8> {
    let rest = key.len() + value.len() + " =\n".len();
    let digits = |number: usize| number.to_string().len();
    let length = rest + digits(rest + digits(rest));
    [format!("{length} ").as_bytes(), key, b"=", value, b"\n"].concat()
}

/// Formats a time as a decimal number. The kernel counts nanoseconds forward, also before the epoch.
fn pax_time(seconds: i64, nanoseconds: i64) -> String {
    if seconds < 0 && nanoseconds > 0 {
        return format!("-{}.{:09}", -(seconds + 1), 1_000_000_000 - nanoseconds);
    }
    format!("{seconds}.{nanoseconds:09}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pax_record_starts_with_its_own_length() {
        for length in 0..1100 {
            let record = record(b"k", &vec![b'v'; length]);
            assert!(record.starts_with(format!("{} k=", record.len()).as_bytes()), "{length}");
        }
    }
}

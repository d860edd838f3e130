//! Packs an overlayfs directory as an OCI layer. The same directory always gives the same bytes.

use super::gzip::Gzip;
use super::layered::{is_whiteout, open_file, read_entry};
use super::{FilesError, check_canceled, failed, reserve, xattrs};
use build_core::tree::{Entry, FileDigest, Kind};
use build_core::tree_path::{display, join, split};
use nix::sys::stat::{major, minor};
use sha2::{Digest, Sha256};
use std::collections::HashMap;
use std::ffi::OsStr;
use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::path::Path;
use tar::{EntryType, Header};
use tokio_util::sync::CancellationToken;
use worker_images::Room;

const BLOCK: u64 = 512;
const WHITEOUT_PREFIX: &[u8] = b".wh.";
const OPAQUE_MARKER: &[u8] = b".wh..wh..opq";

/// A layer archive.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Packed {
    /// The digest of the uncompressed tar archive.
    pub diff_id: FileDigest,
    /// The digest of the compressed archive.
    pub digest: FileDigest,
    /// The size of the compressed archive, in bytes.
    pub size: u64,
}

/// Writes a layer to the file `blob`, as tar and gzip. Times after `max_modified_at` become that time.
/// The file is not synced, and the caller removes it after an error.
pub fn pack(
    layer: &Path,
    blob: &Path,
    max_modified_at: Option<i64>,
    cancel: &CancellationToken,
) -> Result<Packed, FilesError> {
    let file = File::create(blob).map_err(failed("pack", b""))?;
    let mut packer = Packer {
        layer,
        tar: Hashed::new(Gzip::new(Hashed::new(BlobFile { file, room: Room::on(layer) }))),
        max_modified_at: max_modified_at.unwrap_or(i64::MAX),
        cancel,
        inodes: HashMap::new(),
        buffer: vec![0; 128 << 10],
    };
    // The directories from the root to the current one, each with its remaining names.
    let mut stack = vec![(Vec::new(), sorted_names(layer).map_err(failed("pack", b""))?)];
    while let Some((directory, names)) = stack.last_mut() {
        let Some(name) = names.next() else {
            stack.pop();
            continue;
        };
        check_canceled(cancel)?;
        let path = join(directory, &name);
        if name.starts_with(WHITEOUT_PREFIX) {
            return Err(FilesError::Invalid(format!(
                "cannot store `/{}` in an image: a name that starts with `.wh.` marks a deleted file: rename it",
                display(&path)
            )));
        }
        let children = packer.add(&path);
        check_canceled(cancel)?;
        if let Some(names) = children.map_err(failed("pack", &path))? {
            stack.push((path, names));
        }
    }
    packer.finish().map_err(failed("pack", b""))
}

type Names = std::vec::IntoIter<Vec<u8>>;

fn sorted_names(directory: &Path) -> io::Result<Names> {
    let names = fs::read_dir(directory)?.map(|child| child.map(|child| child.file_name().into_vec()));
    let mut names = names.collect::<io::Result<Vec<_>>>()?;
    names.sort_unstable();
    Ok(names.into_iter())
}

struct Packer<'a> {
    layer: &'a Path,
    tar: Hashed<Gzip<Hashed<BlobFile>>>,
    max_modified_at: i64,
    cancel: &'a CancellationToken,
    /// The first path of each file that has several hard links.
    inodes: HashMap<u64, Vec<u8>>,
    buffer: Vec<u8>,
}

impl Packer<'_> {
    /// Adds an entry, and returns its names if it is a directory.
    fn add(&mut self, path: &[u8]) -> io::Result<Option<Names>> {
        let on_disk = self.layer.join(OsStr::from_bytes(path));
        let metadata = fs::symlink_metadata(&on_disk)?;
        if is_whiteout(&metadata) {
            let (directory, name) = split(path);
            return self.add_marker(&join(directory, &[WHITEOUT_PREFIX, name].concat())).map(|()| None);
        }
        let Some(entry) = read_entry(&on_disk, path, &metadata)? else { return Ok(None) };
        if let Some(inode) = entry.inode {
            if let Some(first) = self.inodes.get(&inode).cloned() {
                return self.add_header(path, &entry, Some(&first)).map(|()| None);
            }
            self.inodes.insert(inode, path.to_vec());
        }
        if entry.kind == Kind::Directory {
            self.add_header(&[path, b"/"].concat(), &entry, None)?;
            if xattrs::is_opaque(&on_disk)? {
                self.add_marker(&join(path, OPAQUE_MARKER))?;
            }
            return sorted_names(&on_disk).map(Some);
        }
        self.add_header(path, &entry, None)?;
        if let Kind::File(size @ 1..) = entry.kind {
            let (mut file, mut left) = (open_file(&on_disk)?, size);
            while left > 0 {
                check_canceled(self.cancel).map_err(io::Error::other)?;
                let length = left.min(self.buffer.len() as u64);
                let chunk = &mut self.buffer[..length as usize];
                file.read_exact(chunk)?;
                self.tar.write_all(chunk)?;
                left -= length;
            }
            self.pad()?;
        }
        Ok(None)
    }

    fn add_marker(&mut self, name: &[u8]) -> io::Result<()> {
        self.add_header(name, &Entry { kind: Kind::File(0), mode: 0, ..Entry::root() }, None)
    }

    /// Adds a ustar header, after a PAX header with everything that does not fit in it.
    fn add_header(&mut self, name: &[u8], entry: &Entry, hard_link: Option<&[u8]>) -> io::Result<()> {
        let (kind, link, size, device): (_, &[u8], _, _) = match (hard_link, &entry.kind) {
            (Some(target), _) => (EntryType::Link, target, 0, 0),
            (_, Kind::Symlink(target)) => (EntryType::Symlink, &target[..], 0, 0),
            (_, Kind::File(size)) => (EntryType::Regular, &[][..], *size, 0),
            (_, Kind::Directory) => (EntryType::Directory, &[][..], 0, 0),
            (_, Kind::Fifo) => (EntryType::Fifo, &[][..], 0, 0),
            (_, Kind::CharDevice(number)) => (EntryType::Char, &[][..], 0, *number),
            (_, Kind::BlockDevice(number)) => (EntryType::Block, &[][..], 0, *number),
        };
        let (mut header, mut records) = (Header::new_ustar(), Records::default());
        records.string("path", name, &mut header.as_old_mut().name);
        records.string("linkpath", link, &mut header.as_old_mut().linkname);
        header.set_entry_type(kind);
        header.set_mode(entry.mode);
        header.set_uid(records.number("uid", entry.uid.into(), 7));
        header.set_gid(records.number("gid", entry.gid.into(), 7));
        header.set_size(records.number("size", size as i64, 11));
        header.set_mtime(records.number("mtime", entry.modified_at.min(self.max_modified_at), 11));
        header.set_device_major(major(device) as u32)?;
        header.set_device_minor(minor(device) as u32)?;
        header.set_cksum();
        // A hard link repeats them, because containerd's chown of the link clears the file's capabilities.
        for (name, value) in &entry.xattrs {
            if name.contains('=') {
                return Err(io::Error::other("the name of an extended attribute contains `=`: remove it"));
            }
            records.add(&format!("SCHILY.xattr.{name}"), value);
        }
        if !records.0.is_empty() {
            let mut extended = Header::new_ustar();
            extended.set_path("PaxHeader")?;
            extended.set_entry_type(EntryType::XHeader);
            extended.set_size(records.0.len() as u64);
            extended.set_cksum();
            self.tar.write_all(extended.as_bytes())?;
            self.tar.write_all(&records.0)?;
            self.pad()?;
        }
        self.tar.write_all(header.as_bytes())
    }

    fn pad(&mut self) -> io::Result<()> {
        let length = self.tar.size.next_multiple_of(BLOCK) - self.tar.size;
        self.tar.write_all(&[0; BLOCK as usize][..length as usize])
    }

    fn finish(mut self) -> io::Result<Packed> {
        self.tar.write_all(&[0; 2 * BLOCK as usize])?;
        let diff_id = self.tar.sha256.finalize().into();
        let blob = self.tar.output.finish()?;
        Ok(Packed { diff_id, digest: blob.sha256.finalize().into(), size: blob.size })
    }
}

/// The content of a PAX header.
#[derive(Default)]
struct Records(Vec<u8>);

impl Records {
    /// Adds `LENGTH KEY=VALUE\n`, whose length includes its own digits.
    fn add(&mut self, key: &str, value: &[u8]) {
        let rest = key.len() + value.len() + 3;
        let mut length = rest;
        while length != rest + length.to_string().len() {
            length += 1;
        }
        self.0.extend_from_slice(format!("{length} {key}=").as_bytes());
        self.0.extend_from_slice(value);
        self.0.push(b'\n');
    }

    /// Fills a header field, and adds a record if the value is longer.
    fn string(&mut self, key: &str, value: &[u8], field: &mut [u8]) {
        let length = value.len().min(field.len());
        field[..length].copy_from_slice(&value[..length]);
        if length < value.len() {
            self.add(key, value);
        }
    }

    /// Returns the value for a header field of so many octal digits, or 0 after adding a record.
    fn number(&mut self, key: &str, value: i64, digits: u32) -> u64 {
        if (0..8i64.pow(digits)).contains(&value) {
            return value as u64;
        }
        self.add(key, value.to_string().as_bytes());
        0
    }
}

/// A file that does not grow into the disk's reserve.
struct BlobFile {
    file: File,
    room: Room,
}

impl Write for BlobFile {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        reserve(&mut self.room, bytes.len() as u64, 0)?;
        self.file.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.flush()
    }
}

/// A writer that hashes and counts its bytes.
struct Hashed<W> {
    output: W,
    sha256: Sha256,
    size: u64,
}

impl<W> Hashed<W> {
    fn new(output: W) -> Self {
        Self { output, sha256: Sha256::new(), size: 0 }
    }
}

impl<W: Write> Write for Hashed<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let written = self.output.write(bytes)?;
        self.sha256.update(&bytes[..written]);
        self.size += written as u64;
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.output.flush()
    }
}

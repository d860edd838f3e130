//! Packs an overlayfs directory as an OCI layer, or a root file system as a tar archive. The same directory always gives the same bytes.

use super::changes::is_runtime_file;
use super::gzip::Gzip;
use super::layered::{LayeredTree, is_whiteout};
use super::walk::{Visited, Walk};
use super::{FilesError, Unmap, check_canceled, failed, reserve, xattrs};
use build_core::tree::{Entry, FileDigest, Kind, Tree};
use build_core::tree_path::{display, join, split};
use nix::sys::stat::{major, minor};
use sha2::{Digest, Sha256};
use std::collections::HashMap;
use std::fs::File;
use std::io::{self, Read, Write};
use std::os::unix::fs::MetadataExt;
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
    write_blob(blob, |tar| {
        let mut packer = Packer::new(Content::BuildLayer, tar, &|_| {}, cancel);
        packer.max_modified_at = max_modified_at.unwrap_or(i64::MAX);
        packer.write(layer)
    })
}

/// Packs the writable layer of a container like [`pack`], without the runtime's mount points.
pub(crate) fn pack_writable_layer(
    upper: &Path,
    blob: &Path,
    unmap: Unmap,
    cancel: &CancellationToken,
) -> Result<Packed, FilesError> {
    write_blob(blob, |tar| Packer::new(Content::WritableLayer, tar, unmap, cancel).write(upper))
}

/// Writes a mounted root file system as a plain tar archive.
pub(crate) fn pack_root(root: &Path, tar: &mut dyn Write, unmap: Unmap) -> Result<(), FilesError> {
    Packer::new(Content::Root, tar, unmap, &CancellationToken::new()).write(root)
}

/// Writes the merged view of layers as a plain tar archive. Times after `max_modified_at` become that time.
pub(crate) fn pack_merged(
    tree: &LayeredTree,
    tar: &mut dyn Write,
    max_modified_at: Option<i64>,
    cancel: &CancellationToken,
) -> Result<(), FilesError> {
    let mut packer = Packer::new(Content::Root, tar, &|_| {}, cancel);
    packer.max_modified_at = max_modified_at.unwrap_or(i64::MAX);
    let mut pending = vec![Entry::root()];
    while let Some(entry) = pending.pop() {
        check_canceled(cancel)?;
        if !entry.path.is_empty() {
            packer.add_merged(tree, &entry).map_err(failed("pack", &entry.path))?;
        }
        if entry.kind == Kind::Directory {
            let children = tree.children(&entry.path).map_err(failed("list", &entry.path))?;
            pending.extend(children.into_iter().rev());
        }
    }
    packer.finish()
}

/// Writes a plain tar archive to the file `blob`, with gzip.
pub(crate) fn compress(archive: &mut dyn Read, blob: &Path) -> Result<Packed, FilesError> {
    write_blob(blob, |tar| match io::copy(archive, tar) {
        Ok(_) => Ok(()),
        Err(error) if error.raw_os_error().is_none() && error.kind() != io::ErrorKind::StorageFull => {
            Err(FilesError::Invalid(format!("cannot read the archive: {error}")))
        }
        Err(error) => Err(failed("pack", b"")(error)),
    })
}

fn write_blob(
    blob: &Path,
    write: impl FnOnce(&mut dyn Write) -> Result<(), FilesError>,
) -> Result<Packed, FilesError> {
    let file = File::create(blob).map_err(failed("pack", b""))?;
    let mut tar = Hashed::new(Gzip::new(Hashed::new(BlobFile { file, room: Room::on(blob) })));
    write(&mut tar)?;
    let diff_id = tar.sha256.finalize().into();
    let blob = tar.output.finish().map_err(failed("pack", b""))?;
    Ok(Packed { diff_id, digest: blob.sha256.finalize().into(), size: blob.size })
}

/// The kind of directory that is packed.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Content {
    BuildLayer,
    WritableLayer,
    /// A merged view, which has no whiteouts.
    Root,
}

struct Packer<'a> {
    content: Content,
    tar: &'a mut dyn Write,
    unmap: Unmap<'a>,
    max_modified_at: i64,
    cancel: &'a CancellationToken,
    /// The first path of each file that has several hard links, by device and inode.
    inodes: HashMap<(u64, u64), Vec<u8>>,
    buffer: Vec<u8>,
}

impl<'a> Packer<'a> {
    fn new(
        content: Content,
        tar: &'a mut dyn Write,
        unmap: Unmap<'a>,
        cancel: &'a CancellationToken,
    ) -> Self {
        Self {
            content,
            tar,
            unmap,
            max_modified_at: i64::MAX,
            cancel,
            inodes: HashMap::new(),
            buffer: vec![0; 128 << 10],
        }
    }

    fn write(mut self, directory: &Path) -> Result<(), FilesError> {
        let mut walk = Walk::new(directory)?;
        while let Some(file) = walk.next_file()? {
            check_canceled(self.cancel)?;
            if self.content == Content::WritableLayer && is_runtime_file(&file) {
                continue;
            }
            if let Some(reason) = self.obstacle(&file) {
                let path = display(&file.path);
                return Err(FilesError::Invalid(format!("cannot store `/{path}` in an image: {reason}")));
            }
            let added = self.add(&file);
            check_canceled(self.cancel)?;
            if added.map_err(failed("pack", &file.path))? {
                walk.enter(file)?;
            }
        }
        self.finish()
    }

    fn finish(&mut self) -> Result<(), FilesError> {
        let end = self.tar.write_all(&[0; 2 * BLOCK as usize]);
        end.and_then(|()| self.tar.flush()).map_err(failed("pack", b""))
    }

    /// Returns the reason why a layer cannot hold a file.
    fn obstacle(&self, file: &Visited) -> Option<&'static str> {
        if self.content != Content::Root && split(&file.path).1.starts_with(WHITEOUT_PREFIX) {
            Some("a name that starts with `.wh.` marks a deleted file: rename it")
        } else if self.content == Content::WritableLayer && xattrs::refers_to_lower_layer(&file.on_disk) {
            Some("overlayfs keeps its content in a lower layer: export the container and import the archive")
        } else {
            None
        }
    }

    /// Adds an entry, and returns whether it is a directory.
    fn add(&mut self, file: &Visited) -> io::Result<bool> {
        let (path, is_layer) = (file.path.as_slice(), self.content != Content::Root);
        if is_layer && is_whiteout(&file.metadata) {
            let (directory, name) = split(path);
            return self.add_marker(&join(directory, &[WHITEOUT_PREFIX, name].concat())).map(|()| false);
        }
        let Some(mut entry) = file.entry()? else { return Ok(false) };
        (self.unmap)(&mut entry);
        if let Some(inode) = entry.inode.map(|inode| (file.metadata.dev(), inode)) {
            if let Some(first) = self.inodes.get(&inode).cloned() {
                return self.add_header(path, &entry, Some(&first)).map(|()| false);
            }
            self.inodes.insert(inode, path.to_vec());
        }
        if entry.kind == Kind::Directory {
            self.add_header(&[path, b"/"].concat(), &entry, None)?;
            if is_layer && xattrs::is_opaque(&file.on_disk)? {
                self.add_marker(&join(path, OPAQUE_MARKER))?;
            }
            return Ok(true);
        }
        self.add_header(path, &entry, None)?;
        if let Kind::File(size @ 1..) = entry.kind {
            self.add_content(file.open()?, size)?;
        }
        Ok(false)
    }

    fn add_content(&mut self, file: impl Read, size: u64) -> io::Result<()> {
        // A running container may truncate the file. As in GNU tar, zeros make up the size in the header.
        let (mut content, mut left) = (file.take(size).chain(io::repeat(0)), size);
        while left > 0 {
            check_canceled(self.cancel).map_err(io::Error::other)?;
            let length = left.min(self.buffer.len() as u64);
            let chunk = &mut self.buffer[..length as usize];
            content.read_exact(chunk)?;
            self.tar.write_all(chunk)?;
            left -= length;
        }
        self.pad(size)
    }

    /// Adds an entry of a stack of layers.
    fn add_merged(&mut self, tree: &LayeredTree, entry: &Entry) -> io::Result<()> {
        if let Some(inode) = entry.inode.map(|inode| (0, inode)) {
            if let Some(first) = self.inodes.get(&inode).cloned() {
                return self.add_header(&entry.path, entry, Some(&first));
            }
            self.inodes.insert(inode, entry.path.to_vec());
        }
        let suffix: &[u8] = if entry.kind == Kind::Directory { b"/" } else { b"" };
        self.add_header(&[&entry.path[..], suffix].concat(), entry, None)?;
        match entry.kind {
            Kind::File(size) => self.add_content(tree.open(entry)?, size),
            _ => Ok(()),
        }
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
            self.pad(records.0.len() as u64)?;
        }
        self.tar.write_all(header.as_bytes())
    }

    /// Fills the last block after content of `size` bytes.
    fn pad(&mut self, size: u64) -> io::Result<()> {
        let length = size.next_multiple_of(BLOCK) - size;
        self.tar.write_all(&[0; BLOCK as usize][..length as usize])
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

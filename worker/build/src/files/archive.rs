//! Extraction of tar archives, for `ADD` and for remote contexts.
//!
//! The destination is the root directory for every path and link in the archive.

use super::owner::Owner;
use super::writer::Writer;
use super::{FilesError, check_canceled, failed};
use build_core::compression::decompress;
use build_core::tree::{Entry, Kind};
use build_core::tree_path::{display, join, split};
use std::error::Error;
use std::fs::File;
use std::io::{self, Read};
use std::path::Path;
use tokio_util::sync::CancellationToken;
use worker_images::{ArchiveEntry, ArchiveEntryKind, ArchiveError, ArchiveReader, UnpackError};

/// Extracts a remote context into the empty directory `output`, with 0:0 as the owner of all files.
/// Returns false if the file is not a tar archive.
pub fn extract(archive: &Path, output: &Path, cancel: &CancellationToken) -> Result<bool, FilesError> {
    let name = archive.file_name().unwrap_or_default().as_encoded_bytes();
    let file = File::open(archive).map_err(failed("read", name))?;
    let mut writer = Writer::new(&[], output);
    writer.owner = Some(Owner::default());
    let is_archive = unpack(file, name, &mut writer, b"", cancel)?;
    writer.flush()?;
    Ok(is_archive)
}

/// Extracts a file below the resolved path `root`. Returns false, and changes nothing, unless the file starts with a
/// valid tar entry.
pub(super) fn unpack(
    file: File,
    name: &[u8],
    writer: &mut Writer,
    root: &[u8],
    cancel: &CancellationToken,
) -> Result<bool, FilesError> {
    let size = file.metadata().map_err(failed("read", name))?.len();
    let input = decompress(Cancelable { input: file, cancel }).map_err(failed("read", name))?;
    let mut reader = ArchiveReader::new(Cancelable { input, cancel }, size, &writer.on_disk(b""));
    let rejected =
        |error: UnpackError| check_canceled(cancel).err().unwrap_or_else(|| describe(name, &error));
    let mut next = match reader.next_entry() {
        Ok(None) => return Ok(false),
        Err(UnpackError::Archive(error)) if is_other_format(&error) => {
            return check_canceled(cancel).map(|()| false);
        }
        first => first.map_err(rejected)?,
    };
    writer.create_directories(root)?;
    while let Some(member) = next {
        // The destination keeps its attributes.
        if !member.path.is_empty() {
            let path = writer.locate(root, &member.path)?;
            reader.reserve(std::mem::take(&mut writer.created_parents)).map_err(rejected)?;
            match convert(member) {
                Member::Entry(entry) => {
                    if let Some(file) = writer.create(&path, &entry.kind)? {
                        reader.write_content(&file).map_err(rejected)?;
                    }
                    writer.set_attributes(&path, &entry, entry.mode)?;
                }
                Member::HardLink(target) => {
                    let (directory, file_name) = split(&target);
                    let target = join(&writer.resolve(root, directory)?, file_name);
                    writer.link(&path, &target)?;
                }
            }
        }
        next = reader.next_entry().map_err(rejected)?;
    }
    Ok(true)
}

enum Member {
    Entry(Entry),
    HardLink(Vec<u8>),
}

fn convert(member: ArchiveEntry) -> Member {
    let kind = match member.kind {
        ArchiveEntryKind::HardLink(target) => return Member::HardLink(target),
        ArchiveEntryKind::File(size) => Kind::File(size),
        ArchiveEntryKind::Directory => Kind::Directory,
        ArchiveEntryKind::Symlink(target) => Kind::Symlink(target.into()),
        ArchiveEntryKind::CharDevice(number) => Kind::CharDevice(number),
        ArchiveEntryKind::BlockDevice(number) => Kind::BlockDevice(number),
        ArchiveEntryKind::Fifo => Kind::Fifo,
    };
    let xattrs =
        member.xattrs.into_iter().filter_map(|(name, value)| Some((String::from_utf8(name).ok()?, value)));
    Member::Entry(Entry {
        path: member.path.into(),
        kind,
        mode: member.mode,
        uid: member.uid,
        gid: member.gid,
        modified_at: member.modified_at,
        modified_nanos: 0,
        xattrs: xattrs.collect(),
        inode: None,
    })
}

/// Returns whether an error at the first entry means that the file is not a tar archive.
fn is_other_format(error: &ArchiveError) -> bool {
    match error {
        ArchiveError::NotTar | ArchiveError::Truncated { .. } | ArchiveError::Corrupt { .. } => true,
        ArchiveError::Unreadable { source, .. } => {
            source.raw_os_error().is_none() && source.kind() != io::ErrorKind::OutOfMemory
        }
        _ => false,
    }
}

fn describe(name: &[u8], error: &UnpackError) -> FilesError {
    let cause = match (error, error.source()) {
        (UnpackError::Escape { entry, reason }, _) => {
            format!("entry `{entry}` is rejected because {reason}: create the archive without it")
        }
        (_, Some(source)) => format!("{error}: {source}"),
        _ => error.to_string(),
    };
    let cause = cause.replace(char::is_control, "\u{fffd}");
    FilesError::Invalid(format!("cannot extract `{}`: {cause}", display(name)))
}

/// A reader that fails once the build is canceled.
struct Cancelable<'a, R> {
    input: R,
    cancel: &'a CancellationToken,
}

impl<R: Read> Read for Cancelable<'_, R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        check_canceled(self.cancel).map_err(io::Error::other)?;
        self.input.read(buffer)
    }
}

//! Writes the content of a file, with a hole for every block of zeros.

use std::fs::File;
use std::io::{self, Read};
use std::os::unix::fs::FileExt;

use super::limits::ArchiveError;
use super::sparse::FileMap;
use super::tar_stream::TarStream;
use crate::disk::fs::FsError;
use crate::disk::room::Room;

/// The block size of common file systems, in bytes. A shorter run of zeros saves no space.
const BLOCK: usize = 4096;
static ZEROS: [u8; BLOCK] = [0; BLOCK];

/// A failure to write the content of a file.
#[derive(Debug, thiserror::Error)]
pub(super) enum ContentError {
    #[error(transparent)]
    Archive(#[from] ArchiveError),
    #[error(transparent)]
    Space(#[from] FsError),
    #[error(transparent)]
    Write(#[from] io::Error),
}

/// Copies the current member of `stream` to the empty `file`. Only blocks with data count as disk usage.
pub(super) fn write<R: Read>(
    file: &File,
    map: &FileMap,
    stream: &mut TarStream<R>,
    room: &mut Room,
    buffer: &mut [u8],
) -> Result<(), ContentError> {
    // Even a segment of one byte allocates a block. The first one was counted with the entry.
    let overhead = (map.segments.len().saturating_sub(1) * BLOCK) as u64;
    stream.take(overhead)?;
    room.take(overhead, 0)?;
    let mut written_to = 0;
    for segment in &map.segments {
        let (mut offset, end) = (segment.offset, segment.offset + segment.length);
        while offset < end {
            // Reads end at a block boundary, so that the following ones start at one.
            let aligned = buffer.len() as u64 - offset % BLOCK as u64;
            let chunk = &mut buffer[..aligned.min(end - offset) as usize];
            stream.read_content(chunk)?;
            let mut rest: &[u8] = chunk;
            while !rest.is_empty() {
                let (length, is_hole) = leading_run(rest, offset);
                if is_hole {
                    stream.take_zeros(length as u64)?;
                } else {
                    stream.take(length as u64)?;
                    room.take(length as u64, 0)?;
                    file.write_all_at(&rest[..length], offset)?;
                    written_to = offset + length as u64;
                }
                rest = &rest[length..];
                offset += length as u64;
            }
        }
    }
    if written_to < map.size {
        file.set_len(map.size)?;
    }
    Ok(())
}

/// Returns the length of the leading blocks that are either all zeros or all data, and whether they are zeros.
/// `offset` is the position of `bytes` in the file.
fn leading_run(bytes: &[u8], offset: u64) -> (usize, bool) {
    let is_zeros = |block: &[u8]| *block == ZEROS[..block.len()];
    let (first, rest) = bytes.split_at(bytes.len().min(BLOCK - (offset % BLOCK as u64) as usize));
    let is_hole = is_zeros(first);
    let more: usize =
        rest.chunks(BLOCK).take_while(|block| is_zeros(block) == is_hole).map(<[u8]>::len).sum();
    (first.len() + more, is_hole)
}

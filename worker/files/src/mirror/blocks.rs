//! The content of regular files, as blocks of data and holes.

use super::{MirrorError, attributes::path_of, meter::Meter};
use rustix::{
    fs::{FallocateFlags, SeekFrom, fallocate, seek},
    io::Errno,
};
use std::{
    fs::File,
    io,
    ops::Range,
    os::{fd::AsFd, unix::fs::FileExt},
};

/// The unit of comparison. No block crosses a multiple of it.
pub(super) const BLOCK_BYTES: usize = 64 << 10;

/// A part of a file.
pub(super) enum Block<'a> {
    Data { offset: u64, bytes: &'a [u8] },
    Hole(Range<u64>),
}

/// Reads a file in order. The blocks cover exactly `size` bytes, even if the file grows or shrinks meanwhile.
pub(super) struct Blocks<'a> {
    pub file: &'a File,
    pub size: u64,
    offset: u64,
    /// The current or next extent of data.
    extent: Range<u64>,
    buffer: &'a mut [u8],
}

impl<'a> Blocks<'a> {
    /// `buffer` must have [`BLOCK_BYTES`].
    pub fn new(file: &'a File, size: u64, buffer: &'a mut [u8]) -> Self {
        Self { file, size, offset: 0, extent: 0..0, buffer }
    }

    /// Returns the number of bytes that were not read yet.
    pub fn remaining(&self) -> u64 {
        self.size - self.offset
    }

    pub fn read(&mut self, meter: &mut Meter<'_>) -> Result<Option<Block<'_>>, MirrorError> {
        let (file, offset) = (self.file, self.offset);
        if offset == self.size {
            return Ok(None);
        }
        meter.tick()?;
        let failed = |source| MirrorError::Read { path: path_of(file.as_fd()), source };
        if offset >= self.extent.end {
            self.extent = next_extent(file, offset..self.size).map_err(failed)?;
        }
        if offset >= self.extent.start {
            let length = (BLOCK_BYTES as u64 - offset % BLOCK_BYTES as u64).min(self.extent.end - offset);
            match file.read_exact_at(&mut self.buffer[..length as usize], offset) {
                Ok(()) => {
                    self.offset += length;
                    meter.visit(length);
                    meter.totals.read_bytes += length;
                    return Ok(Some(Block::Data { offset, bytes: &self.buffer[..length as usize] }));
                }
                // The truncation changed the ctime, so the next pass reads the file again.
                Err(error) if error.kind() == io::ErrorKind::UnexpectedEof && meter.pass.is_live => {
                    self.extent = self.size..self.size;
                }
                Err(error) => return Err(failed(error)),
            }
        }
        self.offset = self.extent.start;
        meter.visit(self.offset - offset);
        Ok(Some(Block::Hole(offset..self.offset)))
    }
}

/// Returns the first extent of data in a range, or the empty range at its end.
fn next_extent(file: &File, range: Range<u64>) -> io::Result<Range<u64>> {
    let find = |position| match seek(file, position) {
        Err(Errno::NXIO) => Ok(range.end),
        found => found.map(|offset| offset.min(range.end)),
    };
    let start = find(SeekFrom::Data(range.start))?;
    if start == range.end {
        return Ok(start..start);
    }
    // A hole may have been punched between the two calls.
    Ok(start..find(SeekFrom::Hole(start))?.max(start + 1))
}

/// Makes a range of a file a hole. The file is not touched if it is one already.
pub(super) fn punch_hole(file: &File, range: Range<u64>) -> io::Result<()> {
    let start = next_extent(file, range.clone())?.start;
    if start == range.end {
        return Ok(());
    }
    // The file's last, partial block is only freed if the hole covers all of it.
    let is_last = range.end == file.metadata()?.len();
    let end = if is_last { range.end.next_multiple_of(BLOCK_BYTES as u64) } else { range.end };
    match fallocate(file, FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE, start, end - start) {
        Err(Errno::OPNOTSUPP) => {
            let zeros = vec![0; BLOCK_BYTES];
            (start..range.end).step_by(BLOCK_BYTES).try_for_each(|offset| {
                file.write_all_at(&zeros[..(range.end - offset).min(BLOCK_BYTES as u64) as usize], offset)
            })
        }
        punched => Ok(punched?),
    }
}

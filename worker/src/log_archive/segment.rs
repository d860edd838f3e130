//! Compressed log files, named `NUMBER_FIRST_LAST.json.zst` after the times of their lines in nanoseconds.
//!
//! Each block of whole lines is a zstd frame, so a search can seek, and needs one decompressor for all open files. A skippable
//! frame (RFC 8878, 3.1.2) before it holds its compressed and original lengths, so `zstd -d` restores the original file.

use proto::whole_file;
use std::{
    fs::{self, File},
    io::{self, Read, Seek, SeekFrom},
    ops::Range,
    os::unix::fs::FileExt,
    path::Path,
};
use worker_runtime::logs::{Scanner, line_at};
use zstd::{
    bulk::{Compressor, Decompressor},
    zstd_safe::CParameter,
};

/// The largest block. A longer line is damaged.
const BLOCK_BYTES: u64 = 256 << 10;
/// The magic number and content length of the skippable frame.
const HEADER_START: [u32; 2] = [0x184D_2A50, 8];
const HEADER_BYTES: usize = 16;
/// The fastest regular level, to keep up with a flood.
const LEVEL: i32 = 1;

/// A compressed log file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Segment {
    pub number: u64,
    pub first_ns: i64,
    pub last_ns: i64,
    pub bytes: u64,
}

impl Segment {
    pub(super) fn name(&self) -> String {
        format!("{:08}_{}_{}.json.zst", self.number, self.first_ns, self.last_ns)
    }

    pub(super) fn parse(name: &str, bytes: u64) -> Option<Self> {
        let (number, times) = name.strip_suffix(".json.zst")?.split_once('_')?;
        let (first, last) = times.split_once('_')?;
        Some(Self {
            number: number.parse().ok()?,
            first_ns: first.parse().ok()?,
            last_ns: last.parse().ok()?,
            bytes,
        })
    }

    /// Compresses a log file into a directory. Returns `None` if it has no lines.
    pub(super) fn write(plain: &File, number: u64, directory: &Path) -> io::Result<Option<Self>> {
        let mut compressor = Compressor::new(LEVEL)?;
        compressor.set_parameter(CParameter::ChecksumFlag(true))?;
        let temporary = directory.join(TEMPORARY);
        let mut writer = whole_file::Writer::create(&temporary)?;
        let mut segment = Self { number, first_ns: i64::MAX, last_ns: i64::MIN, bytes: 0 };
        let (mut block, mut scanner, mut unread) = (Vec::new(), Scanner::default(), 0..u64::MAX);
        while read_plain(plain, &mut unread, &mut block)? {
            let mut at = 0;
            while at < block.len() {
                let line = line_at(&block, at);
                at = line.end;
                // The clock may have been set back, so any line can be the earliest.
                if let Some(time) = scanner.time_ns(&block[line]) {
                    (segment.first_ns, segment.last_ns) =
                        (segment.first_ns.min(time), segment.last_ns.max(time));
                }
            }
            let frame = compressor.compress(&block)?;
            let header = [HEADER_START[0], HEADER_START[1], frame.len() as u32, block.len() as u32];
            writer.append(header.map(u32::to_le_bytes).as_flattened())?;
            writer.append(&frame)?;
            segment.bytes += (HEADER_BYTES + frame.len()) as u64;
        }
        if segment.first_ns > segment.last_ns {
            return Ok(None);
        }
        writer.commit()?;
        fs::rename(temporary, directory.join(segment.name()))?;
        Ok(Some(segment))
    }
}

/// The name of a segment until its times are known.
pub(super) const TEMPORARY: &str = "compressing";

/// The memory that all open files of a search share.
#[derive(Default)]
pub(crate) struct Buffers {
    decompressor: Decompressor<'static>,
    frame: Vec<u8>,
    block: Vec<u8>,
}

/// An open log file. Its offsets are those of the original file, also after compression.
pub(crate) struct LogFile {
    file: File,
    unread: Range<u64>,
    /// `None` if the file is not compressed.
    next_frame: Option<FramePosition>,
}

#[derive(Default)]
struct FramePosition {
    compressed: u64,
    original: u64,
}

impl LogFile {
    pub(super) fn new(file: File, is_compressed: bool, unread: Range<u64>) -> Self {
        Self { file, unread, next_frame: is_compressed.then(FramePosition::default) }
    }

    /// Returns the next block of whole lines.
    pub(crate) fn read<'a>(&mut self, buffers: &'a mut Buffers) -> io::Result<Option<&'a [u8]>> {
        let Buffers { decompressor, frame, block } = buffers;
        let Some(next) = &mut self.next_frame else {
            let has_block = read_plain(&self.file, &mut self.unread, block)?;
            return Ok(has_block.then_some(block.as_slice()));
        };
        let file_bytes = self.file.metadata()?.len();
        while next.compressed < file_bytes && next.original < self.unread.end {
            let mut header = [[0u8; 4]; 4];
            self.file.read_exact_at(header.as_flattened_mut(), next.compressed)?;
            let [magic, length, compressed, original] = header.map(u32::from_le_bytes);
            if [magic, length] != HEADER_START || u64::from(compressed.max(original)) > 2 * BLOCK_BYTES {
                return Err(io::Error::new(io::ErrorKind::InvalidData, "invalid block header"));
            }
            let (frame_start, block_start) = (next.compressed + HEADER_BYTES as u64, next.original);
            next.compressed = frame_start + u64::from(compressed);
            next.original += u64::from(original);
            if next.original <= self.unread.start {
                continue;
            }
            frame.resize(compressed as usize, 0);
            self.file.read_exact_at(frame, frame_start)?;
            block.resize(original as usize, 0);
            let length = decompressor.decompress_to_buffer(frame, block.as_mut_slice())? as u64;
            let index = |offset: u64| offset.saturating_sub(block_start).min(length) as usize;
            return Ok(Some(&block[index(self.unread.start)..index(self.unread.end)]));
        }
        Ok(None)
    }
}

/// Reads the next block of an uncompressed file, and returns whether there was one.
fn read_plain(mut file: &File, unread: &mut Range<u64>, block: &mut Vec<u8>) -> io::Result<bool> {
    block.clear();
    file.seek(SeekFrom::Start(unread.start))?;
    file.take(BLOCK_BYTES.min(unread.end.saturating_sub(unread.start))).read_to_end(block)?;
    if let Some(newline) = block.iter().rposition(|byte| *byte == b'\n') {
        block.truncate(newline + 1);
    }
    unread.start += block.len() as u64;
    Ok(!block.is_empty())
}

/// Returns the end of the last whole line of an uncompressed file, and at least `start`.
pub(super) fn end_of_lines(file: &File, start: u64) -> io::Result<u64> {
    let length = file.metadata()?.len();
    let (mut unread, mut block) = (start.max(length.saturating_sub(BLOCK_BYTES))..length, Vec::new());
    let before = unread.start;
    read_plain(file, &mut unread, &mut block)?;
    Ok(if block.ends_with(b"\n") { unread.start } else { before })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log_archive::testing::line;
    use proptest::{prelude::*, test_runner::RngSeed};

    fn read(compressed: &[u8], range: Range<u64>) -> io::Result<Vec<u8>> {
        let file = tempfile::tempfile()?;
        file.write_all_at(compressed, 0)?;
        let (mut file, mut buffers, mut all) =
            (LogFile::new(file, true, range), Buffers::default(), Vec::new());
        while let Some(block) = file.read(&mut buffers)? {
            all.extend_from_slice(block);
        }
        Ok(all)
    }

    #[test]
    fn a_segment_is_a_zstd_file_that_keeps_the_original_offsets() {
        let original = (1..=800).rev().map(|ms| line(ms, &"x".repeat(1000))).collect::<String>().into_bytes();
        let (plain, directory) = (tempfile::tempfile().unwrap(), tempfile::tempdir().unwrap());
        plain.write_all_at(&original, 0).unwrap();
        let segment = Segment::write(&plain, 7, directory.path()).unwrap().unwrap();
        assert_eq!(segment.name(), "00000007_1000000_800000000.json.zst");
        let compressed = fs::read(directory.path().join(segment.name())).unwrap();
        assert_eq!(Segment::parse(&segment.name(), compressed.len() as u64), Some(segment));
        assert!(zstd::decode_all(compressed.as_slice()).unwrap() == original);
        assert!(read(&compressed, 300_000..600_000).unwrap() == original[300_000..600_000]);
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn a_damaged_segment_never_yields_other_lines(at in any::<usize>(), byte in any::<u8>()) {
            let mut segment = include_bytes!("golden/segment-1.json.zst").to_vec();
            let (original, at) = (read(&segment, 0..u64::MAX).unwrap(), at % segment.len());
            segment[at] = byte;
            prop_assert!(original.starts_with(&read(&segment, 0..u64::MAX).unwrap_or_default()));
        }
    }
}

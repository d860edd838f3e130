//! A deterministic gzip encoder that spends little time on incompressible data.
//!
//! Each chunk is compressed by itself. If its first bytes do not shrink, the rest is stored, which is many times faster.

use flate2::{Compress, Compression, Crc, FlushCompress};
use std::io::{self, Write};

const CHUNK_BYTES: usize = 512 << 10;
const PROBE_BYTES: usize = 16 << 10;
/// The fastest level that uses dynamic Huffman codes.
const LEVEL: u32 = 2;
/// Deflate, no flags, no time, unknown operating system.
const HEADER: [u8; 10] = [0x1f, 0x8b, 8, 0, 0, 0, 0, 0, 0, 0xff];
/// An empty stored block that is marked as the last.
const FINAL_BLOCK: [u8; 5] = [1, 0, 0, 0xff, 0xff];

pub(super) struct Gzip<W> {
    output: W,
    compressor: Compress,
    crc: Crc,
    chunk: Vec<u8>,
    encoded: Vec<u8>,
}

impl<W: Write> Gzip<W> {
    pub(super) fn new(output: W) -> Self {
        let compressor = Compress::new(Compression::new(LEVEL), false);
        Self { output, compressor, crc: Crc::new(), chunk: Vec::new(), encoded: HEADER.to_vec() }
    }

    /// Writes the rest of the stream, and returns the output.
    pub(super) fn finish(mut self) -> io::Result<W> {
        self.write_chunk()?;
        let (sum, size) = (self.crc.sum().to_le_bytes(), self.crc.amount().to_le_bytes());
        self.output.write_all(&[FINAL_BLOCK.as_slice(), &sum, &size].concat())?;
        Ok(self.output)
    }

    fn write_chunk(&mut self) -> io::Result<()> {
        self.crc.update(&self.chunk);
        let (probe, rest) = self.chunk.split_at(self.chunk.len().min(PROBE_BYTES));
        if deflate(&mut self.compressor, probe, &mut self.encoded)? * 100 < probe.len() * 95 {
            deflate(&mut self.compressor, rest, &mut self.encoded)?;
        } else {
            for block in rest.chunks(u16::MAX.into()) {
                let length = block.len() as u16;
                self.encoded.push(0);
                self.encoded.extend(length.to_le_bytes());
                self.encoded.extend((!length).to_le_bytes());
                self.encoded.extend_from_slice(block);
            }
        }
        self.output.write_all(&self.encoded)?;
        self.encoded.clear();
        self.chunk.clear();
        Ok(())
    }
}

/// Appends deflate blocks and returns their size. The full flush ends them at a byte boundary, and keeps later blocks from
/// referring to them, so stored blocks can come in between.
fn deflate(compressor: &mut Compress, input: &[u8], output: &mut Vec<u8>) -> io::Result<usize> {
    if input.is_empty() {
        return Ok(0);
    }
    let (read_before, length_before) = (compressor.total_in(), output.len());
    output.reserve(input.len() * 2 + 1024);
    compressor.compress_vec(input, output, FlushCompress::Full).map_err(io::Error::other)?;
    if compressor.total_in() - read_before != input.len() as u64 || output.len() == output.capacity() {
        return Err(io::Error::other("the compressed data does not fit its buffer"));
    }
    Ok(output.len() - length_before)
}

impl<W: Write> Write for Gzip<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.chunk.len() == CHUNK_BYTES {
            self.write_chunk()?;
        }
        let taken = bytes.len().min(CHUNK_BYTES - self.chunk.len());
        self.chunk.extend_from_slice(&bytes[..taken]);
        Ok(taken)
    }

    /// Does nothing, because the output must not depend on when it is called.
    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

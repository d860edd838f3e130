//! Detection of tar archives and their compression.

use std::io::{self, BufRead, BufReader, Cursor, Read};
use xz4rust::{XzDecoder, XzNextBlockResult};

/// The number of leading bytes that [`is_archive`] needs.
pub const HEADER_BYTES: usize = 512;

const GZIP: &[u8] = b"\x1f\x8b\x08";
const BZIP2: &[u8] = b"BZh";
const XZ: &[u8] = b"\xfd7zXZ\0";
const ZSTD: &[u8] = b"\x28\xb5\x2f\xfd";
/// The largest xz dictionary, in bytes, which is that of `xz -9`.
const MAX_XZ_DICTIONARY: usize = 64 << 20;

/// Returns whether a stream that starts with these bytes is a tar archive or is compressed.
pub fn is_archive(header: &[u8]) -> bool {
    is_tar(header) || [GZIP, BZIP2, XZ, ZSTD].iter().any(|magic| header.starts_with(magic))
}

fn is_tar(header: &[u8]) -> bool {
    let Some(block) = header.get(..HEADER_BYTES) else { return false };
    let mut expected = tar::Header::from_byte_slice(block).clone();
    let stored = expected.cksum().ok();
    expected.set_cksum();
    stored == expected.cksum().ok() || block.iter().all(|byte| *byte == 0)
}

/// Returns the tar stream in a plain or compressed archive.
pub(crate) fn decompress<'a>(mut archive: impl Read + 'a) -> io::Result<Box<dyn Read + 'a>> {
    let mut header = Vec::new();
    archive.by_ref().take(HEADER_BYTES as u64).read_to_end(&mut header)?;
    let stream = BufReader::with_capacity(64 << 10, Cursor::new(header.clone()).chain(archive));
    Ok(match header.as_slice() {
        header if header.is_empty() || is_tar(header) => Box::new(stream),
        header if header.starts_with(GZIP) => Box::new(flate2::bufread::MultiGzDecoder::new(stream)),
        header if header.starts_with(BZIP2) => Box::new(bzip2::bufread::MultiBzDecoder::new(stream)),
        header if header.starts_with(XZ) => {
            let decoder = XzDecoder::in_heap_with_alloc_dict_size(0, MAX_XZ_DICTIONARY);
            Box::new(XzReader { input: stream, decoder, is_in_stream: false })
        }
        header if header.starts_with(ZSTD) => Box::new(zstd::Decoder::with_buffer(stream)?),
        _ => return Err(io::Error::other("expected a tar archive: plain, gzip, bzip2, xz or zstd")),
    })
}

/// A decoder for concatenated xz streams.
struct XzReader<R> {
    input: R,
    decoder: Box<XzDecoder<'static>>,
    is_in_stream: bool,
}

impl<R: BufRead> Read for XzReader<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if buffer.is_empty() {
            return Ok(0);
        }
        loop {
            let input = self.input.fill_buf()?;
            let (consumed, produced) = match (input.first(), self.is_in_stream) {
                (None, false) => return Ok(0),
                (None, true) => return Err(io::ErrorKind::UnexpectedEof.into()),
                // Padding between streams.
                (Some(0), false) => (1, 0),
                _ => match self.decoder.decode(input, buffer) {
                    Ok(XzNextBlockResult::NeedMoreData(consumed, produced)) => {
                        self.is_in_stream = true;
                        (consumed, produced)
                    }
                    Ok(XzNextBlockResult::EndOfStream(consumed, produced)) => {
                        self.is_in_stream = false;
                        self.decoder.reset();
                        (consumed, produced)
                    }
                    Err(error) => return Err(io::Error::other(format!("invalid xz data: {error}"))),
                },
            };
            self.input.consume(consumed);
            if produced > 0 {
                return Ok(produced);
            }
        }
    }
}

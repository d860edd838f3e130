//! Decompression of archives, selected by their first bytes.

use std::io::{self, BufRead, BufReader, Cursor, Read};
use xz4rust::{XzDecoder, XzError, XzNextBlockResult};

/// The largest xz dictionary, in bytes, which is that of `xz -9`.
const MAX_XZ_DICTIONARY: usize = 64 << 20;
/// The length of the longest magic number.
const MAGIC_BYTES: u64 = 6;

/// A compression format.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Compression {
    /// gzip.
    Gzip,
    /// bzip2.
    Bzip2,
    /// xz.
    Xz,
    /// Zstandard.
    Zstd,
}

impl Compression {
    /// Detects the format of a stream from its first bytes.
    pub fn of(header: &[u8]) -> Option<Self> {
        match header {
            [0x1f, 0x8b, 0x08, ..] => Some(Self::Gzip),
            [b'B', b'Z', b'h', b'1'..=b'9', ..] => Some(Self::Bzip2),
            [0xfd, b'7', b'z', b'X', b'Z', 0, ..] => Some(Self::Xz),
            // The second form is a skippable frame.
            [0x28, 0xb5, 0x2f, 0xfd, ..] | [0x50..=0x5f, 0x2a, 0x4d, 0x18, ..] => Some(Self::Zstd),
            _ => None,
        }
    }
}

/// Returns the content of a stream that is plain or compressed with gzip, bzip2, xz or zstd.
pub fn decompress<'a>(mut stream: impl Read + 'a) -> io::Result<Box<dyn Read + 'a>> {
    let mut header = Vec::new();
    stream.by_ref().take(MAGIC_BYTES).read_to_end(&mut header)?;
    let compression = Compression::of(&header);
    let input = BufReader::with_capacity(64 << 10, Cursor::new(header).chain(stream));
    Ok(match compression {
        Some(Compression::Gzip) => Box::new(flate2::bufread::MultiGzDecoder::new(input)),
        Some(Compression::Bzip2) => Box::new(bzip2::bufread::MultiBzDecoder::new(input)),
        Some(Compression::Xz) => {
            let decoder = XzDecoder::in_heap_with_alloc_dict_size(0, MAX_XZ_DICTIONARY);
            Box::new(XzStreams { input, decoder, is_between_streams: false })
        }
        Some(Compression::Zstd) => Box::new(zstd::stream::read::Decoder::with_buffer(input)?),
        None => Box::new(input),
    })
}

/// The content of concatenated xz streams. A dictionary that is too large gives [`io::ErrorKind::OutOfMemory`].
struct XzStreams<R> {
    input: R,
    decoder: Box<XzDecoder<'static>>,
    is_between_streams: bool,
}

impl<R: BufRead> Read for XzStreams<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let mut produced = 0;
        while produced == 0 && !buffer.is_empty() {
            let input = self.input.fill_buf()?;
            let consumed = match (input.first(), self.is_between_streams) {
                (None, true) => break,
                (None, false) => return Err(io::ErrorKind::UnexpectedEof.into()),
                // Padding.
                (Some(0), true) => 1,
                _ => {
                    let result = self.decoder.decode(input, buffer).map_err(xz_error)?;
                    self.is_between_streams = matches!(result, XzNextBlockResult::EndOfStream(..));
                    if self.is_between_streams {
                        self.decoder.reset();
                    }
                    produced = result.output_produced();
                    result.input_consumed()
                }
            };
            self.input.consume(consumed);
        }
        Ok(produced)
    }
}

fn xz_error(error: XzError) -> io::Error {
    match error {
        XzError::DictionaryTooLarge(_) => io::Error::new(
            io::ErrorKind::OutOfMemory,
            "the xz dictionary exceeds the limit of 64 MiB: compress the archive with a standard preset",
        ),
        error => io::Error::other(format!("invalid xz data: {error}")),
    }
}

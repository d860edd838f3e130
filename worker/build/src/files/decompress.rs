//! Decompression of archives, selected by their first bytes.

use std::io::{self, BufRead, BufReader, Read};
use xz4rust::{XzDecoder, XzError, XzNextBlockResult};

/// The largest xz dictionary, in bytes, which is that of `xz -9`.
const MAX_XZ_DICTIONARY: usize = 64 << 20;

/// Returns the content of a file that is plain or compressed with gzip, bzip2, xz or zstd.
pub(super) fn reader<'a>(file: impl Read + 'a) -> io::Result<Box<dyn Read + 'a>> {
    let mut input = BufReader::with_capacity(64 << 10, file);
    let magic: Vec<u8> = input.fill_buf()?.iter().take(6).copied().collect();
    Ok(match magic[..] {
        [0x1f, 0x8b, 0x08, ..] => Box::new(flate2::bufread::MultiGzDecoder::new(input)),
        [b'B', b'Z', b'h', b'1'..=b'9', ..] => Box::new(bzip2::bufread::MultiBzDecoder::new(input)),
        [0xfd, b'7', b'z', b'X', b'Z', 0] => {
            let decoder = XzDecoder::in_heap_with_alloc_dict_size(0, MAX_XZ_DICTIONARY);
            Box::new(XzStreams { input, decoder, is_between_streams: false })
        }
        // The second form is a skippable frame.
        [0x28, 0xb5, 0x2f, 0xfd, ..] | [0x50..=0x5f, 0x2a, 0x4d, 0x18, ..] => {
            Box::new(zstd::stream::read::Decoder::with_buffer(input)?)
        }
        _ => Box::new(input),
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

//! Detection of tar archives and their compression.

use build_core::compression::{self, Compression};
use std::io::{self, BufReader, Cursor, Read};

/// The number of leading bytes that [`is_archive`] needs.
pub const HEADER_BYTES: usize = 512;

/// Returns whether a stream that starts with these bytes is a tar archive or is compressed.
pub fn is_archive(header: &[u8]) -> bool {
    is_tar(header) || Compression::of(header).is_some()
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
    let (is_plain, is_archive) = (header.is_empty() || is_tar(&header), is_archive(&header));
    let stream = Cursor::new(header).chain(archive);
    match (is_plain, is_archive) {
        (true, _) => Ok(Box::new(BufReader::with_capacity(64 << 10, stream))),
        (_, true) => compression::decompress(stream),
        _ => Err(io::Error::other("expected a tar archive: plain, gzip, bzip2, xz or zstd")),
    }
}

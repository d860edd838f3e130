//! Reads and decodes user-written text files, such as Compose files, env files and configuration files.
//!
//! The contents of secrets and configs are opaque bytes and never pass through this module. LF and CRLF line endings
//! are preserved: every parser accepts both.

use proto::text_file;
use std::{
    fs::File,
    io::{self, Read},
    path::Path,
};

/// The maximum size of a text file.
pub const BYTES_MAX: u64 = 32 << 20;

/// The maximum size of a JSON or TOML configuration file. Their parsers need up to 100 times as much memory.
pub const SETTINGS_BYTES_MAX: u64 = 4 << 20;

/// Reads and decodes a file.
pub fn read(path: impl AsRef<Path>) -> io::Result<String> {
    decode(&read_bytes(path)?)
}

/// Reads and decodes a configuration file of at most [`SETTINGS_BYTES_MAX`].
pub fn read_settings(path: impl AsRef<Path>) -> io::Result<String> {
    decode(&read_file(path.as_ref(), SETTINGS_BYTES_MAX)?)
}

/// Reads a file without decoding it. A regular file over [`BYTES_MAX`] is rejected before it is read.
pub fn read_bytes(path: impl AsRef<Path>) -> io::Result<Vec<u8>> {
    read_file(path.as_ref(), BYTES_MAX)
}

/// Reads a stream of unknown length, and fails as soon as it exceeds [`BYTES_MAX`].
pub fn read_stream(stream: impl Read) -> io::Result<Vec<u8>> {
    read_at_most(stream, BYTES_MAX)
}

fn read_file(path: &Path, limit: u64) -> io::Result<Vec<u8>> {
    let file = File::open(path)?;
    if file.metadata()?.len() > limit {
        return Err(too_large(limit));
    }
    read_at_most(file, limit)
}

fn read_at_most(stream: impl Read, limit: u64) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    let length = stream.take(limit + 1).read_to_end(&mut bytes)?;
    if length as u64 > limit { Err(too_large(limit)) } else { Ok(bytes) }
}

fn too_large(limit: u64) -> io::Error {
    io::Error::new(io::ErrorKind::FileTooLarge, format!("the file exceeds the limit of {} MiB", limit >> 20))
}

/// Decodes the content of a text file. In a file without any LF, each CR ends a line.
pub fn decode(bytes: &[u8]) -> io::Result<String> {
    let text = text_file::decode(bytes).map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))?;
    Ok(if text.contains('\n') { text.into_owned() } else { text.replace('\r', "\n") })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_carriage_return_ends_a_line_only_in_a_file_without_line_feeds() {
        assert_eq!(decode(b"# c\rA=1\r").unwrap(), "# c\nA=1\n");
        assert_eq!(decode(b"A='1\r2'\n").unwrap(), "A='1\r2'\n");
    }

    #[test]
    fn an_endless_stream_is_rejected() {
        assert_eq!(read_stream(io::repeat(b'x')).unwrap_err().kind(), io::ErrorKind::FileTooLarge);
        assert_eq!(
            read_settings("/dev/zero").unwrap_err().to_string(),
            "the file exceeds the limit of 4 MiB"
        );
    }
}

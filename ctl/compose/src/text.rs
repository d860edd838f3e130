//! Reads and decodes user-written text files, such as Compose files, env files and configuration files.
//!
//! The contents of secrets and configs are opaque bytes and never pass through this module. LF and CRLF line endings
//! are preserved: every parser accepts both.

use std::{
    fs::File,
    io::{self, Read},
    path::Path,
};

/// The maximum size of a text file.
pub const BYTES_MAX: u64 = 32 << 20;

/// The maximum size of a JSON or TOML configuration file. Their parsers need up to 100 times as much memory.
pub const SETTINGS_BYTES_MAX: u64 = 4 << 20;

/// A decoded text file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Decoded {
    /// The text, without a byte order mark.
    pub text: String,
    /// The first line, other than a `#` comment, that was decoded as Latin-1. Lines count from 1.
    pub latin1_line: Option<usize>,
}

/// Reads and decodes a file.
pub fn read(path: impl AsRef<Path>) -> io::Result<String> {
    Ok(decode(&read_bytes(path)?)?.text)
}

/// Reads and decodes a configuration file of at most [`SETTINGS_BYTES_MAX`].
pub fn read_settings(path: impl AsRef<Path>) -> io::Result<String> {
    Ok(decode(&read_file(path.as_ref(), SETTINGS_BYTES_MAX)?)?.text)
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

/// Decodes UTF-8, UTF-16 or UTF-32, as selected by the byte order mark. Without one, UTF-16 is detected by a zero byte in
/// the first character. Bytes that are invalid in UTF-8 are decoded as Latin-1.
/// In a file without any LF, each CR ends a line.
pub fn decode(bytes: &[u8]) -> io::Result<Decoded> {
    let mut decoded = decode_characters(bytes)?;
    if !decoded.text.contains('\n') {
        decoded.text = decoded.text.replace('\r', "\n");
    }
    Ok(decoded)
}

fn decode_characters(bytes: &[u8]) -> io::Result<Decoded> {
    let text = match bytes {
        [0xff, 0xfe, 0, 0, rest @ ..] => utf32(rest, u32::from_le_bytes),
        [0, 0, 0xfe, 0xff, rest @ ..] => utf32(rest, u32::from_be_bytes),
        [0xff, 0xfe, rest @ ..] => utf16(rest, u16::from_le_bytes),
        [0xfe, 0xff, rest @ ..] => utf16(rest, u16::from_be_bytes),
        [1..=0x7f, 0, ..] => utf16(bytes, u16::from_le_bytes),
        [0, 1..=0x7f, ..] => utf16(bytes, u16::from_be_bytes),
        [0xef, 0xbb, 0xbf, rest @ ..] | rest => return Ok(utf8_or_latin1(rest)),
    };
    let invalid =
        || io::Error::new(io::ErrorKind::InvalidData, "invalid UTF-16 or UTF-32 (save the file as UTF-8)");
    Ok(Decoded { text: text.ok_or_else(invalid)?, latin1_line: None })
}

fn utf16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> Option<String> {
    let (units, []) = bytes.as_chunks::<2>() else { return None };
    char::decode_utf16(units.iter().copied().map(unit)).map(Result::ok).collect()
}

fn utf32(bytes: &[u8], unit: fn([u8; 4]) -> u32) -> Option<String> {
    let (units, []) = bytes.as_chunks::<4>() else { return None };
    units.iter().copied().map(unit).map(char::from_u32).collect()
}

/// Detects the encoding for each line, because a file that was edited with several tools can mix both.
fn utf8_or_latin1(bytes: &[u8]) -> Decoded {
    if let Ok(text) = str::from_utf8(bytes) {
        return Decoded { text: text.to_owned(), latin1_line: None };
    }
    let mut decoded = Decoded { text: String::with_capacity(bytes.len()), latin1_line: None };
    for (index, line) in bytes.split_inclusive(|byte| *byte == b'\n').enumerate() {
        if let Ok(line) = str::from_utf8(line) {
            decoded.text.push_str(line);
            continue;
        }
        decoded.text.extend(line.iter().copied().map(char::from));
        if !line.trim_ascii_start().starts_with(b"#") {
            decoded.latin1_line.get_or_insert(index + 1);
        }
    }
    decoded
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn latin1_is_detected_per_line_and_reported_outside_comments() {
        let decoded = decode(b"# caf\xe9\nA=\xc3\xa9\nB=\xe9\n").unwrap();
        assert_eq!((decoded.text.as_str(), decoded.latin1_line), ("# café\nA=é\nB=é\n", Some(3)));
    }

    #[test]
    fn a_carriage_return_ends_a_line_only_in_a_file_without_line_feeds() {
        assert_eq!(decode(b"# c\rA=1\r").unwrap().text, "# c\nA=1\n");
        assert_eq!(decode(b"A='1\r2'\n").unwrap().text, "A='1\r2'\n");
    }

    #[test]
    fn damaged_utf16_is_rejected() {
        for bytes in [&b"\xff\xfea\0b"[..], b"\xff\xfe\x00\xd8a\0"] {
            assert_eq!(decode(bytes).unwrap_err().kind(), io::ErrorKind::InvalidData);
        }
    }

    #[test]
    fn an_endless_stream_is_rejected() {
        assert_eq!(read_stream(io::repeat(b'x')).unwrap_err().kind(), io::ErrorKind::FileTooLarge);
        assert_eq!(
            read_settings("/dev/zero").unwrap_err().to_string(),
            "the file exceeds the limit of 4 MiB"
        );
    }

    proptest! {
        #![proptest_config(crate::seeded())]

        #[test]
        fn every_unicode_encoding_round_trips(text in "[a-z#][\\PC\r\n]{0,30}\n", bom in any::<bool>()) {
            let marked = format!("\u{feff}{text}");
            let source = if bom { &marked } else { &text };
            let encodings: [Vec<u8>; 5] = [
                source.bytes().collect(),
                source.encode_utf16().flat_map(u16::to_le_bytes).collect(),
                source.encode_utf16().flat_map(u16::to_be_bytes).collect(),
                marked.chars().map(u32::from).flat_map(u32::to_le_bytes).collect(),
                marked.chars().map(u32::from).flat_map(u32::to_be_bytes).collect(),
            ];
            for bytes in encodings {
                prop_assert_eq!(&decode(&bytes).unwrap().text, &text);
            }
        }

        #[test]
        fn arbitrary_bytes_do_not_panic(bytes in any::<Vec<u8>>()) {
            let _ = decode(&bytes);
        }
    }
}

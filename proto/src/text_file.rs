//! Decodes text files as editors and shells save them.

use std::borrow::Cow;

/// A file that is not text in a supported encoding.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("line {line} is not valid UTF-8: save the file as UTF-8")]
pub struct EncodingError {
    /// The first invalid line, from 1.
    pub line: usize,
}

/// Decodes UTF-8, or the encoding of the byte order mark, and removes the mark. A text has no NUL characters.
pub fn decode(bytes: &[u8]) -> Result<Cow<'_, str>, EncodingError> {
    let (text, _, is_malformed) = encoding_rs::UTF_8.decode(bytes);
    let invalid = if is_malformed { text.find(['\0', char::REPLACEMENT_CHARACTER]) } else { text.find('\0') };
    match invalid {
        Some(offset) => Err(EncodingError { line: text[..offset].matches('\n').count() + 1 }),
        None => Ok(text),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn utf16(text: &str, unit: fn(u16) -> [u8; 2]) -> Vec<u8> {
        text.encode_utf16().flat_map(unit).collect()
    }

    #[test]
    fn a_byte_order_mark_selects_the_encoding() {
        let marked = "\u{feff}A=é\u{fffd}\r\n";
        for bytes in [marked.into(), utf16(marked, u16::to_le_bytes), utf16(marked, u16::to_be_bytes)] {
            assert_eq!(decode(&bytes).as_deref(), Ok("A=é\u{fffd}\r\n"));
        }
    }

    #[test]
    fn any_other_encoding_is_rejected_with_its_line() {
        assert_eq!(decode(b"A=\xc3\xa9\nB=\xe9\n"), Err(EncodingError { line: 2 }));
        let utf32 = b"\xff\xfe\0\0A\0\0\0";
        for bytes in [&utf16("A=1\n", u16::to_le_bytes)[..], utf32, b"\xff\xfea\0b"] {
            assert_eq!(decode(bytes), Err(EncodingError { line: 1 }));
        }
    }
}

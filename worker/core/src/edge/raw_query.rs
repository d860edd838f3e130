//! Finds the raw `"`, `<` and `>` in the queries of an HTTP/1 connection, which hyper rejects unless they are percent-encoded.
//!
//! No header is interpreted here. The length of each body comes from hyper, so the two cannot disagree on where a request starts.

/// The body length of a chunked request or an upgrade. Nothing after it is scanned.
pub const UNKNOWN_LENGTH: u64 = u64::MAX;

/// A position in the bytes that a client sends.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Position {
    /// Before a request line, where empty lines are allowed.
    #[default]
    Start,
    /// In a request line, before any `?`.
    Path,
    /// In the rest of a request line.
    Query,
    /// At the start of a header, or of the empty line after the last one.
    LineStart,
    /// In a header.
    Header,
    /// After a request's head.
    HeadEnd,
    /// In a body, with this many bytes left.
    Body(u64),
}

impl Position {
    /// Advances over the prefix of `bytes` that passes unchanged, and returns its length. The prefix ends with a head, or
    /// before a byte that needs [`encode_line`]. `body_length` is called for the first bytes after a head.
    pub fn advance(&mut self, bytes: &[u8], body_length: impl FnOnce() -> u64) -> usize {
        if *self == Self::HeadEnd && !bytes.is_empty() {
            *self = Self::Body(body_length());
        }
        let mut offset = 0;
        while let rest @ [byte, ..] = &bytes[offset..] {
            let (next, length) = match (*self, byte) {
                (Self::HeadEnd, _) => break,
                (Self::Query, _) if escape(*byte).is_some() => break,
                (Self::Body(0), _) => (Self::Start, 0),
                (Self::Body(left), _) => {
                    let length = rest.len().min(usize::try_from(left).unwrap_or(usize::MAX));
                    (Self::Body(left - length as u64), length)
                }
                (Self::Start, b'\r' | b'\n') | (Self::LineStart, b'\r') => (*self, 1),
                (Self::LineStart, b'\n') => (Self::HeadEnd, 1),
                (_, b'\n') => (Self::LineStart, 1),
                (Self::LineStart | Self::Header, _) => (Self::Header, line_length(rest)),
                (Self::Query, _) | (_, b'?') => (Self::Query, 1),
                (Self::Start | Self::Path, _) => (Self::Path, 1),
            };
            (*self, offset) = (next, offset + length);
        }
        offset
    }
}

/// Returns `bytes` with its first line encoded, as a browser encodes a query.
pub fn encode_line(bytes: &[u8]) -> Vec<u8> {
    let (line, rest) = bytes.split_at(line_length(bytes));
    let mut encoded: Vec<u8> =
        line.chunks(1).flat_map(|byte| escape(byte[0]).unwrap_or(byte)).copied().collect();
    encoded.extend_from_slice(rest);
    encoded
}

fn line_length(bytes: &[u8]) -> usize {
    bytes.iter().position(|byte| *byte == b'\n').unwrap_or(bytes.len())
}

fn escape(byte: u8) -> Option<&'static [u8]> {
    match byte {
        b'"' => Some(b"%22"),
        b'<' => Some(b"%3C"),
        b'>' => Some(b"%3E"),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::{collection::vec, prelude::*};

    proptest! {
        #[test]
        fn only_queries_change_however_the_bytes_are_split(
            requests in vec(("(\r?\n){0,2}GET /[a\"]{0,3}", "[a?\"<>]{0,6}", "\r?\n", "[a?\"\r\n]{0,12}"), 1..5),
            read_size in 1..200_usize,
        ) {
            let (mut sent, mut expected) = (String::new(), String::new());
            for (start, query, end, body) in &requests {
                let request = |query: &str| format!("{start}?{query} HTTP/1.1{end}A: ?\"{end}{end}{body}");
                sent += &request(query);
                expected += &request(&query.replace('"', "%22").replace('<', "%3C").replace('>', "%3E"));
            }
            let mut lengths = requests.iter().map(|(.., body)| body.len() as u64);
            let (mut position, mut passed) = (Position::default(), Vec::new());
            for mut read in sent.as_bytes().chunks(read_size).map(<[u8]>::to_vec) {
                while !read.is_empty() {
                    match position.advance(&read, || lengths.next().unwrap()) {
                        0 => read = encode_line(&read),
                        length => passed.extend(read.drain(..length)),
                    }
                }
            }
            prop_assert_eq!(String::from_utf8(passed).unwrap(), expected);
        }
    }
}

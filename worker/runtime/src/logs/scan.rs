//! Reads single fields of a log file's lines without a JSON parser. It relies on the order of fields that shims write.

use super::line::LogEntry;
use jiff::Timestamp;
use memchr::{memchr, memchr2, memmem::FinderRev, memrchr};
use std::ops::Range;

/// Returns the line of `block` that contains the byte at `at`, with its newline.
pub fn line_at(block: &[u8], at: usize) -> Range<usize> {
    let start = memrchr(b'\n', &block[..at]).map_or(0, |newline| newline + 1);
    start..memchr(b'\n', &block[at..]).map_or(block.len(), |newline| at + newline + 1)
}

/// Reads fields of lines. A line that has them may still be damaged, which only [`LogEntry::decode`] detects.
pub struct Scanner {
    time_key: FinderRev<'static>,
    /// The last time, which consecutive lines often share.
    time_text: Vec<u8>,
    time_ns: Option<i64>,
    text: Vec<u8>,
}

impl Default for Scanner {
    fn default() -> Self {
        Self {
            time_key: FinderRev::new(",\"time\":\""),
            time_text: Vec::new(),
            time_ns: None,
            text: Vec::new(),
        }
    }
}

impl Scanner {
    /// Returns a line's time in nanoseconds since the Unix epoch.
    pub fn time_ns(&mut self, line: &[u8]) -> Option<i64> {
        let rest = &line[self.time_key.rfind(line)? + self.time_key.needle().len()..];
        let text = &rest[..memchr(b'"', rest)?];
        if text != self.time_text.as_slice() {
            let time: Timestamp = str::from_utf8(text).ok()?.parse().ok()?;
            self.time_ns = i64::try_from(time.as_nanosecond()).ok();
            text.clone_into(&mut self.time_text);
        }
        self.time_ns
    }

    /// Returns a line's [text](LogEntry::text).
    pub fn text(&mut self, line: &[u8]) -> Option<&[u8]> {
        if self.unescape(line).is_none() {
            self.text = LogEntry::decode(line)?.text.into_bytes();
        }
        Some(&self.text)
    }

    /// Fails at a rare escape sequence.
    fn unescape(&mut self, line: &[u8]) -> Option<()> {
        let mut rest = line.strip_prefix(b"{\"log\":\"")?;
        self.text.clear();
        loop {
            let (plain, special) = rest.split_at(memchr2(b'"', b'\\', rest)?);
            self.text.extend_from_slice(plain);
            let (byte, length) = match special {
                [b'"', ..] => return Some(()),
                [_, byte @ (b'"' | b'\\'), ..] => (*byte, 2),
                [_, b'n', ..] => (b'\n', 2),
                [_, b'r', ..] => (b'\r', 2),
                [_, b't', ..] => (b'\t', 2),
                _ if special.starts_with(b"\\u001b") => (0x1b, 6),
                _ => return None,
            };
            self.text.push(byte);
            rest = &special[length..];
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::logs::Stream;
    use proptest::{prelude::*, test_runner::RngSeed};

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn fields_are_read_as_they_were_written(text in r#"(.|[\n\r\t\x00\x1b\\]|,"time":"){0,12}"#) {
            let (mut line, mut scanner) = (Vec::new(), Scanner::default());
            let attributes = Some(r#"{"a":"b","time":"c"}"#);
            LogEntry::encode(&mut line, "1970-01-01T00:00:01Z", Stream::Stdout, attributes, text.as_bytes());
            prop_assert_eq!(scanner.time_ns(&line), Some(1_000_000_000));
            prop_assert_eq!(scanner.text(&line), Some(text.as_bytes()));
            for cut in 0..line.len() {
                prop_assert!(scanner.text(&line[..cut]).is_none_or(|read| read == text.as_bytes()));
            }
        }
    }
}

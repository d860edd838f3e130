//! One line of a log file.

use base64::{Engine, prelude::BASE64_STANDARD as STANDARD};
use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use std::borrow::Cow;

/// Which of its outputs a container wrote to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Stream {
    /// Standard output.
    Stdout,
    /// Standard error.
    Stderr,
}

/// A line a container wrote, or a part of a very long one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LogEntry {
    /// When it came, by the node's clock.
    pub time: Timestamp,
    /// Where it was written to.
    pub stream: Stream,
    /// The text; it ends with a line feed unless the line goes on in the stream's next entry, or the
    /// container ended without writing one.
    pub text: String,
    /// What was written, if that is not UTF-8 and some of it is replaced in the text.
    pub raw: Option<Vec<u8>>,
}

#[derive(Deserialize)]
struct Line<'a> {
    log: Cow<'a, str>,
    stream: Stream,
    time: Timestamp,
    /// Base64. Docker's files don't have it, and who reads those passes it over.
    #[serde(default)]
    raw: Option<Cow<'a, str>>,
}

impl LogEntry {
    /// What was written, without its line feed.
    pub fn line(&self) -> &[u8] {
        let bytes = self.raw.as_deref().unwrap_or(self.text.as_bytes());
        bytes.strip_suffix(b"\n").unwrap_or(bytes)
    }

    /// Whether the line goes on in the stream's next entry, or had no end.
    pub fn is_partial(&self) -> bool {
        !self.text.ends_with('\n')
    }

    /// Adds an entry, as a line of a file, to others. Bytes that are not UTF-8 are replaced. Attributes are a JSON object.
    pub(crate) fn encode(
        lines: &mut Vec<u8>,
        time: &str,
        stream: Stream,
        attributes: Option<&str>,
        text: &[u8],
    ) {
        lines.extend_from_slice(b"{\"log\":");
        let is_whole = quote(lines, text);
        lines.extend_from_slice(match stream {
            Stream::Stdout => b",\"stream\":\"stdout\"",
            Stream::Stderr => b",\"stream\":\"stderr\"",
        });
        if let Some(attributes) = attributes {
            lines.extend_from_slice(b",\"attrs\":");
            lines.extend_from_slice(attributes.as_bytes());
        }
        lines.extend_from_slice(b",\"time\":\"");
        lines.extend_from_slice(time.as_bytes());
        lines.push(b'"');
        if !is_whole {
            lines.extend_from_slice(b",\"raw\":\"");
            lines.extend_from_slice(STANDARD.encode(text).as_bytes());
            lines.push(b'"');
        }
        lines.extend_from_slice(b"}\n");
    }

    /// Reads a line of a file; `None` if it is not one, as after a crash or a full disk.
    pub fn decode(line: &[u8]) -> Option<Self> {
        let Line { log, stream, time, raw } = serde_json::from_slice(line).ok()?;
        let raw = raw.and_then(|raw| STANDARD.decode(&*raw).ok());
        Some(Self { time, stream, text: log.into_owned(), raw })
    }
}

/// Adds a text as a string of JSON, and says whether that has all of it: what is not UTF-8 is replaced.
fn quote(lines: &mut Vec<u8>, text: &[u8]) -> bool {
    let is_plain = |byte: &u8| matches!(byte, b' '..=b'~') & (*byte != b'"') & (*byte != b'\\');
    // Most lines need no escape but that of their end. A look that does not stop early takes many bytes at a time.
    if let Some(line) = text.strip_suffix(b"\n")
        && line.iter().fold(true, |all, byte| all & is_plain(byte))
    {
        lines.push(b'"');
        lines.extend_from_slice(line);
        lines.extend_from_slice(b"\\n\"");
        return true;
    }
    // The first is several times as fast as the second.
    let log = str::from_utf8(text).map_or_else(|_| String::from_utf8_lossy(text), Cow::Borrowed);
    serde_json::to_writer(lines, &*log).expect("memory takes everything");
    matches!(log, Cow::Borrowed(_))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn whatever_byte_a_line_has_it_is_quoted_as_json_has_it() {
        for (byte, end) in (0..=u8::MAX).flat_map(|byte| [(byte, "\n"), (byte, "")]) {
            let text = [b"a line of some length, with ", &[byte][..], b" in it", end.as_bytes()].concat();
            let mut quoted = Vec::new();
            assert_eq!(quote(&mut quoted, &text), byte.is_ascii(), "{byte}");
            assert_eq!(quoted, serde_json::to_vec(&String::from_utf8_lossy(&text)).unwrap(), "{byte}");
        }
    }

    #[test]
    fn a_line_is_written_as_docker_does() {
        let (time, mut encoded) = ("2024-05-06T07:08:09.123456789Z", Vec::new());
        LogEntry::encode(&mut encoded, time, Stream::Stderr, None, b"say \"hi\"\n");
        let should = "{\"log\":\"say \\\"hi\\\"\\n\",\"stream\":\"stderr\",\"time\":\"2024-05-06T07:08:09.123456789Z\"}\n";
        assert_eq!(String::from_utf8(encoded.clone()).unwrap(), should);
        let entry = LogEntry {
            time: time.parse().unwrap(),
            stream: Stream::Stderr,
            text: "say \"hi\"\n".into(),
            raw: None,
        };
        assert_eq!(LogEntry::decode(&encoded), Some(entry));
    }

    #[test]
    fn bytes_that_are_no_text_are_kept_as_well() {
        let mut encoded = Vec::new();
        LogEntry::encode(&mut encoded, "2024-05-06T07:08:09Z", Stream::Stdout, None, b"\xff\x00a\n");
        let entry = LogEntry::decode(&encoded).unwrap();
        assert_eq!((&*entry.text, entry.raw.as_deref()), ("\u{fffd}\0a\n", Some(&b"\xff\x00a\n"[..])));
    }

    #[test]
    fn attributes_stand_where_docker_has_them() {
        let mut encoded = Vec::new();
        let attributes = Some("{\"tag\":\"x\"}");
        LogEntry::encode(&mut encoded, "2024-05-06T07:08:09Z", Stream::Stdout, attributes, b"a");
        let should = "{\"log\":\"a\",\"stream\":\"stdout\",\"attrs\":{\"tag\":\"x\"},\"time\":\"2024-05-06T07:08:09Z\"}\n";
        assert_eq!(String::from_utf8(encoded.clone()).unwrap(), should);
        assert_eq!(LogEntry::decode(&encoded).unwrap().text, "a");
    }

    #[test]
    fn a_torn_line_is_not_an_entry() {
        assert_eq!(LogEntry::decode(b"{\"log\":\"half a l"), None);
    }
}

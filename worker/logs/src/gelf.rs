//! Messages in Graylog's extended log format, and the datagrams that they are cut into.
//!
//! See <https://go2docs.graylog.org/current/getting_in_log_data/gelf.html>.

use crate::{LoggedContainer, message::severity};
use flate2::write::{GzEncoder, ZlibEncoder};
use proto::model::log::Compression;
use serde_json::{Map, Value, json};
use std::io::{self, Write};
use worker_runtime::logs::LogEntry;

/// The largest datagram, as docker has it: it gets through any network in one piece.
const DATAGRAM_BYTES: usize = 1420;
/// What a part has before its content: two bytes that say so, the message's id, the part's number and their count.
const HEADER_BYTES: usize = 12;
/// The most parts that a server takes.
const PARTS_MAX: usize = 128;

/// Writes a container's lines for Graylog.
#[derive(Debug, Clone)]
pub(crate) struct Gelf {
    /// What all of them have.
    common: Map<String, Value>,
}

/// Says that a message has too many parts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("a message of {0} bytes is too long for UDP: use gelf-address=tcp://HOST:PORT")]
pub struct TooLong(usize);

impl Gelf {
    pub fn new(container: &LoggedContainer) -> Self {
        let name = |name: &String| if name.starts_with('_') { name.clone() } else { format!("_{name}") };
        let own = [
            ("version", "1.1"),
            ("host", container.node.as_str()),
            ("_container_id", container.id.as_str()),
            ("_container_name", container.name.as_str()),
            ("_image_id", container.image_id.as_str()),
            ("_image_name", container.image_name.as_str()),
            ("_command", container.command.as_str()),
            ("_created", container.created_at.as_str()),
            ("_tag", container.tag.as_str()),
        ];
        let own = own.map(|(name, value)| (name.to_owned(), Value::from(value)));
        let more = container.attributes.iter().map(|(key, value)| (name(key), Value::from(value.as_str())));
        Self { common: own.into_iter().chain(more).collect() }
    }

    /// One line; `None` for an empty one, which servers refuse.
    pub fn message(&self, entry: &LogEntry) -> Option<Vec<u8>> {
        let text = entry.text.strip_suffix('\n').unwrap_or(&entry.text);
        if text.is_empty() {
            return None;
        }
        let mut message = self.common.clone();
        message.insert("short_message".into(), text.into());
        message.insert("timestamp".into(), json!(entry.time.as_millisecond() as f64 / 1000.0));
        message.insert("level".into(), severity(entry).into());
        Some(Value::Object(message).to_string().into_bytes())
    }
}

/// Makes a message smaller.
pub(crate) fn compress(message: Vec<u8>, how: Compression) -> io::Result<Vec<u8>> {
    match how {
        Compression::None => Ok(message),
        Compression::Gzip(level) => {
            let mut encoder = GzEncoder::new(Vec::new(), flate2::Compression::new(level));
            encoder.write_all(&message)?;
            encoder.finish()
        }
        Compression::Zlib(level) => {
            let mut encoder = ZlibEncoder::new(Vec::new(), flate2::Compression::new(level));
            encoder.write_all(&message)?;
            encoder.finish()
        }
    }
}

/// Cuts a message into datagrams. The id tells its parts from those of others.
pub(crate) fn datagrams(message: Vec<u8>, id: [u8; 8]) -> Result<Vec<Vec<u8>>, TooLong> {
    if message.len() <= DATAGRAM_BYTES {
        return Ok(vec![message]);
    }
    let parts = message.chunks(DATAGRAM_BYTES - HEADER_BYTES);
    let count = u8::try_from(parts.len()).ok().filter(|count| usize::from(*count) <= PARTS_MAX);
    let count = count.ok_or(TooLong(message.len()))?;
    let part = |(number, part): (u8, &[u8])| [&[0x1e, 0x0f][..], &id, &[number, count], part].concat();
    Ok((0..count).zip(parts).map(part).collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::message::{container, entry};
    use flate2::read::{GzDecoder, ZlibDecoder};
    use proptest::prelude::*;
    use std::io::Read;
    use worker_runtime::logs::Stream;

    #[test]
    fn a_message_has_the_fields_that_dockers_have() {
        let message = Gelf::new(&container()).message(&entry(Stream::Stderr, "say \"hi\"\n")).unwrap();
        let expected = json!({
            "version": "1.1", "host": "node-7", "short_message": "say \"hi\"", "timestamp": 1714979289.123, "level": 3,
            "_container_id": "0123456789abcdef", "_container_name": "web.1", "_image_id": "sha256:fe",
            "_image_name": "nginx:1", "_command": "nginx -g x", "_created": "2024-05-06T07:08:00Z",
            "_tag": "0123456789ab", "_tier": "front",
        });
        assert_eq!(serde_json::from_slice::<Value>(&message).unwrap(), expected);
        assert_eq!(Gelf::new(&container()).message(&entry(Stream::Stdout, "\n")), None);
    }

    #[test]
    fn a_long_message_is_cut_as_the_format_says() {
        let parts = datagrams(vec![7; 1421], [1, 2, 3, 4, 5, 6, 7, 8]).unwrap();
        assert_eq!(parts.iter().map(Vec::len).collect::<Vec<_>>(), [1420, 12 + 13]);
        assert_eq!(parts[1][..13], [0x1e, 0x0f, 1, 2, 3, 4, 5, 6, 7, 8, 1, 2, 7]);
        assert_eq!(datagrams(vec![0; 128 * 1408], [0; 8]).unwrap().len(), 128);
        assert_eq!(datagrams(vec![0; 128 * 1408 + 1], [0; 8]), Err(TooLong(128 * 1408 + 1)));
    }

    proptest! {
        #[test]
        fn a_server_puts_the_message_together_again(message: Vec<u8>, repeated in 1usize..1500, level in 0u32..=9) {
            let message = message.repeat(repeated);
            let together = |how| {
                let parts = datagrams(compress(message.clone(), how).unwrap(), [9; 8]).unwrap_or_default();
                let is_cut = parts.len() > 1;
                parts.iter().flat_map(|part| &part[if is_cut { HEADER_BYTES } else { 0 }..]).copied().collect::<Vec<u8>>()
            };
            let mut read = Vec::new();
            GzDecoder::new(&*together(Compression::Gzip(level))).read_to_end(&mut read).unwrap();
            prop_assert!(read == message);
            read.clear();
            ZlibDecoder::new(&*together(Compression::Zlib(level))).read_to_end(&mut read).unwrap();
            prop_assert!(read == message);
        }
    }
}

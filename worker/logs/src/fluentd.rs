//! Events for Fluentd and Fluent Bit, many in one message of the forward protocol.
//!
//! See <https://github.com/fluent/fluentd/wiki/Forward-Protocol-Specification-v1>.

use crate::{
    LoggedContainer,
    message::{Message, severity},
};
use rmp::encode::{self, ValueWriteError};
use std::collections::BTreeMap;
use worker_runtime::logs::LogEntry;

/// The type of a time with nanoseconds.
const EVENT_TIME: i8 = 0;

/// Writes a container's lines for Fluentd.
#[derive(Debug, Clone)]
pub(crate) struct Fluentd {
    pub tag: String,
    /// Whether the times have parts of seconds.
    pub sub_second: bool,
    /// What all of them have.
    common: BTreeMap<String, String>,
}

impl Fluentd {
    pub fn new(container: &LoggedContainer, sub_second: bool) -> Self {
        // Docker's fluentd driver, unlike its others, keeps the leading slash of the name.
        let own =
            [("container_id", container.id.clone()), ("container_name", format!("/{}", container.name))];
        let mut common: BTreeMap<_, _> =
            own.into_iter().map(|(name, value)| (name.to_owned(), value)).collect();
        common.extend(container.attributes.clone());
        Self { tag: container.tag.clone(), sub_second, common }
    }

    /// All these lines; a server that is given a name for them says that it has them.
    pub fn message(&self, entries: &[Message], name: Option<&str>) -> Vec<u8> {
        let mut message = Vec::new();
        self.write(&mut message, entries, name).expect("memory takes everything");
        message
    }

    fn write(
        &self,
        out: &mut Vec<u8>,
        entries: &[Message],
        name: Option<&str>,
    ) -> Result<(), ValueWriteError<std::io::Error>> {
        encode::write_array_len(out, 3)?;
        encode::write_str(out, &self.tag)?;
        encode::write_array_len(out, length(entries.len()))?;
        for message in entries {
            encode::write_array_len(out, 2)?;
            self.write_time(out, &message.entry)?;
            self.write_record(out, message)?;
        }
        encode::write_map_len(out, if name.is_some() { 2 } else { 1 })?;
        encode::write_str(out, "size")?;
        encode::write_uint(out, entries.len() as u64)?;
        if let Some(name) = name {
            encode::write_str(out, "chunk")?;
            encode::write_str(out, name)?;
        }
        Ok(())
    }

    fn write_time(&self, out: &mut Vec<u8>, entry: &LogEntry) -> Result<(), ValueWriteError<std::io::Error>> {
        // No container wrote anything before 1970.
        let seconds = u32::try_from(entry.time.as_second()).unwrap_or(0);
        if !self.sub_second {
            encode::write_uint(out, seconds.into())?;
            return Ok(());
        }
        encode::write_ext_meta(out, 8, EVENT_TIME)?;
        out.extend_from_slice(&seconds.to_be_bytes());
        out.extend_from_slice(&entry.time.subsec_nanosecond().to_be_bytes());
        Ok(())
    }

    fn write_record(
        &self,
        out: &mut Vec<u8>,
        Message { entry, part }: &Message,
    ) -> Result<(), ValueWriteError<std::io::Error>> {
        let source = if severity(entry) == 3 { "stderr" } else { "stdout" };
        let text = entry.text.strip_suffix('\n').unwrap_or(&entry.text);
        let ordinal = part.as_ref().map(|part| part.ordinal.to_string()).unwrap_or_default();
        let partial = part.as_ref().map(|part| {
            [
                ("partial_message", "true"),
                ("partial_id", part.id.as_str()),
                ("partial_ordinal", ordinal.as_str()),
                ("partial_last", if part.is_last { "true" } else { "false" }),
            ]
        });
        let own = [("source", source), ("log", text)].into_iter().chain(partial.into_iter().flatten());
        encode::write_map_len(out, length(self.common.len() + own.clone().count()))?;
        let common = self.common.iter().map(|(name, value)| (name.as_str(), value.as_str()));
        for (name, value) in common.chain(own) {
            encode::write_str(out, name)?;
            encode::write_str(out, value)?;
        }
        Ok(())
    }
}

/// A few thousand lines at the most are sent together.
fn length(count: usize) -> u32 {
    u32::try_from(count).expect("lists are short")
}

/// Whether a server's answer says that it has what was given this name; `None` if the answer is not complete yet.
pub(crate) fn acknowledges(answer: &[u8], name: &str) -> Option<bool> {
    let answer: BTreeMap<String, String> = rmp_serde::from_slice(answer).ok()?;
    Some(answer.get("ack").is_some_and(|ack| ack == name))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::message::{container, second_part, whole};
    use proptest::prelude::*;
    use worker_runtime::logs::Stream;

    #[test]
    fn a_message_has_the_bytes_of_the_specification() {
        let mut container = container();
        (container.id, container.attributes) = ("c1".into(), BTreeMap::new());
        let entries = [whole(Stream::Stdout, "hi\n")];
        let head = b"\x93\xac0123456789ab\x91\x92";
        let record =
            b"\x84\xaccontainer_id\xa2c1\xaecontainer_name\xa6/web.1\xa6source\xa6stdout\xa3log\xa2hi";
        // 1714979289 s and 123456789 ns.
        let seconds = b"\xce\x66\x38\x81\xd9";
        let message = Fluentd::new(&container, false).message(&entries, None);
        let expected = [&head[..], seconds, record, b"\x81\xa4size\x01"].concat();
        assert_eq!(message.escape_ascii().to_string(), expected.escape_ascii().to_string());
        let event_time = b"\xd7\x00\x66\x38\x81\xd9\x07\x5b\xcd\x15";
        let message = Fluentd::new(&container, true).message(&entries, Some("x1"));
        let expected = [&head[..], event_time, record, b"\x82\xa4size\x01\xa5chunk\xa2x1"].concat();
        assert_eq!(message.escape_ascii().to_string(), expected.escape_ascii().to_string());
    }

    #[test]
    fn every_part_of_a_line_has_dockers_fields() {
        type Event = (u64, BTreeMap<String, String>);
        let message = Fluentd::new(&container(), false).message(&[false, true].map(second_part), None);
        let (_, events, _): (String, Vec<Event>, BTreeMap<String, u64>) =
            rmp_serde::from_slice(&message).unwrap();
        let names = ["log", "partial_message", "partial_id", "partial_ordinal", "partial_last"];
        let found: Vec<_> =
            events.iter().map(|(_, record)| names.map(|name| record[name].as_str())).collect();
        assert_eq!(found, [["half", "true", "ab", "2", "false"], ["half", "true", "ab", "2", "true"]]);
    }

    #[test]
    fn an_answer_counts_for_what_it_names() {
        let answer = b"\x81\xa3ack\xa2x1";
        assert_eq!((acknowledges(answer, "x1"), acknowledges(answer, "x2")), (Some(true), Some(false)));
        assert_eq!(acknowledges(&answer[..5], "x1"), None);
    }

    proptest! {
        #[test]
        fn a_server_reads_every_line(lines in proptest::collection::vec("[^\n]{0,400}", 1..40)) {
            type Event = (u64, BTreeMap<String, String>);
            let entries: Vec<_> = lines.iter().map(|line| whole(Stream::Stderr, &format!("{line}\n"))).collect();
            let message = Fluentd::new(&container(), false).message(&entries, None);
            let read: (String, Vec<Event>, BTreeMap<String, u64>) = rmp_serde::from_slice(&message).unwrap();
            prop_assert_eq!(read.2["size"], lines.len() as u64);
            for ((time, record), line) in read.1.iter().zip(&lines) {
                prop_assert_eq!((*time, &record["log"], record["source"].as_str()), (1714979289, line, "stderr"));
            }
        }
    }
}

//! A log entry as it is forwarded, and its severity.

use crate::partial::Part;
use worker_runtime::logs::{LogEntry, Stream};

/// An entry to forward.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Message {
    pub entry: LogEntry,
    /// Its position in its line, if that was split.
    pub part: Option<Part>,
}

/// Returns the syslog severity of an entry. As with Docker, stderr counts as an error.
pub(crate) fn severity(entry: &LogEntry) -> u8 {
    match entry.stream {
        Stream::Stdout => 6,
        Stream::Stderr => 3,
    }
}

/// An entry that a container wrote at 2024-05-06T07:08:09.123456789Z.
#[cfg(test)]
pub(crate) fn entry(stream: Stream, text: &str) -> LogEntry {
    let time = "2024-05-06T07:08:09.123456789Z".parse().unwrap();
    LogEntry { time, stream, text: text.into(), raw: None }
}

/// A message that is a whole line.
#[cfg(test)]
pub(crate) fn whole(stream: Stream, text: &str) -> Message {
    Message { entry: entry(stream, text), part: None }
}

/// The second part of a line with the ID `ab`.
#[cfg(test)]
pub(crate) fn second_part(is_last: bool) -> Message {
    let entry = entry(Stream::Stdout, if is_last { "half\n" } else { "half" });
    Message { entry, part: Some(Part { id: "ab".into(), ordinal: 2, is_last }) }
}

/// The container of the tests.
#[cfg(test)]
pub(crate) fn container() -> crate::LoggedContainer {
    crate::LoggedContainer {
        id: "0123456789abcdef".into(),
        name: "web.1".into(),
        image_id: "sha256:fe".into(),
        image_name: "nginx:1".into(),
        command: "nginx -g x".into(),
        created_at: "2024-05-06T07:08:00Z".into(),
        node: "node-7".into(),
        tag: "0123456789ab".into(),
        attributes: [("tier".to_owned(), "front".to_owned())].into(),
    }
}

//! Numbers the parts of lines that were split because of their length, so that receivers can join them.

use crate::message::Message;
use jiff::Timestamp;
use proto::model::TaskId;
use serde::{Deserialize, Serialize};
use worker_runtime::logs::{LogEntry, Stream};

/// The position of an entry within a split line.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Part {
    /// 64 hex digits that all parts of the line share.
    pub id: String,
    /// Counts from 1.
    pub ordinal: u64,
    pub is_last: bool,
}

/// The split lines of one log. It is saved with the read position, so a part that is sent again has the same ID and ordinal.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub(crate) struct SplitLines {
    /// How many have begun.
    count: u64,
    stdout: Option<OpenLine>,
    stderr: Option<OpenLine>,
}

/// A line whose last part has not been read yet.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
struct OpenLine {
    number: u64,
    /// The time of its first part.
    time: Timestamp,
    parts: u64,
}

impl SplitLines {
    /// Turns the next entry of a task's log into a message. As with Docker, all parts of a line have the time of the first.
    pub fn number(&mut self, task: TaskId, entry: LogEntry) -> Message {
        let open = match entry.stream {
            Stream::Stdout => &mut self.stdout,
            Stream::Stderr => &mut self.stderr,
        };
        let is_last = !entry.is_partial();
        let line = match open.take() {
            Some(line) => OpenLine { parts: line.parts + 1, ..line },
            None if is_last => return Message { entry, part: None },
            None => {
                self.count += 1;
                OpenLine { number: self.count, time: entry.time, parts: 1 }
            }
        };
        *open = (!is_last).then_some(line);
        // The time separates the runs of a restarted container, whose count begins again.
        let id = format!("{:032x}{:016x}{:016x}", task.bits(), line.time.as_microsecond(), line.number);
        let part = Some(Part { id, ordinal: line.parts, is_last });
        Message { entry: LogEntry { time: line.time, ..entry }, part }
    }

    /// Forgets the open lines, after a gap in the log.
    pub fn abandon(&mut self) {
        (self.stdout, self.stderr) = (None, None);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::message::entry;
    use proptest::prelude::*;
    use std::collections::BTreeMap;

    const TASK: TaskId = TaskId::from_bits(5);

    #[test]
    fn parts_have_the_time_of_the_first_and_no_line_spans_a_gap() {
        let mut lines = SplitLines::default();
        let later = |text| LogEntry { time: Timestamp::MAX, ..entry(Stream::Stdout, text) };
        let first = lines.number(TASK, entry(Stream::Stdout, "a"));
        assert_eq!(lines.number(TASK, later("b")).entry.time, first.entry.time);
        lines.abandon();
        assert_eq!(lines.number(TASK, later("c\n")).part, None);
    }

    proptest! {
        #[test]
        fn a_receiver_joins_the_lines_of_both_streams(entries in prop::collection::vec(any::<(bool, bool)>(), 0..40)) {
            let mut lines = SplitLines::default();
            let (mut written, mut open, mut expected) = ([String::new(), String::new()], BTreeMap::new(), Vec::new());
            let (mut joined, mut ids) = (Vec::new(), Vec::new());
            for (index, (is_stderr, ends)) in entries.into_iter().enumerate() {
                let text = format!("{index}{}", if ends { "\n" } else { "," });
                let line = &mut written[usize::from(is_stderr)];
                line.push_str(&text);
                expected.extend(ends.then(|| std::mem::take(line)));
                // The daemon may restart at any point.
                lines = serde_json::from_str(&serde_json::to_string(&lines).unwrap()).unwrap();
                let stream = if is_stderr { Stream::Stderr } else { Stream::Stdout };
                let Some(part) = lines.number(TASK, entry(stream, &text)).part else {
                    joined.push(text);
                    continue;
                };
                prop_assert_eq!((part.id.len(), ids.contains(&part.id)), (64, part.ordinal > 1));
                ids.push(part.id.clone());
                let parts: &mut Vec<String> = open.entry(part.id).or_default();
                parts.push(text);
                prop_assert_eq!(parts.len() as u64, part.ordinal);
                joined.extend(part.is_last.then(|| parts.concat()));
            }
            prop_assert_eq!(joined, expected);
        }
    }
}

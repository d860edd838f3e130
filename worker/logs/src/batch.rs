//! What there is to be sent of a container's log at the moment.

use crate::{message::Message, partial::SplitLines};
use proto::model::TaskId;
use std::io;
use worker_runtime::logs::{LogError, LogReader, Next};

/// How much is read and sent at a time, in bytes.
const BATCH_BYTES: usize = 64 << 10;
/// How many lines at the most.
const BATCH_LINES: usize = 4096;

/// Lines that are sent together.
pub(crate) struct Batch {
    pub reader: LogReader,
    /// The state after the last of the entries.
    pub split: SplitLines,
    pub entries: Vec<Message>,
    pub then: Then,
}

/// What comes after them.
pub(crate) enum Then {
    Read,
    Wait,
    End,
    /// The log can't be read on, at least for now.
    Fail(LogError),
}

/// Reads the next entries of a task's log. Blocking.
pub(crate) fn next_batch(task: TaskId, mut reader: LogReader, mut split: SplitLines) -> Batch {
    let (mut entries, mut bytes) = (Vec::new(), 0);
    let then = loop {
        let missed = reader.missed_files();
        let next = reader.poll_next();
        if reader.missed_files() > missed {
            split.abandon();
        }
        match next {
            Ok(Next::Entry(entry)) => {
                bytes += entry.text.len();
                entries.push(split.number(task, entry));
                if bytes >= BATCH_BYTES || entries.len() >= BATCH_LINES {
                    break Then::Read;
                }
            }
            Ok(Next::Pending) => break Then::Wait,
            Ok(Next::End) => break Then::End,
            Err(error) => break Then::Fail(error),
        }
    };
    Batch { reader, split, entries, then }
}

/// Whether there is no use in trying to read a log again: most likely its container was removed.
pub(crate) fn is_final(error: &LogError) -> bool {
    match error {
        LogError::NotKept => true,
        LogError::List { source, .. } | LogError::Read { source, .. } => {
            source.kind() == io::ErrorKind::NotFound
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_log_that_is_gone_is_given_up() {
        let error = |kind: io::ErrorKind| LogError::List { path: "/logs".into(), source: kind.into() };
        assert!(is_final(&error(io::ErrorKind::NotFound)));
        assert!(!is_final(&error(io::ErrorKind::Other)));
    }
}

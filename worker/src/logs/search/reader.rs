//! Reads the matching lines of several tasks in time order, with one block in memory for each task that overlaps in time.

use super::{
    output::{Cancelled, Output},
    query::Query,
};
use crate::log_archive::{Buffers, LogArchive, LogFile, Source, Span};
use proto::wire::LogLine;
use std::{
    cmp::Reverse,
    collections::{BinaryHeap, VecDeque},
    io,
    ops::RangeInclusive,
    sync::Arc,
};

const GAP: &str = "some output is missing: log files were dropped to stay within the size limits";
const DROPPED: &str = "some requests are missing: they arrived faster than the proxy could log them";

/// The unread part of one task's log.
pub(super) struct Cursor {
    pub source: Arc<Source>,
    pub times: RangeInclusive<i64>,
    pub spans: VecDeque<Span>,
    /// The number of matching lines to omit.
    pub skip: u64,
    file: Option<LogFile>,
    lines: VecDeque<LogLine>,
}

impl Cursor {
    pub(super) fn new(source: Arc<Source>, times: RangeInclusive<i64>, mut spans: Vec<Span>) -> Self {
        spans.retain(|span| span.last_ns >= *times.start() && span.first_ns <= *times.end());
        Self { source, times, spans: spans.into(), skip: 0, file: None, lines: VecDeque::new() }
    }

    /// Returns a cursor over one span, which takes over the warning about a gap before it.
    pub(super) fn preview(&self, span: &mut Span) -> Self {
        let preview = Self::new(self.source.clone(), self.times.clone(), vec![span.clone()]);
        span.follows_gap = false;
        preview
    }
}

/// What the cursors of a search share.
pub(super) struct Reader {
    pub archive: Arc<LogArchive>,
    pub query: Query,
    pub output: Output,
    pub buffers: Buffers,
}

impl Reader {
    /// Sends the lines of all cursors in time order.
    pub(super) fn merge(&mut self, mut cursors: Vec<Cursor>) -> Result<(), Cancelled> {
        // A task's first file is opened only when the merge reaches its time.
        let mut earliest: BinaryHeap<_> = cursors
            .iter()
            .enumerate()
            .filter_map(|(index, cursor)| Some(Reverse((cursor.spans.front()?.first_ns, index))))
            .collect();
        while let Some(Reverse((_, index))) = earliest.pop() {
            let cursor = &mut cursors[index];
            let limit = earliest.peek().map_or(i64::MAX, |Reverse((at_ns, _))| *at_ns);
            // The parts of a long line stay together.
            let mut continues = false;
            while let Some(line) = self.next_line(cursor)? {
                if cursor.skip > 0 {
                    cursor.skip -= 1;
                } else if line.at_ns <= limit || continues {
                    continues = !line.data.ends_with(b"\n");
                    self.output.line(&cursor.source, line)?;
                } else {
                    earliest.push(Reverse((line.at_ns, index)));
                    cursor.lines.push_front(line);
                    break;
                }
            }
        }
        self.output.flush()
    }

    /// Returns a cursor's next matching line. An unreadable file is skipped with a warning.
    pub(super) fn next_line(&mut self, cursor: &mut Cursor) -> Result<Option<LogLine>, Cancelled> {
        while cursor.lines.is_empty() {
            if let Some(file) = cursor.file.take() {
                self.read_block(cursor, file)?;
            } else if let Some(span) = cursor.spans.pop_front() {
                self.open(cursor, &span)?;
            } else {
                cursor.lines.shrink_to_fit();
                break;
            }
        }
        Ok(cursor.lines.pop_front())
    }

    fn read_block(&mut self, cursor: &mut Cursor, mut file: LogFile) -> Result<(), Cancelled> {
        match file.read(&mut self.buffers) {
            Ok(Some(block)) => {
                cursor.lines = self.query.filter(block, &cursor.times);
                if self.query.finds_dropped(block, &cursor.times) {
                    self.output.warn(&cursor.source, DROPPED)?;
                }
            }
            Ok(None) => return Ok(()),
            Err(error) => return self.warn_unreadable(&cursor.source, &error),
        }
        cursor.file = Some(file);
        // The next match may be far away.
        if cursor.lines.is_empty() { self.output.flush() } else { Ok(()) }
    }

    fn open(&mut self, cursor: &mut Cursor, span: &Span) -> Result<(), Cancelled> {
        match self.archive.open(cursor.source.task, span) {
            Ok(file) => cursor.file = file,
            Err(error) => return self.warn_unreadable(&cursor.source, &error),
        }
        if span.follows_gap || cursor.file.is_none() { self.output.warn(&cursor.source, GAP) } else { Ok(()) }
    }

    pub(super) fn warn_unreadable(&mut self, source: &Source, error: &io::Error) -> Result<(), Cancelled> {
        self.output.warn(source, &format!("some output is missing: cannot read its log files: {error}"))
    }
}

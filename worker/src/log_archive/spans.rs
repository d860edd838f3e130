//! Finds the files of a task's log, wherever they are.

use super::{LogArchive, LogFile, if_exists, segment::end_of_lines};
use proto::model::TaskId;
use std::{collections::BTreeMap, fs::File, io, ops::Range, os::unix::fs::MetadataExt};
use worker_runtime::logs::{LogPlace, file_numbers, file_path};

/// A modification time is rounded down, and comes from a coarser clock than the times of lines.
const MTIME_MARGIN_S: i64 = 2;

/// Whole lines of one log file.
#[derive(Debug, Clone)]
pub(crate) struct Span {
    pub number: u64,
    offsets: Range<u64>,
    /// No line is earlier.
    pub first_ns: i64,
    /// No line is later.
    pub last_ns: i64,
    /// Whether the file before it was dropped, although an earlier part of the log was found.
    pub follows_gap: bool,
}

impl LogArchive {
    /// Returns what a task has written from `place` on, in order, and advances `place` to its end.
    pub(crate) fn spans(&self, task: TaskId, place: &mut LogPlace) -> io::Result<Vec<Span>> {
        let live = if_exists(file_numbers(&self.live_directory(task)))?.unwrap_or_default();
        let spooled =
            self.directory.list_spool()?.into_iter().filter(|file| file.0 == task).map(|file| file.1);
        let mut files: BTreeMap<u64, Option<(i64, i64)>> =
            live.into_iter().chain(spooled).map(|number| (number, None)).collect();
        if let Some(log) = self.index().tasks.get(&task) {
            let unread = log.segments.iter().filter(|segment| segment.number >= place.file);
            files.extend(unread.map(|segment| (segment.number, Some((segment.first_ns, segment.last_ns)))));
        }
        let newest = files.keys().next_back().copied();
        let mut spans = Vec::new();
        for (number, times) in files.split_off(&place.file) {
            let start = if number == place.file { place.offset } else { 0 };
            let (first_ns, last_ns) = times.unwrap_or((i64::MIN, i64::MAX));
            let follows_gap = place.file > 0 && number > place.file;
            let mut span = Span { number, offsets: start..u64::MAX, first_ns, last_ns, follows_gap };
            *place = LogPlace { file: number + 1, offset: 0 };
            if times.is_none()
                && let Some(file) = self.open_plain(task, number)?
            {
                // Only the newest file can still grow.
                if Some(number) == newest {
                    span.offsets.end = end_of_lines(&file, start)?;
                    *place = LogPlace { file: number, offset: span.offsets.end };
                }
                span.last_ns = (file.metadata()?.mtime() + MTIME_MARGIN_S).saturating_mul(1_000_000_000);
            }
            if !span.offsets.is_empty() || follows_gap {
                spans.push(span);
            }
        }
        Ok(spans)
    }

    /// Opens a span. Returns `None` if its file has been dropped.
    pub(crate) fn open(&self, task: TaskId, span: &Span) -> io::Result<Option<LogFile>> {
        if let Some(file) = self.open_plain(task, span.number)? {
            return Ok(Some(LogFile::new(file, false, span.offsets.clone())));
        }
        let name = self.index().tasks.get(&task).and_then(|log| {
            log.segments.iter().find(|segment| segment.number == span.number).map(|segment| segment.name())
        });
        let Some(name) = name else { return Ok(None) };
        let file = if_exists(File::open(self.directory.task(task).join(name)))?;
        Ok(file.map(|file| LogFile::new(file, true, span.offsets.clone())))
    }

    fn open_plain(&self, task: TaskId, number: u64) -> io::Result<Option<File>> {
        match if_exists(File::open(file_path(&self.live_directory(task), number)))? {
            None => if_exists(File::open(self.directory.spooled(task, number))),
            live => Ok(live),
        }
    }
}

//! A reader's position in a followed log search, from which it resumes without gaps or duplicates.

use crate::wire::{LogBatch, SearchLogsRequest};
use std::collections::BTreeMap;

/// The most tasks that have a position, which bounds the size of a request.
const TASKS_MAX: usize = 10_000;
const NANOS_PER_MILLI: i64 = 1_000_000;

/// The last line of a task. Lines can share a timestamp, and a stream can break between them.
#[derive(Debug, Default)]
struct Position {
    at_ns: i64,
    /// The lines received with that timestamp.
    received: usize,
    /// How many of them the resumed stream has yet to repeat.
    duplicates: usize,
}

/// Tracks the batches of one search.
#[derive(Debug)]
pub struct LogCursor {
    request: SearchLogsRequest,
    opened_at_ms: i64,
    is_caught_up: bool,
    positions: BTreeMap<String, Position>,
}

impl LogCursor {
    /// Starts before the first batch.
    pub fn new(request: SearchLogsRequest, now_ms: i64) -> Self {
        Self { request, opened_at_ms: now_ms, is_caught_up: false, positions: BTreeMap::new() }
    }

    /// Returns whether the search follows new lines. Others are not tracked.
    pub fn follows(&self) -> bool {
        self.request.options.is_some_and(|options| options.follow)
    }

    /// Records a batch, and removes the lines that were received before the last resume.
    pub fn advance(&mut self, batch: &mut LogBatch) {
        self.is_caught_up |= batch.is_caught_up;
        if !self.follows() || batch.lines.is_empty() {
            return;
        }
        let Some(source) = &batch.source else { return };
        let position = self.positions.entry(source.task_id.clone()).or_default();
        batch.lines.retain(|line| {
            if line.at_ns != position.at_ns {
                *position = Position { at_ns: line.at_ns, received: 0, duplicates: 0 };
            }
            if position.duplicates > 0 {
                position.duplicates -= 1;
                return false;
            }
            position.received += 1;
            true
        });
        if self.positions.len() > TASKS_MAX {
            self.drop_older_half();
        }
    }

    /// Returns the request that continues the search.
    pub fn resume(&mut self) -> SearchLogsRequest {
        let mut request = self.request.clone();
        let options = request.options.get_or_insert_default();
        let limit = options.tail.into_iter().chain(request.last).min();
        // Applying a limit again would skip lines that were written during the outage.
        if limit.is_some_and(|lines| lines == 0 || self.is_caught_up) {
            options.since = options.since.max(Some(self.opened_at_ms));
            options.tail = None;
            request.last = None;
        }
        for (task, position) in &mut self.positions {
            position.duplicates = position.received;
            request.after_ns.insert(task.clone(), position.at_ns.saturating_sub(1));
        }
        request
    }

    /// Replaces the oldest positions with a start time after them.
    fn drop_older_half(&mut self) {
        let mut times: Vec<i64> = self.positions.values().map(|position| position.at_ns).collect();
        times.sort_unstable();
        let median = times[times.len() / 2];
        self.positions.retain(|_, position| position.at_ns > median);
        let options = self.request.options.get_or_insert_default();
        options.since = options.since.max(Some(median.div_euclid(NANOS_PER_MILLI) + 1));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::{LogLine, LogOptions, LogSource};

    fn following(tail: Option<u64>) -> LogCursor {
        let options = Some(LogOptions { follow: true, tail, ..Default::default() });
        LogCursor::new(SearchLogsRequest { options, ..Default::default() }, 500)
    }

    fn receive(cursor: &mut LogCursor, task: &str, times: &[i64]) -> Vec<i64> {
        let source = Some(LogSource { task_id: task.into(), ..Default::default() });
        let lines = times.iter().map(|&at_ns| LogLine { at_ns, ..Default::default() }).collect();
        let mut batch = LogBatch { source, lines, ..Default::default() };
        cursor.advance(&mut batch);
        batch.lines.iter().map(|line| line.at_ns).collect()
    }

    fn tail_and_since(cursor: &mut LogCursor) -> (Option<u64>, Option<i64>) {
        let options = cursor.resume().options.unwrap();
        (options.tail, options.since)
    }

    #[test]
    fn a_stream_resumes_between_lines_with_one_timestamp() {
        let mut cursor = following(None);
        assert_eq!(receive(&mut cursor, "a", &[5, 7, 7]), [5, 7, 7]);
        assert_eq!(cursor.resume().after_ns["a"], 6);
        assert!(receive(&mut cursor, "a", &[7]).is_empty());
        cursor.resume();
        assert_eq!(receive(&mut cursor, "a", &[7, 7, 7, 8]), [7, 8]);
    }

    #[test]
    fn a_tail_applies_only_until_the_stored_lines_are_received() {
        let mut cursor = following(Some(3));
        assert_eq!(tail_and_since(&mut cursor), (Some(3), None));
        cursor.advance(&mut LogBatch { is_caught_up: true, ..Default::default() });
        assert_eq!(tail_and_since(&mut cursor), (None, Some(500)));
        assert_eq!(tail_and_since(&mut following(Some(0))), (None, Some(500)));
    }

    #[test]
    fn the_positions_of_many_tasks_become_a_start_time() {
        let mut cursor = following(None);
        for task in 0..=10_000_i64 {
            receive(&mut cursor, &task.to_string(), &[task * NANOS_PER_MILLI]);
        }
        assert_eq!(cursor.resume().after_ns.len(), 5_000);
        assert_eq!(tail_and_since(&mut cursor), (None, Some(5_001)));
    }
}

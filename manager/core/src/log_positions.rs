//! Tracks how much of each task's log a reader has received, so that an interrupted stream resumes without gaps or duplicates.

use proto::{
    model::{TaskId, Timestamp},
    wire::{LogChunk, LogOptions},
};
use std::collections::BTreeMap;

const NANOS_PER_MILLI: i64 = 1_000_000;

/// The last line received. Lines can share a timestamp, so it also counts the lines with that one.
#[derive(Debug, Clone, Copy)]
struct Position {
    at_ns: i64,
    lines: usize,
}

/// A reader's position in the logs of one node's tasks.
#[derive(Debug)]
pub struct LogPositions {
    options: LogOptions,
    opened_at: Timestamp,
    received: BTreeMap<TaskId, Position>,
    /// The lines that the node sends again after a resume.
    duplicates: BTreeMap<TaskId, Position>,
}

impl LogPositions {
    /// Starts tracking a stream that was opened with `options`.
    pub fn new(options: LogOptions, opened_at: Timestamp) -> Self {
        Self { options, opened_at, received: BTreeMap::new(), duplicates: BTreeMap::new() }
    }

    /// Records a chunk, and removes the lines that were received before the last resume.
    pub fn advance(&mut self, chunk: &mut LogChunk) {
        let Ok(task) = chunk.task_id.parse::<TaskId>() else { return };
        chunk.lines.retain(|line| {
            match self.duplicates.get_mut(&task) {
                Some(last) if line.at_ns < last.at_ns => return false,
                Some(last) if line.at_ns == last.at_ns && last.lines > 0 => {
                    last.lines -= 1;
                    return false;
                }
                // Lines after the first new one are new too, even if the node's clock steps back.
                _ => self.duplicates.remove(&task),
            };
            let earlier = self.received.get(&task).filter(|last| last.at_ns == line.at_ns);
            // A tail can start among lines with one timestamp. Their count is unknown then, so all are taken as received.
            let starts_tail = self.options.tail.is_some() && !self.received.contains_key(&task);
            let first = if starts_tail { usize::MAX } else { 1 };
            let lines = earlier.map_or(first, |last| last.lines.saturating_add(1));
            self.received.insert(task, Position { at_ns: line.at_ns, lines });
            true
        });
    }

    /// Returns the subscriptions that continue the logs of `tasks`: at most one for those with a position, and one for the others.
    /// `was_reached` is whether the node has received an earlier subscription.
    pub fn resume(&mut self, tasks: &[TaskId], was_reached: bool) -> Vec<(Vec<TaskId>, LogOptions)> {
        self.duplicates.clone_from(&self.received);
        let (started, unread): (Vec<TaskId>, Vec<TaskId>) =
            tasks.iter().partition(|task| self.received.contains_key(task));
        let oldest_ms =
            started.iter().map(|task| self.received[task].at_ns.div_euclid(NANOS_PER_MILLI)).min();
        let from_position = LogOptions { since: oldest_ms, tail: None, ..self.options };
        let from_start = match self.options.tail {
            // Applying the tail again would skip lines that were written during the outage.
            Some(lines) if lines == 0 || was_reached => LogOptions {
                since: self.options.since.max(Some(self.opened_at.0)),
                tail: None,
                ..self.options
            },
            _ => self.options,
        };
        let subscriptions = [(started, from_position), (unread, from_start)];
        subscriptions.into_iter().filter(|(tasks, _)| !tasks.is_empty()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::wire::LogLine;

    const TASKS: [TaskId; 3] = [TaskId::from_bits(1), TaskId::from_bits(2), TaskId::from_bits(3)];

    fn options(tail: Option<u64>, since: Option<i64>) -> LogOptions {
        LogOptions { follow: true, stdout: true, tail, since, ..LogOptions::default() }
    }

    /// Returns the timestamps of the lines that reach the reader.
    fn advance(positions: &mut LogPositions, task: TaskId, times_ns: &[i64]) -> Vec<i64> {
        let lines = times_ns.iter().map(|&at_ns| LogLine { at_ns, ..LogLine::default() }).collect();
        let mut chunk = LogChunk { task_id: task.to_string(), lines, ..LogChunk::default() };
        positions.advance(&mut chunk);
        chunk.lines.iter().map(|line| line.at_ns).collect()
    }

    #[test]
    fn each_line_arrives_once_wherever_the_stream_is_interrupted() {
        let log = [1, 2, 2, 2, 3, 3, 4];
        for first in 0..=log.len() {
            for second in 0..=log.len() {
                let mut positions = LogPositions::new(options(None, None), Timestamp(0));
                let mut received = Vec::new();
                for sent in [first, second, log.len()] {
                    received.extend(advance(&mut positions, TASKS[0], &log[..sent]));
                    positions.resume(&TASKS, true);
                }
                assert_eq!(received, log, "interrupted after {first} and {second} lines");
            }
        }
    }

    #[test]
    fn a_clock_that_steps_back_after_a_resume_loses_no_line() {
        let mut positions = LogPositions::new(options(None, None), Timestamp(0));
        advance(&mut positions, TASKS[0], &[5]);
        positions.resume(&TASKS, true);
        assert_eq!(advance(&mut positions, TASKS[0], &[5, 6, 2]), [6, 2]);
    }

    #[test]
    fn logs_resume_at_the_oldest_position_and_unread_ones_keep_their_tail() {
        let mut positions = LogPositions::new(options(Some(20), None), Timestamp(0));
        advance(&mut positions, TASKS[0], &[9_500_000]);
        advance(&mut positions, TASKS[1], &[7_900_000]);
        let expected =
            [(TASKS[..2].to_vec(), options(None, Some(7))), (TASKS[2..].to_vec(), options(Some(20), None))];
        assert_eq!(positions.resume(&TASKS, false), expected);
    }

    #[test]
    fn an_empty_tail_resumes_at_the_start_of_the_stream() {
        for (tail, was_reached) in [(0, false), (10, true)] {
            let mut positions = LogPositions::new(options(Some(tail), None), Timestamp(42));
            assert_eq!(positions.resume(&TASKS, was_reached), [(TASKS.to_vec(), options(None, Some(42)))]);
        }
    }

    #[test]
    fn a_tail_that_starts_among_lines_of_one_timestamp_repeats_none() {
        let mut positions = LogPositions::new(options(Some(1), None), Timestamp(0));
        advance(&mut positions, TASKS[0], &[5]);
        positions.resume(&TASKS, true);
        assert_eq!(advance(&mut positions, TASKS[0], &[5, 5, 5, 6]), [6]);
    }
}

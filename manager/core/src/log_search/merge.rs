//! A k-way merge of log streams by time, which holds one batch per stream.

use proto::wire::{LogBatch, LogLine, LogSource};
use std::collections::{BTreeMap, VecDeque};

/// Merges streams that are each in time order. A stream's own order is kept even if its clock stepped back.
#[derive(Debug)]
pub struct Merge {
    /// The streams whose next line is unknown.
    needed: Vec<usize>,
    /// The remaining lines of each batch, by the time of the first one and by stream.
    heads: BTreeMap<(i64, usize), Head>,
}

#[derive(Debug)]
struct Head {
    source: Option<LogSource>,
    lines: VecDeque<LogLine>,
}

impl Merge {
    /// Starts a merge of the streams `0..streams`.
    pub fn new(streams: usize) -> Self {
        Self { needed: (0..streams).collect(), heads: BTreeMap::new() }
    }

    /// Returns a stream to read before the next [`Self::pop`]. It counts as ended unless a batch of it is pushed.
    pub fn take_needed(&mut self) -> Option<usize> {
        self.needed.pop()
    }

    /// Adds the next batch of a needed stream.
    pub fn push(&mut self, stream: usize, batch: LogBatch) {
        self.insert(stream, Head { source: batch.source, lines: batch.lines.into() });
    }

    /// Removes the earliest lines, or returns `None` if all streams have ended.
    pub fn pop(&mut self) -> Option<LogBatch> {
        let ((_, stream), mut head) = self.heads.pop_first()?;
        let limit = self.heads.keys().next().map_or(i64::MAX, |(at_ns, _)| *at_ns);
        // The parts of a long line stay together.
        let is_due = |index: &usize| {
            head.lines[*index].at_ns <= limit || !head.lines[*index - 1].data.ends_with(b"\n")
        };
        let count = 1 + (1..head.lines.len()).take_while(is_due).count();
        let lines = head.lines.drain(..count).collect();
        let batch = LogBatch { source: head.source.clone(), lines, ..LogBatch::default() };
        self.insert(stream, head);
        Some(batch)
    }

    fn insert(&mut self, stream: usize, head: Head) {
        if let Some(at_ns) = head.lines.front().map(|line| line.at_ns) {
            self.heads.insert((at_ns, stream), head);
        } else {
            self.needed.push(stream);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Merges streams of batches of times. The line at time 10 continues in the next one.
    fn merged(mut streams: Vec<Vec<Vec<i64>>>) -> Vec<i64> {
        let line = |at_ns| LogLine { at_ns, stream: 0, data: vec![if at_ns == 10 { b'x' } else { b'\n' }] };
        let (mut merge, mut times) = (Merge::new(streams.len()), Vec::new());
        loop {
            while let Some(stream) = merge.take_needed() {
                if !streams[stream].is_empty() {
                    let lines = streams[stream].remove(0).into_iter().map(line).collect();
                    merge.push(stream, LogBatch { lines, ..LogBatch::default() });
                }
            }
            let Some(batch) = merge.pop() else { return times };
            times.extend(batch.lines.iter().map(|line| line.at_ns));
        }
    }

    #[test]
    fn streams_are_merged_by_time_across_batches() {
        let streams = vec![vec![vec![1, 4], vec![], vec![5, 9]], vec![], vec![vec![2, 3, 4, 7]]];
        assert_eq!(merged(streams), [1, 2, 3, 4, 4, 5, 7, 9]);
    }

    #[test]
    fn a_stream_keeps_its_own_order_and_its_long_lines() {
        assert_eq!(merged(vec![vec![vec![5, 1]], vec![vec![3]]]), [3, 5, 1]);
        assert_eq!(merged(vec![vec![vec![10, 12, 13]], vec![vec![11]]]), [10, 12, 11, 13]);
    }
}

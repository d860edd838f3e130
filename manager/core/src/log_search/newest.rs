//! Keeps the newest lines of a stream, in bounded memory.

use proto::wire::{LogBatch, LogLine};
use std::collections::VecDeque;

const MIB_MAX: usize = 16;
/// An estimate of the memory that a line needs besides its text.
const LINE_OVERHEAD_BYTES: usize = 64;

/// The last lines that were pushed.
#[derive(Debug)]
pub struct Newest {
    lines_max: u64,
    lines: u64,
    bytes: usize,
    has_dropped: bool,
    batches: VecDeque<LogBatch>,
}

impl Newest {
    /// Keeps at most `lines_max` lines.
    pub fn new(lines_max: u64) -> Self {
        Self { lines_max, lines: 0, bytes: 0, has_dropped: false, batches: VecDeque::new() }
    }

    /// Adds lines, and drops the oldest beyond the limits.
    pub fn push(&mut self, mut batch: LogBatch) {
        if batch.lines.is_empty() {
            return;
        }
        // A filter may have left few of many lines.
        batch.lines.shrink_to_fit();
        self.lines += batch.lines.len() as u64;
        self.bytes += batch.lines.iter().map(size).sum::<usize>();
        self.batches.push_back(batch);
        while self.is_overfull()
            && let Some(mut oldest) = self.batches.pop_front()
        {
            self.has_dropped = true;
            oldest.lines.retain(|line| {
                let is_kept = !self.is_overfull();
                if !is_kept {
                    self.lines -= 1;
                    self.bytes -= size(line);
                }
                is_kept
            });
            if !oldest.lines.is_empty() {
                self.batches.push_front(oldest);
            }
        }
    }

    /// Returns the lines in order, after a warning if fewer than requested fit in memory.
    pub fn finish(mut self) -> VecDeque<LogBatch> {
        if self.has_dropped && self.lines < self.lines_max {
            let warning = format!("only the newest {MIB_MAX} MiB of lines are shown: narrow the search");
            self.batches.push_front(LogBatch { warning, ..LogBatch::default() });
        }
        self.batches
    }

    fn is_overfull(&self) -> bool {
        self.lines > self.lines_max || self.bytes > (MIB_MAX << 20)
    }
}

fn size(line: &LogLine) -> usize {
    LINE_OVERHEAD_BYTES + line.data.len()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the times that remain of six lines, and whether there is a warning.
    fn kept(lines_max: u64, line_bytes: usize) -> (Vec<i64>, bool) {
        let mut newest = Newest::new(lines_max);
        for times in [[1, 2], [3, 4], [5, 6]] {
            let lines = times.map(|at_ns| LogLine { at_ns, stream: 0, data: vec![0; line_bytes] }).into();
            newest.push(LogBatch { lines, ..LogBatch::default() });
        }
        let batches = newest.finish();
        let times = batches.iter().flat_map(|batch| &batch.lines).map(|line| line.at_ns).collect();
        (times, batches.iter().any(|batch| !batch.warning.is_empty()))
    }

    #[test]
    fn the_newest_lines_are_kept() {
        assert_eq!(kept(3, 1), (vec![4, 5, 6], false));
        assert_eq!(kept(0, 1), (vec![], false));
    }

    #[test]
    fn lines_that_do_not_fit_in_memory_are_reported() {
        assert_eq!(kept(3, 6 << 20), (vec![5, 6], true));
    }
}

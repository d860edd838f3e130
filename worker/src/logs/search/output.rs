//! Groups the lines of a search into batches.

use crate::log_archive::Source;
use proto::{
    model::TaskId,
    wire::{LogBatch, LogLine},
};
use tokio::sync::mpsc;

/// A batch ends at this size, unless that would separate the parts of a long line.
const BATCH_BYTES: usize = 64 << 10;
/// A batch ends at this size in any case.
const BATCH_BYTES_MAX: usize = 1 << 20;

/// The receiver has dropped the stream.
#[derive(Debug)]
pub(super) struct Cancelled;

/// The sending end of a search. It blocks while the receiver is behind.
pub(super) struct Output {
    sender: mpsc::Sender<LogBatch>,
    batch: LogBatch,
    bytes: usize,
    /// The task of the batch's last line, and whether that line continues.
    last: Option<(TaskId, bool)>,
}

impl Output {
    pub(super) fn new(sender: mpsc::Sender<LogBatch>) -> Self {
        Self { sender, batch: LogBatch::default(), bytes: 0, last: None }
    }

    pub(super) fn line(&mut self, source: &Source, line: LogLine) -> Result<(), Cancelled> {
        let fits = self.last.is_some_and(|(task, continues)| {
            let limit = if continues { BATCH_BYTES_MAX } else { BATCH_BYTES };
            task == source.task && self.bytes < limit
        });
        if !fits {
            self.flush()?;
            self.batch.source = Some(source.to_wire());
        }
        self.last = Some((source.task, !line.data.ends_with(b"\n")));
        self.bytes += size_of::<LogLine>() + line.data.len();
        self.batch.lines.push(line);
        Ok(())
    }

    pub(super) fn warn(&mut self, source: &Source, problem: &str) -> Result<(), Cancelled> {
        self.send(warning(format!("task {} of service {}: {problem}", source.task, source.service)))
    }

    /// Sends a batch without lines, after the pending lines.
    pub(super) fn send(&mut self, batch: LogBatch) -> Result<(), Cancelled> {
        self.flush()?;
        self.sender.blocking_send(batch).map_err(|_| Cancelled)
    }

    /// Sends the pending lines. It detects a cancellation even if there are none.
    pub(super) fn flush(&mut self) -> Result<(), Cancelled> {
        if self.last.take().is_none() {
            return if self.sender.is_closed() { Err(Cancelled) } else { Ok(()) };
        }
        self.bytes = 0;
        self.sender.blocking_send(std::mem::take(&mut self.batch)).map_err(|_| Cancelled)
    }
}

pub(super) fn warning(warning: String) -> LogBatch {
    LogBatch { warning, ..LogBatch::default() }
}

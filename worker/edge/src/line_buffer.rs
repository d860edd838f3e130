//! The bounded buffer of the access log, and the thread that writes it in batches. Requests never wait for the output.

use crate::{
    log::{Throttle, log},
    shared::lock,
};
use proto::model::access_log::DROPPED;
use std::{
    fs::File,
    io::{self, Write},
    mem,
    sync::{Arc, Condvar, Mutex, PoisonError},
    thread,
    time::Duration,
};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

/// The bytes that may wait. Further lines are dropped and counted.
const CAPACITY: usize = 4 << 20;

/// The pause after each write, during which the next batch accumulates.
const BATCH_INTERVAL: Duration = Duration::from_millis(20);

/// How long a stopping proxy waits for a blocked output.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(1);

/// Lines on their way to the output.
#[derive(Default)]
pub(crate) struct LineBuffer {
    pending: Mutex<Batch>,
    /// Notified by the first line of a batch, and by closing.
    changed: Condvar,
    flushed: CancellationToken,
}

#[derive(Default)]
struct Batch {
    bytes: Vec<u8>,
    lines: u64,
    dropped: u64,
    is_last: bool,
}

impl LineBuffer {
    /// Starts the thread that writes to `output` until [`Self::close`].
    pub fn spawn_writer(self: Arc<Self>, output: File) -> io::Result<()> {
        thread::Builder::new().name("shoal-access".to_owned()).spawn(move || self.write_batches(output))?;
        Ok(())
    }

    /// Queues a line, or drops it if the buffer is full.
    pub fn push(&self, line: &[u8]) {
        let mut batch = lock(&self.pending);
        if batch.bytes.len() + line.len() > CAPACITY {
            batch.dropped += 1;
            return;
        }
        batch.bytes.extend_from_slice(line);
        batch.lines += 1;
        if batch.lines == 1 {
            self.changed.notify_one();
        }
    }

    /// Writes the remaining lines, and ends the thread.
    pub async fn close(&self) {
        lock(&self.pending).is_last = true;
        self.changed.notify_one();
        // A timeout is not logged, because stderr has the same blocked reader.
        let _ = timeout(FLUSH_TIMEOUT, self.flushed.cancelled()).await;
    }

    fn write_batches(&self, mut output: File) {
        let failures = Throttle::default();
        let mut batch = Batch::default();
        while !batch.is_last {
            thread::sleep(BATCH_INTERVAL);
            batch = self.take(batch.bytes);
            if let Err(error) = output.write_all(&batch.bytes) {
                failures.log(format_args!("cannot write the access log: {error}"));
            }
            if batch.dropped > 0 {
                log(format_args!("{DROPPED} {} requests: its output is too slow", batch.dropped));
            }
        }
        self.flushed.cancel();
    }

    /// Waits for the next batch, and reuses the allocation of `spare` for the one after it.
    fn take(&self, mut spare: Vec<u8>) -> Batch {
        spare.clear();
        let waited = self.changed.wait_while(lock(&self.pending), |batch| batch.lines == 0 && !batch.is_last);
        let mut pending = waited.unwrap_or_else(PoisonError::into_inner);
        mem::replace(&mut *pending, Batch { bytes: spare, ..Batch::default() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_buffer_drops_and_counts_whole_lines_until_it_is_written() {
        let (buffer, line) = (LineBuffer::default(), vec![b'x'; CAPACITY / 2 - 1]);
        (0..5).for_each(|_| buffer.push(&line));
        let full = buffer.take(Vec::new());
        assert_eq!((full.bytes.len(), full.dropped), (2 * line.len(), 3));
        buffer.push(b"next\n");
        let next = buffer.take(full.bytes);
        assert_eq!((next.bytes, next.dropped), (b"next\n".to_vec(), 0));
    }
}

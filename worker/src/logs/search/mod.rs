//! Searches this node's archived and live logs.
//!
//! A search runs in rounds. Each takes what the selected tasks have written since the previous one, as file numbers and
//! offsets, and merges it by time. The first round yields the stored lines, and the later ones follow.

mod newest;
mod output;
mod pattern;
mod query;
mod reader;
#[cfg(test)]
mod tests;

use crate::{
    board::Board,
    log_archive::{Buffers, Keeping, LogArchive, Source},
};
use futures::{
    StreamExt,
    stream::{self, BoxStream},
};
use jiff::Timestamp;
use output::{Cancelled, Output, warning};
use proto::{
    error_chain::Chain,
    wire::{LogBatch, SearchLogsRequest},
};
use query::Query;
use reader::{Cursor, Reader};
use std::{mem, sync::Arc, thread, time::Duration};
use tokio::sync::{Semaphore, mpsc};
use tokio_stream::wrappers::ReceiverStream;
use worker_runtime::logs::{LogError, LogPlace};

const FOLLOW_INTERVAL: Duration = Duration::from_millis(100);

/// Batches that may wait to be sent.
const BATCHES_MAX: usize = 16;

/// Bounds the threads of concurrent searches.
static SEARCHES: Semaphore = Semaphore::const_new(500);

/// Streams the matching lines in time order; with `follow`, then `is_caught_up` and new lines. Errors arrive as warnings, and
/// dropping the stream ends the search. `stacks` limits the caller to these names, or prefixes that end in `*`.
pub(crate) fn search(
    board: &Board,
    request: SearchLogsRequest,
    stacks: Option<Vec<String>>,
) -> BoxStream<'static, LogBatch> {
    let Ok(permit) = SEARCHES.try_acquire() else {
        return stream::iter([warning("too many log searches are running; try again later".into())]).boxed();
    };
    let (sender, receiver) = mpsc::channel(BATCHES_MAX);
    let (archive, mut output) = (board.log_archive(), Output::new(sender));
    // A slow client must not hold a thread of the blocking pool, which starts containers.
    let spawned = thread::Builder::new().name("log-search".into()).spawn(move || {
        let _permit = permit;
        match Query::new(request, stacks) {
            Ok(query) => Search::new(archive, query, output).run(),
            Err(error) => output.send(warning(Chain(&error).to_string())),
        }
    });
    match spawned {
        Ok(_) => ReceiverStream::new(receiver).boxed(),
        Err(error) => stream::iter([warning(format!("cannot start the log search: {error}"))]).boxed(),
    }
}

struct Search {
    reader: Reader,
    /// The position in the archive's sequence of tasks.
    sequence: u64,
    /// The selected tasks that can still have unread lines.
    tasks: Vec<(Arc<Source>, LogPlace)>,
}

impl Search {
    fn new(archive: Arc<LogArchive>, query: Query, output: Output) -> Self {
        Self {
            reader: Reader { archive, query, output, buffers: Buffers::default() },
            sequence: 0,
            tasks: Vec::new(),
        }
    }

    fn run(mut self) -> Result<(), Cancelled> {
        self.send_stored()?;
        let options = self.reader.query.options;
        if !options.follow {
            return Ok(());
        }
        self.reader.output.send(LogBatch { is_caught_up: true, ..LogBatch::default() })?;
        loop {
            let is_last = options.until.is_some_and(|until| until < Timestamp::now().as_millisecond());
            thread::sleep(FOLLOW_INTERVAL);
            self.send_new()?;
            if is_last {
                return Ok(());
            }
        }
    }

    fn send_stored(&mut self) -> Result<(), Cancelled> {
        let mut cursors = self.unread()?;
        if let Some(cursor) = cursors.first() {
            // Lets the leader distinguish a removed service without matches from an unknown name.
            self.reader
                .output
                .send(LogBatch { source: Some(cursor.source.to_wire()), ..LogBatch::default() })?;
        }
        newest::narrow(&mut self.reader, &mut cursors)?;
        self.reader.merge(cursors)
    }

    fn send_new(&mut self) -> Result<(), Cancelled> {
        let cursors = self.unread()?;
        self.reader.merge(cursors)
    }

    /// Returns what has been written since the previous call.
    fn unread(&mut self) -> Result<Vec<Cursor>, Cancelled> {
        let reader = &mut self.reader;
        let mut added = reader.archive.sources_after(&mut self.sequence);
        added.retain(|source| reader.query.selects(source));
        self.tasks.extend(added.into_iter().map(|source| (source, LogPlace::default())));
        let mut cursors = Vec::new();
        for (source, mut place) in mem::take(&mut self.tasks) {
            // Read before the files, so that the last lines of a removed task are not missed.
            let keeping = reader.archive.keeping(source.task);
            if keeping == Some(Keeping::Discarded) {
                reader.output.warn(&source, &LogError::NotKept.to_string())?;
                continue;
            }
            // A task that is removed while it is followed is read to its end.
            let times = reader.query.times(&source, keeping.is_none() && place.file == 0);
            match reader.archive.spans(source.task, &mut place) {
                Ok(spans) => {
                    cursors.push(Cursor::new(source.clone(), times, spans));
                    if keeping.is_some() {
                        self.tasks.push((source, place));
                    }
                }
                Err(error) => reader.warn_unreadable(&source, &error)?,
            }
        }
        Ok(cursors)
    }
}

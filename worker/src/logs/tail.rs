//! Reads one container's log in chunks, and follows it, without holding a thread while nothing comes.

use crate::board::{Board, Run};
use jiff::Timestamp;
use proto::{
    blocking,
    model::{TaskId, TaskState},
    wire::{LogChunk, LogLine, LogOptions, log_line},
};
use std::time::Duration;
use tokio::sync::mpsc;
use worker_core::own_task::is_active;
use worker_runtime::logs::{self, LogEntry, LogError, LogReader, Next, Stream};

/// How often a log that is followed is looked at.
const STEP: Duration = Duration::from_millis(100);

/// A chunk is sent when it has this many bytes.
const CHUNK_BYTES: usize = 64 << 10;

/// Why a log can't be read.
#[derive(Debug, thiserror::Error)]
pub(super) enum TailError {
    #[error("task {task} is no longer on this node")]
    NoTask { task: TaskId },
    #[error("time {millis} ms since 1970 is out of range")]
    Time {
        millis: i64,
        #[source]
        source: jiff::Error,
    },
    #[error("cannot read the log of task {task}")]
    Log {
        task: TaskId,
        #[source]
        source: LogError,
    },
}

/// Sends a task's log until its end, or until nobody takes it.
pub(super) async fn read(
    chunks: &mpsc::Sender<LogChunk>,
    board: &Board,
    task: TaskId,
    options: LogOptions,
) -> Result<(), TailError> {
    let _reader = board.reader(task);
    let mut options = wanted(options)?;
    // A standalone container's log is followed to the end of its active run.
    let mut run = None;
    if let Some(observed) = board.observe(task) {
        options.follow &= is_active(&observed.task);
        run = options.follow.then_some(observed.run);
    }
    if let Some(run) = &mut run {
        // Until then the reader would take the end of the previous run for that of this one.
        run.started().await;
    }
    if !has_begun(board, task, options.follow).await? {
        return Ok(());
    }
    let container = board.container(task);
    let failed = |source| TailError::Log { task, source };
    let mut reader = blocking(move || logs::read(&container, options)).await.map_err(failed)?;
    loop {
        // Checked before the read, so that the last lines are not missed.
        let has_ended = run.as_ref().is_some_and(Run::has_ended);
        let chunk = blocking(move || next_chunk(reader)).await.map_err(failed)?;
        if !chunk.lines.is_empty() {
            let lines = chunk.lines;
            let chunk = LogChunk { task_id: task.to_string(), lines, warning: String::new() };
            if chunks.send(chunk).await.is_err() {
                return Ok(());
            }
        }
        match chunk.then {
            Then::Read => {}
            Then::Wait if !has_ended => board.pause(task, STEP).await,
            Then::Wait | Then::End => return Ok(()),
        }
        reader = chunk.reader;
    }
}

/// Waits until the task has a container, if its log is followed; `false` if there is nothing to read.
async fn has_begun(board: &Board, task: TaskId, follow: bool) -> Result<bool, TailError> {
    loop {
        let state = board.state(task).ok_or(TailError::NoTask { task })?;
        if board.container(task).logs().exists() {
            return Ok(true);
        }
        if !follow || state > TaskState::Starting {
            return Ok(false);
        }
        board.pause(task, STEP).await;
    }
}

fn wanted(options: LogOptions) -> Result<logs::LogOptions, TailError> {
    let time = |millis: i64| {
        Timestamp::from_millisecond(millis).map_err(|source| TailError::Time { millis, source })
    };
    Ok(logs::LogOptions {
        stdout: options.stdout,
        stderr: options.stderr,
        since: options.since.map(time).transpose()?,
        until: options.until.map(time).transpose()?,
        tail: options.tail.map(|lines| usize::try_from(lines).unwrap_or(usize::MAX)),
        follow: options.follow,
    })
}

struct Chunk {
    reader: LogReader,
    lines: Vec<LogLine>,
    then: Then,
}

enum Then {
    Read,
    Wait,
    End,
}

fn next_chunk(mut reader: LogReader) -> Result<Chunk, LogError> {
    let (mut lines, mut bytes) = (Vec::new(), 0);
    let then = loop {
        match reader.poll_next()? {
            Next::Entry(entry) => {
                bytes += entry.text.len();
                lines.push(line(entry));
                if bytes >= CHUNK_BYTES {
                    break Then::Read;
                }
            }
            Next::Pending => break Then::Wait,
            Next::End => break Then::End,
        }
    };
    Ok(Chunk { reader, lines, then })
}

pub(super) fn line(entry: LogEntry) -> LogLine {
    let stream = match entry.stream {
        Stream::Stdout => log_line::Stream::Stdout,
        Stream::Stderr => log_line::Stream::Stderr,
    };
    // Nanoseconds fit until the year 2262.
    let at_ns = i64::try_from(entry.time.as_nanosecond()).unwrap_or(i64::MAX);
    LogLine { at_ns, stream: stream.into(), data: entry.raw.unwrap_or_else(|| entry.text.into_bytes()) }
}

//! Follows and downloads the logs of a service or task.

use super::{
    Browser, POLL, UPDATE_GAP, Update,
    log_lines::{self, Batch, Cursor, LINES_SHOWN, Line},
};
use crate::{
    api::{self, Api},
    auth::Session,
    http::response::{Response, TEXT},
    now_ms, objects,
    params::Filter,
};
use docker_core::log_order::LogOrder;
use futures::stream;
use proto::wire::{GetTaskRequest, LogChunk, LogOptions, LogsRequest};
use std::collections::HashMap;
use tokio::time::{Instant, sleep, timeout_at};
use tonic::{Status, Streaming};

/// The number of past lines of each task on a page without a filter.
const TAIL: u64 = 200;

/// An open log stream.
struct Reader {
    api: Api,
    chunks: Streaming<LogChunk>,
    /// Task names by ID.
    names: HashMap<String, String>,
}

impl Reader {
    async fn open(api: Api, target: &str, options: LogOptions) -> Result<Self, Status> {
        let options = Some(LogOptions { stdout: true, stderr: true, ..options });
        let chunks = api.logs(LogsRequest { target: target.to_owned(), options }).await?;
        Ok(Self { api, chunks, names: HashMap::new() })
    }

    async fn lines(&mut self, chunk: LogChunk, filter: &Filter) -> Vec<Line> {
        let id = &chunk.task_id;
        if chunk.lines.is_empty() && chunk.warning.is_empty() {
            return Vec::new();
        }
        if !self.names.contains_key(id) {
            // A task that was deleted meanwhile keeps its ID as its name.
            let task = self.api.get_task(GetTaskRequest { task: id.clone() }).await;
            self.names.insert(id.clone(), task.map_or_else(|_| id.clone(), |task| objects::task_name(&task)));
        }
        log_lines::of_chunk(&chunk, &self.names[id], filter, now_ms())
    }
}

/// Sends new lines until it is cancelled. A change of leader ends the stream without an error, so it is always reopened.
pub(super) async fn follow(session: &Session, target: &str, filter: Filter, browser: &Browser) {
    let mut cursor = Cursor::default();
    let tail = if filter.is_empty() { TAIL } else { LINES_SHOWN as u64 };
    loop {
        // The banner reports outages.
        if let Ok((api, _)) = session.connect().await {
            let mut batch = Batch::default();
            let outcome = match Reader::open(api, target, cursor.resume(tail)).await {
                Ok(reader) => relay(reader, &mut cursor, &filter, &mut batch, browser).await,
                Err(error) => Err(error),
            };
            if let Err(error) = outcome {
                let warning = format!("cannot follow the logs: {}; retrying", api::describe(&error));
                let chunk = cursor.advance(LogChunk { warning, ..Default::default() });
                batch.extend(log_lines::of_chunk(&chunk, "shoal", &filter, now_ms()));
            }
            flush(&mut batch, browser).await;
        }
        sleep(POLL).await;
    }
}

async fn relay(
    mut reader: Reader,
    cursor: &mut Cursor,
    filter: &Filter,
    batch: &mut Batch,
    browser: &Browser,
) -> Result<(), Status> {
    loop {
        let due = Instant::now() + UPDATE_GAP;
        while Instant::now() < due
            && let Ok(message) = timeout_at(due, reader.chunks.message()).await
        {
            let Some(chunk) = message? else { return Ok(()) };
            batch.extend(reader.lines(cursor.advance(chunk), filter).await);
        }
        flush(batch, browser).await;
    }
}

async fn flush(batch: &mut Batch, browser: &Browser) {
    if let Some(lines) = batch.take() {
        browser.send(Update::Logs(lines.0)).await;
    }
}

/// Streams all stored lines that match the filter, as a text file.
pub async fn download(session: &Session, target: &str, filter: Filter) -> Result<Response, Status> {
    let (api, _) = session.connect().await?;
    let reader = Reader::open(api, target, LogOptions::default()).await?;
    let text = stream::try_unfold(Some((reader, LogOrder::new(false), filter)), |state| async move {
        let Some((mut reader, mut order, filter)) = state else { return Ok(None) };
        let (chunks, has_more) = match reader.chunks.message().await? {
            Some(chunk) => (order.add(chunk), true),
            None => (order.rest(), false),
        };
        let mut text = String::new();
        for chunk in chunks {
            text.extend(reader.lines(chunk, &filter).await.iter().map(Line::to_text));
        }
        Ok::<_, Status>(Some((text, has_more.then_some((reader, order, filter)))))
    });
    Ok(Response::stream(TEXT, text).header("content-disposition", "attachment"))
}

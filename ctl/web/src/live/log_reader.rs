//! Reads a log through `SearchLogs`.

use super::log_lines::{self, Cursor, LINES_SHOWN, Line};
use crate::{
    api::Api,
    log_query::{LogQuery, LogTarget},
    now_ms,
};
use proto::wire::{LogBatch, LogChunk, LogSource};
use std::collections::HashMap;
use tonic::{Status, Streaming};

/// An open log stream.
pub struct Reader {
    target: LogTarget,
    batches: Streaming<LogBatch>,
    /// Task names by ID.
    names: HashMap<String, String>,
    /// Whether the search is still sending stored lines.
    pub is_searching: bool,
}

impl Reader {
    /// Opens the lines that a page shows after its cursor, or without a cursor all stored lines.
    pub async fn open(api: Api, query: &LogQuery, cursor: Option<&Cursor>) -> Result<Self, Status> {
        let (mut search, mut options) = (query.request(), query.options());
        if let Some(cursor) = cursor {
            options.follow = query.is_open_ended();
            search.options = Some(options);
            search.last = Some(LINES_SHOWN as u64);
            search.after_ns.clone_from(&cursor.newest_ns);
        }
        let batches = api.search_logs(search).await?;
        Ok(Self { target: query.target.clone(), batches, names: HashMap::new(), is_searching: true })
    }

    /// Returns the next chunk. It is cancel safe.
    pub async fn next_chunk(&mut self) -> Result<Option<LogChunk>, Status> {
        let batch = self.batches.message().await?;
        self.is_searching &= batch.as_ref().is_some_and(|batch| !batch.is_caught_up);
        let Some(batch) = batch else { return Ok(None) };
        let source = batch.source.unwrap_or_default();
        self.names.insert(source.task_id.clone(), source_name(&source, &self.target));
        Ok(Some(LogChunk { task_id: source.task_id, lines: batch.lines, warning: batch.warning }))
    }

    /// Returns the lines of a chunk from [`Self::next_chunk`], and its warning.
    pub fn lines(&self, chunk: &LogChunk) -> Vec<Line> {
        log_lines::of_chunk(chunk, &self.names[&chunk.task_id], now_ms())
    }
}

/// Names a task as `objects::task_name` does, and a proxy by its node.
fn source_name(source: &LogSource, target: &LogTarget) -> String {
    match target {
        _ if source.task_id.is_empty() => "shoal".to_owned(),
        LogTarget::Requests(_) => source.hostname.clone(),
        _ if source.is_global => format!("{}.{:.8}", source.service_name, source.node_id),
        _ => format!("{}.{}", source.service_name, source.slot),
    }
}

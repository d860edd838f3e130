//! Reads a log through `SearchLogs`. From older managers, it reads `Logs` and filters here.

use super::log_lines::{self, Cursor, LINES_SHOWN, Line};
use crate::{
    api::Api,
    log_query::{LogQuery, LogTarget},
    now_ms, objects,
};
use proto::wire::{GetTaskRequest, LogBatch, LogChunk, LogSource, LogsRequest};
use std::collections::HashMap;
use tonic::{Code, Status, Streaming};

/// An open log stream.
pub struct Reader {
    api: Api,
    query: LogQuery,
    stream: Stream,
    /// Task names by ID.
    names: HashMap<String, String>,
    /// Whether the search is still sending stored lines.
    pub is_searching: bool,
}

enum Stream {
    Search(Streaming<LogBatch>),
    Tasks(Streaming<LogChunk>),
}

impl Reader {
    /// Opens the lines that a page shows after its cursor, or without a cursor all stored lines.
    pub async fn open(api: Api, query: &LogQuery, cursor: Option<&mut Cursor>) -> Result<Self, Status> {
        let (mut search, mut options) = (query.request(), query.options());
        if let Some(cursor) = cursor {
            options.follow = query.is_open_ended();
            search.options = Some(options);
            search.last = Some(LINES_SHOWN as u64);
            search.after_ns.clone_from(&cursor.newest_ns);
            options.since = options.since.max(cursor.resume());
            options.tail = (options.follow && query.text.is_empty()).then_some(LINES_SHOWN as u64);
        }
        let found = match api.search_logs(search).await {
            Err(error) if error.code() == Code::Unimplemented => None,
            found => Some(found?),
        };
        let is_searching = found.is_some();
        let stream = match (found, &query.target) {
            (Some(batches), _) => Stream::Search(batches),
            (None, LogTarget::Service(target)) => {
                Stream::Tasks(api.logs(LogsRequest { target: target.clone(), options: Some(options) }).await?)
            }
            (None, _) => {
                return Err(Status::unimplemented("the managers are too old to search logs: upgrade them"));
            }
        };
        Ok(Self { api, query: query.clone(), stream, names: HashMap::new(), is_searching })
    }

    /// Whether the lines are filtered and ordered by the cluster, and include those of removed tasks.
    pub fn is_search(&self) -> bool {
        matches!(self.stream, Stream::Search(_))
    }

    /// Returns the next chunk. It is cancel safe.
    pub async fn next_chunk(&mut self) -> Result<Option<LogChunk>, Status> {
        let batch = match &mut self.stream {
            Stream::Search(batches) => batches.message().await?,
            Stream::Tasks(chunks) => return chunks.message().await,
        };
        self.is_searching &= batch.as_ref().is_some_and(|batch| !batch.is_caught_up);
        let Some(batch) = batch else { return Ok(None) };
        let source = batch.source.unwrap_or_default();
        self.names.insert(source.task_id.clone(), source_name(&source, &self.query.target));
        Ok(Some(LogChunk { task_id: source.task_id, lines: batch.lines, warning: batch.warning }))
    }

    /// Returns the matching lines of a chunk, and its warning.
    pub async fn lines(&mut self, chunk: LogChunk) -> Vec<Line> {
        let id = &chunk.task_id;
        if chunk.lines.is_empty() && chunk.warning.is_empty() {
            return Vec::new();
        }
        if !self.names.contains_key(id) {
            // A task that was deleted meanwhile keeps its ID as its name.
            let task = self.api.get_task(GetTaskRequest { task: id.clone() }).await;
            self.names.insert(id.clone(), task.map_or_else(|_| id.clone(), |task| objects::task_name(&task)));
        }
        let words = if self.is_search() { "" } else { self.query.text.as_str() };
        log_lines::of_chunk(&chunk, &self.names[id], words, now_ms())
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

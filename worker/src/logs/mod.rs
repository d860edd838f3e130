//! Sends the logs that managers demand, each demand in a call of its own that this node opens.

mod search;
mod tail;

use crate::board::Board;
use futures::{StreamExt, future::join_all, stream::once};
use proto::{
    error_chain::Chain,
    model::TaskId,
    wire::{LogChunk, LogDemand, LogOptions, PublishLogsRequest, dispatcher_client::DispatcherClient},
};
use std::{
    collections::HashMap,
    future::{pending, ready},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};
use tokio::{
    sync::mpsc,
    task::{AbortHandle, JoinSet},
};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Status, transport::Channel};
use tracing::{debug, warn};

/// Chunks of one demand that may wait to be sent; a reader that is ahead of the network waits.
const CHUNKS_MAX: usize = 16;

/// How often a demand is answered if calls fail before anything was said. The first one does over a connection whose manager takes no
/// more calls there, as when it is demoted, while the session, which was begun before, goes on.
pub(crate) const CALLS_MAX: usize = 3;

/// The demands of one session. Dropping it ends them.
pub(crate) struct Demands {
    channel: Channel,
    board: Board,
    running: JoinSet<()>,
    by_id: HashMap<String, AbortHandle>,
}

impl Demands {
    /// Answers demands over this channel.
    pub(crate) fn new(channel: Channel, board: Board) -> Self {
        Self { channel, board, running: JoinSet::new(), by_id: HashMap::new() }
    }

    /// Begins to answer a demand, or ends one.
    pub(crate) fn take(&mut self, demand: LogDemand) {
        while self.running.try_join_next().is_some() {}
        self.by_id.retain(|_, answer| !answer.is_finished());
        if demand.cancel {
            if let Some(answer) = self.by_id.remove(&demand.demand_id) {
                answer.abort();
            }
            return;
        }
        let id = demand.demand_id.clone();
        let answer = self.running.spawn(answer(self.channel.clone(), self.board.clone(), demand));
        if let Some(earlier) = self.by_id.insert(id, answer) {
            earlier.abort();
        }
    }
}

async fn answer(channel: Channel, board: Board, demand: LogDemand) {
    let id = &demand.demand_id;
    for _ in 0..CALLS_MAX {
        let has_lines = Arc::new(AtomicBool::new(false));
        match call(channel.clone(), &board, &demand, has_lines.clone()).await {
            Ok(()) => {
                debug!(demand = %id, "logs sent");
                return;
            }
            Err(status) => warn!(demand = %id, error = %Chain(&status), "cannot send logs"),
        }
        if has_lines.load(Ordering::Relaxed) {
            return;
        }
    }
}

/// Sends the logs in one RPC. Sets `has_lines` once a retry would repeat lines.
async fn call(
    channel: Channel,
    board: &Board,
    demand: &LogDemand,
    has_lines: Arc<AtomicBool>,
) -> Result<(), Status> {
    let (chunks, from_tasks) = mpsc::channel(CHUNKS_MAX);
    let options = demand.options.unwrap_or_default();
    let tasks = demand.task_ids.iter().cloned();
    let readers: Vec<_> = tasks.map(|task| read(chunks.clone(), board.clone(), task, options)).collect();
    // The RPC ends when the last reader is done.
    drop(chunks);
    let (results, from_search) = mpsc::channel(CHUNKS_MAX);
    // Identifies the subscription, even if there is no line.
    let first = PublishLogsRequest { demand_id: demand.demand_id.clone(), ..Default::default() };
    let rest = ReceiverStream::new(from_tasks)
        .map(|chunk| PublishLogsRequest { chunk: Some(chunk), ..Default::default() })
        .chain(ReceiverStream::new(from_search))
        .map(move |message| {
            has_lines.store(true, Ordering::Relaxed);
            message
        });
    let reading = async {
        join_all(readers).await;
        run_search(results, board, demand).await;
        // Only the RPC's response confirms delivery.
        pending::<()>().await;
    };
    let mut client = DispatcherClient::new(channel);
    tokio::select! {
        sent = client.publish_logs(once(ready(first)).chain(rest)) => sent.map(drop),
        () = reading => Ok(()),
    }
}

/// Sends the results of a demand's search, if it has one.
async fn run_search(results: mpsc::Sender<PublishLogsRequest>, board: &Board, demand: &LogDemand) {
    let Some(request) = demand.search.clone() else { return };
    let stacks = (!demand.stacks.is_empty()).then(|| demand.stacks.clone());
    let mut batches = search::search(board, request, stacks);
    while let Some(batch) = batches.next().await {
        if results.send(PublishLogsRequest { batch: Some(batch), ..Default::default() }).await.is_err() {
            return;
        }
    }
    // Fails only if the RPC has ended.
    let _ = results.send(PublishLogsRequest { is_complete: true, ..Default::default() }).await;
}

/// Reads one task's log to its end, or until nobody takes it; what goes wrong is told in the place of lines.
pub(crate) async fn read(chunks: mpsc::Sender<LogChunk>, board: Board, task: String, options: LogOptions) {
    let problem = match task.parse::<TaskId>() {
        Err(error) => Some(error.to_string()),
        Ok(id) => tail::read(&chunks, &board, id, options).await.err().map(|error| Chain(&error).to_string()),
    };
    if let Some(warning) = problem {
        // Fails only if nobody takes it.
        let _ = chunks.send(LogChunk { task_id: task, lines: Vec::new(), warning }).await;
    }
}

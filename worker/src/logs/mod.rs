//! Sends the logs that managers demand, each demand in a call of its own that this node opens.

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

/// Sends the logs in one call; notes when the first line is on its way.
async fn call(
    channel: Channel,
    board: &Board,
    demand: &LogDemand,
    has_lines: Arc<AtomicBool>,
) -> Result<(), Status> {
    let (chunks, to_send) = mpsc::channel(CHUNKS_MAX);
    let options = demand.options.unwrap_or_default();
    let tasks = demand.task_ids.iter().cloned();
    let readers: Vec<_> = tasks.map(|task| read(chunks.clone(), board.clone(), task, options)).collect();
    // The call ends when the last reader is done.
    drop(chunks);
    let demand_id = demand.demand_id.clone();
    // Tells the manager which demand the call belongs to, even if there is no line.
    let first = PublishLogsRequest { demand_id: demand_id.clone(), chunk: None };
    let rest = ReceiverStream::new(to_send).map(move |chunk| {
        has_lines.store(true, Ordering::Relaxed);
        PublishLogsRequest { demand_id: demand_id.clone(), chunk: Some(chunk) }
    });
    let mut client = DispatcherClient::new(channel);
    tokio::select! {
        sent = client.publish_logs(once(ready(first)).chain(rest)) => sent.map(drop),
        // This only reads: the call says when it is sent.
        () = async { join_all(readers).await; pending().await } => Ok(()),
    }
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

//! Runs one search: starts a reader for each input, merges the stored lines, and then relays new ones.

use super::{Search, reader};
use crate::rpc::status::of_find;
use futures::{StreamExt, stream::select_all};
use manager_core::{
    log_search::{Input, Merge, Newest, Scope},
    queries::find::FindError,
};
use proto::wire::{LogBatch, SearchLogsRequest};
use std::{
    collections::BTreeSet,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};
use tokio::{
    sync::mpsc,
    task::JoinSet,
    time::{MissedTickBehavior, interval},
};
use tokio_stream::wrappers::ReceiverStream;
use tonic::Status;

/// How often a followed search checks for new inputs and for its end.
const SCOPE_PERIOD: Duration = Duration::from_secs(1);
/// The batches that a reader may be ahead of the merge.
const READ_AHEAD: usize = 4;

type Output = mpsc::Sender<Result<LogBatch, Status>>;
type Batches = ReceiverStream<LogBatch>;

/// Sends the result of a search to `output`.
pub(super) async fn run(
    search: &Arc<Search>,
    mut scope: Scope,
    mut request: SearchLogsRequest,
    output: &Output,
) -> Result<(), Status> {
    let options = request.options.unwrap_or_default();
    let mut readers = Readers { search: search.clone(), inputs: BTreeSet::new(), running: JoinSet::new() };
    let mut streams = readers.start(scope.inputs(&search.state()), &request);
    send_stored(&mut streams, request.last, output).await?;
    if !scope.exists() && !search.has_logs.load(Ordering::Relaxed) {
        return Err(not_found(request));
    }
    if !options.follow {
        return Ok(());
    }
    send(output, LogBatch { is_caught_up: true, ..LogBatch::default() }).await?;

    // Inputs that appear later are read from their first line.
    request.last = None;
    request.options.get_or_insert_default().tail = None;
    let mut streams = select_all(streams);
    let mut ticks = interval(SCOPE_PERIOD);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        // Both futures are cancellation safe.
        tokio::select! {
            Some(batch) = streams.next() => {
                if !batch.is_caught_up {
                    send(output, batch).await?;
                }
            }
            _ = ticks.tick(), if !search.finish.is_cancelled() => {
                let state = search.state();
                streams.extend(readers.start(scope.inputs(&state), &request));
                let now = search.service.clock.now();
                if scope.has_ended(&state) || options.until.is_some_and(|until| until < now.0) {
                    search.finish.cancel();
                }
            }
            else => return Ok(()),
        }
    }
}

struct Readers {
    search: Arc<Search>,
    inputs: BTreeSet<Input>,
    running: JoinSet<()>,
}

impl Readers {
    /// Starts readers for the inputs that are new, and returns their streams.
    fn start(&mut self, inputs: BTreeSet<Input>, request: &SearchLogsRequest) -> Vec<Batches> {
        while self.running.try_join_next().is_some() {}
        let mut streams = Vec::new();
        for input in inputs.difference(&self.inputs) {
            let (sender, batches) = mpsc::channel(READ_AHEAD);
            self.running.spawn(reader::run(self.search.clone(), *input, request.clone(), sender));
            streams.push(ReceiverStream::new(batches));
        }
        self.inputs = inputs;
        streams
    }
}

/// Merges the streams until each has ended or caught up.
async fn send_stored(streams: &mut [Batches], last: Option<u64>, output: &Output) -> Result<(), Status> {
    let (mut merge, mut newest) = (Merge::new(streams.len()), last.map(Newest::new));
    loop {
        while let Some(index) = merge.take_needed() {
            while let Some(batch) = streams[index].next().await.filter(|batch| !batch.is_caught_up) {
                if batch.warning.is_empty() {
                    merge.push(index, batch);
                    break;
                }
                send(output, batch).await?;
            }
        }
        let Some(batch) = merge.pop() else { break };
        match &mut newest {
            Some(newest) => newest.push(batch),
            None => send(output, batch).await?,
        }
    }
    for batch in newest.map(Newest::finish).unwrap_or_default() {
        send(output, batch).await?;
    }
    Ok(())
}

async fn send(output: &Output, batch: LogBatch) -> Result<(), Status> {
    output.send(Ok(batch)).await.map_err(|_| Status::cancelled("the client closed the stream"))
}

fn not_found(request: SearchLogsRequest) -> Status {
    if request.stack.is_empty() {
        Status::not_found(format!("no such service or task: {}", request.service))
    } else {
        of_find(FindError::NotFound { kind: "stack", name: request.stack })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::wire::LogLine;

    fn line(at_ns: i64) -> LogBatch {
        LogBatch { lines: vec![LogLine { at_ns, stream: 0, data: b"\n".to_vec() }], ..LogBatch::default() }
    }

    fn stream(batches: Vec<LogBatch>) -> Batches {
        let (sender, receiver) = mpsc::channel(8);
        batches.into_iter().for_each(|batch| sender.try_send(batch).unwrap());
        ReceiverStream::new(receiver)
    }

    #[tokio::test]
    async fn the_newest_stored_lines_are_merged_despite_a_lost_node_and_new_lines_wait() {
        let warning = LogBatch { warning: "lost".into(), ..LogBatch::default() };
        let caught_up = LogBatch { is_caught_up: true, ..LogBatch::default() };
        let mut streams =
            [vec![line(1), line(3), caught_up, line(9)], vec![line(2), warning.clone()]].map(stream);
        let (output, sent) = mpsc::channel(8);
        send_stored(&mut streams, Some(2), &output).await.unwrap();
        drop(output);
        let sent: Vec<_> = ReceiverStream::new(sent).map(Result::unwrap).collect().await;
        assert_eq!(sent, [warning, line(2), line(3)]);
        assert_eq!(streams[0].next().await, Some(line(9)));
    }
}

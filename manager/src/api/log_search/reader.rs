//! Reads one input of a search. A failure becomes a warning, and a followed input resumes when its node returns.

use super::Search;
use crate::dispatcher::{LogFailure, LogSubscription};
use manager_core::log_search::{Input, Newest, complete_source, hostname, source_of};
use proto::{
    log_cursor::LogCursor,
    model::{NodeState, TaskId},
    wire::{LogBatch, LogDemand, LogLine, PublishLogsRequest, SearchLogsRequest},
};
use regex::bytes::Regex;
use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};
use tokio::{
    sync::mpsc,
    time::{Instant, sleep, timeout},
};

const RETRY_PERIOD: Duration = Duration::from_secs(1);
/// How long a node that is not down may take to open a session, as after a leader change.
const SESSION_TIMEOUT: Duration = Duration::from_secs(3);
const SESSION_POLL_PERIOD: Duration = Duration::from_millis(100);
/// How long a node with a session may delay the merge. It covers a scan of a full archive without a match.
const SCAN_TIMEOUT: Duration = Duration::from_secs(120);
const NANOS_PER_MILLI: i64 = 1_000_000;

/// Sends an input's batches to `output`. The first `is_caught_up`, or the end, follows the stored lines.
pub(super) async fn run(
    search: Arc<Search>,
    input: Input,
    mut request: SearchLogsRequest,
    output: mpsc::Sender<LogBatch>,
) {
    let cursor = LogCursor::new(request.clone(), search.service.clock.now().0);
    let finish = search.finish.clone();
    let mut reader = Reader { search, input, cursor, output, has_failed: false, last_warning: None };
    // A task's log does not mark the end of its stored lines, so they are read with a subscription of their own.
    let mut can_follow = input.task.is_none();
    loop {
        let is_last = !reader.cursor.follows() || finish.is_cancelled() || reader.has_ended();
        let follow = can_follow && !is_last;
        request.options.get_or_insert_default().follow = follow;
        let read = Box::pin(reader.read(request));
        let outcome = if follow { finish.run_until_cancelled(read).await } else { Some(read.await) };
        match outcome {
            Some(Ok(())) if input.task.is_none() => return,
            Some(Ok(())) => can_follow = true,
            Some(Err(failure)) => reader.report(failure).await,
            None => {}
        }
        if is_last {
            return;
        }
        if follow || reader.has_failed {
            finish.run_until_cancelled(sleep(RETRY_PERIOD)).await;
        }
        request = reader.cursor.resume();
    }
}

struct Reader {
    search: Arc<Search>,
    input: Input,
    cursor: LogCursor,
    output: mpsc::Sender<LogBatch>,
    /// Whether the current outage has been reported.
    has_failed: bool,
    /// A node repeats its warning for each subscription.
    last_warning: Option<LogBatch>,
}

impl Reader {
    fn has_ended(&self) -> bool {
        let state = self.search.state();
        let is_terminal = |id: TaskId| state.task(id).is_none_or(|task| task.status.state.is_terminal());
        state.node(self.input.node).is_none() || self.input.task.is_some_and(is_terminal)
    }

    async fn read(&mut self, request: SearchLogsRequest) -> Result<(), LogFailure> {
        match self.input.task {
            Some(task) => self.read_task(task, request).await,
            None => self.search_node(request).await,
        }
    }

    async fn search_node(&mut self, request: SearchLogsRequest) -> Result<(), LogFailure> {
        let demand =
            LogDemand { search: Some(request), stacks: self.search.stacks.clone(), ..LogDemand::default() };
        let mut subscription = self.subscribe(demand).await?;
        let mut is_live = false;
        while let Some(message) = receive(&mut subscription, is_live).await? {
            if message.is_complete {
                return Ok(());
            }
            if let Some(batch) = message.batch {
                is_live |= batch.is_caught_up;
                self.send(batch).await;
            }
        }
        Err(LogFailure::Lost)
    }

    /// Reads a task's log in the way that all versions support, and applies the other filters here.
    async fn read_task(&mut self, task: TaskId, request: SearchLogsRequest) -> Result<(), LogFailure> {
        let Some(source) = self.search.state().task(task).map(|task| source_of(task)) else { return Ok(()) };
        let after_ns = request.after_ns.get(&source.task_id).copied();
        let mut options = request.options.unwrap_or_default();
        options.since = options.since.max(after_ns.map(|at_ns| at_ns.div_euclid(NANOS_PER_MILLI)));
        options.tail = options.tail.into_iter().chain(request.last).min();
        // The tail counts matching lines.
        let mut newest = options.tail.take_if(|_| !request.grep.is_empty()).map(Newest::new);
        let demand =
            LogDemand { task_ids: vec![task.to_string()], options: Some(options), ..LogDemand::default() };
        let mut subscription = self.subscribe(demand).await?;
        while let Some(message) = receive(&mut subscription, options.follow).await? {
            let Some(mut chunk) = message.chunk else { continue };
            filter(&mut chunk.lines, after_ns, self.search.grep.as_ref());
            let batch = LogBatch {
                source: Some(source.clone()),
                lines: chunk.lines,
                warning: chunk.warning,
                ..LogBatch::default()
            };
            match &mut newest {
                Some(newest) if batch.warning.is_empty() => newest.push(batch),
                _ => self.send(batch).await,
            }
        }
        for batch in newest.map(Newest::finish).unwrap_or_default() {
            self.send(batch).await;
        }
        self.send(LogBatch { is_caught_up: true, ..LogBatch::default() }).await;
        Ok(())
    }

    async fn subscribe(&self, demand: LogDemand) -> Result<LogSubscription, LogFailure> {
        let (service, node) = (&self.search.service, self.input.node);
        let is_up = self.search.state().node(node).is_some_and(|node| node.status.state != NodeState::Down);
        let deadline = Instant::now() + SESSION_TIMEOUT;
        while is_up && service.hub.outbound(node).is_none() && Instant::now() < deadline {
            sleep(SESSION_POLL_PERIOD).await;
        }
        service.subscriptions.open(&service.hub, node, demand).await
    }

    /// Is cancellation safe: the cursor advances only once the batch has a place in the queue.
    async fn send(&mut self, mut batch: LogBatch) {
        self.has_failed = false;
        let Ok(permit) = self.output.reserve().await else { return };
        if !batch.warning.is_empty() && self.last_warning.replace(batch.clone()).as_ref() == Some(&batch) {
            return;
        }
        self.cursor.advance(&mut batch);
        let (state, node) = (self.search.state(), self.input.node);
        if let Some(source) = &mut batch.source {
            self.search.has_logs.store(true, Ordering::Relaxed);
            complete_source(&state, node, source);
        } else if !batch.warning.is_empty() {
            batch.warning = format!("node {}: {}", hostname(&state, node), batch.warning);
        }
        if !batch.lines.is_empty() || !batch.warning.is_empty() || batch.is_caught_up {
            permit.send(batch);
        }
    }

    /// Warns once per outage, and lets the merge continue without this input.
    async fn report(&mut self, failure: LogFailure) {
        if std::mem::replace(&mut self.has_failed, true) {
            return;
        }
        let node = hostname(&self.search.state(), self.input.node);
        let task = self.input.task.map(|task| format!("task {task} on ")).unwrap_or_default();
        let warning = format!("logs of {task}node {node} may be missing: {failure}");
        // These fail only when the search has ended.
        let _ = self.output.send(LogBatch { warning, ..LogBatch::default() }).await;
        let _ = self.output.send(LogBatch { is_caught_up: true, ..LogBatch::default() }).await;
    }
}

async fn receive(
    subscription: &mut LogSubscription,
    is_live: bool,
) -> Result<Option<PublishLogsRequest>, LogFailure> {
    if is_live {
        return subscription.next().await;
    }
    timeout(SCAN_TIMEOUT, subscription.next()).await.unwrap_or(Err(LogFailure::TimedOut))
}

fn filter(lines: &mut Vec<LogLine>, after_ns: Option<i64>, grep: Option<&Regex>) {
    lines.retain(|line| after_ns.is_none_or(|after_ns| line.at_ns > after_ns));
    let Some(grep) = grep else { return };
    lines.retain_mut(|line| {
        // Each part of a long line is matched, and returned, as a line of its own.
        if !line.data.ends_with(b"\n") {
            line.data.push(b'\n');
        }
        let text = &line.data[..line.data.len() - 1];
        grep.is_match(text.strip_suffix(b"\r").unwrap_or(text))
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lines_of_a_task_are_filtered_by_position_and_pattern() {
        let line = |at_ns, text: &str| LogLine { at_ns, stream: 0, data: text.into() };
        let mut lines =
            vec![line(1, "error\n"), line(2, "errors\n"), line(3, "an error\n"), line(4, "error")];
        filter(&mut lines, Some(1), Some(&Regex::new("error$").unwrap()));
        assert_eq!(lines, [line(3, "an error\n"), line(4, "error\n")]);
    }
}

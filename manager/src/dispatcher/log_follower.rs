//! Follows logs across a node's sessions: resubscribes after the node reconnects.

use super::{Hub, LogBroker, LogStream};
use futures::{Stream, StreamExt, stream};
use manager_core::{log_positions::LogPositions, state::State};
use proto::{
    model::{NodeId, TaskId, Timestamp},
    wire::{LogChunk, LogOptions},
};
use std::time::Duration;
use tokio::{sync::watch, time::sleep};
use tokio_util::sync::CancellationToken;

/// How often a node without a subscription is checked for a session.
const RETRY_PERIOD: Duration = Duration::from_secs(1);

/// What the followed logs of one RPC share.
#[derive(Clone)]
pub struct LogFollower {
    /// Opens the subscriptions.
    pub broker: LogBroker,
    /// The nodes' sessions.
    pub hub: Hub,
    /// The state, whose deleted tasks are not resumed.
    pub states: watch::Receiver<State>,
    /// Ends the retries after a last one. Open subscriptions still deliver their remaining lines.
    pub stop: CancellationToken,
}

impl LogFollower {
    /// Streams the logs of a node's tasks until they are deleted or `stop` is cancelled, and their last lines are sent.
    pub fn follow(
        &self,
        node: NodeId,
        tasks: Vec<TaskId>,
        options: LogOptions,
        now: Timestamp,
    ) -> impl Stream<Item = LogChunk> + use<> {
        let mut logs = NodeLogs {
            follower: self.clone(),
            node,
            tasks: tasks.clone(),
            positions: LogPositions::new(options, now),
            session: None,
            was_reached: false,
            is_last_retry: false,
            subscriptions: None,
        };
        logs.subscribe(vec![(tasks, options)]);
        stream::unfold(logs, |mut logs| async move { Some((logs.next().await?, logs)) })
    }
}

struct NodeLogs {
    follower: LogFollower,
    node: NodeId,
    tasks: Vec<TaskId>,
    positions: LogPositions,
    /// The node's session when the subscriptions were opened.
    session: Option<u64>,
    /// Whether any subscription has found a session.
    was_reached: bool,
    is_last_retry: bool,
    subscriptions: Option<LogStream>,
}

impl NodeLogs {
    fn subscribe(&mut self, subscriptions: Vec<(Vec<TaskId>, LogOptions)>) {
        self.session = self.current_session();
        self.was_reached |= self.session.is_some();
        let subscriptions = subscriptions.into_iter().map(|(tasks, options)| (self.node, tasks, options));
        self.subscriptions = Some(self.follower.broker.subscribe(&self.follower.hub, subscriptions));
    }

    async fn next(&mut self) -> Option<LogChunk> {
        loop {
            let subscriptions = self.subscriptions.as_mut()?;
            while let Some(mut chunk) = subscriptions.next().await {
                self.positions.advance(&mut chunk);
                if !chunk.lines.is_empty() || !chunk.warning.is_empty() {
                    return Some(chunk);
                }
            }
            let was_interrupted = self.subscriptions.take()?.was_interrupted();
            self.wait_for_retry(was_interrupted).await?;
            let subscriptions = self.positions.resume(&self.tasks, self.was_reached);
            self.subscribe(subscriptions);
        }
    }

    /// Returns `None` if there is nothing left to follow. A new session counts even without an interruption, because an agent
    /// that closes its session ends its log RPCs as if they were complete.
    async fn wait_for_retry(&mut self, was_interrupted: bool) -> Option<()> {
        while !self.is_last_retry {
            // A job that finished during the outage is reported as soon as its node returns, and still has unread lines.
            self.is_last_retry = self.follower.stop.run_until_cancelled(sleep(RETRY_PERIOD)).await.is_none();
            self.tasks.retain(|task| self.follower.states.borrow().task(*task).is_some());
            if self.tasks.is_empty() {
                return None;
            }
            let session = self.current_session();
            if session.is_some() && (was_interrupted || session != self.session) {
                return Some(());
            }
        }
        None
    }

    fn current_session(&self) -> Option<u64> {
        self.follower.hub.outbound(self.node).map(|(session, _)| session)
    }
}

//! Relays logs from the nodes that store them to their readers.

use super::{hub::Hub, log_subscription::LogSubscriptions, network_questions::PATIENCE};
use crate::clock::RandomIds;
use futures::Stream;
use proto::{
    model::{IdSource, NodeId, TaskId},
    wire::{LogChunk, LogDemand, LogOptions, ManagerMessage, manager_message::Kind},
};
use std::{
    collections::BTreeMap,
    pin::Pin,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicBool, Ordering},
    },
    task::{Context, Poll},
};
use tokio::{
    sync::mpsc,
    time::{Sleep, sleep},
};

/// Chunks that may wait for a reader; then the nodes wait too.
const CHUNKS_WAITING: usize = 64;
/// The warning for the tasks of a node that has no session, or does not respond.
const SILENT: &str = "cannot read its log: the node is not responding";
/// The warning for the tasks of a node whose session or log RPC failed.
const LOST: &str = "its log may be incomplete: the connection to the node was lost";

/// The open log subscriptions. Clones share them.
#[derive(Clone, Default)]
pub struct LogBroker {
    demands: Arc<Mutex<BTreeMap<String, Demand>>>,
    /// The subscriptions of searches.
    pub searches: LogSubscriptions,
}

/// One reader's subscription to tasks of one node.
struct Demand {
    node: NodeId,
    /// The number of the session that received the subscription.
    session: u64,
    tasks: Vec<TaskId>,
    reader: Reader,
    /// Whether the node has opened its RPC.
    has_begun: bool,
}

/// The sending side of a [`LogStream`].
#[derive(Clone)]
struct Reader {
    chunks: mpsc::Sender<LogChunk>,
    interrupted: Arc<AtomicBool>,
}

impl Reader {
    /// Marks the stream as incomplete, and sends a warning for each task. Warnings are dropped if the channel is full.
    fn interrupt(&self, tasks: &[TaskId], text: &str) {
        self.interrupted.store(true, Ordering::Release);
        for task in tasks {
            let warning = text.to_owned();
            let _ = self.chunks.try_send(LogChunk { task_id: task.to_string(), lines: Vec::new(), warning });
        }
    }
}

impl LogBroker {
    /// Streams the logs of tasks, by node. A node's failure becomes a warning in the stream, so that it does not hide the others.
    pub fn read(&self, hub: &Hub, tasks: BTreeMap<NodeId, Vec<TaskId>>, options: &LogOptions) -> LogStream {
        self.subscribe(hub, tasks.into_iter().map(|(node, tasks)| (node, tasks, *options)))
    }

    /// Like [`Self::read`], with separate options for each subscription.
    pub(super) fn subscribe(
        &self,
        hub: &Hub,
        subscriptions: impl IntoIterator<Item = (NodeId, Vec<TaskId>, LogOptions)>,
    ) -> LogStream {
        let (chunks, stream) = mpsc::channel(CHUNKS_WAITING);
        let reader = Reader { chunks, interrupted: Arc::default() };
        let mut open = Vec::new();
        for (node, tasks, options) in subscriptions {
            let id = format!("{:032x}", RandomIds.next_bits());
            if self.ask(hub, node, &id, &tasks, options, &reader) {
                open.push((node, id));
            } else {
                reader.interrupt(&tasks, SILENT);
            }
        }
        let (patience, interrupted) = (Some(Box::pin(sleep(PATIENCE))), reader.interrupted);
        LogStream { stream, open, patience, interrupted, broker: self.clone(), hub: hub.clone() }
    }

    /// Sends a subscription to a node. Returns `false` if it has no session, or that session's queue is full.
    fn ask(
        &self,
        hub: &Hub,
        node: NodeId,
        id: &str,
        tasks: &[TaskId],
        options: LogOptions,
        reader: &Reader,
    ) -> bool {
        let Some((session, outbound)) = hub.outbound(node) else { return false };
        let demand = LogDemand {
            demand_id: id.to_owned(),
            task_ids: tasks.iter().map(ToString::to_string).collect(),
            options: Some(options),
            ..LogDemand::default()
        };
        // Registered first, because the node may respond at once.
        let open = Demand { node, session, tasks: tasks.to_vec(), reader: reader.clone(), has_begun: false };
        self.demands().insert(id.to_owned(), open);
        let asked = outbound.try_send(Ok(message(demand))).is_ok();
        if !asked {
            self.demands().remove(id);
        }
        asked
    }

    /// Sends a node's chunk to its reader, with backpressure. Returns `false` if the subscription is closed.
    pub async fn deliver(&self, demand: &str, node: NodeId, chunk: LogChunk) -> bool {
        let reader = self
            .demands()
            .get(demand)
            .filter(|demand| demand.node == node)
            .map(|demand| demand.reader.chunks.clone());
        match reader {
            Some(reader) => reader.send(chunk).await.is_ok(),
            None => false,
        }
    }

    /// Records that a node has opened the RPC of a subscription.
    pub fn part(&self, demand: String, node: NodeId) -> LogPart {
        if let Some(answered) = self.demands().get_mut(&demand).filter(|demand| demand.node == node) {
            answered.has_begun = true;
        }
        LogPart { broker: self.clone(), demand, node }
    }

    fn remove(&self, demand: &str, node: NodeId) -> Option<Demand> {
        let mut demands = self.demands();
        demands.get(demand).filter(|demand| demand.node == node)?;
        demands.remove(demand)
    }

    /// Closes the subscriptions whose nodes have not opened their RPC.
    fn give_up(&self, open: &[(NodeId, String)]) {
        let mut demands = self.demands();
        for (_, id) in open {
            if demands.get(id).is_some_and(|demand| !demand.has_begun)
                && let Some(Demand { reader, tasks, .. }) = demands.remove(id)
            {
                reader.interrupt(&tasks, SILENT);
            }
        }
    }

    /// Closes the subscriptions of a session that has ended, and warns their readers.
    pub fn forget_session(&self, node: NodeId, session: u64) {
        self.demands().retain(|_, demand| {
            let lost = demand.node == node && demand.session == session;
            if lost {
                demand.reader.interrupt(&demand.tasks, LOST);
            }
            !lost
        });
    }

    fn demands(&self) -> MutexGuard<'_, BTreeMap<String, Demand>> {
        // Nothing that panics is done under the lock.
        self.demands.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// One node's part of a log stream. Dropping it before it is complete warns the reader.
pub struct LogPart {
    broker: LogBroker,
    demand: String,
    node: NodeId,
}

impl LogPart {
    /// Closes the subscription after the node's last line.
    pub fn complete(self) {
        self.broker.remove(&self.demand, self.node);
    }
}

impl Drop for LogPart {
    fn drop(&mut self) {
        if let Some(demand) = self.broker.remove(&self.demand, self.node) {
            demand.reader.interrupt(&demand.tasks, LOST);
        }
    }
}

/// The chunks for one reader. It ends when every node has sent what it has; dropping it tells the
/// nodes to stop.
pub struct LogStream {
    stream: mpsc::Receiver<LogChunk>,
    open: Vec<(NodeId, String)>,
    /// How long nodes may take to begin; `None` when that is over.
    patience: Option<Pin<Box<Sleep>>>,
    interrupted: Arc<AtomicBool>,
    broker: LogBroker,
    hub: Hub,
}

impl LogStream {
    /// Returns whether a node failed to send all of its lines.
    pub(super) fn was_interrupted(&self) -> bool {
        self.interrupted.load(Ordering::Acquire)
    }
}

impl Stream for LogStream {
    type Item = LogChunk;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<LogChunk>> {
        if self.patience.as_mut().is_some_and(|patience| patience.as_mut().poll(cx).is_ready()) {
            self.patience = None;
            self.broker.give_up(&self.open);
        }
        self.stream.poll_recv(cx)
    }
}

impl Drop for LogStream {
    fn drop(&mut self) {
        for (node, id) in &self.open {
            if self.broker.demands().remove(id).is_some()
                && let Some((_, outbound)) = self.hub.outbound(*node)
            {
                // If there is no room the node finds out at its next chunk.
                let cancel = LogDemand { demand_id: id.clone(), cancel: true, ..LogDemand::default() };
                let _ = outbound.try_send(Ok(message(cancel)));
            }
        }
    }
}

fn message(demand: LogDemand) -> ManagerMessage {
    ManagerMessage { kind: Some(Kind::Logs(demand)) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::{FutureExt, StreamExt};
    use proto::model::Timestamp;
    use std::time::Duration;

    const NODE: NodeId = NodeId::from_bits(1);
    const TASK: TaskId = TaskId::from_bits(2);

    fn read(broker: &LogBroker, hub: &Hub) -> LogStream {
        broker.read(hub, [(NODE, vec![TASK])].into(), &LogOptions::default())
    }

    /// What the reader would be given now.
    fn next(stream: &mut LogStream) -> Option<Option<LogChunk>> {
        stream.next().now_or_never()
    }

    #[tokio::test]
    async fn a_node_without_a_session_costs_a_warning_and_not_the_stream() {
        let mut stream = read(&LogBroker::default(), &Hub::default());
        assert!(next(&mut stream).unwrap().unwrap().warning.contains("is not responding"));
        assert_eq!(next(&mut stream), Some(None));
    }

    #[tokio::test]
    async fn a_reader_is_told_when_the_node_is_lost_and_only_by_the_session_it_was_asked_in() {
        let (broker, hub) = (LogBroker::default(), Hub::default());
        let (outbound, _agent) = mpsc::channel(4);
        hub.open(NODE, None, 2, outbound, Timestamp(0));
        let mut stream = read(&broker, &hub);
        broker.forget_session(NODE, 1);
        assert_eq!(next(&mut stream), None, "an older session that ends late takes nothing with it");
        broker.forget_session(NODE, 2);
        assert!(next(&mut stream).unwrap().unwrap().warning.contains("was lost"));
        assert_eq!(next(&mut stream), Some(None));
    }

    #[tokio::test]
    async fn a_log_rpc_that_fails_before_its_session_warns_and_a_complete_one_does_not() {
        let (broker, hub) = (LogBroker::default(), Hub::default());
        let (outbound, _agent) = mpsc::channel(4);
        hub.open(NODE, None, 1, outbound, Timestamp(0));
        let mut failed = read(&broker, &hub);
        drop(broker.part(failed.open[0].1.clone(), NODE));
        assert_eq!(next(&mut failed).flatten().map(|chunk| chunk.warning).as_deref(), Some(LOST));
        let mut complete = read(&broker, &hub);
        broker.part(complete.open[0].1.clone(), NODE).complete();
        assert_eq!(next(&mut complete), Some(None));
        assert_eq!([failed.was_interrupted(), complete.was_interrupted()], [true, false]);
    }

    #[tokio::test]
    async fn who_reads_does_not_wait_for_a_node_that_never_begins_to_answer() {
        let (broker, hub) = (LogBroker::default(), Hub::default());
        let (outbound, mut agent) = mpsc::channel(4);
        hub.open(NODE, None, 1, outbound, Timestamp(0));
        let mut stream = read(&broker, &hub);
        stream.patience = Some(Box::pin(sleep(Duration::ZERO)));
        assert!(stream.next().await.unwrap().warning.contains("is not responding"));
        assert_eq!(stream.next().await, None);

        let stream = read(&broker, &hub);
        agent.recv().await.unwrap().unwrap();
        let Some(Kind::Logs(demand)) = agent.recv().await.unwrap().unwrap().kind else { panic!("a demand") };
        let _part = broker.part(demand.demand_id.clone(), NODE);
        broker.give_up(&stream.open);
        assert!(broker.deliver(&demand.demand_id, NODE, LogChunk::default()).await, "it has begun");
    }

    #[tokio::test]
    async fn only_the_node_that_was_asked_delivers_and_a_reader_that_goes_stops_it() {
        let (broker, hub) = (LogBroker::default(), Hub::default());
        let (outbound, mut agent) = mpsc::channel(4);
        hub.open(NODE, None, 1, outbound, Timestamp(0));
        let mut stream = read(&broker, &hub);
        let Some(Kind::Logs(demand)) = agent.recv().await.unwrap().unwrap().kind else { panic!("a demand") };
        let chunk = LogChunk { task_id: TASK.to_string(), ..LogChunk::default() };
        assert!(!broker.deliver(&demand.demand_id, NodeId::from_bits(9), chunk.clone()).await);
        assert!(broker.deliver(&demand.demand_id, NODE, chunk.clone()).await);
        assert_eq!(stream.next().await, Some(chunk.clone()));

        drop(stream);
        let Some(Kind::Logs(cancel)) = agent.recv().await.unwrap().unwrap().kind else { panic!("a demand") };
        assert!(cancel.cancel && cancel.demand_id == demand.demand_id);
        assert!(!broker.deliver(&demand.demand_id, NODE, chunk).await);
    }
}

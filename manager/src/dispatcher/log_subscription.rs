//! A log subscription to one node. It has its own queue, so that a merge can apply backpressure to each node.

use super::{hub::Hub, network_questions::PATIENCE};
use crate::clock::RandomIds;
use proto::{
    model::{IdSource, NodeId},
    wire::{LogDemand, ManagerMessage, PublishLogsRequest, manager_message::Kind},
};
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};
use tokio::{sync::mpsc, time::timeout};
use tonic::Streaming;

/// How often a subscription without messages checks that its node's session is still open.
const SESSION_CHECK_PERIOD: Duration = Duration::from_secs(1);

type Queue = mpsc::Sender<Result<PublishLogsRequest, LogFailure>>;

/// Why a node's lines are missing from a search.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum LogFailure {
    /// It has no session, or did not open its RPC.
    #[error("it is not responding; see 'shoal node ls'")]
    Unreachable,
    /// Its session or its RPC failed.
    #[error("the connection to it was lost; see 'shoal node ls'")]
    Lost,
    /// It sent no stored line for too long.
    #[error("its search timed out; narrow it with --since and --until")]
    TimedOut,
}

/// The subscriptions whose nodes have not opened their RPC yet. Clones share them.
#[derive(Clone, Default)]
pub struct LogSubscriptions {
    pending: Arc<Mutex<BTreeMap<(NodeId, String), Queue>>>,
}

impl LogSubscriptions {
    /// Sends `demand` to a node under a new ID, and waits until the node has opened its RPC.
    pub async fn open(
        &self,
        hub: &Hub,
        node: NodeId,
        demand: LogDemand,
    ) -> Result<LogSubscription, LogFailure> {
        let (session, outbound) = hub.outbound(node).ok_or(LogFailure::Unreachable)?;
        let id = format!("{:032x}", RandomIds.next_bits());
        let request = message(LogDemand { demand_id: id.clone(), ..demand });
        let (queue, messages) = mpsc::channel(1);
        self.pending().insert((node, id.clone()), queue);
        let mut subscription =
            LogSubscription { all: self.clone(), hub: hub.clone(), node, session, id, messages };
        let is_sent = matches!(timeout(PATIENCE, outbound.send(Ok(request))).await, Ok(Ok(())));
        // The sender would keep the stream of a closed session open.
        drop(outbound);
        if !is_sent {
            return Err(LogFailure::Unreachable);
        }
        timeout(PATIENCE, subscription.next()).await.map_err(|_| LogFailure::Unreachable)??;
        Ok(subscription)
    }

    /// Relays a node's RPC until either side closes. Returns `false` if the node has no such subscription.
    pub(super) async fn relay(
        &self,
        node: NodeId,
        id: &str,
        messages: &mut Streaming<PublishLogsRequest>,
    ) -> bool {
        let Some(queue) = self.take(node, id) else { return false };
        // The first message has no lines, and signals that the RPC is open.
        let mut next = Some(Ok(PublishLogsRequest::default()));
        while let Some(item) = next {
            let has_failed = item.is_err();
            if queue.send(item).await.is_err() || has_failed {
                break;
            }
            next = tokio::select! {
                // Cancelled only when the message has no reader.
                received = messages.message() => received.map_err(|_| LogFailure::Lost).transpose(),
                () = queue.closed() => None,
            };
        }
        true
    }

    fn take(&self, node: NodeId, id: &str) -> Option<Queue> {
        self.pending().remove(&(node, id.to_owned()))
    }

    fn pending(&self) -> MutexGuard<'_, BTreeMap<(NodeId, String), Queue>> {
        self.pending.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The messages of one node. Dropping it cancels the node's work.
pub struct LogSubscription {
    all: LogSubscriptions,
    hub: Hub,
    node: NodeId,
    session: u64,
    id: String,
    messages: mpsc::Receiver<Result<PublishLogsRequest, LogFailure>>,
}

impl LogSubscription {
    /// Returns the next message, or `None` after the node has closed its RPC. It is cancellation safe.
    pub async fn next(&mut self) -> Result<Option<PublishLogsRequest>, LogFailure> {
        loop {
            if let Ok(received) = timeout(SESSION_CHECK_PERIOD, self.messages.recv()).await {
                return received.transpose();
            }
            if self.hub.outbound(self.node).is_none_or(|(session, _)| session != self.session) {
                return Err(LogFailure::Lost);
            }
        }
    }
}

impl Drop for LogSubscription {
    fn drop(&mut self) {
        let is_active = !self.messages.is_closed();
        self.all.take(self.node, &self.id);
        if is_active && let Some((_, outbound)) = self.hub.outbound(self.node) {
            // If the queue is full, the end of the RPC stops the node.
            let cancel = LogDemand { demand_id: self.id.clone(), cancel: true, ..LogDemand::default() };
            let _ = outbound.try_send(Ok(message(cancel)));
        }
    }
}

fn message(demand: LogDemand) -> ManagerMessage {
    ManagerMessage { kind: Some(Kind::Logs(demand)) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;
    use proto::model::Timestamp;

    const NODE: NodeId = NodeId::from_bits(1);

    #[tokio::test]
    async fn only_the_subscribed_node_can_respond_and_a_dropped_subscription_is_cancelled() {
        let (all, hub) = (LogSubscriptions::default(), Hub::default());
        assert_eq!(all.open(&hub, NODE, LogDemand::default()).await.err(), Some(LogFailure::Unreachable));
        let (outbound, mut agent) = mpsc::channel(4);
        hub.open(NODE, None, 1, outbound, Timestamp(0));
        let mut opening = Box::pin(all.open(&hub, NODE, LogDemand::default()));
        assert!(opening.as_mut().now_or_never().is_none());
        let Some(Kind::Logs(demand)) = agent.recv().await.unwrap().unwrap().kind else { panic!("no demand") };
        assert!(all.take(NodeId::from_bits(9), &demand.demand_id).is_none());
        let queue = all.take(NODE, &demand.demand_id).unwrap();
        queue.send(Ok(PublishLogsRequest::default())).await.unwrap();
        drop(opening.await.unwrap());
        let Some(Kind::Logs(cancel)) = agent.recv().await.unwrap().unwrap().kind else { panic!("no demand") };
        assert!(cancel.cancel && cancel.demand_id == demand.demand_id && queue.is_closed());
    }
}

//! Joins people who do something with a container with the node that has it.

use super::{
    hub::Hub,
    network_questions::{PATIENCE, Silence},
};
use crate::clock::RandomIds;
use futures::Stream;
use proto::{
    model::{IdSource, NodeId},
    wire::{ContainerDemand, ContainerInput, ContainerOutput, ManagerMessage, manager_message::Kind},
};
use std::{
    collections::BTreeMap,
    pin::Pin,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};
use tokio::{sync::oneshot, time::timeout};
use tonic::Status;

/// What people say to a container.
pub type Inputs = Pin<Box<dyn Stream<Item = Result<ContainerInput, Status>> + Send>>;
/// What comes from there.
pub type Outputs = Pin<Box<dyn Stream<Item = Result<ContainerOutput, Status>> + Send>>;

/// Knows which nodes can be asked, and who waits for one. Clones share it.
#[derive(Clone, Default)]
pub struct Containers {
    known: Arc<Mutex<Known>>,
}

#[derive(Default)]
struct Known {
    /// The current session of each node.
    serving: BTreeMap<NodeId, u64>,
    waiting: BTreeMap<String, Waiting>,
}

/// Somebody who waits for a node to open its side.
struct Waiting {
    node: NodeId,
    /// The number of the session in which it was asked.
    session: u64,
    inputs: Inputs,
    answer: oneshot::Sender<Outputs>,
}

impl Containers {
    /// Records a node's new session.
    pub fn serves(&self, node: NodeId, session: u64) {
        self.known().serving.insert(node, session);
    }

    /// Returns the session number of each node that serves container streams.
    pub fn sessions(&self) -> BTreeMap<NodeId, u64> {
        self.known().serving.clone()
    }

    /// Has a node open its side, and says what comes from there.
    pub async fn open(&self, hub: &Hub, node: NodeId, inputs: Inputs) -> Result<Outputs, Silence> {
        self.open_within(hub, node, inputs, PATIENCE).await
    }

    async fn open_within(
        &self,
        hub: &Hub,
        node: NodeId,
        inputs: Inputs,
        patience: Duration,
    ) -> Result<Outputs, Silence> {
        let (session, outbound) = hub.outbound(node).ok_or(Silence::Absent)?;
        let id = format!("{:032x}", RandomIds.next_bits());
        let (answer, answered) = oneshot::channel();
        {
            let mut known = self.known();
            if known.serving.get(&node) != Some(&session) {
                return Err(Silence::Absent);
            }
            // First, since the answer may come at once.
            known.waiting.insert(id.clone(), Waiting { node, session, inputs, answer });
        }
        let _waits = Waits { containers: self, id: &id };
        let told = async {
            let demand = ContainerDemand { demand_id: id.clone() };
            let message = ManagerMessage { kind: Some(Kind::Container(demand)) };
            outbound.send(Ok(message)).await.map_err(|_| Silence::Lost)?;
            answered.await.map_err(|_| Silence::Lost)
        };
        timeout(patience, told).await.unwrap_or(Err(Silence::Late))
    }

    /// Takes what a node answers to a demand, and says what it is told; `None` if nobody waits for that node any more.
    pub fn answered(&self, demand: &str, node: NodeId, outputs: Outputs) -> Option<Inputs> {
        let mut known = self.known();
        let is_its = known.waiting.get(demand).is_some_and(|waiting| waiting.node == node);
        let Waiting { inputs, answer, .. } = known.waiting.remove(demand).filter(|_| is_its)?;
        answer.send(outputs).is_ok().then_some(inputs)
    }

    /// Ends what a node was asked in a session that is over, and was not begun.
    pub fn forget_session(&self, node: NodeId, session: u64) {
        let mut known = self.known();
        known.waiting.retain(|_, waiting| waiting.node != node || waiting.session != session);
        if known.serving.get(&node) == Some(&session) {
            known.serving.remove(&node);
        }
    }

    fn known(&self) -> MutexGuard<'_, Known> {
        // Nothing that panics is done under the lock.
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A demand as long as somebody waits for its answer.
struct Waits<'a> {
    containers: &'a Containers,
    id: &'a str,
}

impl Drop for Waits<'_> {
    fn drop(&mut self) {
        self.containers.known().waiting.remove(self.id);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::{StreamExt, stream};
    use proto::model::Timestamp;
    use tokio::sync::mpsc;

    const NODE: NodeId = NodeId::from_bits(1);

    type Agent = mpsc::Receiver<Result<ManagerMessage, Status>>;

    fn known_node() -> (Containers, Hub, Agent) {
        let (containers, hub, (outbound, agent)) = (Containers::default(), Hub::default(), mpsc::channel(4));
        hub.open(NODE, None, 2, outbound, Timestamp(0));
        containers.serves(NODE, 2);
        (containers, hub, agent)
    }

    fn inputs() -> Inputs {
        Box::pin(stream::iter([Ok(ContainerInput::default())]))
    }

    fn outputs() -> Outputs {
        Box::pin(stream::iter([Ok(ContainerOutput::default()), Ok(ContainerOutput::default())]))
    }

    async fn silence(
        containers: &Containers,
        hub: &Hub,
        node: NodeId,
        patience: Duration,
    ) -> Option<Silence> {
        containers.open_within(hub, node, inputs(), patience).await.err()
    }

    async fn demand(agent: &mut Agent) -> String {
        match agent.recv().await.unwrap().unwrap().kind {
            Some(Kind::Container(demand)) => demand.demand_id,
            other => panic!("not such a demand: {other:?}"),
        }
    }

    #[tokio::test]
    async fn the_node_that_was_asked_is_joined_with_who_asked() {
        let (containers, hub, mut agent) = known_node();
        let answers = async {
            let demand = demand(&mut agent).await;
            let inputs = containers.answered(&demand, NODE, outputs()).unwrap();
            assert!(containers.answered(&demand, NODE, outputs()).is_none());
            inputs.count().await
        };
        let (outputs, inputs) = tokio::join!(containers.open(&hub, NODE, inputs()), answers);
        assert_eq!((outputs.unwrap().count().await, inputs), (2, 1));
    }

    #[tokio::test]
    async fn who_asks_is_told_why_no_node_answers() {
        let (containers, hub, mut agent) = known_node();
        let absent = NodeId::from_bits(9);
        assert_eq!(silence(&containers, &hub, absent, PATIENCE).await, Some(Silence::Absent));
        assert_eq!(silence(&containers, &hub, NODE, Duration::ZERO).await, Some(Silence::Late));
        assert!(containers.known().waiting.is_empty());
        agent.recv().await.unwrap().unwrap();
        let ends = async {
            let demand = demand(&mut agent).await;
            assert!(containers.answered(&demand, absent, outputs()).is_none());
            containers.forget_session(NODE, 2);
        };
        let (lost, ()) = tokio::join!(silence(&containers, &hub, NODE, PATIENCE), ends);
        assert_eq!(lost, Some(Silence::Lost));
        let again = silence(&containers, &hub, NODE, PATIENCE).await;
        assert_eq!(again, Some(Silence::Absent));
    }
}

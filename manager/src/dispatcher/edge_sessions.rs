//! The edge proxies' configuration, derived once for each state, and the sessions that receive and acknowledge it.

use manager_core::{
    dispatch::edge_proxies::running_proxies,
    routes::EdgeConfig,
    state::{ObjectId, State},
};
use proto::model::NodeId;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};
use tokio::{sync::watch, time::sleep};

/// Error for proxies that do not serve a configuration in time.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ProxiesBehind {
    /// There is none.
    #[error("no proxy is running: see `shoal service ps shoal-edge`")]
    NoneRunning,
    /// Those of the named nodes have not acknowledged it.
    #[error("the proxies on {} have not applied their configuration: see `shoal service logs shoal-edge`", .0.join(", "))]
    Unacknowledged(Vec<String>),
}

/// The configuration and its subscribers during one leadership term. Clones share them.
#[derive(Clone, Default)]
pub(super) struct EdgeSessions {
    shared: Arc<Mutex<Shared>>,
    acks: watch::Sender<()>,
}

#[derive(Default)]
struct Shared {
    /// The version of the newest state that was followed.
    state_version: u64,
    config: EdgeConfig,
    subscribers: BTreeMap<NodeId, Subscriber>,
}

struct Subscriber {
    session: u64,
    /// The version of the configuration that the node's proxies serve.
    acknowledged: Option<u64>,
    /// The state version whose networks the node has applied. That includes its proxies' backends.
    networks: u64,
}

impl EdgeSessions {
    /// Derives the configuration of a state, unless a later one is known. Returns the subscribers if it has changed.
    pub fn follow(&self, state: &State) -> BTreeSet<NodeId> {
        let mut shared = self.lock();
        if state.version() <= shared.state_version {
            return BTreeSet::new();
        }
        let next = shared.config.next(state);
        let is_changed = next.version() != shared.config.version();
        (shared.state_version, shared.config) = (state.version(), next);
        if is_changed { shared.subscribers.keys().copied().collect() } else { BTreeSet::new() }
    }

    /// Returns the newest configuration. From now on [`Self::follow`] returns the node when it changes.
    pub fn subscribe(&self, node: NodeId, session: u64) -> EdgeConfig {
        let mut shared = self.lock();
        // A session that was replaced may not have noticed yet.
        if shared.subscribers.get(&node).is_none_or(|known| known.session < session) {
            shared.subscribers.insert(node, Subscriber { session, acknowledged: None, networks: 0 });
        }
        shared.config.detached()
    }

    /// Ends a session's subscription, if it has one.
    pub fn unsubscribe(&self, node: NodeId, session: u64) {
        let mut shared = self.lock();
        if shared.subscribers.get(&node).is_some_and(|known| known.session == session) {
            shared.subscribers.remove(&node);
        }
    }

    /// Records that a subscriber's proxies serve a version. One that does not exist yet is ignored.
    pub fn acknowledge(&self, node: NodeId, session: u64, version: u64) {
        let mut shared = self.lock();
        let exists = version <= shared.config.version();
        if let Some(known) =
            shared.subscribers.get_mut(&node).filter(|known| exists && known.session == session)
        {
            known.acknowledged = known.acknowledged.max(Some(version));
            self.acks.send_replace(());
        }
    }

    /// Records that a node has applied the networks of a state version, if it is a subscriber.
    pub fn acknowledge_networks(&self, node: NodeId, version: u64) {
        let mut shared = self.lock();
        if let Some(known) = shared.subscribers.get_mut(&node).filter(|known| known.networks < version) {
            known.networks = version;
            self.acks.send_replace(());
        }
    }

    /// Returns those of the nodes that are subscribers, and lack the configuration or the backends of a followed state version.
    pub fn behind(&self, nodes: &BTreeSet<NodeId>, version: u64) -> BTreeSet<NodeId> {
        let shared = self.lock();
        let config = Some(shared.config.version().min(version));
        let is_behind = |known: &Subscriber| known.acknowledged < config || known.networks < version;
        nodes.iter().copied().filter(|node| shared.subscribers.get(node).is_some_and(is_behind)).collect()
    }

    /// Waits until none of the nodes is [behind](Self::behind), or for the timeout. Cancel safe.
    pub async fn catch_up(&self, nodes: &BTreeSet<NodeId>, version: u64, timeout: Duration) {
        let mut acks = self.acks.subscribe();
        let mut deadline = std::pin::pin!(sleep(timeout));
        while !self.behind(nodes, version).is_empty() {
            tokio::select! {
                // Both are cancel safe.
                () = &mut deadline => return,
                Ok(()) = acks.changed() => {}
            }
        }
    }

    /// Returns the version of the newest configuration.
    pub fn version(&self) -> u64 {
        self.lock().config.version()
    }

    /// Waits until a proxy runs, and all running ones serve a version of the configuration or a later one.
    pub async fn wait_for(
        &self,
        version: u64,
        mut states: watch::Receiver<State>,
        timeout: Duration,
    ) -> Result<(), ProxiesBehind> {
        let mut acks = self.acks.subscribe();
        let mut deadline = std::pin::pin!(sleep(timeout));
        loop {
            let state = states.borrow_and_update().clone();
            let Err(behind) = self.check(&state, version) else { return Ok(()) };
            drop(state);
            tokio::select! {
                biased;
                // All three are cancel safe. The state matters because a proxy may start or end, or its node go down.
                () = &mut deadline => return Err(behind),
                Ok(()) = acks.changed() => {}
                Ok(()) = states.changed() => {}
            }
        }
    }

    /// Drops everything, when the leadership changes.
    pub fn clear(&self) {
        *self.lock() = Shared::default();
    }

    fn check(&self, state: &State, version: u64) -> Result<(), ProxiesBehind> {
        let mut nodes = running_proxies(state);
        if nodes.is_empty() {
            return Err(ProxiesBehind::NoneRunning);
        }
        let shared = self.lock();
        nodes.retain(|node| {
            shared.subscribers.get(node).is_none_or(|known| known.acknowledged < Some(version))
        });
        let names: Vec<String> =
            nodes.into_iter().filter_map(|node| state.words(ObjectId::Node(node))).collect();
        if names.is_empty() { Ok(()) } else { Err(ProxiesBehind::Unacknowledged(names)) }
    }

    fn lock(&self) -> MutexGuard<'_, Shared> {
        // A panic leaves the previous configuration, from which the next one can be derived.
        self.shared.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;
    use manager_core::testing::{TestHarness, node, service};
    use proto::model::NodeState;
    use std::pin::pin;

    const HOUR: Duration = Duration::from_secs(3600);

    /// Returns two nodes with a proxy, each subscribed in session 1.
    fn subscribed() -> (TestHarness, [NodeId; 2], EdgeSessions) {
        let mut harness = TestHarness::new();
        let nodes = [1, 2].map(|number| harness.add(node(number).manager()));
        harness.create(service("web").route("shop.test", 8000));
        harness.settle();
        let sessions = EdgeSessions::default();
        sessions.follow(&harness.state);
        for node in nodes {
            sessions.subscribe(node, 1);
        }
        (harness, nodes, sessions)
    }

    #[test]
    fn only_subscribers_are_woken_and_only_by_a_change_of_the_configuration() {
        let (mut harness, [first, second], sessions) = subscribed();
        let before = harness.state.clone();
        harness.create(service("plain"));
        assert_eq!(sessions.follow(&harness.state), BTreeSet::new());
        sessions.unsubscribe(second, 1);
        harness.create(service("blog").route("blog.test", 8000));
        assert_eq!(sessions.follow(&harness.state), BTreeSet::from([first]));
        assert_eq!(sessions.follow(&before), BTreeSet::new());
        assert_eq!(sessions.subscribe(first, 1).sites().count(), 2);
    }

    #[tokio::test]
    async fn a_wait_ends_with_the_last_valid_acknowledgement() {
        let (harness, [first, second], sessions) = subscribed();
        let (version, (_states, watched)) = (sessions.version(), watch::channel(harness.state.clone()));
        let mut served = pin!(sessions.wait_for(version, watched, HOUR));
        sessions.acknowledge(first, 1, version);
        sessions.subscribe(second, 2);
        for (session, acknowledged) in [(1, version), (2, version - 1), (2, version + 1)] {
            sessions.acknowledge(second, session, acknowledged);
            assert_eq!(served.as_mut().now_or_never(), None);
        }
        sessions.unsubscribe(second, 1);
        sessions.acknowledge(second, 2, version);
        assert_eq!(served.await, Ok(()));
    }

    #[tokio::test]
    async fn a_node_that_is_behind_is_named_and_waited_for_until_it_is_down() {
        let (mut harness, [first, second], sessions) = subscribed();
        let (version, (states, watched)) = (sessions.version(), watch::channel(harness.state.clone()));
        sessions.acknowledge(first, 1, version);
        let behind = sessions.wait_for(version, watched.clone(), Duration::ZERO).await;
        assert_eq!(behind, Err(ProxiesBehind::Unacknowledged(vec!["node node-2".into()])));
        let mut served = pin!(sessions.wait_for(version, watched, HOUR));
        assert_eq!(served.as_mut().now_or_never(), None);
        harness.edit_node(second, |node| node.status.state = NodeState::Down);
        states.send_replace(harness.state.clone());
        assert_eq!(served.await, Ok(()));
    }

    #[tokio::test]
    async fn a_subscriber_catches_up_with_both_the_configuration_and_the_backends() {
        let (harness, [first, second], sessions) = subscribed();
        let (nodes, version) = (BTreeSet::from([first, second]), harness.state.version());
        let mut caught_up = pin!(sessions.catch_up(&nodes, version, HOUR));
        sessions.acknowledge(first, 1, sessions.version());
        sessions.acknowledge_networks(second, version);
        assert_eq!(sessions.behind(&nodes, version), nodes);
        sessions.unsubscribe(second, 1);
        assert_eq!(caught_up.as_mut().now_or_never(), None);
        sessions.acknowledge_networks(first, version);
        assert_eq!(caught_up.now_or_never(), Some(()));
    }

    #[tokio::test]
    async fn nothing_is_served_without_a_running_proxy() {
        let (_states, watched) = watch::channel(TestHarness::new().state);
        let served = EdgeSessions::default().wait_for(0, watched, Duration::ZERO).await;
        assert_eq!(served, Err(ProxiesBehind::NoneRunning));
    }
}

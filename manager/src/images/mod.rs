//! Image distribution on the leader: the tracker, the replication loop, and publishing from a manager's image store.
//!
//! The rules are in [`manager_core::images`]. The nodes' side is in the daemon.

mod publish;
pub(crate) mod replication;
mod service;

pub(crate) use service::DistributionService;

use crate::{clock::Clock, consensus::store::Store};
use manager_core::{
    images::tracker::Tracker,
    replication::standby_services,
    state::{State, records::catalog::ImageName},
};
use pki::{Credentials, Peer};
use proto::{content_digest::ContentDigest, model::NodeId, wire::blobs_client::BlobsClient};
use std::{
    collections::{BTreeMap, BTreeSet},
    net::SocketAddr,
    sync::{Arc, Mutex, MutexGuard, PoisonError, Weak},
};
use tokio::sync::Notify;
use tonic::{Status, service::Routes, transport::Channel};

/// The port of a node that has not reported one, if this manager's own address has none.
const DEFAULT_PORT: u16 = 2377;

/// A manager's share of image distribution. Clones share it.
#[derive(Clone)]
pub struct Images(Arc<Shared>);

struct Shared {
    store: Store,
    clock: Clock,
    credentials: Credentials,
    /// The services of this manager's daemon, which include `Blobs`.
    node_services: Routes,
    /// This manager's cluster port, which is assumed for workers that have not reported theirs.
    port: u16,
    /// Wakes the replication loop after a user's change to the catalog.
    changed: Notify,
    hints: Mutex<Hints>,
}

/// State that a new leader rebuilds as it goes.
struct Hints {
    tracker: Tracker,
    ports: BTreeMap<NodeId, u16>,
    /// The blobs that each node has been asked to replicate, and may therefore read.
    replicating: BTreeMap<NodeId, BTreeSet<ContentDigest>>,
    /// The repositories that nodes may read for tasks that are about to move there.
    prefetches: Vec<Weak<(NodeId, String)>>,
    /// The nodes whose last replication request succeeded.
    responsive: BTreeSet<NodeId>,
    /// Connections to managers, with the address of each.
    channels: BTreeMap<NodeId, (String, Channel)>,
}

impl Images {
    pub(crate) fn new(
        store: Store,
        clock: Clock,
        credentials: Credentials,
        node_services: Routes,
        advertise_addr: &str,
    ) -> Self {
        let port =
            advertise_addr.rsplit_once(':').and_then(|(_, port)| port.parse().ok()).unwrap_or(DEFAULT_PORT);
        let hints = Hints {
            tracker: Tracker::new(getrandom::u32().unwrap_or_default()),
            ports: BTreeMap::new(),
            replicating: BTreeMap::new(),
            prefetches: Vec::new(),
            responsive: BTreeSet::new(),
            channels: BTreeMap::new(),
        };
        Self(Arc::new(Shared {
            store,
            clock,
            credentials,
            node_services,
            port,
            changed: Notify::new(),
            hints: Mutex::new(hints),
        }))
    }

    fn hints(&self) -> MutexGuard<'_, Hints> {
        self.0.hints.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Allows a node to read a repository until the result is dropped.
    pub(crate) fn allow_prefetch(&self, node: NodeId, repository: String) -> Arc<(NodeId, String)> {
        let (grant, mut hints) = (Arc::new((node, repository)), self.hints());
        hints.prefetches.retain(|grant| grant.strong_count() > 0);
        hints.prefetches.push(Arc::downgrade(&grant));
        grant
    }

    fn may_read(&self, state: &State, node: NodeId, repository: &str) -> bool {
        let is_granted = |grant: Arc<(NodeId, String)>| grant.0 == node && grant.1 == repository;
        manager_core::images::access::node_may_read(state, node, repository)
            || standby_services(state, node)
                .iter()
                .filter_map(|service| ImageName::parse(&service.spec.task.container.image))
                .any(|name| name.repository == repository)
            || self.hints().prefetches.iter().filter_map(Weak::upgrade).any(is_granted)
    }

    /// Records the cluster port that a node reports, unless it is invalid.
    pub(crate) fn record_port(&self, node: NodeId, port: u32) {
        self.hints().ports.extend(u16::try_from(port).ok().filter(|port| *port > 0).map(|port| (node, port)));
    }

    /// Returns the address of a node's cluster port. For a worker, only the port is taken from the worker itself.
    pub(crate) fn addr_of(&self, state: &State, id: NodeId) -> Option<String> {
        let node = state.node(id)?;
        if let Some(manager) = &node.manager {
            return Some(manager.addr.clone());
        }
        let port = self.hints().ports.get(&id).copied().unwrap_or(self.0.port);
        Some(SocketAddr::new(node.status.addr?, port).to_string())
    }

    /// Connects to a node's blob service. Connections to managers are reused, because each service update needs one.
    fn blobs_of(&self, state: &State, node: NodeId) -> Result<BlobsClient<Channel>, Status> {
        let addr = self
            .addr_of(state, node)
            .ok_or_else(|| Status::unavailable(format!("node {node} has no address")))?;
        let mut hints = self.hints();
        if let Some((_, channel)) = hints.channels.get(&node).filter(|(known, _)| *known == addr) {
            return Ok(BlobsClient::new(channel.clone()));
        }
        let channel = pki::channel(&addr, Peer::Node(node), &self.0.credentials)
            .map_err(|error| Status::unavailable(error.to_string()))?;
        hints.channels.insert(node, (addr, channel.clone()));
        hints.channels.retain(|node, _| manager_core::images::access::is_manager(state, *node));
        Ok(BlobsClient::new(channel))
    }
}
